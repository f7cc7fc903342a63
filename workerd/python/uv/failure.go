package uv

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// withheld ends the message of a command that has credentials.
const withheld = "its output is withheld because it can contain a password; " +
	"to read it, run `uv pip install -r FILE` with the same variables"

var (
	// flagHint matches uv's advice to pass one of its flags, which Hearth's commands lack.
	flagHint = regexp.MustCompile("(?m)^\\s*hint: .*`--.*")
	// badRequirements matches the errors that every worker would have. Any other may come from this worker's
	// network, mounts or compilers.
	badRequirements = regexp.MustCompile(`^(No solution found|Couldn't parse|Unexpected ('|hash)|Not a valid .pylock)` +
		`|Hash mismatch|is incompatible with the current platform|401 Unauthorized|404 Not Found`)
	otherPlatform = regexp.MustCompile(`has\s+no\s+wheels\s+with`)
	commitInText  = regexp.MustCompile(`[0-9a-f]{40,64}`)
	pinOrWord     = regexp.MustCompile(`[\w.-]+==[\w.!+]*\w|\w+`)
	extras        = regexp.MustCompile(`\[.*?\]`)
	// namedPackage captures the name in a requirement that does not start with a URL or path.
	namedPackage = regexp.MustCompile(`^(\w[\w.-]*)($|[\s\[<>=!~;@])`)
)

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

// FailureWithoutOutput replaces Failure for a command that has credentials. Masters store the message, and uv can
// print any part of a password in any encoding. The message therefore consists of fixed texts and names from p,
// which may be nil.
func FailureWithoutOutput(stderr string, p *model.Python) (message string, permanent bool) {
	_, permanent = Failure(stderr)
	message = failureKind(stderr)
	if names := mentionedPackages(stderr, p); len(names) > 0 {
		message += " (it mentions " + strings.Join(names, ", ") + ")"
	}
	if fix := advice(stderr); fix != "" {
		message += ": " + fix
	}
	return message + "; " + withheld, permanent
}

// The results of failureKind that a lock can cause.
const (
	missingURL     = "a URL was not found (404)"
	missingPython  = "the worker lacks this version of Python"
	missingPackage = "a package is not in the index"
	noSolution     = "no versions satisfy the requirements"
	gitFailed      = "cannot fetch a Git repository"
)

// LockFailure explains the stderr of an Install that failed because something in its lock is no longer available. uv
// would say "you require" of a version that the user never wrote. It returns "" for other commands and failures, and
// if p names that version itself. It quotes only the lock, so it cannot reveal a password.
func (c Command) LockFailure(stderr string, p *model.Python) string {
	lock := c.Files["lock.txt"]
	if lock == "" || p.IsPylock() { // a pylock.toml is the user's own lock
		return ""
	}
	if otherPlatform.MatchString(stderr) { // uv's own message says more
		return ""
	}
	var lacks, locked string
	switch failureKind(stderr) {
	case missingURL, missingPackage, noSolution:
		lacks, locked = "the index lacks", firstLocked(resolvedVersion, stderr, lock)
	case gitFailed:
		lacks, locked = "cannot fetch commit", firstLocked(commitInText, stderr, lock)
	case missingPython:
		if m := lockedVersion.FindStringSubmatch(lock); m != nil && p.Version == "" {
			lacks, locked = "the worker lacks", "Python "+m[1]
		}
	}
	if locked == "" || namesVersion(p, locked) {
		return ""
	}
	remedy := "submit the job or schedule again (a rerun keeps the lock)"
	if p.Connect {
		remedy = "run `hearth spark connect restart`, or pass restart=True to connect()"
	}
	return fmt.Sprintf("%s %.100s, which Hearth locked at the first start; for a new lock, %s", lacks, locked, remedy)
}

// firstLocked returns the match of entry in lock that stderr mentions first, or "". uv names a cause before the
// packages that depend on it.
func firstLocked(entry *regexp.Regexp, stderr, lock string) string {
	entries := entry.FindAllString(lock, -1)
	for _, word := range pinOrWord.FindAllString(stderr, -1) {
		if slices.Contains(entries, word) {
			return word
		}
	}
	return ""
}

// namesVersion reports whether p itself asks for an entry of its lock, such as "six==1.16.0" or a commit.
func namesVersion(p *model.Python, entry string) bool {
	normalize := strings.NewReplacer("_", "-", ".", "-", " ", "").Replace
	written := extras.ReplaceAllString(strings.ToLower(p.Requirements), "")
	pattern := `(^|[\n@])` + regexp.QuoteMeta(normalize(strings.ToLower(entry))) + `($|[^\w-]|--)`
	return regexp.MustCompile(pattern).MatchString(normalize(written))
}

// failureKind returns a fixed description of an error of uv. Causes come before their consequences.
func failureKind(stderr string) string {
	text := strings.Join(strings.Fields(stderr), " ") // uv wraps long lines
	for _, kind := range []struct{ pattern, description string }{
		{
			`401 Unauthorized|Authentication failed|could not read Username`,
			"a server rejected the user or password (401)",
		},
		{`403 Forbidden`, "a server denied access (403)"},
		{`Hash mismatch`, "a download has the wrong hash"},
		{`404 Not Found`, missingURL},
		{`error sending request|Could not resolve host|Failed to connect`, "cannot connect to a server"},
		{`No space left|Disk quota`, "the worker's disk is full"},
		{`No interpreter found`, missingPython},
		{`was not found in the`, missingPackage},
		{`No solution found`, noSolution},
		{`Git operation failed`, gitFailed},
		{`Couldn't parse|Unexpected ('|hash)|Not a valid|[Ii]nvalid (URL|value)`, "a requirement or URL is malformed"},
		{`Failed to build`, "a source package failed to build"},
	} {
		if regexp.MustCompile(kind.pattern).MatchString(text) {
			return kind.description
		}
	}
	return "the installation failed"
}

// mentionedPackages returns the first few packages of p whose names are in stderr.
func mentionedPackages(stderr string, p *model.Python) (names []string) {
	const maxNames, maxLength = 3, 64
	if p == nil {
		return nil
	}
	normalize := strings.NewReplacer("_", "-", ".", "-").Replace // as uv does
	words := map[string]bool{}
	for _, word := range regexp.MustCompile(`\w+([.-]\w+)*`).FindAllString(stderr, -1) {
		words[word] = true
	}
	for _, line := range parsePip(p).packages {
		m := namedPackage.FindStringSubmatch(line)
		if m == nil || len(m[1]) > maxLength || slices.Contains(names, m[1]) {
			continue
		}
		if words[normalize(strings.ToLower(m[1]))] {
			names = append(names, m[1])
		}
	}
	return names[:min(len(names), maxNames)]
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
		return "the proxy wants a password, " +
			"which jobs get only if an operator lists *_proxy and *_PROXY in worker.pass_env"
	case has("error sending request for url (https://pypi.org/"):
		return "cannot reach PyPI; an operator can set network.https_proxy, or name a mirror in worker.python_index"
	case has("/python-build-standalone/"):
		return "the worker lacks this version of Python and cannot download it; " +
			"choose another with --python, or have an operator install it"
	case has("Distribution not found at: file:", "`--find-links` directory"):
		return "workers must be able to read this path; put it on shared storage, or behind a URL"
	case has("is incompatible with the current platform"):
		return "a package has compiled code for another CPU or version of Python; " +
			"name a wheel that was built for the workers, or the package's Git URL, which workers build"
	case has("--index-strategy"):
		return "a package comes only from the first index that has its name, and that index lacks the version; " +
			"replace the line `--extra-index-url URL` with `--find-links URL/NAME/` for each package that you need " +
			"from there, such as torch"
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
