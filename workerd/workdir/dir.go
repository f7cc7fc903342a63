//go:build linux

package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/state"
)

// ArtifactsDir is the subdirectory that holds the download cache. It is never pruned.
const ArtifactsDir = "artifacts"

const (
	// markerFile marks application directories created by a worker. Others are never removed. It holds
	// the name of the authenticated owner, if any.
	markerFile = ".hearth"
	// scratchDir is shared by an application's executors.
	scratchDir = "scratch"
	secretFile = ".hearth-secret"
)

// Dir is the work directory. Executors run in <work>/<app>/<executor>. It is locked against
// other workers while open. Safe for concurrent use.
type Dir struct {
	path string
	open atomic.Pointer[openDir] // replaced by Reopen

	sameUser atomic.Bool // set by RunAsWorker

	tempsLink atomic.Pointer[string] // set by LinkTemps
	userTemps sync.Mutex             // orders the use and the removal of entries in userTempsDir

	apps       sync.Mutex // serializes createApp and linkLocalDir
	localRoots sync.Map   // a *hang.Guard for each directory in SPARK_LOCAL_DIRS
	lowRoots   sync.Map   // those of them that are nearly full
	evictions  sync.Map   // for an application whose files the Cleaner is removing, a channel that it closes afterwards

	outputGuard *hang.Guard // for the paths to which executors have written

	python       sync.Mutex                     // orders the use and the eviction of entries in pythonDir
	pythonBuilds map[string][]model.ExecutorRef // see holdPython

	purges      sync.Map      // for each removed user, a channel of capacity 1 that serializes Purge
	generations sync.Map      // for each removed user, the int64 in generationsDir
	purged      chan struct{} // capacity 1; purgedDir has new entries

	staging sync.Map // for each copy that StageArtifact works on, a channel that it closes afterwards
	// stagedAt is the mtime of an intact staged copy. A write changes a copy's mtime. A restart changes
	// stagedAt, so copies need no fsync.
	stagedAt time.Time
}

// Open creates path with mode 0700 if necessary and locks it.
func Open(path string) (*Dir, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("open work directory: %w", err)
	}
	w := &Dir{path: path, pythonBuilds: map[string][]model.ExecutorRef{}, stagedAt: time.Unix(time.Now().Unix()-1, 0)}
	w.outputGuard, w.purged = hang.NewGuard(strandedTimeout), make(chan struct{}, 1)
	if err := w.Reopen(); err != nil {
		return nil, err
	}
	return w, nil
}

// openDir is the directory that was at the path when it was opened.
type openDir struct {
	root   *os.Root
	lock   *datadir.Lock
	locked fs.FileInfo // of the lock file
}

func (w *Dir) root() dirtree.Root { return w.below(w.open.Load().root) }

func (w *Dir) below(root *os.Root) dirtree.Root {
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
	return err != nil || !os.SameFile(info, w.open.Load().locked)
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
	if next.locked, err = os.Stat(filepath.Join(w.path, state.LockFile)); err == nil {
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

// RefPath returns an executor's directory relative to the work directory. IDs come from the
// network, so it rejects malformed ones to prevent path traversal.
func RefPath(ref model.ExecutorRef) (string, error) {
	if err := checkApp(ref.App); err != nil {
		return "", err
	}
	if ref.Executor < 0 {
		return "", fmt.Errorf("executor id %d: %w", ref.Executor, model.ErrInvalid)
	}
	return filepath.Join(string(ref.App), strconv.Itoa(int(ref.Executor))), nil
}

func checkApp(app model.AppID) error {
	if _, err := app.Number(); err != nil || !filepath.IsLocal(string(app)) || filepath.Base(string(app)) != string(app) {
		return fmt.Errorf("application id %q: %w", string(app), model.ErrInvalid)
	}
	return nil
}

// create creates an executor's directory, and its application's if necessary.
func (w *Dir) create(ref model.ExecutorRef, user string) (dir string, err error) {
	rel, err := RefPath(ref)
	if err != nil {
		return "", err
	}
	if done, ok := w.evictions.Load(ref.App); ok {
		<-done.(chan struct{})
	}
	if err := w.createApp(string(ref.App), user); err != nil {
		return "", err
	}
	if err := w.root().Mkdir(rel, 0o700); err != nil {
		return "", fmt.Errorf("create directory of %s: %w", ref, err)
	}
	return filepath.Join(w.path, rel), nil
}

// createApp creates an application's directory, marker and scratch directory. Calls are serialized
// so that a half-created directory is not mistaken for a foreign one.
func (w *Dir) createApp(app, user string) error {
	w.apps.Lock()
	defer w.apps.Unlock()
	marker := filepath.Join(app, markerFile)
	if w.complete(app) {
		return nil
	}
	err := w.root().Mkdir(app, 0o700)
	switch {
	case err == nil:
		err = w.root().WriteFile(marker, []byte(user), 0o600)
	case errors.Is(err, fs.ErrExist):
		// A crash may have left it without a marker. It is foreign only if it has other contents.
		err = w.checkOurs(app)
		if err == nil {
			err = w.root().WriteFile(marker, []byte(user), 0o600)
		}
	}
	if err == nil {
		err = w.root().Mkdir(filepath.Join(app, scratchDir), 0o700)
		if errors.Is(err, fs.ErrExist) {
			err = nil
		}
	}
	if err != nil {
		return fmt.Errorf("create directory of %s: %w", app, err)
	}
	return nil
}

// complete reports whether an application's marker and scratch directory exist.
func (w *Dir) complete(app string) bool {
	scratch, err := w.root().Lstat(filepath.Join(app, scratchDir))
	if err != nil || !scratch.IsDir() {
		return false
	}
	_, err = w.root().Lstat(filepath.Join(app, markerFile))
	return err == nil
}

func (w *Dir) checkOurs(app string) error {
	if _, err := w.root().Lstat(filepath.Join(app, markerFile)); err == nil {
		return nil
	}
	f, err := w.root().Open(app)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	names, err := f.Readdirnames(-1)
	if err != nil {
		return err
	}
	for _, n := range names {
		if n != markerFile && n != scratchDir {
			return fmt.Errorf("directory exists but was not created by a worker (no %s file)", markerFile)
		}
	}
	return nil
}

// Owner returns the authenticated owner of an application that has a directory, or "".
func (w *Dir) Owner(app model.AppID) string {
	name, _ := w.root().ReadFile(filepath.Join(string(app), markerFile))
	return string(name)
}

func (w *Dir) scratch(app model.AppID) string {
	return filepath.Join(w.path, string(app), scratchDir)
}
