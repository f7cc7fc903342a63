package project

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
)

// gitFunc runs Git in a directory, and returns its output. ok is false if Git is missing or fails.
type gitFunc func(dir, stdin string, args ...string) (output string, ok bool)

// An ignorer judges a path, which is relative to the top of its directory tree.
type ignorer interface {
	ignores(name string, isDir bool) (bool, error)
}

// gitIgnores knows which paths below a directory Git ignores. Git decides inside a repository, and a matcher stands in
// where Git has no answer.
type gitIgnores struct {
	dir   string
	git   gitFunc
	trees map[string]ignorer // for dir, which is ".", and the repositories below it; nil for other visited directories
	err   error              // the first file of patterns that Git would misread, or its first failure
}

func newGitIgnores(ctx context.Context, dir string) *gitIgnores {
	g := &gitIgnores{dir: dir, trees: map[string]ignorer{}}
	g.git = func(dir, stdin string, args ...string) (string, bool) { return runGit(ctx, dir, stdin, args) }
	return g
}

// open returns the ignorer for the project's directory or a repository inside it.
func (g *gitIgnores) open(dir string) ignorer {
	root := repositoryOf(dir)
	config := cmp.Or(os.Getenv("XDG_CONFIG_HOME"), filepath.Join(os.Getenv("HOME"), ".config"))
	users, _ := g.git(root, "", "config", "--path", "core.excludesFile")
	// A linked work tree keeps this file elsewhere.
	local, _ := g.git(root, "", "rev-parse", "--path-format=absolute", "--git-path", "info/exclude")
	excludes := []string{
		cmp.Or(users, filepath.Join(config, "git", "ignore")), cmp.Or(local, filepath.Join(root, ".git/info/exclude")),
	}
	var parents []string
	for parent := dir; parent != root; {
		parent = filepath.Dir(parent)
		parents = append([]string{filepath.Join(parent, ".gitignore")}, parents...)
	}
	for _, file := range append(excludes, parents...) {
		g.fail(checkPatterns(file))
	}
	if repo := openRepository(g.git, dir); repo != nil {
		for _, file := range parents {
			g.fail(checkNotLinked(file))
		}
		return repo
	}
	return newMatcher(root, dir, excludes, parents)
}

func (g *gitIgnores) fail(err error) { g.err = cmp.Or(g.err, err) }

// ignores takes a path relative to the directory. After a failure, which g.err reports, it ignores everything.
func (g *gitIgnores) ignores(name string, isDir bool) bool {
	for top := name; top != "."; {
		top = path.Dir(top)
		tree := g.visit(top)
		if tree == nil {
			continue
		}
		ignored, err := tree.ignores(strings.TrimPrefix(name, top+"/"), isDir)
		g.fail(err)
		if ignored {
			return true
		}
	}
	return g.err != nil
}

// visit returns the ignorer of a directory that is the top of a tree, and otherwise nil.
func (g *gitIgnores) visit(dir string) ignorer {
	tree, visited := g.trees[dir]
	if visited {
		return tree
	}
	location := filepath.Join(g.dir, dir)
	if dir == "." || exists(filepath.Join(location, ".git")) {
		tree = g.open(location)
	}
	g.trees[dir] = tree
	g.fail(checkPatterns(filepath.Join(location, ".gitignore")))
	if _, gitDecides := g.visit(".").(*repository); gitDecides {
		g.fail(checkNotLinked(filepath.Join(location, ".gitignore")))
	}
	return tree
}

// repository holds Git's answers for a directory in a work tree.
type repository struct {
	dir     string
	git     gitFunc
	ignored map[string]bool // by the path relative to dir
}

// openRepository returns nil if Git has no answer: it is missing, dir is in no repository that it trusts, or the
// repository ignores dir as a whole.
func openRepository(git gitFunc, dir string) *repository {
	tracked, ok := git(dir, "", "ls-files", "-z", "--recurse-submodules")
	if !ok {
		return nil
	}
	if dir != repositoryOf(dir) && tracked == "" {
		if self, _ := git(filepath.Dir(dir), "./"+filepath.Base(dir), checkIgnore()...); self != "" {
			return nil
		}
	}
	// These lists only save calls of check-ignore, which also answers for what they lack.
	untracked := []string{"ls-files", "-z", "--others", "--exclude-standard"}
	ignored, _ := git(dir, "", append(untracked, "--ignored", "--directory")...)
	kept, _ := git(dir, "", untracked...)
	r := &repository{dir: dir, git: git, ignored: map[string]bool{}}
	for name := range strings.SplitSeq(ignored, "\x00") {
		r.ignored[name] = true // the final slash keeps a directory unknown, because only its files may be ignored
	}
	for name := range strings.SplitSeq(tracked+kept, "\x00") {
		for name = path.Clean(name); name != "."; name = path.Dir(name) {
			r.ignored[name] = false
		}
	}
	return r
}

func checkIgnore() []string { return []string{"check-ignore", "-z", "--stdin", "--no-index"} }

func (r *repository) ignores(name string, _ bool) (bool, error) {
	if ignored, known := r.ignored[name]; known {
		return ignored, nil
	}
	parent := filepath.Join(r.dir, path.Dir(name))
	if resolved, _ := filepath.EvalSymlinks(parent); resolved != parent {
		return false, nil // Git does not follow links; see checkBehindLink
	}
	siblings, _ := os.ReadDir(parent) // one call answers for all of them
	var unknown strings.Builder
	for _, sibling := range siblings {
		other := path.Join(path.Dir(name), sibling.Name())
		if _, known := r.ignored[other]; !known {
			r.ignored[other] = false
			unknown.WriteString("./" + other + "\x00") // a leading colon would have a meaning
		}
	}
	output, ok := r.git(r.dir, unknown.String(), checkIgnore()...)
	if !ok {
		return true, errors.New("git check-ignore has failed in " + parent + "; run git status there to see why")
	}
	for other := range strings.SplitSeq(output, "\x00") {
		r.ignored[path.Clean(other)] = true
	}
	return r.ignored[name], nil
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

func runGit(ctx context.Context, dir, stdin string, args []string) (output string, ok bool) {
	// The configuration of a downloaded project could name any program, as its file system monitor or as the way to
	// fetch a missing object. Even a clone can bring such a configuration, in a directory that looks like a repository.
	safe := []string{"-c", "core.fsmonitor=false", "-c", "safe.bareRepository=explicit", "-C", dir}
	cmd := exec.CommandContext(ctx, "git", append(safe, args...)...)
	cmd.Env = append(os.Environ(), "GIT_ALLOW_PROTOCOL=", "GIT_NO_LAZY_FETCH=1")
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.Output()
	foundNothing := cmd.ProcessState.ExitCode() == 1
	return string(bytes.TrimSuffix(out, []byte("\n"))), err == nil || foundNothing
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
