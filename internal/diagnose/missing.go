package diagnose

import (
	"regexp"
	"strings"
)

var (
	reportsMissing = regexp.MustCompile(`(?i)no such file|not exist|not.?found|non-existent|was not sent`)
	// pathInText matches a quoted name, or a word with a slash or an extension.
	pathInText = regexp.MustCompile(`'[^']+'|[^\s'":]*[./][^\s'":]*[\w*]`)
)

// MissingPaths returns the words that may be paths in an error about a missing file, and nil for any other error.
func MissingPaths(text string) (paths []string) {
	if !reportsMissing.MatchString(text) {
		return nil
	}
	for _, word := range pathInText.FindAllString(text, -1) {
		paths = append(paths, strings.Trim(word, "'"))
	}
	return paths
}
