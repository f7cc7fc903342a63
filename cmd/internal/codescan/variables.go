package codescan

import (
	"regexp"
	"slices"
	"strings"
)

// This file finds the environment variables that a script evidently reads.

// FallbackRead is a read of a variable that silently gives another value if the variable is not set.
type FallbackRead struct {
	Name string
	// Fallback is that value if it is a plain string, and otherwise empty.
	Fallback string
}

const (
	pythonName = `\s*["'](\w+)["']\s*`
	// pythonFallback matches the start of an expression, and captures a string that is all of it.
	pythonFallback = `(?:["']([^"'\\\n]*)["']\s*(?:\)|\n|$)|[^\s)])`
)

var (
	// variableRead captures the name in os.getenv("NAME"), os.environ.get("NAME") and os.environ["NAME"].
	variableRead = regexp.MustCompile(`(?:getenv\(|environ\.get\(|environ\[)\s*["'](\w+)["']`)
	// readWithFallback matches os.getenv("NAME", x), os.getenv("NAME") or x, and the same with os.environ.
	readWithFallback = regexp.MustCompile(`\b(?:getenv|environ\.(?:get|setdefault|pop))\((?:\s*key\s*=)?` + pythonName +
		`(?:,\s*(?:default\s*=\s*)?|,?\s*\)\s*or\b\s*)` + pythonFallback)
	// pythonText matches a comment, or a string with its prefix.
	pythonText = regexp.MustCompile(`#.*|\b[a-zA-Z]{1,2}(?:` + pythonString + `)|` + pythonString)
	// fString matches the start of a string that contains code.
	fString = regexp.MustCompile(`^(?i:r?f|fr)["']`)

	// shellFallback matches ${NAME:-x} and ${NAME:=x}, with or without the colon.
	shellFallback = regexp.MustCompile(`\$\{([A-Za-z_]\w*):?[-=]([^}]*)\}`)
	shellComment  = regexp.MustCompile(`(^|\s)#.*`)
	shellAssigns  = regexp.MustCompile(`^\s*(?:(?:export|local|readonly)\s+)?(\w+)=`)
)

const pythonString = `"""(?s:\\.|[^\\])*?"""|'''(?s:\\.|[^\\])*?'''|"(?:\\(?s:.)|[^"\\\n])*"|'(?:\\(?s:.)|[^'\\\n])*'`

// mayReadVariables spares most modules of a project the regular expressions, which are far slower.
func mayReadVariables(code string) bool {
	return strings.Contains(code, "getenv") || strings.Contains(code, "environ")
}

// Variables returns the sorted names of the environment variables that Python code evidently uses.
func Variables(code string) (names []string) {
	if !mayReadVariables(code) {
		return nil
	}
	for _, m := range slices.Concat(variableRead.FindAllStringSubmatch(code, -1),
		readWithFallback.FindAllStringSubmatch(code, -1)) {
		names = append(names, m[1])
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// PythonFallbacks returns the reads with a fallback in Python code, except in its comments and strings.
func PythonFallbacks(code string) (reads []FallbackRead) {
	if !mayReadVariables(code) {
		return nil
	}
	texts := pythonText.FindAllStringIndex(code, -1)
	for _, at := range readWithFallback.FindAllStringIndex(code, -1) {
		isText := slices.ContainsFunc(texts, func(text []int) bool {
			return text[0] <= at[0] && at[0] < text[1] && !fString.MatchString(code[text[0]:text[1]])
		})
		if m := readWithFallback.FindStringSubmatch(code[at[0]:]); !isText {
			reads = append(reads, FallbackRead{Name: m[1], Fallback: m[2]})
		}
	}
	return reads
}

// ShellFallbacks is PythonFallbacks for a shell script. It skips the variables that the script has set before.
func ShellFallbacks(code string) (reads []FallbackRead) {
	assigned := map[string]bool{}
	for line := range strings.Lines(shellComment.ReplaceAllString(code, "$1")) {
		for _, m := range shellFallback.FindAllStringSubmatch(line, -1) {
			if !assigned[m[1]] {
				reads = append(reads, FallbackRead{Name: m[1], Fallback: m[2]})
			}
		}
		if m := shellAssigns.FindStringSubmatch(line); m != nil {
			assigned[m[1]] = true
		}
	}
	return reads
}
