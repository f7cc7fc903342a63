package model

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"
)

// ConstrainOption is Hearth's addition to pip's format. The rest of its line comes from a constraints file.
const ConstrainOption = "--constrain-to"

// OverrideOption is like ConstrainOption, but the rest of its line replaces every requirement for that package.
const OverrideOption = "--override-with"

// PipOption is an option in a requirements file. Name is its long form, such as --index-url.
type PipOption struct{ Name, Value string }

var (
	// requirementComment is pip's definition.
	requirementComment = regexp.MustCompile(`(?m)(^|[ \t])#.*`)
	// pipOption captures the name of an option.
	pipOption = regexp.MustCompile(`^(--[\w-]*|-.?)[\s=]*`)
	pipValue  = regexp.MustCompile(`^("[^"]*"|'[^']*'|\S)*`)
	pipQuoted = regexp.MustCompile(`"([^"]*)"|'([^']*)'`)

	sha256Options = regexp.MustCompile(`(\s+--hash[= ]sha256:[0-9a-f]{64})+`)
	sha256Digest  = regexp.MustCompile(`[0-9a-f]{64}`)
	packedHashes  = regexp.MustCompile(` --packed-hashes=(\S+)`)
)

// RequirementLines returns the logical lines of a requirements file, without comments and empty lines.
func RequirementLines(text string) (lines []string) {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	text = requirementComment.ReplaceAllString(text, "")
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
		line = strings.TrimSpace(line)
		if line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// PipOptions parses a line of options, and returns nil for a line that starts with a package. The error for an
// unknown option wraps ErrInvalid.
func PipOptions(line string) (options []PipOption, err error) {
	for rest := line; strings.HasPrefix(rest, "-"); rest = strings.TrimSpace(rest) {
		m := pipOption.FindStringSubmatch(rest)
		o := PipOption{Name: longPipOption(m[1])}
		rest = rest[len(m[0]):]
		switch o.Name {
		case "":
			problem := fmt.Sprintf("%.40s is not an option for requirements files; remove it", m[1])
			return nil, badRequirement(line, problem)
		case "--no-index", "--pre", "--prefer-binary", "--require-hashes":
		case "--editable", ConstrainOption, OverrideOption: // a marker may follow
			o.Value, rest = rest, ""
		default:
			word := pipValue.FindString(rest)
			o.Value, rest = pipQuoted.ReplaceAllString(word, "$1$2"), rest[len(word):]
		}
		options = append(options, o)
	}
	return options, nil
}

// longPipOption returns "" for an unknown name. Like pip, it accepts any unique abbreviation.
func longPipOption(name string) string {
	aliases := map[string]string{
		"-i": "--index-url", "--pypi-url": "--index-url", "-f": "--find-links",
		"-r": "--requirement", "-c": "--constraint", "-e": "--editable",
		"--pre": "--pre", ConstrainOption: ConstrainOption, OverrideOption: OverrideOption,
		"--config-settings": "--config-settings", "-C": "--config-settings",
	}
	if long, ok := aliases[name]; ok {
		return long
	}
	found := ""
	for _, long := range []string{
		"--index-url", "--extra-index-url", "--no-index", "--find-links", "--trusted-host", "--requirement",
		"--constraint", "--editable", "--no-binary", "--only-binary", "--prefer-binary", "--require-hashes",
		"--all-releases", "--only-final", "--use-feature", "--hash",
	} {
		if !strings.HasPrefix(long, name) {
			continue
		}
		if found != "" {
			return ""
		}
		found = long
	}
	return found
}

func badRequirement(line, problem string) error {
	return fmt.Errorf("%w: requirements: %.120q: %s", ErrInvalid, line, problem)
}

// PackHashes rewrites the --hash options of requirements in about half the space.
func PackHashes(text string) string {
	return sha256Options.ReplaceAllStringFunc(text, func(options string) string {
		digests, _ := hex.DecodeString(strings.Join(sha256Digest.FindAllString(options, -1), "")) // they have matched
		return " --packed-hashes=" + base64.RawURLEncoding.EncodeToString(digests)
	})
}

// UnpackHashes undoes PackHashes. It leaves a malformed option in place, for uv to reject.
func UnpackHashes(text string) string {
	const digestBytes = 32
	return packedHashes.ReplaceAllStringFunc(text, func(option string) string {
		_, packed, _ := strings.Cut(option, "=")
		digests, err := base64.RawURLEncoding.DecodeString(packed)
		if err != nil || len(digests)%digestBytes != 0 {
			return option
		}
		var options strings.Builder
		for ; len(digests) > 0; digests = digests[digestBytes:] {
			fmt.Fprintf(&options, " --hash=sha256:%x", digests[:digestBytes])
		}
		return options.String()
	})
}

var (
	// packageLocation captures the file, directory or URL of a package.
	packageLocation = regexp.MustCompile(`^(?:[\w.\[\], -]+@\s*(\S+)|(\.\S*|[\w.-]+/\S*|` +
		`\w\S*\.(?:whl|zip|tar\.gz|txt|toml))(?:\s|$))`)
	// condaBuild matches what `pip freeze` writes for a package from conda: the directory on conda's build server.
	condaBuild = regexp.MustCompile(`@ file://\S*/(croot|conda-bld|feedstock_root|build/80754af9|b/abs_\w+|ci(_\w+)?)` +
		`/\S*work(/dist/\S*)?(\s|$)`)
	condaExport   = regexp.MustCompile(`^[\w.-]+=\w|^(channels|dependencies):`)
	otherVCS      = regexp.MustCompile(`(^|[\s@])(hg|svn|bzr)\+\w+:`)
	setupPyOption = regexp.MustCompile(`\s--(global|install|build)-option`)
)

const relativePathProblem = "workers cannot read a relative path; " +
	"pass the project's directory as --project, or use a URL or an absolute path on the workers"

// checkRequirement rejects a line that no worker could install.
func checkRequirement(line string) error {
	options, err := PipOptions(line)
	if err != nil {
		return err
	}
	var locations []string
	if m := packageLocation.FindStringSubmatch(line); m != nil && options == nil {
		locations = append(locations, m[1]+m[2])
	}
	included := false
	for _, o := range options {
		switch o.Name {
		case "--requirement", "--constraint", "--editable", "--find-links":
			locations = append(locations, o.Value)
		}
		included = included || o.Name == "--requirement"
	}
	for _, location := range locations {
		if !absoluteLocation.MatchString(location) {
			return badRequirement(line, relativePathProblem)
		}
	}
	switch {
	case included: // a lock would lose the file's hashes and index
		return badRequirement(line, "workers do not include other files; copy its lines into the requirements")
	case condaBuild.MatchString(line), condaExport.MatchString(line):
		return badRequirement(line, "only conda can install this; write the file with `pip list --format=freeze`")
	case otherVCS.MatchString(line):
		return badRequirement(line, "workers can check out only Git; build a wheel with `pip wheel`, and name that")
	case setupPyOption.MatchString(line):
		return badRequirement(line, "setup.py takes no options here; use --config-settings")
	}
	return nil
}
