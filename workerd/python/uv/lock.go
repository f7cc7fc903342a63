package uv

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

var (
	resolvedVersion = regexp.MustCompile(`(?m)^[\w.-]+==[\w.!+]+`)
	fullCommit      = regexp.MustCompile(`^[0-9a-f]{40,64}$`)
	// gitURL captures the scheme and credentials, the repository, the revision and the fragment.
	gitURL = regexp.MustCompile(`(git\+\w+://(?:[^\s/]+@)?)([^\s/@]*/[^\s@#;]*)(?:@([^\s#;]+))?(#[^\s;]*)?`)
)

// The groups of gitURL.
const (
	gitScheme = iota + 1 // with the credentials
	gitRepository
	gitRevision
	gitFragment
)

// Lock converts the output of Resolve to the format of model.CheckPythonLock. It drops all URLs, which could
// contain secrets, so it identifies a Git requirement by its index. The result is invalid if output lacks its
// first line, the Python version.
func Lock(p *model.Python, output string) string {
	var lock strings.Builder
	lock.WriteString(lockedVersion.FindString(output))
	for _, pin := range resolvedVersion.FindAllString(output, -1) {
		fmt.Fprintln(&lock, pin)
	}
	commits := map[string]string{} // by repository and fragment
	for _, m := range gitURL.FindAllStringSubmatch(output, -1) {
		commits[m[gitRepository]+m[gitFragment]] = m[gitRevision]
	}
	pip := parsePip(p)
	for i, line := range slices.Concat(pip.packages, pip.constraints) {
		m := gitURL.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		if commit := commits[m[gitRepository]+m[gitFragment]]; fullCommit.MatchString(commit) {
			fmt.Fprintf(&lock, "# commit %d %s\n", i, commit)
		}
	}
	return lock.String()
}

// pinCommits replaces the branches and tags of Git requirements with the commits in lock.
func (f *pipFile) pinCommits(lock string) {
	lines := slices.Concat(f.packages, f.constraints)
	for i, line := range lines {
		m := gitURL.FindStringSubmatch(line)
		if m == nil || fullCommit.MatchString(m[gitRevision]) { // a commit that the user has named stays
			continue
		}
		if _, rest, found := strings.Cut(lock, fmt.Sprintf("# commit %d ", i)); found {
			commit, _, _ := strings.Cut(rest, "\n")
			lines[i] = strings.Replace(line, m[0], m[gitScheme]+m[gitRepository]+"@"+commit+m[gitFragment], 1)
		}
	}
	f.packages, f.constraints = lines[:len(f.packages)], lines[len(f.packages):]
}
