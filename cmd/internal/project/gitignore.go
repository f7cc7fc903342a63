package project

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"unicode/utf8"

	"github.com/git-pkgs/gitignore"

	"github.com/hearthd/hearth/internal/usertext"
)

// checkPatterns refuses a file of patterns that Git would silently misread, because the data that it lists would leave
// this machine. Git compares bytes, so it does not follow the byte order mark of UTF-16.
func checkPatterns(file string) error {
	data, err := readPatterns(file)
	if err != nil {
		return err
	}
	refuse := func(problem string) error {
		return fmt.Errorf("%s: %s, so Git does not ignore what it lists; save the file as UTF-8, with LF or CRLF",
			file, problem)
	}
	if bytes.Contains(bytes.TrimSpace(data), []byte("\r")) && !bytes.Contains(data, []byte("\n")) {
		return refuse("its lines end in CR")
	}
	for i, line := range bytes.Split(data, []byte("\n")) {
		isComment := bytes.HasPrefix(line, []byte("#"))
		switch {
		case bytes.Contains(line, []byte{0}):
			return refuse(fmt.Sprintf("line %d is in UTF-16, as from PowerShell's > and >>", i+1))
		case !utf8.Valid(line) && !isComment:
			return refuse(fmt.Sprintf("line %d is not valid UTF-8", i+1))
		}
	}
	return nil
}

// checkNotLinked refuses a .gitignore that Git skips.
func checkNotLinked(file string) error {
	info, err := os.Lstat(file)
	isLink := err == nil && info.Mode()&fs.ModeSymlink != 0
	if patterns, _ := readPatterns(file); isLink && len(patterns) > 0 { // checkPatterns reports the error
		return fmt.Errorf("%s is a symbolic link, so Git does not ignore what it lists; replace it with a copy", file)
	}
	return nil
}

func readPatterns(file string) ([]byte, error) {
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
		return usertext.ReadSettings(file)
	}
	return nil, nil
}

// matcher applies the files of patterns where Git has no answer, as in a generated or downloaded project.
type matcher struct {
	root     string // the directory to which the patterns are relative
	prefix   string // the tree's directory, relative to root
	patterns *gitignore.Matcher
	loaded   map[string]bool // the directories, relative to root, whose .gitignore is in patterns
}

// newMatcher returns the matcher for dir. root is the top of its repository, or else dir. parents are the .gitignore
// files from root down to dir's parent.
func newMatcher(root, dir string, excludes, parents []string) *matcher {
	m := &matcher{root: root, patterns: gitignore.New(""), loaded: map[string]bool{}}
	m.prefix, _ = filepath.Rel(root, dir) // both are absolute
	for _, file := range excludes {
		addPatterns(m.patterns, file, "")
	}
	if ignored, _ := m.ignores(".", true); m.prefix == "." || !ignored {
		return m
	}
	// The repository ignores dir as a whole, such as scratch/try. The files above it then count as its own, except for
	// those that ignore even code, as in a repository for dotfiles.
	m = &matcher{root: dir, prefix: ".", patterns: gitignore.New(""), loaded: map[string]bool{}}
	for _, file := range append(excludes, parents...) {
		alone := gitignore.New("")
		addPatterns(alone, file, "")
		if !alone.Match("any.py") {
			addPatterns(m.patterns, file, "")
		}
	}
	return m
}

func (m *matcher) ignores(name string, isDir bool) (bool, error) {
	name = path.Join(m.prefix, name)
	m.load(path.Dir(name))
	return m.patterns.MatchPath(name, isDir), nil
}

// load reads the .gitignore of dir after those of its parents, because later patterns win.
func (m *matcher) load(dir string) {
	if m.loaded[dir] {
		return
	}
	m.loaded[dir] = true
	scope := ""
	if dir != "." {
		scope = dir
		m.load(path.Dir(dir))
	}
	addPatterns(m.patterns, filepath.Join(m.root, dir, ".gitignore"), scope)
}

func addPatterns(to *gitignore.Matcher, file, scope string) {
	patterns, _ := readPatterns(file)                         // checkPatterns reports the error
	to.AddPatterns([]byte(usertext.Lenient(patterns)), scope) // a comment may be in any encoding
}
