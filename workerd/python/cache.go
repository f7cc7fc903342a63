//go:build linux

package python

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/python/uv"
	"github.com/hearthd/hearth/workerd/workdir"
)

// The cache has an entry for each Python environment, and one for each owner's uv cache. An entry belongs to the
// worker, except for its OwnersDir and buildTempDir.
const (
	uvCacheSuffix = ".cache"
	buildTempDir  = "tmp"
	readyFile     = "ready" // the build has succeeded
	appsDir       = "apps"  // has a file for each application that may be using the environment
)

// maxUnused bounds the number of unused entries, each of which counts as at least that part of the budget. Every edit
// to a project leaves a tiny entry, and Prune measures them all.
const maxUnused = 512

// OwnersDir is the part of an entry that belongs to its owner's account.
const OwnersDir = "files"

// Cache keeps environments in the work directory, for the later launches of the same owner. An entry is named by its
// path relative to the work directory. It is safe for concurrent use.
type Cache struct {
	dir    jobfile.Tree
	log    hclog.Logger
	budget int64
	inUse  func(context.Context, model.JobID) bool
	grown  chan struct{} // capacity 1

	mu     sync.Mutex                     // orders the use and the eviction of entries
	builds map[string][]model.ExecutorRef // see Hold
}

// NewCache returns the cache in a work directory. budget bounds the bytes of unused entries. inUse reports whether
// an application has processes on the worker, and may block.
func NewCache(log hclog.Logger, dir jobfile.Tree, budget int64, inUse func(context.Context, model.JobID) bool) *Cache {
	return &Cache{
		dir: dir, log: log, budget: budget, inUse: inUse,
		grown: make(chan struct{}, 1), builds: map[string][]model.ExecutorRef{},
	}
}

// Hold protects entries from eviction while the launch ref builds in them.
func (c *Cache) Hold(ref model.ExecutorRef, entries ...string) (release func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, entry := range entries {
		c.builds[entry] = append(c.builds[entry], ref)
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, entry := range entries {
			c.builds[entry] = slices.DeleteFunc(c.builds[entry], func(r model.ExecutorRef) bool { return r == ref })
			if len(c.builds[entry]) == 0 {
				delete(c.builds, entry)
			}
			_ = c.dir.Root().Chtimes(entry, time.Time{}, time.Now()) // it may not exist
		}
	}
}

// Builds returns the launches that are building in entry, oldest first. For a build of RetrySupplements, which has no
// launch, the reference is the zero value.
func (c *Cache) Builds(entry string) []model.ExecutorRef {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.builds[entry])
}

// recordUse notes that app uses an entry. The note is on disk because processes outlive the worker.
// An entry's mtime is its last use.
func (c *Cache) recordUse(entry string, app model.JobID) error {
	root, apps := c.dir.Root(), filepath.Join(entry, appsDir)
	return errors.Join(
		root.MkdirAll(apps, 0o700),
		root.WriteFile(filepath.Join(apps, string(app)), nil, 0o600),
		root.Chtimes(entry, time.Time{}, time.Now()),
	)
}

func (c *Cache) ready(entry string) bool {
	_, err := c.dir.Root().Lstat(filepath.Join(entry, readyFile))
	return err == nil
}

// use returns the virtual environment with the given key, or "" if it must be built. Evict spares
// it while app has processes here.
func (c *Cache) use(key string, app model.JobID, user *account.Account) (venv string, err error) {
	for _, name := range jobfile.Names(c.dir.Root(), workdir.PythonDir) {
		if !strings.HasPrefix(name, key+"-") {
			continue
		}
		entry := filepath.Join(workdir.PythonDir, name)
		c.mu.Lock()
		ready := c.ready(entry)
		if ready {
			err = c.recordUse(entry, app)
		}
		c.mu.Unlock()
		if err != nil {
			return "", err
		} else if !ready {
			continue
		}
		venv = filepath.Join(c.dir.Path(), entry, OwnersDir, uv.Venv)
		if f, err := user.Open(filepath.Join(venv, "bin", "python")); err == nil {
			return venv, f.Close()
		}
		c.Discard(entry) // its interpreter was uninstalled, for example
	}
	return "", nil
}

// Discard keeps new processes from using an environment.
func (c *Cache) Discard(entry string) { _ = c.dir.Root().Remove(filepath.Join(entry, readyFile)) }

// retire renames an entry so that no launch finds it, and returns the new name. It returns "" if the entry is in
// use, or if spareReusable is set and a later job could use it. It also drops the notes of recordUse for
// applications that are gone.
func (c *Cache) retire(entry string, spareReusable bool, inUse func(model.JobID) bool) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	apps := filepath.Join(entry, appsDir)
	err := jobfile.RemoveBut(c.dir.Root(), apps, func(app string) bool { return inUse(model.JobID(app)) })
	if err != nil || len(jobfile.Names(c.dir.Root(), apps)) > 0 || len(c.builds[entry]) > 0 {
		return ""
	}
	reusable := c.ready(entry) || strings.HasSuffix(entry, uvCacheSuffix)
	if reusable && spareReusable {
		return ""
	}
	c.Discard(entry)
	retired := filepath.Join(workdir.PythonDir, rand.Text())
	if c.dir.Root().Rename(entry, retired) != nil {
		return ""
	}
	return retired
}

// Evict removes interrupted builds, and then unused environments and caches, least recently used first,
// until enough returns true.
func (c *Cache) Evict(ctx context.Context, enough func() bool) {
	used := map[string]time.Time{}
	const onlyInterrupted, evenReusable = true, false
	remove := func(entry string, spareReusable bool) bool {
		retired := c.retire(entry, spareReusable, func(app model.JobID) bool { return c.inUse(ctx, app) })
		if retired == "" {
			return false
		}
		if err := dirtree.Remove(c.dir.Root(), retired); err != nil {
			c.log.Warn("failed to remove Python environment", "err", err)
		}
		return true
	}
	var entries []string
	for _, name := range jobfile.Names(c.dir.Root(), workdir.PythonDir) {
		entry := filepath.Join(workdir.PythonDir, name)
		if info, err := c.dir.Root().Lstat(entry); err == nil && !remove(entry, onlyInterrupted) {
			entries = append(entries, entry)
			used[entry] = info.ModTime()
		}
	}
	if len(entries) == 0 || enough() {
		return
	}
	slices.SortFunc(entries, func(a, b string) int { return used[a].Compare(used[b]) })
	for _, entry := range entries {
		if remove(entry, evenReusable) && enough() {
			return
		}
	}
}

// unused returns the bytes of each entry that is not in use. If the others counted too, one user's large
// environment would displace all others.
func (c *Cache) unused(ctx context.Context) map[string]int64 {
	sizes := map[string]int64{}
	for _, name := range jobfile.Names(c.dir.Root(), workdir.PythonDir) {
		entry := filepath.Join(workdir.PythonDir, name)
		if len(c.Builds(entry)) == 0 && len(jobfile.Names(c.dir.Root(), filepath.Join(entry, appsDir))) == 0 {
			sizes[entry] = max(dirtree.Size(ctx, c.dir.Root(), entry, 0), c.budget/maxUnused)
		}
	}
	return sizes
}

// Prune enforces the budget. Entries share files through hard links, so a removal can enlarge the others. It
// therefore measures again, but only once the last measurement says that it has removed enough.
func (c *Cache) Prune(ctx context.Context) {
	var sizes map[string]int64 // empty at first, so the first check measures
	withinBudget := func() bool {
		var bytes int64
		for entry, size := range sizes {
			if _, err := c.dir.Root().Lstat(entry); err == nil {
				bytes += size
			}
		}
		return bytes <= c.budget
	}
	c.Evict(ctx, func() bool {
		if !withinBudget() {
			return false
		}
		sizes = c.unused(ctx)
		return withinBudget()
	})
}

// ownerPrefix starts the names of an owner's entries in workdir.PythonDir.
func ownerPrefix(owner string) string { return workdir.OwnerDigest(owner)[:16] }

// WithDirsOf calls f with all of an owner's entries, relative to the work directory. Builds wait meanwhile.
func (c *Cache) WithDirsOf(owner string, f func(dirs []string) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	entries, err := fs.ReadDir(c.dir.Root().FS(), workdir.PythonDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var dirs []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ownerPrefix(owner)) {
			dirs = append(dirs, filepath.Join(workdir.PythonDir, e.Name()))
		}
	}
	return f(dirs)
}

// Grown receives a value after a build, when Prune is due.
func (c *Cache) Grown() <-chan struct{} { return c.grown }

// signalGrowth never blocks.
func (c *Cache) signalGrowth() {
	select {
	case c.grown <- struct{}{}:
	default:
	}
}
