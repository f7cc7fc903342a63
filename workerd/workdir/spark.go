//go:build linux

package workdir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// localLinkPrefix starts the name of a symlink, in an application's directory, to one of its Spark
// local directories. The links let the cleaner find them after SPARK_LOCAL_DIRS has changed.
const localLinkPrefix = ".hearth-local-"

// localRootTimeout is how long a call to a directory in SPARK_LOCAL_DIRS may block.
const localRootTimeout = 10 * time.Second

// Spark holds what a Launcher needs for Spark executors and drivers.
type Spark struct {
	Installed      []*launch.Installation
	Node           launch.Node
	ShuffleService bool                // the worker runs one
	Rotation       supervisor.Rotation // of executors; Spark does not rotate the output of drivers
	// KeepFiles keeps all local files of a terminated process, and KeepRDDs its cached blocks.
	KeepFiles, KeepRDDs bool
}

// selectUnchanged is like launch.Select, but skips installations that have changed.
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
func (l *Launcher) sparkCommand(o *wire.LaunchRequest, user *Account, dir string) (command, error) {
	in, err := selectUnchanged(l.Spark.Installed, o.Spec.Require)
	if err != nil {
		return command{}, err
	}
	paths := launch.Paths{
		TempDir: l.Dir.tempPath(o.Ref.String(), user), Archive: l.archives.path(in, classArchive), Bytecode: l.archives.path(in, bytecodeArchive),
		LogURL: l.LogURL + "/link/logs/" + o.Ref.String(), Open: user.Open, Dir: dir,
	}
	mkdir := func(dir string) error { return l.mkdirLocal(dir, o, user) }
	roots, _, err := l.Dir.UsableLocalRoots(in.LocalDirs())
	if err != nil {
		return command{}, err
	}
	scratch, err := l.Dir.localDirs(o.Ref.App, roots, mkdir)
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
		if err := l.Dir.grantShuffle(o.Ref.App, l.Spark.Node.SecretOf(o), l.blockReader(o)); err != nil {
			return command{}, err
		}
	}
	return command{
		paths: slices.Concat([]string{in.Home, in.Env["SPARK_CONF_DIR"]}, scratch, onlyHidden(p.Inputs)),
		argv:  p.Argv, inherited: in.Env.List(), env: p.Env.List(), files: p.Files, limitMiB: o.Spec.Spark.MemoryLimitMiB, warnings: p.Warnings,
	}, nil
}

// mkdirLocal creates a scratch directory in SPARK_LOCAL_DIRS. As in the work directory, its parent is root's.
func (l *Launcher) mkdirLocal(dir string, o *wire.LaunchRequest, user *Account) error {
	if user == nil {
		return os.MkdirAll(dir, 0o700)
	}
	if err := l.Accounts.MkdirTrusted(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := user.mkdirPrivate(dir, l.blockReader(o)); err != nil {
		return err
	}
	if user.cannotEnter(dir) {
		return fmt.Errorf("user %s cannot reach %s; chmod o+x its parents", user.Name, filepath.Dir(dir))
	}
	return nil
}

// blockReader returns the account of the shuffle service if it may have to serve the files of o.
func (l *Launcher) blockReader(o *wire.LaunchRequest) *Account {
	if !l.Spark.ShuffleService || o.Spec.Kind != model.KindSpark {
		return nil
	}
	return l.Accounts.Shuffle()
}

// localDirs returns the application's scratch directory below each root, which mkdir creates. Like
// Spark, it skips a root that fails or hangs, so that one bad disk does not disable the worker.
// Without roots it returns the scratch directory.
func (w *Dir) localDirs(app model.AppID, roots []string, mkdir func(string) error) ([]string, error) {
	if len(roots) == 0 {
		return []string{w.scratch(app)}, nil
	}
	var dirs []string
	var errs []error
	for _, root := range roots {
		dir, err := w.linkLocalDir(app, root)
		if err == nil {
			dir = filepath.Join(dir, scratchDir)
			err = w.onLocalRoot(root, func() error { return mkdir(dir) })
		}
		if errs = append(errs, err); err == nil {
			dirs = append(dirs, dir)
		}
	}
	if len(dirs) == 0 {
		return nil, fmt.Errorf("no directory in SPARK_LOCAL_DIRS is writable: %w", errors.Join(errs...))
	}
	return dirs, nil
}

// linkLocalDir returns the path of the application's directory below root, without touching root.
func (w *Dir) linkLocalDir(app model.AppID, root string) (string, error) {
	w.apps.Lock()
	defer w.apps.Unlock()
	for _, dir := range w.linkedDirs(app) {
		if filepath.Dir(dir) == root {
			return dir, nil
		}
	}
	// The name is unpredictable because a root may be world-writable. The link comes before the
	// directory so that a crash cannot leak it.
	id := rand.Text()[:8]
	dir := filepath.Join(root, string(app)+"-"+id)
	return dir, w.root().Symlink(dir, filepath.Join(string(app), localLinkPrefix+id))
}

// onLocalRoot runs call, which accesses root, and fails if root hangs.
func (w *Dir) onLocalRoot(root string, call func() error) error {
	guard, _ := w.localRoots.LoadOrStore(root, hang.NewGuard(localRootTimeout))
	if err, ok := hang.Call(guard.(*hang.Guard), call); ok {
		return err
	}
	return fmt.Errorf("%s: %w for %s; check for a hung mount", root, errNoResponse, localRootTimeout)
}

var errNoResponse = errors.New("no response")

// linkedDirs returns the Spark local directories of an application.
func (w *Dir) linkedDirs(app model.AppID) []string {
	var dirs []string
	for _, name := range w.names(string(app)) {
		if id, ok := strings.CutPrefix(name, localLinkPrefix); ok {
			if dir, err := w.root().Readlink(filepath.Join(string(app), name)); err == nil && filepath.Base(dir) == string(app)+"-"+id {
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}

func (w *Dir) removeLocalDirs(app model.AppID) error {
	var errs []error
	for _, dir := range w.linkedDirs(app) {
		errs = append(errs, w.removeLocalDir(app, dir))
	}
	return errors.Join(errs...)
}

func (w *Dir) removeLocalDir(app model.AppID, dir string) error {
	if !w.switchesUsers() { // the processes could also change dir itself
		// localDirs may have failed to create it.
		err := w.onLocalRoot(filepath.Dir(dir), func() error { _, err := os.Lstat(dir); return err })
		if err == nil {
			return dirtree.RemovePath(dir)
		} else if errors.Is(err, errNoResponse) {
			return err
		}
		return nil
	}
	return w.inAppDir(dir, func(root dirtree.Root) error {
		if scratch, err := os.Lstat(w.scratch(app)); err == nil {
			// While it is root's, all directories in it count as foreign.
			_ = root.Lchown(shmDir, owner(scratch), -1) // most applications have none
		}
		if err := errors.Join(dirtree.Remove(root, scratchDir), dirtree.Remove(root, shmDir)); err != nil {
			return err
		}
		if _, err := root.Lstat(dirtree.ForeignDir); err == nil {
			return w.linkForeign(dir)
		}
		return os.Remove(dir)
	})
}

// linkForeign lists a directory on another volume among the foreign ones, so that the operator finds it.
func (w *Dir) linkForeign(dir string) error {
	if err := w.root().MkdirAll(dirtree.ForeignDir, 0o700); err != nil {
		return err
	}
	err := w.root().Symlink(dir, filepath.Join(dirtree.ForeignDir, filepath.Base(dir)))
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}
