package uv

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Venv is the virtual environment that a Command creates in its working directory.
const Venv = "venv"

// anyVersion is the Python version of requirements that name none.
const anyVersion = "3"

// The scripts get the path of uv as $0, the Python version or interpreter as $1, and then uv's flags.
const (
	// By default, uv trusts only the CAs that it was built with. Older releases know the second variable.
	trustHostCAs = `[ -z "$(ls /etc/ssl/certs 2>/dev/null)" ] || export UV_SYSTEM_CERTS=1 UV_NATIVE_TLS=1
`
	// Given only a version, uv prefers the interpreters that it has downloaded, and then takes the first that it finds
	// under any name in PATH. So the script names Tool.Python instead, if that has the version and uv supports it.
	createVenv = `uv=$0 version=$1; shift
own=$(command -v "$(cat python.txt)") &&
	has=$("$own" -IS -c 'import sys; v = sys.version_info[:2]; assert v >= (3, 8); print("%d.%d" % v)' 2>/dev/null) &&
	case $version in
	` + anyVersion + `|"$has") version=$own;;
	[\<\>=~!]*) ! (` + ownIsInRange + `) || version=$own;;
	esac
"$uv" venv -q --no-project --python "$version" venv
` + pinInterpreter + `
export VIRTUAL_ENV="$PWD/venv" UV_PYTHON="$PWD/venv/bin/python"
`
	// uv links an environment to a name such as /usr/bin/python3. If that later leads to another minor release, the
	// environment still starts, but without its packages. So the script links it to python3.11, for example, which
	// follows only patch releases. Cache.use discards an environment whose interpreter is gone.
	pinInterpreter = `if link=$(readlink venv/bin/python); then
	exact=${link%/*}/$(ls venv/lib)
	[ "$exact" -ef "$link" ] || exact=$(readlink -f venv/bin/python)
	ln -sf "$exact" venv/bin/python
fi`
	// uv compares the versions: it finds the active environment first, if that is in the range.
	ownIsInRange = `export VIRTUAL_ENV="$PWD/probe"; "$uv" venv -q --no-project --python "$own" probe &&
		[ "$("$uv" python find --no-project "$version" 2>/dev/null)" -ef probe/bin/python ]`
	// shortTimeouts is for packages that the work may not need. An index that drops packets then costs seconds.
	shortTimeouts = `export UV_HTTP_CONNECT_TIMEOUT=3 UV_HTTP_RETRIES=1`
	printVersion  = `venv/bin/python -IS -c 'import sys; print("# python %d.%d" % sys.version_info[:2])'
`
	limits = ` --excludes excludes.txt --overrides overrides.txt -c constraints.txt`
	// ownRequirements are the arguments of "uv pip install" that match those of compile.
	ownRequirements = limits + ` -r requirements.txt ${bound:+-r $bound}`
	compile         = `"$uv" pip compile "$@" --no-header --no-annotate` + limits + ` requirements.txt $bound`
	// compile would run the build code of a source package that has the wrong hash.
	checkHashes = `"$uv" pip install -q --dry-run "$@"` + ownRequirements + "\n"
	capPyArrow  = `if grep -q '^numpy==1\.' frozen.txt; then ` +
		`sed -i 's/^pyarrow>.*/&` + lastPyArrowForNumPy1 + `/' spark.txt; fi`
	// The first resolution finds the packages that the user has asked for, which no pin may hold back.
	compileWithSpark = compile + ` >own.txt && ` + selectPins + ` own.txt constraints.txt && ` +
		compilePinned + ` >frozen.txt && ` + capPyArrow + ` && ` + compilePinned
	compilePinned = compile + ` -c bounds.txt spark.txt`

	// uv expands variables only in a requirements file.
	expandVariables = `venv/bin/python -IS -c 'import os, re, sys
value = lambda m: os.environb.get(m[1], m[0])
sys.stdout.buffer.write(re.sub(rb"\$\{([A-Z0-9_]+)\}", value, sys.stdin.buffer.read()))'`
	installPylock = expandVariables + ` <pylock.toml >pylock.expanded.toml &&
"$uv" pip install "$@" -r pylock.expanded.toml && rm pylock.expanded.toml`
	// uv cannot resolve against a pylock.toml, only against what it has installed from one.
	addSparkToPylock = `"$uv" pip freeze >frozen.txt && ` + capPyArrow + ` && ` + selectPins + ` frozen.txt &&
"$uv" pip install -q "$@" -c frozen.txt -c bounds.txt -r spark.txt && "$uv" pip freeze`

	// The lock is only a constraint, so it cannot add a package.
	installLocked     = `"$uv" pip install "$@" -c lock.txt -r spark.txt`
	installOverridden = `
"$uv" pip install "$@" --no-deps -c overrides.txt --group $bound:overridden`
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
)

// Tool is a worker's uv.
type Tool struct {
	Path string
	// Index is the URL of a package index, or an absolute directory of wheels. If it is empty, uv decides.
	Index string
	// Python is the interpreter that the work would get without requirements. If it is empty, that is python3 in the
	// PATH of the work.
	Python string
	// OmitSparkPackages is set if the operator does not want the packages that PySpark needs to be added.
	OmitSparkPackages bool
}

// CheckIndex fails if Index is a directory without files, such as an unused mount point. uv would blame the
// requirements.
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
	// Wheels must be in the directory too.
	Wheels []model.Wheel
	// Optional means that the work also starts without the result.
	Optional bool
	// NotInherited names the variables of the worker that would outrank the command's indexes. A job may set them.
	NotInherited []string
}

// DependsOn reports whether a variable may select the packages that c installs. One that is used only as the
// password of a URL does not.
func (c Command) DependsOn(variable string) bool {
	plain, escaped := "${"+variable+"}", "${"+variable+escapedSuffix+"}"
	for _, text := range c.Files {
		usesInURL, usesAsPassword := strings.Count(text, escaped), strings.Count(text, ":"+escaped+"@")
		if strings.Contains(text, plain) || usesInURL > usesAsPassword {
			return true
		}
	}
	return strings.HasPrefix(variable, "UV_")
}

// Resolve returns the command that prints the input of Lock. spark is the release of a Spark driver or executor, and
// otherwise empty. The result includes what PySpark needs, unless OmitSparkPackages is set. If that conflicts with p,
// the command resolves p alone, except for a Connect server, where it fails.
func (t Tool) Resolve(p *model.Python, spark string) Command {
	pip := parsePip(p)
	files := requirementFiles(p, pip, spark)
	if spark != "" && !t.OmitSparkPackages {
		files["spark.txt"], files["pins.txt"], files["pins.py"] = sparkRequirements(p, spark), pins, pinsSource
	}
	withSpark, withoutSpark := compileWithSpark, compile
	if p.IsPylock() {
		withSpark, withoutSpark = installPylock+" && "+addSparkToPylock, "true"
	}
	script := "(" + shortTimeouts + "; " + withSpark + ") 2>" + FirstTryFile + " || " + withoutSpark
	if files["spark.txt"] == "" {
		script = withoutSpark
	} else if p.Connect {
		script = withSpark
	}
	if strings.Contains(files["requirements.txt"]+files["constraints.txt"], "--hash") {
		script = checkHashes + script
	}
	return t.command(cmp.Or(p.Version, anyVersion), pip, printVersion+script, files)
}

// Install returns the command that installs p in the versions of a lock, which must pass model.CheckPythonLock.
func (t Tool) Install(p *model.Python, spark, lock string) Command {
	pip := parsePip(p)
	pip.pinCommits(lock)
	files := requirementFiles(p, pip, spark)
	files["lock.txt"], files["spark.txt"] = lock, lockedSparkPackages(p, spark, lock)
	script := installLocked + ownRequirements
	if len(pip.overridden()) > 0 {
		script += installOverridden
	}
	if p.IsPylock() {
		script = installPylock + ` && "$uv" pip freeze >frozen.txt && ` + installLocked + " -c frozen.txt"
		script += " || exit" // sh -e ignores a failure before &&
	}
	version := anyVersion
	if m := lockedVersion.FindStringSubmatch(lock); m != nil {
		version = m[1]
	}
	if !p.HasVersionRange() {
		version = cmp.Or(p.Version, version)
	}
	return t.command(version, pip, script+seal, files)
}

func (t Tool) command(python string, pip pipFile, script string, files map[string]string) Command {
	argv := []string{"/bin/sh", "-ec", trustHostCAs + createVenv + configureSources + script, t.Path, python}
	slices.Sort(pip.flags) // uv rejects a repeated flag
	c := Command{Argv: append(argv, slices.Compact(pip.flags)...), Files: files}
	pip.configure(&c, t.Index)
	for name, text := range files {
		files[name] = useEscapedVariables(text)
	}
	files["uv.toml"] = "" // otherwise uv looks for one in the parent directories
	files["python.txt"] = cmp.Or(t.Python, "python3")
	return c
}

// requirementFiles returns uv's input. It leaves out the uploaded wheels and, for a Spark process, sparkPackages.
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
		"overrides.txt":    strings.Join(pip.overrides, "\n"),
		"excludes.txt":     strings.Join(pip.overridden(), "\n"),
	}
	if len(pip.bindings) > 0 {
		files["bound.toml"] = pip.boundProject()
	}
	if spark != "" {
		files["excludes.txt"] += "\n" + strings.ReplaceAll(sparkPackages, "|", "\n")
	}
	wheels, _ := p.CutWheels()
	for _, w := range wheels { // another package may depend on one, whose name on the index may be a stranger's
		if w.Marker == "" {
			files["excludes.txt"] += "\n" + w.Package()
		}
	}
	return files
}
