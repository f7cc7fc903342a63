//go:build linux

package launcher

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hearthd/hearth/model"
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
func (l *Launcher) sparkCommand(o *wire.LaunchRequest, user *account.Account, dir string) (command, error) {
	in, err := l.Spark.Select(o.Spec.Require)
	if err != nil {
		return command{}, err
	}
	paths := launch.Paths{
		TempDir:    l.Dir.TempPath(o.Ref.String(), user),
		ClassCache: l.caches.path(in, classCache),
		Bytecode:   l.caches.path(in, bytecodeCache),
		LogURL:     l.LogURL + "/link/logs/" + o.Ref.String(),
		Open:       user.Open,
		Dir:        dir,
	}
	mkdir := func(dir string) error { return l.mkdirLocal(dir, o, user) }
	roots, err := l.UsableRoots(in.LocalDirs())
	if err != nil {
		return command{}, err
	}
	scratch, err := l.Dir.LocalDirs(o.Ref.App, roots, mkdir)
	if err != nil {
		return command{}, err
	}
	for _, dir := range scratch {
		paths.LocalDirs = append(paths.LocalDirs, filepath.Join(dir, blocksDir(o.Ref)))
	}
	if len(o.Resources) > 0 {
		paths.ResourcesFile = filepath.Join(dir, resourcesFile)
	}
	p, err := in.Process(o, l.Spark.Node, paths)
	if err != nil {
		return command{}, err
	}
	if l.Spark.ShuffleService && o.Spec.Kind == model.KindSpark {
		if err := l.Dir.GrantShuffle(o.Ref.App, l.Spark.Node.SecretOf(o), l.blockReader(o)); err != nil {
			return command{}, err
		}
	}
	return command{
		paths:     slices.Concat([]string{in.Home, in.Env["SPARK_CONF_DIR"]}, scratch, account.OnlyHidden(p.Inputs)),
		argv:      p.Argv,
		inherited: in.Env.List(),
		env:       p.Env.List(),
		files:     p.Files,
		limitMiB:  o.Spec.Spark.MemoryLimitMiB,
		warnings:  p.Warnings,
	}, nil
}

// mkdirLocal creates a scratch directory in SPARK_LOCAL_DIRS. As in the work directory, its parent is root's.
func (l *Launcher) mkdirLocal(dir string, o *wire.LaunchRequest, user *account.Account) error {
	if user == nil {
		return os.MkdirAll(dir, 0o700)
	}
	if err := l.Accounts.MkdirTrusted(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := user.MkdirPrivate(dir, l.blockReader(o)); err != nil {
		return err
	}
	if user.CannotEnter(dir) {
		return fmt.Errorf("user %s cannot reach %s; chmod o+x its parents", user.Name, filepath.Dir(dir))
	}
	return nil
}

// blockReader returns the account of the shuffle service if it may have to serve the files of o.
func (l *Launcher) blockReader(o *wire.LaunchRequest) *account.Account {
	if !l.Spark.ShuffleService || o.Spec.Kind != model.KindSpark {
		return nil
	}
	return l.Accounts.Shuffle()
}
