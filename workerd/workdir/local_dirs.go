//go:build linux

package workdir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/jobfile"
)

// localLinkPrefix starts the name of a symlink, in an application's directory, to one of its Spark
// local directories. The links let the cleaner find them after SPARK_LOCAL_DIRS has changed.
const localLinkPrefix = ".hearth-local-"

// localRootTimeout is how long a call to a directory in SPARK_LOCAL_DIRS may block, unless the host is busy.
const localRootTimeout = 10 * time.Second

// LocalDirs returns the application's scratch directory below each root, which mkdir creates. Like
// Spark, it skips a root that fails or hangs, so that one bad disk does not disable the worker.
// Without roots it returns the scratch directory.
func (w *Dir) LocalDirs(app model.JobID, roots []string, mkdir func(string) error) ([]string, error) {
	if len(roots) == 0 {
		return []string{w.Scratch(app)}, nil
	}
	var dirs []string
	var errs []error
	for _, root := range roots {
		dir, err := w.LinkLocalDir(app, root)
		if err == nil {
			dir = filepath.Join(dir, ScratchDir)
			err = w.OnLocalRoot(root, func() error { return mkdir(dir) })
		}
		errs = append(errs, err)
		if err == nil {
			dirs = append(dirs, dir)
		}
	}
	if len(dirs) == 0 {
		return nil, fmt.Errorf("no directory in SPARK_LOCAL_DIRS is writable: %w", errors.Join(errs...))
	}
	return dirs, nil
}

// LinkLocalDir returns the path of the application's directory below root. The first call chooses the path and
// records it as a symlink in the work directory. It does not touch root.
func (w *Dir) LinkLocalDir(app model.JobID, root string) (string, error) {
	w.appsMu.Lock()
	defer w.appsMu.Unlock()
	for _, dir := range w.LinkedDirs(app) {
		if filepath.Dir(dir) == root {
			return dir, nil
		}
	}
	// The name is unpredictable because a root may be world-writable. The link comes before the
	// directory so that a crash cannot leak it.
	id := rand.Text()[:8]
	dir := filepath.Join(root, string(app)+"-"+id)
	return dir, w.Root().Symlink(dir, filepath.Join(string(app), localLinkPrefix+id))
}

// OnLocalRoot runs call, which accesses root, and fails if root hangs.
func (w *Dir) OnLocalRoot(root string, call func() error) error {
	guard, found := w.rootGuards.Load(root)
	if !found {
		guard, _ = w.rootGuards.LoadOrStore(root, hang.NewDetector(localRootTimeout, hang.VolumeBusy(root)))
	}
	if err, inTime := hang.Call(guard.(*hang.Guard), call); inTime {
		return err
	}
	return fmt.Errorf("%s: %w for %s; check for a hung mount", root, errNoResponse, localRootTimeout)
}

var errNoResponse = errors.New("no response")

// LinkedDirs returns the Spark local directories of an application.
func (w *Dir) LinkedDirs(app model.JobID) []string {
	var dirs []string
	for _, name := range jobfile.Names(w.Root(), string(app)) {
		if id, ok := strings.CutPrefix(name, localLinkPrefix); ok {
			dir, err := w.Root().Readlink(filepath.Join(string(app), name))
			if err == nil && filepath.Base(dir) == string(app)+"-"+id {
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}

// InAppDir calls f with dir, which is one of LinkedDirs. It does nothing if dir is missing, or is not the
// directory that the worker created. It fails if the volume hangs.
func (w *Dir) InAppDir(dir string, f func(dirtree.Root) error) error {
	var root *os.Root
	var checked fs.FileInfo
	err := w.OnLocalRoot(filepath.Dir(dir), func() error {
		// LocalDirs may have failed to create it, and others may be able to write to its parent.
		info, err := os.Lstat(dir)
		if err != nil || !info.IsDir() || jobfile.UID(info) != os.Geteuid() {
			return fs.ErrNotExist
		}
		if w.switchesUsers() && info.Mode()&0o022 != 0 { // writable by others, so a job may have moved it here
			return fs.ErrNotExist
		}
		checked = info
		return nil
	})
	if err == nil {
		root, err = os.OpenRoot(dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	opened, err := root.Stat(".")
	if err == nil && os.SameFile(checked, opened) { // otherwise it was replaced after the check
		err = f(w.asTreeRoot(root))
	}
	return errors.Join(err, root.Close())
}

func (w *Dir) removeLocalDirs(app model.JobID) error {
	var errs []error
	for _, dir := range w.LinkedDirs(app) {
		errs = append(errs, w.removeLocalDir(app, dir))
	}
	return errors.Join(errs...)
}

func (w *Dir) removeLocalDir(app model.JobID, dir string) error {
	if !w.switchesUsers() { // the processes could also change dir itself, so skip the checks of InAppDir
		// LocalDirs may have failed to create it.
		err := w.OnLocalRoot(filepath.Dir(dir), func() error {
			_, err := os.Lstat(dir)
			return err
		})
		if err == nil {
			return dirtree.RemovePath(dir)
		} else if errors.Is(err, errNoResponse) {
			return err
		}
		return nil
	}
	return w.InAppDir(dir, func(root dirtree.Root) error {
		if scratch, err := os.Lstat(w.Scratch(app)); err == nil {
			// Give ShmDir to the application's user. While root owns it, dirtree takes the user's directories
			// in it for foreign ones.
			_ = root.Lchown(ShmDir, jobfile.UID(scratch), -1) // most applications have none
		}
		if err := errors.Join(dirtree.Remove(root, ScratchDir), dirtree.Remove(root, ShmDir)); err != nil {
			return err
		}
		if _, err := root.Lstat(dirtree.ForeignDir); err == nil {
			return w.linkForeign(dir)
		}
		return os.Remove(dir)
	})
}
