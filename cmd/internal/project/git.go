package project

import (
	"cmp"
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
		dir: dir, root: root, matcher: gitignore.New(""), loaded: map[string]bool{}, tracked: map[string]bool{},
	}
	g.prefix, _ = filepath.Rel(root, dir) // both are absolute
	excludes := []string{userExcludesFile(ctx, root)}
	if exists(filepath.Join(root, ".git")) {
		for name := range strings.SplitSeq(git(ctx, dir, "ls-files", "-z", "--recurse-submodules"), "\x00") {
			for ; name != "" && !g.tracked[name]; name = path.Dir(name) {
				g.tracked[name] = true
			}
		}
		g.ignoreCase = git(ctx, root, "config", "--bool", "core.ignoreCase") == "true"
		// A linked work tree keeps this file elsewhere.
		excludes = append(excludes, git(ctx, root, "rev-parse", "--path-format=absolute", "--git-path", "info/exclude"))
	}
	for _, file := range excludes {
		g.addPatterns(file, "")
	}
	if g.prefix != "." && g.ignores(".", true) {
		g.leaveRepository(excludes)
	}
	return g
}

// userExcludesFile returns the file with the patterns for all of a user's repositories.
func userExcludesFile(ctx context.Context, dir string) string {
	config := cmp.Or(os.Getenv("XDG_CONFIG_HOME"), filepath.Join(os.Getenv("HOME"), ".config"))
	return cmp.Or(git(ctx, dir, "config", "--path", "core.excludesFile"), filepath.Join(config, "git", "ignore"))
}

// leaveRepository is for a directory that its repository ignores as a whole, such as scratch/try. It applies the
// excludes and each parent's .gitignore as if they were the directory's own. It skips a file whose patterns ignore
// everything, as those of a repository for dotfiles do.
func (g *gitIgnores) leaveRepository(excludes []string) {
	parent := g.root
	for part := range strings.SplitSeq(g.prefix, "/") {
		excludes = append(excludes, filepath.Join(parent, ".gitignore"))
		parent = filepath.Join(parent, part)
	}
	g.root, g.prefix, g.loaded, g.matcher = g.dir, ".", map[string]bool{}, gitignore.New("")
	for _, file := range excludes {
		alone := gitIgnores{matcher: gitignore.New("")}
		alone.addPatterns(file, "")
		if !alone.matcher.Match("any.py") {
			g.addPatterns(file, "")
		}
	}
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
	// The configuration of a downloaded project could name any program, as its file system monitor or as the way to
	// fetch a missing object. Even a clone can bring such a configuration, in a directory that looks like a repository.
	safe := []string{"-c", "core.fsmonitor=false", "-c", "safe.bareRepository=explicit", "-C", dir}
	cmd := exec.CommandContext(ctx, "git", append(safe, args...)...)
	cmd.Env = append(os.Environ(), "GIT_ALLOW_PROTOCOL=", "GIT_NO_LAZY_FETCH=1")
	out, _ := cmd.Output()
	return strings.TrimSuffix(string(out), "\n")
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
