package project

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// Exclude keeps a path, given as for Find, on this machine. It also takes a pattern such as *.parquet, which applies in
// every directory unless it has a slash. It must follow Include. An included path within an excluded one is sent.
func (r *Rules) Exclude(location string) error {
	name, ok := r.Find(location)
	switch {
	case ok && name == ".":
		return fmt.Errorf("%q is the whole project; name the files or directories in it", location)
	case ok && slices.Contains(r.included, name):
		return fmt.Errorf("%q is also included; choose one", location)
	case ok:
		r.excluded = append(r.excluded, name)
		return nil
	}
	pattern := strings.TrimSuffix(location, "/")
	_, err := path.Match(pattern, "")
	isOutside := path.IsAbs(pattern) || strings.HasPrefix(pattern, "../")
	if err != nil || isOutside || !strings.ContainsAny(pattern, "*?[") { // a misspelt name would send the file
		return fmt.Errorf("%q: must be a file or directory in %s, or a pattern such as '*.parquet'", location, r.dir)
	}
	if strings.Contains(pattern, "**") {
		return fmt.Errorf("%q: a pattern cannot have **; name the directory, or use a pattern without a slash, "+
			"which applies in every directory", location)
	}
	r.excludedPatterns = append(r.excludedPatterns, pattern)
	return nil
}

// isExcluded does not consider the parents of name.
func (r *Rules) isExcluded(name string) bool {
	return slices.Contains(r.excluded, name) || slices.ContainsFunc(r.excludedPatterns, func(pattern string) bool {
		subject := name
		if !strings.Contains(pattern, "/") {
			subject = path.Base(name)
		}
		matches, _ := path.Match(path.Clean(pattern), subject) // Exclude has checked the pattern
		return matches
	})
}
