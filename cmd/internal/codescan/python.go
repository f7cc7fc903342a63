package codescan

import "regexp"

var (
	quotedPath = regexp.MustCompile(`[(=]\s*["']([\w*][^"'\n]*)["']`)
	pipMagic   = regexp.MustCompile(`(?m)^\s*[%!].*\b(pip3?|conda) install`)
)

// QuotedPaths returns the string literals that may be relative paths or globs. It skips one that follows a "/" or a
// comma, as in Path(__file__).parent / "conf.yml", because the program then chooses the directory itself.
func QuotedPaths(code string) (paths []string) {
	for _, m := range quotedPath.FindAllStringSubmatch(code, -1) {
		paths = append(paths, m[1])
	}
	return paths
}

// InstallsPackages reports whether the code of a notebook runs pip or conda.
func InstallsPackages(code string) bool { return pipMagic.MatchString(code) }
