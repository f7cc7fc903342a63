//go:build linux

package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/state"
)

// Dir is the work directory. Executors run in <work>/<app>/<executor>. It is locked against
// other workers while open. Safe for concurrent use.
type Dir struct {
	path string
	open atomic.Pointer[openDir] // replaced by Reopen

	sameUser atomic.Bool // set by RunAsWorker

	tempsLink atomic.Pointer[string] // set by LinkTemps

	usage atomic.Pointer[Usage] // each user's bytes after the last Prune

	appsMu     sync.Mutex // serializes CreateApp, LinkLocalDir and GrantShuffle
	rootGuards sync.Map   // a *hang.Guard for each directory in SPARK_LOCAL_DIRS
	paused     sync.Map   // for each application in PauseLaunches, a channel that is closed afterwards
}

// Open creates path with mode 0700 if necessary and locks it.
func Open(path string) (*Dir, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("open work directory: %w", err)
	}
	w := &Dir{path: path}
	if err := w.Reopen(); err != nil {
		return nil, err
	}
	return w, nil
}

// openDir is the directory that was at the path when it was opened.
type openDir struct {
	root     *os.Root
	lock     *datadir.Lock
	lockFile fs.FileInfo
}

// Root returns the directory that is open now. Reopen closes it.
func (w *Dir) Root() dirtree.Root { return w.asTreeRoot(w.open.Load().root) }

func (w *Dir) asTreeRoot(root *os.Root) dirtree.Root {
	return dirtree.Root{Root: root, SameUser: w.sameUser.Load()}
}

// RunAsWorker declares that all processes run as the worker's own user. If that is root, they can create
// directories with any owner, and the worker must remove them all.
func (w *Dir) RunAsWorker() { w.sameUser.Store(true) }

// switchesUsers reports whether processes may have fewer rights than the worker.
func (w *Dir) switchesUsers() bool { return os.Geteuid() == 0 && !w.sameUser.Load() }

// Removed reports whether the directory or its lock file was removed or replaced since it was opened.
func (w *Dir) Removed() bool {
	info, err := os.Stat(filepath.Join(w.path, state.LockFile))
	return err != nil || !os.SameFile(info, w.open.Load().lockFile)
}

// Reopen creates and locks the directory again after Removed returned true. Calls must not be
// concurrent.
func (w *Dir) Reopen() error {
	if err := datadir.Prepare(w.path); err != nil {
		return fmt.Errorf("work directory: %w", err)
	}
	lock, err := state.LockDir(w.path)
	if err != nil {
		return fmt.Errorf("work directory: %w", err)
	}
	next := &openDir{lock: lock}
	next.lockFile, err = os.Stat(filepath.Join(w.path, state.LockFile))
	if err == nil {
		next.root, err = os.OpenRoot(w.path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("open work directory: %w", err), lock.Close())
	}
	if old := w.open.Swap(next); old != nil {
		return old.close()
	}
	return nil
}

func (d *openDir) close() error { return errors.Join(d.root.Close(), d.lock.Close()) }

// Path returns the absolute path of the directory.
func (w *Dir) Path() string { return w.path }

// Close unlocks the directory. It is idempotent.
func (w *Dir) Close() error {
	w.unlinkTemps()
	return w.open.Load().close()
}

// Create creates an executor's directory, and its application's if necessary.
func (w *Dir) Create(ref model.ExecutorRef, user string) (dir string, err error) {
	rel, err := RefPath(ref)
	if err != nil {
		return "", err
	}
	if done, ok := w.paused.Load(ref.Job); ok {
		<-done.(chan struct{})
	}
	if err := w.CreateApp(string(ref.Job), user); err != nil {
		return "", err
	}
	if err := w.Root().Mkdir(rel, 0o700); err != nil {
		return "", fmt.Errorf("create directory of %s: %w", ref, err)
	}
	return filepath.Join(w.path, rel), nil
}

// PauseLaunches makes Create wait for app until resume is called, so that its files can be removed meanwhile.
func (w *Dir) PauseLaunches(app model.JobID) (resume func()) {
	done := make(chan struct{})
	w.paused.Store(app, done)
	return func() {
		w.paused.Delete(app)
		close(done)
	}
}

// CreateApp creates an application's directory, marker and scratch directory. Calls are serialized
// so that a half-created directory is not mistaken for one that no worker has created.
func (w *Dir) CreateApp(app, user string) error {
	w.appsMu.Lock()
	defer w.appsMu.Unlock()
	marker := filepath.Join(app, MarkerFile)
	if w.Complete(app) {
		return nil
	}
	err := w.Root().Mkdir(app, 0o700)
	switch {
	case err == nil:
		err = w.Root().WriteFile(marker, []byte(user), 0o600)
	case errors.Is(err, fs.ErrExist):
		// A crash may have left it without a marker. It is someone else's only if it has other contents.
		err = w.checkOurs(app)
		if err == nil {
			err = w.Root().WriteFile(marker, []byte(user), 0o600)
		}
	}
	if err == nil {
		err = w.Root().Mkdir(filepath.Join(app, ScratchDir), 0o700)
		if errors.Is(err, fs.ErrExist) {
			err = nil
		}
	}
	if err != nil {
		return fmt.Errorf("create directory of %s: %w", app, err)
	}
	return nil
}

// Complete reports whether an application's marker and scratch directory exist.
func (w *Dir) Complete(app string) bool {
	scratch, err := w.Root().Lstat(filepath.Join(app, ScratchDir))
	if err != nil || !scratch.IsDir() {
		return false
	}
	_, err = w.Root().Lstat(filepath.Join(app, MarkerFile))
	return err == nil
}

// checkOurs fails unless an application's directory has a marker, or holds only what CreateApp creates.
func (w *Dir) checkOurs(app string) error {
	if _, err := w.Root().Lstat(filepath.Join(app, MarkerFile)); err == nil {
		return nil
	}
	f, err := w.Root().Open(app)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	names, err := f.Readdirnames(-1)
	if err != nil {
		return err
	}
	for _, n := range names {
		if n != MarkerFile && n != ScratchDir {
			return fmt.Errorf("directory exists but was not created by a worker (no %s file)", MarkerFile)
		}
	}
	return nil
}

// Owner returns the authenticated owner of an application that has a directory, or "".
func (w *Dir) Owner(app model.JobID) string {
	name, _ := w.Root().ReadFile(filepath.Join(string(app), MarkerFile))
	return string(name)
}

// Scratch returns the absolute path of an application's scratch directory.
func (w *Dir) Scratch(app model.JobID) string {
	return filepath.Join(w.path, string(app), ScratchDir)
}
