package model

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"unicode/utf8"
)

const (
	// MaxRequirementsBytes bounds Python.Requirements. In client mode they are an environment variable, which
	// Linux limits to 128 KiB.
	MaxRequirementsBytes = 120 << 10
	// MaxPythonLockBytes bounds the result of a resolution, which has one short line per package.
	MaxPythonLockBytes = 32 << 10
	// PreparingPython starts the reason of a LAUNCHING process that waits for its environment.
	PreparingPython = "preparing the Python environment"
)

// The executor environment variables with which a Spark application sets the fields of Python, and their properties.
const (
	SparkRequirementsVar = "HEARTH_REQUIREMENTS"
	SparkPythonVar       = "HEARTH_PYTHON"

	SparkRequirementsProperty = "spark.executorEnv." + SparkRequirementsVar
	SparkPythonProperty       = "spark.executorEnv." + SparkPythonVar
)

// Python describes the virtual environment that workers build for a job (ADR 0033). It is immutable.
type Python struct {
	// Requirements is the text of a requirements file, which may start with lines for a Wheel, or of a pylock.toml.
	Requirements string
	// Version is a version such as 3.12, or a range such as >=3.11,<4. If it is empty, or a range that includes the
	// first worker's default, that default applies to all.
	Version string
	// Connect adds the packages that the Python functions of Spark Connect need.
	Connect bool
}

// NewPython returns nil if both arguments are empty.
func NewPython(requirements, version string) *Python {
	if requirements == "" && version == "" {
		return nil
	}
	return &Python{Requirements: requirements, Version: version}
}

// PythonOf returns the environment that Spark properties ask for, or nil.
func PythonOf(props map[string]string) *Python {
	return NewPython(props[SparkRequirementsProperty], props[SparkPythonProperty])
}

var (
	pythonVersion = regexp.MustCompile(`^(3\.\d{1,3}(\.\d{1,3})?)?$`)
	pythonRange   = regexp.MustCompile(`^(([<>]=?|[=~!]=)\d[\w.*]{0,15}(,|$)){1,16}$`)
	pylockVersion = regexp.MustCompile(`(?m)^lock-version\s*=\s*["']`)
	// pylockLocation captures each file or directory in a pylock.toml.
	pylockLocation   = regexp.MustCompile(`\bpath\s*=\s*["']([^"']*)`)
	absoluteLocation = regexp.MustCompile(`^["']?(/|[\w+]+:/|\$\{)`)
	urlUserinfo      = regexp.MustCompile(`https?://([^\s/"']+)@`)
	userinfoVariable = regexp.MustCompile(`^([^:]*:)?\$\{\w+\}$`)
	// passwordWithSlash matches a URL whose host would have a port that is not a number.
	passwordWithSlash = regexp.MustCompile(`https?://[^\s/"':@\[]+:(/|\d*[^\d\s/"'$])[^\s"']*@`)
	// urlAuthority matches the start of a URL with an @, up to the first slash of its path.
	urlAuthority      = regexp.MustCompile(`[\w+]+://[^\s/"']+@[^\s/"']*/?`)
	variableReference = regexp.MustCompile(`\$\{[A-Z0-9_]+\}`)
	pythonLock        = regexp.MustCompile(
		`^# python 3\.\d+\n(\w[\w.-]*==\d[\w.!+]*\n|# commit \d+ [0-9a-f]{40,64}\n)*$`)
)

// Equal reports whether two environments, which may be nil, are the same.
func (p *Python) Equal(other *Python) bool {
	if p == nil || other == nil {
		return p == other
	}
	return *p == *other
}

// HasVersionRange reports whether Version is a range.
func (p *Python) HasVersionRange() bool { return pythonRange.MatchString(p.Version) }

// IsPylock reports whether the requirements have the format of PEP 751.
func (p *Python) IsPylock() bool { return pylockVersion.MatchString(p.Requirements) }

// CheckRequirementURLs rejects text in which a URL has a password or token. The error wraps ErrInvalid.
func CheckRequirementURLs(text string) error {
	hasPassword := passwordWithSlash.MatchString(text)
	for _, m := range urlUserinfo.FindAllStringSubmatch(text, -1) {
		hasPassword = hasPassword || !userinfoVariable.MatchString(m[1])
	}
	if hasPassword { // what looks like the host may be a part of the password, so the error quotes nothing
		return fmt.Errorf("%w: requirements: a URL must not contain a password or token, which masters would store "+
			"unencrypted; write https://USER:${NAME}@HOST and pass NAME as a secret", ErrInvalid)
	}
	return nil
}

// ReplaceCredentialVariables replaces each ${NAME} in the user or password of a URL with replace(NAME).
func ReplaceCredentialVariables(text string, replace func(name string) string) string {
	return urlAuthority.ReplaceAllStringFunc(text, func(start string) string {
		endsWithRevision := strings.HasPrefix(start, "git+") && !strings.HasSuffix(start, "/") // git+https://${REPO}@v1
		if endsWithRevision {
			return start
		}
		at := strings.LastIndex(start, "@")
		userinfo := variableReference.ReplaceAllStringFunc(start[:at], func(reference string) string {
			return replace(strings.Trim(reference, "${}"))
		})
		return userinfo + start[at:]
	})
}

// EscapeCredential percent-encodes a user or password for a URL. It keeps colons, so that one value can be
// USER:PASSWORD.
func EscapeCredential(value string) string {
	return strings.NewReplacer("+", "%20", "%3A", ":").Replace(url.QueryEscape(value))
}

// CheckPythonLock verifies the result of a resolution, which any worker may have made up. A lock can only narrow
// the requirements, and names no URL, path or option (ADR 0033):
//
//	# python 3.12
//	pandas==2.3.3
//	# commit 4 23d74ebae73f67bb3934d26269156b27baa5fdc2
//
// The last line selects a commit of the Git repository in requirement 4. The error wraps ErrInvalid.
func CheckPythonLock(lock string) error {
	if len(lock) > MaxPythonLockBytes || !pythonLock.MatchString(lock) {
		return fmt.Errorf("%w: the resolved requirements must be at most %d bytes of names and versions; "+
			"use a pylock.toml", ErrInvalid, MaxPythonLockBytes)
	}
	return nil
}

// Validate accepts nil. Errors wrap ErrInvalid.
func (p *Python) Validate() error {
	switch {
	case p == nil:
		return nil
	case !pythonVersion.MatchString(p.Version) && !p.HasVersionRange():
		return fmt.Errorf("%w: python %.64q: must be a version such as 3.12", ErrInvalid, p.Version)
	case len(p.Requirements) > MaxRequirementsBytes:
		return fmt.Errorf("%w: requirements: %d bytes, the limit is %d; "+
			"lock for one platform, or use `uv export --no-hashes`",
			ErrInvalid, len(p.Requirements), MaxRequirementsBytes)
	case !utf8.ValidString(p.Requirements) || strings.ContainsRune(p.Requirements, 0):
		return fmt.Errorf("%w: requirements: must be text in UTF-8", ErrInvalid)
	}
	if err := CheckRequirementURLs(p.Requirements); err != nil { // first, because other errors quote the line
		return err
	}
	if err := errors.Join(validateInputs(nil, p.Artifacts())...); err != nil {
		return err
	}
	if p.IsPylock() {
		return checkPylock(p.Requirements)
	}
	_, rest := p.CutWheels()
	for _, line := range RequirementLines(rest) {
		if err := checkRequirement(line); err != nil {
			return err
		}
	}
	return nil
}

func checkPylock(text string) error {
	for _, m := range pylockLocation.FindAllStringSubmatch(text, -1) {
		if !absoluteLocation.MatchString(m[1]) {
			return badRequirement(m[0], relativePathProblem)
		}
	}
	return nil
}

// PreparesPython reports whether the process waits for its Python environment.
func (e *Executor) PreparesPython() bool {
	return e.State == ExecutorLaunching && e.PID == 0 && strings.HasPrefix(e.Reason, PreparingPython)
}
