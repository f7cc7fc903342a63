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

// Lock converts the output of Resolve to the format of model.CheckPythonLock. It drops all URLs, which could
// contain secrets. The result is invalid if output lacks its beginning.
func Lock(p *model.Python, output string) string {
	var lock strings.Builder
	lock.WriteString(lockedVersion.FindString(output))
	for _, pin := range resolvedVersion.FindAllString(output, -1) {
		fmt.Fprintln(&lock, pin)
	}
	commits := map[string]string{} // by repository and fragment
	for _, m := range gitURL.FindAllStringSubmatch(output, -1) {
		commits[m[2]+m[4]] = m[3]
	}
	pip := parsePip(p)
	for i, line := range slices.Concat(pip.packages, pip.constraints) {
		m := gitURL.FindStringSubmatch(line)
		if m != nil && fullCommit.MatchString(commits[m[2]+m[4]]) {
			fmt.Fprintf(&lock, "# commit %d %s\n", i, commits[m[2]+m[4]])
		}
	}
	return lock.String()
}

// pinCommits replaces the branches and tags of Git requirements with the commits in lock.
func (f *pipFile) pinCommits(lock string) {
	lines := slices.Concat(f.packages, f.constraints)
	for i, line := range lines {
		m := gitURL.FindStringSubmatch(line)
		if m == nil || fullCommit.MatchString(m[3]) { // the owner's commit wins
			continue
		}
		if _, rest, found := strings.Cut(lock, fmt.Sprintf("# commit %d ", i)); found {
			commit, _, _ := strings.Cut(rest, "\n")
			lines[i] = strings.Replace(line, m[0], m[1]+m[2]+"@"+commit+m[4], 1)
		}
	}
	f.packages, f.constraints = lines[:len(f.packages)], lines[len(f.packages):]
}
