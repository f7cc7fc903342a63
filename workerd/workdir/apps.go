//go:build linux

package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/jobfile"
)

// App is an application's directory.
type App struct {
	Name string
	Used time.Time // when an executor was last added, or scratch removed
}

// Apps returns the worker-created application directories, newest first.
func (w *Dir) Apps() ([]App, error) {
	f, err := w.Root().Open(".")
	if err != nil {
		return nil, fmt.Errorf("list work directory: %w", err)
	}
	defer func() { _ = f.Close() }()
	entries, err := f.ReadDir(-1)
	if err != nil {
		return nil, fmt.Errorf("list work directory: %w", err)
	}
	var apps []App
	for _, e := range entries {
		if !e.IsDir() || CheckApp(model.JobID(e.Name())) != nil {
			continue
		}
		jobfile.RestoreAccess(w.Root(), e.Name())
		if _, err := w.Root().Lstat(filepath.Join(e.Name(), MarkerFile)); err != nil {
			continue
		}
		info, err := e.Info()
		if err != nil {
			continue // removed concurrently
		}
		apps = append(apps, App{Name: e.Name(), Used: info.ModTime()})
	}
	slices.SortFunc(apps, func(a, b App) int { return b.Used.Compare(a.Used) })
	return apps, nil
}

// maxScratchApps bounds the list in a worker's first message to the leader.
const maxScratchApps = 200

// ScratchApps lists the applications that have a scratch directory, up to maxScratchApps.
func (w *Dir) ScratchApps() ([]model.JobID, error) {
	apps, err := w.Apps()
	if err != nil {
		return nil, err
	}
	var out []model.JobID
	for _, a := range apps {
		if w.hasScratch(a.Name) && len(out) < maxScratchApps {
			out = append(out, model.JobID(a.Name))
		}
	}
	return out, nil
}

// hasScratch reports whether an application's scratch directory exists. If so, the application may still be
// running, even if it has no process here.
func (w *Dir) hasScratch(app string) bool {
	_, err := w.Root().Lstat(filepath.Join(app, ScratchDir))
	return err == nil
}

// UIDOf returns the UID under which an application has run: the owner of its executor directories. If none belongs
// to another user, it returns the worker's UID.
func (w *Dir) UIDOf(app string) int {
	for _, name := range jobfile.Names(w.Root(), app) {
		if _, err := strconv.Atoi(name); err != nil {
			continue // not an executor's directory
		}
		if info, err := w.Root().Lstat(filepath.Join(app, name)); err == nil && jobfile.UID(info) != os.Geteuid() {
			return jobfile.UID(info)
		}
	}
	return os.Geteuid()
}

// RemoveScratch removes a finished application's scratch directory and staged artifacts. The executor
// directories hold logs and stay until they are pruned.
func (w *Dir) RemoveScratch(app model.JobID) error {
	if err := CheckApp(app); err != nil {
		return err
	}
	jobfile.RestoreAccess(w.Root(), string(app))
	if _, err := w.Root().Lstat(filepath.Join(string(app), MarkerFile)); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // already removed, or not created by a worker
		}
		return fmt.Errorf("remove scratch directory of %s: %w", app, err)
	}
	// The scratch directory goes last: it marks the application as not yet cleaned.
	if err := w.removeLocalDirs(app); err != nil {
		return fmt.Errorf("remove Spark local directories of %s: %w", app, err)
	}
	if err := dirtree.Remove(w.Root(), filepath.Join(string(app), StagedDir)); err != nil {
		return err
	}
	scratch := filepath.Join(string(app), ScratchDir)
	if err := errors.Join(w.revokeShuffle(app), dirtree.Remove(w.Root(), scratch)); err != nil {
		return fmt.Errorf("remove scratch directory of %s: %w", app, err)
	}
	return nil
}
