//go:build linux

package workdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

const (
	cleanupInterval   = 10 * time.Minute
	minPruneInterval  = time.Minute // pruning walks the whole work directory
	maxCleanupRetries = 3
	cleanupRetryDelay = time.Second
)

// removeScratch removes a finished application's scratch directory and staged artifacts. The executor
// directories hold logs and stay until they are pruned.
func (w *Dir) removeScratch(app model.AppID) error {
	if err := checkApp(app); err != nil {
		return err
	}
	w.restoreAccess(string(app))
	if _, err := w.root().Lstat(filepath.Join(string(app), markerFile)); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // already removed, or not created by a worker
		}
		return fmt.Errorf("remove scratch directory of %s: %w", app, err)
	}
	// The scratch directory goes last: it marks the application as not yet cleaned.
	if err := w.removeLocalDirs(app); err != nil {
		return fmt.Errorf("remove Spark local directories of %s: %w", app, err)
	}
	if err := dirtree.Remove(w.root(), filepath.Join(string(app), stagedDir)); err != nil {
		return err
	}
	if err := errors.Join(w.revokeShuffle(app), dirtree.Remove(w.root(), filepath.Join(string(app), scratchDir))); err != nil {
		return fmt.Errorf("remove scratch directory of %s: %w", app, err)
	}
	return nil
}

// ScratchApps lists the applications that have a scratch directory, up to maxKeptApps.
func (w *Dir) ScratchApps() ([]model.AppID, error) {
	apps, err := w.listApps()
	if err != nil {
		return nil, err
	}
	var out []model.AppID
	for _, a := range apps {
		if w.hasScratch(a.name) && len(out) < maxKeptApps {
			out = append(out, model.AppID(a.name))
		}
	}
	return out, nil
}

type appDir struct {
	name string
	used time.Time // when an executor was last added, or scratch removed
}

// listApps returns the worker-created application directories, newest first.
func (w *Dir) listApps() ([]appDir, error) {
	f, err := w.root().Open(".")
	if err != nil {
		return nil, fmt.Errorf("list work directory: %w", err)
	}
	defer func() { _ = f.Close() }()
	entries, err := f.ReadDir(-1)
	if err != nil {
		return nil, fmt.Errorf("list work directory: %w", err)
	}
	var apps []appDir
	for _, e := range entries {
		if !e.IsDir() || checkApp(model.AppID(e.Name())) != nil {
			continue
		}
		w.restoreAccess(e.Name())
		if _, err := w.root().Lstat(filepath.Join(e.Name(), markerFile)); err != nil {
			continue
		}
		info, err := e.Info()
		if err != nil {
			continue // removed concurrently
		}
		apps = append(apps, appDir{name: e.Name(), used: info.ModTime()})
	}
	slices.SortFunc(apps, func(a, b appDir) int { return b.used.Compare(a.used) })
	return apps, nil
}

// Cleaner removes scratch directories and enforces the retention policy in the background.
type Cleaner struct {
	// PythonBudget bounds the bytes of unused Python environments and caches. Set it before Run.
	PythonBudget int64
	// Held, if set before Run, returns the applications whose logs are not archived yet. Only a full volume removes those.
	Held func() map[model.AppID]bool
	// Holds is like Held for one process.
	Holds func(model.ExecutorRef) bool

	dir    *Dir
	log    hclog.Logger
	clean  <-chan model.AppID // applications whose scratch directory can be removed
	apps   Apps
	keep   retention
	report func(PruneStats) // may be nil
	full   chan struct{}    // capacity 1; see Reclaim
	built  chan struct{}    // capacity 1; see PythonBuilt

	pruned     time.Time // start of the last prune
	foreign    int       // entries of dirtree.ForeignDir at the last prune
	watch      bool      // see WatchVolumes
	localRoots []string
	gauges     map[gaugeID]*gauge
}

// Apps is the Cleaner's view of the applications on the worker. Its methods may block.
type Apps interface {
	// InUse reports whether an application's directory is still needed.
	InUse(ctx context.Context, app model.AppID) bool
	// Running reports whether an executor's directory is still needed.
	Running(ctx context.Context, ref model.ExecutorRef) bool
	// Processes returns the PID of each running process.
	Processes(ctx context.Context) map[model.ExecutorRef]int
	// StopWriter kills all processes of blamed's application, and returns those that had started.
	StopWriter(ctx context.Context, blamed model.ExecutorRef, reason string) ([]model.ExecutorRef, error)
	// Cleaned records that an application's scratch directory was removed.
	Cleaned(ctx context.Context, app model.AppID)
	// RequeueCleanups queues all outstanding cleanups again.
	RequeueCleanups(ctx context.Context)
}

// NewCleaner returns a Cleaner that removes the scratch directories of the applications received on
// clean and prunes dir to budget bytes (0 for no limit) and to age (0 for the default). report, if set,
// is called after each prune.
func NewCleaner(
	log hclog.Logger, dir *Dir, budget int64, age time.Duration, apps Apps, clean <-chan model.AppID, report func(PruneStats),
) *Cleaner {
	keep := retention{apps: maxKeptApps, age: cmp.Or(age, maxKeptAge), budget: budget}
	return &Cleaner{
		dir: dir, log: log, clean: clean, apps: apps, keep: keep, report: report, gauges: map[gaugeID]*gauge{},
		full: make(chan struct{}, 1), built: make(chan struct{}, 1),
	}
}

// WatchVolumes makes Run poll the volumes of the work directory and of Spark's local directories. It must
// precede Run.
func (c *Cleaner) WatchVolumes(spark Spark) {
	c.watch = true
	for _, in := range spark.Installed {
		c.localRoots = append(c.localRoots, in.LocalDirs()...)
	}
	slices.Sort(c.localRoots)
	c.localRoots = slices.Compact(c.localRoots)
}

// Reclaim makes the cleaner free the work volume now, regardless of the retention policy. It never blocks.
func (c *Cleaner) Reclaim() {
	select {
	case c.full <- struct{}{}:
	default:
	}
}

// Run blocks until ctx is canceled. A failed removal is retried a few times, logged, and then left
// for the next periodic pass.
func (c *Cleaner) Run(ctx context.Context) error {
	tick := time.NewTicker(cleanupInterval)
	defer tick.Stop()
	var poll <-chan time.Time
	if c.watch {
		poll = time.Tick(volumePollInterval)
		c.checkVolumes(ctx, false)
	}
	var slow sync.WaitGroup
	defer slow.Wait()
	slow.Go(func() { c.runSlow(ctx) })
	c.prune(ctx)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			c.apps.RequeueCleanups(ctx)
			c.prune(ctx)
			if err := c.dir.expireUserTemps(ctx, time.Now()); err != nil {
				c.log.Warn("failed to remove old temporary files", "err", err)
			}
		case <-c.full:
			c.checkVolumes(ctx, true)
		case <-poll:
			c.checkVolumes(ctx, false)
		case app := <-c.clean:
			if err := c.scratch(ctx, app); err != nil {
				c.log.Warn("failed to remove scratch directory", "app", app, "err", err)
				continue
			}
			c.apps.Cleaned(ctx, app)
			if time.Since(c.pruned) >= minPruneInterval {
				c.prune(ctx)
			}
		}
	}
}

func (c *Cleaner) scratch(ctx context.Context, app model.AppID) error {
	var err error
	for range maxCleanupRetries {
		if err = c.dir.removeScratch(app); err == nil {
			return nil
		}
		if retry.Sleep(ctx, cleanupRetryDelay) != nil {
			break
		}
	}
	return err
}

func (c *Cleaner) prune(ctx context.Context) {
	c.pruned = time.Now()
	var held map[model.AppID]bool
	if c.Held != nil {
		held = c.Held()
	}
	inUse := func(app model.AppID) bool { return held[app] || c.apps.InUse(ctx, app) }
	needed := func(ref model.ExecutorRef) bool { return c.apps.Running(ctx, ref) || c.Holds != nil && c.Holds(ref) }
	k, err := c.dir.prune(ctx, time.Now(), c.keep, inUse, needed)
	if err != nil {
		c.log.Warn("failed to prune work directory", "err", err)
	}
	if k.Removed > 0 {
		c.log.Info("removed directories of finished applications", "count", k.Removed, "freed_bytes", k.Freed)
	}
	if over := k.Live + k.Ended - c.keep.budget; c.keep.budget > 0 && over > 0 && err == nil {
		c.log.Warn("work directory exceeds its budget and nothing can be removed yet",
			"budget_bytes", c.keep.budget, "running_bytes", k.Live, "ended_bytes", k.Ended)
	}
	c.warnOfForeign()
	if c.report != nil {
		c.report(k)
	}
}

// warnOfForeign logs once for each growth of dirtree.ForeignDir, which only an operator can empty.
func (c *Cleaner) warnOfForeign() {
	count := len(c.dir.names(dirtree.ForeignDir))
	if count > c.foreign {
		c.log.Warn("jobs have left other users' directories in their own; return them to their owners or remove them",
			"dir", filepath.Join(c.dir.path, dirtree.ForeignDir), "count", count)
	}
	c.foreign = count
}
