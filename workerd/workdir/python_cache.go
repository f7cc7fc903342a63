//go:build linux

package workdir

import (
	"context"
	"crypto/rand"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/uv"
)

// pythonDir has an entry for each Python environment, and one for each owner's uv cache. An entry belongs to
// the worker, except for its ownersDir and buildTempDir.
const (
	pythonDir    = "python-envs"
	cacheSuffix  = ".cache"
	ownersDir    = "files"
	buildTempDir = "tmp"
	readyFile    = "ready" // the build has succeeded
	usersDir     = "apps"  // has a file for each application that may be using the environment
)

// holdPython protects entries from eviction while the launch ref builds in them.
func (w *Dir) holdPython(ref model.ExecutorRef, entries ...string) (release func()) {
	w.python.Lock()
	defer w.python.Unlock()
	for _, entry := range entries {
		w.pythonBuilds[entry] = append(w.pythonBuilds[entry], ref)
	}
	return func() {
		w.python.Lock()
		defer w.python.Unlock()
		for _, entry := range entries {
			w.pythonBuilds[entry] = slices.DeleteFunc(w.pythonBuilds[entry], func(r model.ExecutorRef) bool { return r == ref })
			if len(w.pythonBuilds[entry]) == 0 {
				delete(w.pythonBuilds, entry)
			}
			_ = w.root().Chtimes(entry, time.Time{}, time.Now()) // it may not exist
		}
	}
}

// pythonBuilder returns the oldest launch that is building in entry, or nil.
func (w *Dir) pythonBuilder(entry string) *writer {
	w.python.Lock()
	defer w.python.Unlock()
	refs := w.pythonBuilds[entry]
	if len(refs) == 0 {
		return nil
	}
	return &writer{dir: string(refs[0].App), app: refs[0].App, running: map[model.ExecutorRef]int64{refs[0]: 0}}
}

// recordUse is on disk because processes outlive the worker. An entry's mtime is its last use.
func (w *Dir) recordUse(entry string, app model.AppID) error {
	root, users := w.root(), filepath.Join(entry, usersDir)
	return errors.Join(
		root.MkdirAll(users, 0o700), root.WriteFile(filepath.Join(users, string(app)), nil, 0o600), root.Chtimes(entry, time.Time{}, time.Now()),
	)
}

func (w *Dir) pythonReady(entry string) bool {
	_, err := w.root().Lstat(filepath.Join(entry, readyFile))
	return err == nil
}

// UsePython returns the virtual environment with the given key, or "" if it must be built. The Cleaner spares
// it while app has processes here.
func (w *Dir) UsePython(key string, app model.AppID, user *Account) (venv string, err error) {
	for _, name := range w.names(pythonDir) {
		if !strings.HasPrefix(name, key+"-") {
			continue
		}
		entry := filepath.Join(pythonDir, name)
		w.python.Lock()
		ready := w.pythonReady(entry)
		if ready {
			err = w.recordUse(entry, app)
		}
		w.python.Unlock()
		if err != nil {
			return "", err
		} else if !ready {
			continue
		}
		venv = filepath.Join(w.path, entry, ownersDir, uv.Venv)
		if f, err := user.Open(filepath.Join(venv, "bin", "python")); err == nil {
			return venv, f.Close()
		}
		w.discardPython(entry) // its interpreter was uninstalled, for example
	}
	return "", nil
}

// discardPython keeps new processes from using an environment.
func (w *Dir) discardPython(entry string) { _ = w.root().Remove(filepath.Join(entry, readyFile)) }

// retirePython renames an entry unless it is in use, and returns the new name or "". Without force, it spares
// the entries that a later job could use.
func (w *Dir) retirePython(entry string, force bool, inUse func(model.AppID) bool) string {
	w.python.Lock()
	defer w.python.Unlock()
	users := filepath.Join(entry, usersDir)
	err := w.removeBut(users, func(app string) bool { return inUse(model.AppID(app)) })
	useful := w.pythonReady(entry) || strings.HasSuffix(entry, cacheSuffix)
	if err != nil || len(w.names(users)) > 0 || len(w.pythonBuilds[entry]) > 0 || useful && !force {
		return ""
	}
	w.discardPython(entry)
	retired := filepath.Join(pythonDir, rand.Text())
	if w.root().Rename(entry, retired) != nil {
		return ""
	}
	return retired
}

// evictPython removes interrupted builds, and then unused environments and caches, least recently used first,
// until enough returns true.
func (c *Cleaner) evictPython(ctx context.Context, enough func() bool) {
	w, used := c.dir, map[string]time.Time{}
	remove := func(entry string, force bool) bool {
		retired := w.retirePython(entry, force, func(app model.AppID) bool { return c.apps.InUse(ctx, app) })
		if retired == "" {
			return false
		}
		if err := dirtree.Remove(w.root(), retired); err != nil {
			c.log.Warn("failed to remove Python environment", "err", err)
		}
		return true
	}
	var entries []string
	for _, name := range w.names(pythonDir) {
		entry := filepath.Join(pythonDir, name)
		if info, err := w.root().Lstat(entry); err == nil && !remove(entry, false) {
			entries, used[entry] = append(entries, entry), info.ModTime()
		}
	}
	if len(entries) == 0 || enough() {
		return
	}
	slices.SortFunc(entries, func(a, b string) int { return used[a].Compare(used[b]) })
	for _, entry := range entries {
		if remove(entry, true) && enough() {
			return
		}
	}
}

// runSlow has its own goroutine, because measuring environments or deleting a home would delay the polls of volumes.
func (c *Cleaner) runSlow(ctx context.Context) {
	for ctx.Err() == nil {
		c.deletePurged()
		c.prunePython(ctx)
		select {
		case <-ctx.Done():
		case <-c.built:
		case <-c.dir.purged:
		case <-time.After(cleanupInterval):
		}
	}
}

// unusedPython returns the bytes of each entry that is not in use. If the others counted too, one user's large
// environment would displace all others.
func (w *Dir) unusedPython(ctx context.Context) map[string]int64 {
	sizes := map[string]int64{}
	for _, name := range w.names(pythonDir) {
		entry := filepath.Join(pythonDir, name)
		if w.pythonBuilder(entry) == nil && len(w.names(filepath.Join(entry, usersDir))) == 0 {
			sizes[entry] = w.size(ctx, entry)
		}
	}
	return sizes
}

// prunePython enforces PythonBudget. Entries share files, so a removal can enlarge the others. It therefore
// measures again, but only once the last measurement says that it has removed enough.
func (c *Cleaner) prunePython(ctx context.Context) {
	var sizes map[string]int64
	withinBudget := func() bool {
		var bytes int64
		for entry, size := range sizes {
			if _, err := c.dir.root().Lstat(entry); err == nil {
				bytes += size
			}
		}
		return bytes <= c.PythonBudget
	}
	c.evictPython(ctx, func() bool {
		if !withinBudget() {
			return false
		}
		sizes = c.dir.unusedPython(ctx)
		return withinBudget()
	})
}

// PythonBuilt makes the cleaner enforce PythonBudget now. It never blocks.
func (c *Cleaner) PythonBuilt() {
	select {
	case c.built <- struct{}{}:
	default:
	}
}
