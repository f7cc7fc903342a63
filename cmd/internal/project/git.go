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
	root    string // of the repository, or else the directory itself
	prefix  string // the directory, relative to root
	matcher *gitignore.Matcher
	loaded  map[string]bool // the directories, relative to root, whose .gitignore the matcher has
	tracked map[string]bool // Git does not ignore these files or their parents, whatever the patterns say
}

func newGitIgnores(ctx context.Context, dir string) *gitIgnores {
	g := &gitIgnores{root: dir, prefix: ".", tracked: map[string]bool{}}
	for name := range strings.SplitSeq(git(ctx, dir, "ls-files", "-z", "--recurse-submodules"), "\x00") {
		for ; name != "" && !g.tracked[name]; name = path.Dir(name) {
			g.tracked[name] = true
		}
	}
	g.loadFrom(ctx, repositoryOf(dir), dir)
	if g.prefix != "." && g.ignores(".", true) { // so the directory is no part of that repository
		g.loadFrom(ctx, dir, dir)
	}
	return g
}

func (g *gitIgnores) loadFrom(ctx context.Context, root, dir string) {
	g.root, g.matcher, g.loaded = root, gitignore.New(root), map[string]bool{}
	g.prefix, _ = filepath.Rel(root, dir) // both are absolute
	if !exists(filepath.Join(root, ".git")) {
		return
	}
	// The library reads neither a repository's own configuration nor the excludes of a linked work tree.
	g.matcher.AddFromFile(git(ctx, root, "config", "--path", "core.excludesFile"), "")
	g.matcher.AddFromFile(git(ctx, root, "rev-parse", "--path-format=absolute", "--git-path", "info/exclude"), "")
}

// ignores takes a path relative to the directory.
func (g *gitIgnores) ignores(name string, isDir bool) bool {
	inRepository := path.Join(g.prefix, name)
	g.loadPatterns(path.Dir(inRepository))
	return !g.tracked[name] && g.matcher.MatchPath(inRepository, isDir)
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
	g.matcher.AddFromFile(filepath.Join(g.root, dir, ".gitignore"), scope)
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
