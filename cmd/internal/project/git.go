package project

import (
	"context"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	"github.com/git-pkgs/gitignore"
)

// gitIgnores knows which paths below a directory Git ignores. It needs neither Git nor a repository.
type gitIgnores struct {
	dir        string
	root       string // of the repository, or else dir
	prefix     string // dir, relative to root
	ignoreCase bool   // core.ignoreCase, which is the default on macOS
	matcher    *gitignore.Matcher
	loaded     map[string]bool // the directories, relative to root, whose .gitignore the matcher has
	tracked    map[string]bool // Git does not ignore these files or their parents, whatever the patterns say
}

func newGitIgnores(ctx context.Context, dir string) *gitIgnores {
	root := repositoryOf(dir)
	g := &gitIgnores{
		dir: dir, root: root, matcher: gitignore.New(root), loaded: map[string]bool{}, tracked: map[string]bool{},
	}
	g.prefix, _ = filepath.Rel(root, dir) // both are absolute
	if !exists(filepath.Join(root, ".git")) {
		return g
	}
	for name := range strings.SplitSeq(git(ctx, dir, "ls-files", "-z", "--recurse-submodules"), "\x00") {
		for ; name != "" && !g.tracked[name]; name = path.Dir(name) {
			g.tracked[name] = true
		}
	}
	g.ignoreCase = git(ctx, root, "config", "--bool", "core.ignoreCase") == "true"
	// The library reads neither a repository's own configuration nor the excludes of a linked work tree.
	g.addPatterns(git(ctx, root, "config", "--path", "core.excludesFile"), "")
	g.addPatterns(git(ctx, root, "rev-parse", "--path-format=absolute", "--git-path", "info/exclude"), "")
	if g.prefix != "." && g.ignores(".", true) {
		g.leaveRepository()
	}
	return g
}

// leaveRepository is for a directory that its repository ignores as a whole, such as scratch/try. It keeps the
// repository's general patterns, unless they ignore everything, as those of a repository for dotfiles do.
func (g *gitIgnores) leaveRepository() {
	g.matcher = gitignore.New(g.root)
	if g.matcher.Match("any.py") {
		g.matcher = gitignore.New(g.dir)
	}
	g.root, g.prefix, g.loaded = g.dir, ".", map[string]bool{}
}

// ignores takes a path relative to the directory.
func (g *gitIgnores) ignores(name string, isDir bool) bool {
	inRepository := path.Join(g.prefix, name)
	g.loadPatterns(path.Dir(inRepository))
	if g.tracked[name] {
		return false
	}
	return g.matcher.MatchPath(g.fold(inRepository), isDir)
}

// loadPatterns reads the .gitignore of dir after those of its parents, because later patterns win.
func (g *gitIgnores) loadPatterns(dir string) {
	if g.loaded[dir] {
		return
	}
	g.loaded[dir] = true
	scope := ""
	if dir != "." {
		scope = dir
		g.loadPatterns(path.Dir(dir))
	}
	g.addPatterns(filepath.Join(g.root, dir, ".git", "info", "exclude"), scope) // of a nested repository
	g.addPatterns(filepath.Join(g.root, dir, ".gitignore"), scope)
}

func (g *gitIgnores) addPatterns(file, scope string) {
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
		text, _ := os.ReadFile(file) // Git also skips a file that it cannot read
		g.matcher.AddPatterns([]byte(g.fold(strings.TrimPrefix(string(text), "\ufeff"))), g.fold(scope))
	}
}

func (g *gitIgnores) fold(text string) string {
	if g.ignoreCase {
		return strings.ToLower(text)
	}
	return text
}

// repositoryOf returns the top of the work tree that contains dir, or else dir.
func repositoryOf(dir string) string {
	for parent := dir; parent != filepath.Dir(parent); parent = filepath.Dir(parent) {
		if exists(filepath.Join(parent, ".git")) {
			return parent
		}
	}
	return dir
}

// git returns the output of a command, or "" without Git or a repository.
func git(ctx context.Context, dir string, args ...string) string {
	// The configuration of a downloaded project could name any program as its file system monitor.
	cmd := exec.CommandContext(ctx, "git", append([]string{"-c", "core.fsmonitor=false", "-C", dir}, args...)...)
	out, _ := cmd.Output()
	return strings.TrimSuffix(string(out), "\n")
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
