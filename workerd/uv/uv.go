package uv

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hearthd/hearth/model"
)

// Venv is the virtual environment that a Command creates in its working directory.
const Venv = "venv"

// The scripts get the path of uv as $0, the Python version or interpreter as $1, and then uv's flags. A lock is
// the line "# python 3.N" and a requirement for each package.
const (
	// By default, uv trusts only the CAs that it was built with. Older releases know the second variable.
	trustHost = `[ -z "$(ls /etc/ssl/certs 2>/dev/null)" ] || export UV_SYSTEM_CERTS=1 UV_NATIVE_TLS=1
`
	createVenv = `uv=$0 version=$1; shift
"$uv" venv -q --no-project --python "$version" venv
export VIRTUAL_ENV="$PWD/venv" UV_PYTHON="$PWD/venv/bin/python"
`
	// impatient is for packages that the work may not need. An index that drops packets then costs seconds.
	impatient    = `export UV_HTTP_CONNECT_TIMEOUT=3 UV_HTTP_RETRIES=1`
	printVersion = `venv/bin/python -IS -c 'import sys; print("# python %d.%d" % sys.version_info[:2])'
`
	compile = `"$uv" pip compile "$@" --no-header --no-annotate --excludes excludes.txt -c constraints.txt requirements.txt`
	// PyArrow 26 cannot be imported with NumPy 1, and its metadata does not say so.
	suitNumPy     = `if grep -q '^numpy==1\.' frozen.txt; then sed -i 's/^pyarrow>.*/&,<26/' spark.txt; fi`
	extendCompile = compile + ` spark.txt >frozen.txt && ` + suitNumPy + ` && ` + compile + ` spark.txt`

	installPylock = `"$uv" pip install -q "$@" -r pylock.toml
`
	// uv cannot resolve against a pylock.toml, only against what it has installed from one.
	extendPylock = `"$uv" pip freeze >frozen.txt && ` + suitNumPy + ` &&
"$uv" pip install -q "$@" -c frozen.txt -r spark.txt && "$uv" pip freeze`

	installHashed = `"$uv" pip install -q "$@" --no-deps --excludes excludes.txt -c constraints.txt -r requirements.txt
`
	installLock = `"$uv" pip install -q "$@" --no-deps -r lock.txt`
	// seal makes an environment read-only. Python then cannot cache bytecode, so this compiles all modules but the
	// packages' tests, which are most of the code of pandas. Some packages have files that do not compile.
	seal = `
venv/bin/python -IS -m compileall -qq -j "${UV_CONCURRENT_BUILDS:-1}" -x 'site-packages/.*/tests/' "$PWD/venv/lib" \
	>/dev/null 2>&1 || true
chmod -R a-w venv`
)

// sparkPackages come from the worker's Spark installation, whose JVM they must match.
const sparkPackages = "pyspark|pyspark-client|pyspark-connect|py4j"

var (
	lockedSpark       = regexp.MustCompile(`(?m)^name\s*=\s*["'](` + sparkPackages + `)["']`)
	lockedVersion     = regexp.MustCompile(`^# python (3\.\d+)\n`)
	variableReference = regexp.MustCompile(`\$\{([A-Z0-9_]+)\}`)
	// flagHint matches uv's advice to pass one of its flags, which Hearth's commands lack.
	flagHint = regexp.MustCompile("(?m)^\\s*hint: .*`--.*")
	// badRequirements matches the errors that every worker would have. Any other may come from this worker's
	// network, mounts or compilers.
	badRequirements = regexp.MustCompile(`^(No solution found|Couldn't parse|Unexpected ('|hash)|Not a valid .pylock)` +
		`|Hash mismatch|401 Unauthorized|404 Not Found`)
)

// Tool is a worker's uv.
type Tool struct {
	Path string
	// Index is the URL of a package index, or an absolute directory of wheels. If it is empty, uv decides.
	Index string
}

// CheckIndex fails if Index is a directory without files, such as an unused mount point. uv would blame the requirements.
func (t Tool) CheckIndex() error {
	if !path.IsAbs(t.Index) {
		return nil
	}
	if entries, err := os.ReadDir(t.Index); err == nil && len(entries) == 0 {
		return fmt.Errorf("worker.python_index %s is empty; mount it, or add wheels", t.Index)
	}
	return nil
}

// Command is to run in an empty directory with the given files.
type Command struct {
	Argv  []string
	Files map[string]string // content by name
	// Optional means that the work also starts without the result.
	Optional bool
}

// DependsOn reports whether a variable may select the packages that c installs. A URL's password does not.
func (c Command) DependsOn(variable string) bool {
	reference := "${" + variable + "}"
	for _, text := range c.Files {
		if strings.Count(text, reference) > strings.Count(text, ":"+reference+"@") {
			return true
		}
	}
	return strings.HasPrefix(variable, "UV_")
}

// Resolve returns the command that prints the lock for p. spark is the release of a Spark driver or executor, and
// otherwise empty. The lock includes what PySpark needs. Only a Connect server fails if that is impossible.
func (t Tool) Resolve(p *model.Python, spark string) Command {
	pip := parsePip(p)
	files := requirementFiles(p, pip, spark)
	files["spark.txt"] = sparkRequirements(p, spark)
	with, without := extendCompile, compile
	if p.IsPylock() {
		with, without = strings.TrimSpace(installPylock)+" && "+extendPylock, "true"
	}
	script := "(" + impatient + "; " + with + ") 2>/dev/null || " + without
	if files["spark.txt"] == "" {
		script = without
	} else if p.Connect {
		script = with
	}
	return t.command(cmp.Or(p.Version, "3"), pip, printVersion+script, files)
}

// Install returns the command that builds the environment of a lock. Loose requirements with the same lock
// and options have equal commands.
func (t Tool) Install(p *model.Python, spark, lock string) Command {
	pip := parsePip(p)
	files, script := map[string]string{}, installLock
	hasHash := func(line string) bool { return strings.Contains(line, "--hash") }
	if p.IsPylock() {
		files, script = requirementFiles(p, pip, spark), installPylock+installLock
	} else if slices.ContainsFunc(slices.Concat(pip.packages, pip.constraints), hasHash) { // the lock has no hashes
		files, script = requirementFiles(p, pip, spark), installHashed+installLock+" -c constraints.txt"
	}
	files["lock.txt"] = strings.Join(append(pip.options, lock), "\n")
	version := "3"
	if m := lockedVersion.FindStringSubmatch(lock); m != nil {
		version = m[1]
	}
	return t.command(cmp.Or(p.Version, version), pip, script+seal, files)
}

func (t Tool) command(python string, pip pipFile, script string, files map[string]string) Command {
	files["uv.toml"] = "" // otherwise uv looks for one in the parent directories
	argv := []string{"/bin/sh", "-ec", trustHost + createVenv + script, t.Path, python}
	if path.IsAbs(t.Index) {
		argv = append(argv, "--no-index", "--find-links", t.Index)
	} else if t.Index != "" && !pip.ownIndex {
		argv = append(argv, "--default-index", t.Index)
	}
	slices.Sort(pip.flags) // uv rejects a repeated flag
	return Command{Argv: append(argv, slices.Compact(pip.flags)...), Files: files}
}

func requirementFiles(p *model.Python, pip pipFile, spark string) map[string]string {
	if p.IsPylock() { // to which --excludes does not apply
		const table = "\n[[packages]]"
		packages := slices.DeleteFunc(strings.Split(p.Requirements, table), func(text string) bool {
			own, _, _ := strings.Cut(text, "\n[") // without its sub-tables
			return spark != "" && lockedSpark.MatchString(own)
		})
		return map[string]string{"pylock.toml": strings.Join(packages, table)}
	}
	files := map[string]string{
		"requirements.txt": strings.Join(slices.Concat(pip.options, pip.packages), "\n"),
		"constraints.txt":  strings.Join(pip.constraints, "\n"),
		"excludes.txt":     "",
	}
	if spark != "" {
		files["excludes.txt"] = strings.ReplaceAll(sparkPackages, "|", "\n")
	}
	return files
}

// CheckLock verifies that the output of Resolve may be stored in the Raft log.
func CheckLock(lock string, secrets Secrets) error {
	if !lockedVersion.MatchString(lock) || len(lock) > model.MaxPythonLockBytes || !utf8.ValidString(lock) {
		return fmt.Errorf("the resolved requirements must be text of at most %d bytes; use a pylock.toml", model.MaxPythonLockBytes)
	}
	for line := range strings.Lines(lock) {
		if _, location, _ := strings.Cut(line, "://"); secrets.Mask(location) != location {
			return fmt.Errorf("the resolved URL %.200q contains a secret, which masters would store; use an index", secrets.Mask(location))
		}
	}
	return model.CheckRequirementURLs(lock)
}

// Failure extracts the error from the stderr of a Command, as one line. permanent reports whether the
// requirements are at fault.
func Failure(stderr string) (message string, permanent bool) {
	const half = 350 // a failed source build has its cause at the end
	start := max(strings.Index(stderr, "error: "), 0)
	stderr = strings.TrimPrefix(stderr[start:], "error: ")
	message = model.RedactText(strings.Join(strings.Fields(flagHint.ReplaceAllString(stderr, "")), " "))
	permanent = badRequirements.MatchString(message)
	if fix := advice(stderr); fix != "" {
		message = fix + ": " + message
	}
	if len(message) > 2*half {
		message = strings.ToValidUTF8(message[:half]+" ... "+message[len(message)-half:], "")
	}
	return message, permanent
}

// advice returns the fix for an error of uv in Hearth's terms, or "".
func advice(stderr string) string {
	has := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(stderr, text) })
	}
	switch {
	case has("invalid peer certificate"):
		return "the worker does not trust the index's certificate; an operator can add its CA to the host's trust store"
	case has("proxy authorization required", "407 Proxy Auth"):
		return "the proxy wants a password, which jobs get only if an operator lists *_proxy and *_PROXY in worker.pass_env"
	case has("error sending request for url (https://pypi.org/"):
		return "cannot reach PyPI; an operator can set network.https_proxy, or name a mirror in worker.python_index"
	case has("Distribution not found at: file:", "`--find-links` directory"):
		return "workers must be able to read this path; put it on shared storage, or behind a URL"
	case has("--prerelease="):
		return "to allow pre-releases, add the line --pre to the requirements"
	case has("--no-build-isolation", "extra-build-dependencies"):
		return "a package does not declare what its build needs; build a wheel with `pip wheel`, and name that"
	}
	return ""
}

// Unset returns the names of the variables that p refers to and env lacks. uv leaves such a reference as it is.
func Unset(p *model.Python, env []string) (names []string) {
	lines := strings.Join(model.RequirementLines(p.Requirements), "\n")
	for _, m := range variableReference.FindAllStringSubmatch(lines, -1) {
		isSet := slices.ContainsFunc(env, func(kv string) bool { return strings.HasPrefix(kv, m[1]+"=") })
		if !isSet && !slices.Contains(names, m[1]) {
			names = append(names, m[1])
		}
	}
	return names
}
