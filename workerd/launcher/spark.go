//go:build linux

package launcher

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/auth"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// Spark holds what a Launcher needs for Spark executors and drivers.
type Spark struct {
	Installed      []*launch.Installation
	Node           launch.Node
	ShuffleService bool                // the worker runs one
	Rotation       supervisor.Rotation // of executors; Spark does not rotate the output of drivers
	// KeepFiles keeps all local files of a terminated process, and KeepRDDs its cached blocks.
	KeepFiles, KeepRDDs bool
	// MavenRepository is the URL from which the worker downloads Comet.
	MavenRepository string
}

// Select is like launch.Select, but skips installations that have changed since they were loaded.
func (s Spark) Select(require map[string]string) (*launch.Installation, error) {
	return selectUnchanged(s.Installed, require)
}

func selectUnchanged(installed []*launch.Installation, require map[string]string) (*launch.Installation, error) {
	in, err := launch.Select(installed, require)
	if err != nil {
		return nil, err
	}
	if err = in.Check(); err == nil {
		return in, nil
	}
	if next, _ := selectUnchanged(installed[slices.Index(installed, in)+1:], require); next != nil {
		return next, nil
	}
	return nil, err
}

// sparkCommand returns the command of a Spark executor or driver whose directory is dir.
func (l *Launcher) sparkCommand(lr *wire.LaunchRequest, user *account.Account, dir string) (command, error) {
	in, err := l.Spark.Select(lr.Spec.Require)
	if err != nil {
		return command{}, err
	}
	usesGCM := slices.Contains([]auth.Mode{auth.GCMV1, auth.GCMV2}, auth.Mode(lr.Spec.Spark.Security))
	if usesGCM && !launch.HasGCMFix(in.Home) {
		return command{}, fmt.Errorf("the job uses AES-GCM, with which Spark %s on this worker loses messages "+
			"(SPARK-56227); upgrade that installation, or choose another with --spark-version", in.Version)
	}
	paths := launch.Paths{
		TempDir:    l.Dir.TempPath(lr.Ref.String(), user),
		ClassCache: l.caches.path(in, classCache),
		Bytecode:   l.caches.path(in, bytecodeCache),
		LogURL:     l.LogURL + "/link/logs/" + lr.Ref.String(),
		Open:       user.Open,
		Dir:        dir,
	}
	paths.CometDir, paths.CometClassCache = l.cometDir(), l.caches.path(in, cometClassCache)
	mkdir := func(dir string) error { return l.mkdirLocal(dir, lr, user) }
	roots, err := l.UsableRoots(in.LocalDirs())
	if err != nil {
		return command{}, err
	}
	scratch, err := l.Dir.LocalDirs(lr.Ref.Job, roots, mkdir)
	if err != nil {
		return command{}, err
	}
	for _, dir := range scratch {
		paths.LocalDirs = append(paths.LocalDirs, filepath.Join(dir, blocksDir(lr.Ref)))
	}
	if len(lr.Resources) > 0 {
		paths.ResourcesFile = filepath.Join(dir, resourcesFile)
	}
	p, err := in.Process(lr, l.Spark.Node, paths)
	if err != nil {
		return command{}, err
	}
	if l.Spark.ShuffleService && lr.Spec.Kind == model.KindSpark {
		err := l.Dir.GrantShuffle(lr.Ref.Job, l.Spark.Node.SecretOf(lr), l.shuffleAccountFor(lr))
		if err == nil && auth.Mode(lr.Spec.Spark.Security) == auth.GCMV2 {
			err = l.Dir.MarkShuffleGCM(lr.Ref.Job)
		}
		if err != nil {
			return command{}, err
		}
	}
	sparkDirs := []string{in.Home, in.Env["SPARK_CONF_DIR"]}
	return command{
		visiblePaths: slices.Concat(sparkDirs, scratch, account.OnlyHidden(p.Inputs)),
		argv:         p.Argv,
		inherited:    in.Env.List(),
		env:          p.Env.List(),
		files:        p.Files,
		onClassPath:  p.OnClassPath,
		limitMiB:     lr.Spec.Spark.MemoryLimitMiB,
		warnings:     p.Warnings,
		keys:         p.Keys,
	}, nil
}

// linkClassPath fills launch.ClassPathDir with links to files in filesDir, which need not exist yet.
func linkClassPath(dir, filesDir string, names []string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	for _, name := range names {
		link := filepath.Join(launch.ClassPathDir, name)
		if err := root.MkdirAll(filepath.Dir(link), 0o700); err != nil {
			return err
		}
		if err := root.Symlink(filepath.Join(filesDir, name), link); err != nil {
			return err
		}
	}
	return nil
}

// mkdirLocal creates a scratch directory in SPARK_LOCAL_DIRS. As in the work directory, its parent is root's.
func (l *Launcher) mkdirLocal(dir string, lr *wire.LaunchRequest, user *account.Account) error {
	if user == nil {
		return os.MkdirAll(dir, 0o700)
	}
	if err := l.Accounts.MkdirTrusted(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := user.MkdirPrivate(dir, l.shuffleAccountFor(lr)); err != nil {
		return err
	}
	if user.CannotEnter(dir) {
		return fmt.Errorf("user %s cannot reach %s; chmod o+x its parents", user.Name, filepath.Dir(dir))
	}
	return nil
}

// shuffleAccountFor returns the account of the shuffle service if it may have to serve the files of lr.
func (l *Launcher) shuffleAccountFor(lr *wire.LaunchRequest) *account.Account {
	if !l.Spark.ShuffleService || lr.Spec.Kind != model.KindSpark {
		return nil
	}
	return l.Accounts.Shuffle()
}
