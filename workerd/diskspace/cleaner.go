//go:build linux

package diskspace

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/purge"
	"github.com/hearthd/hearth/workerd/python"
	"github.com/hearthd/hearth/workerd/usertmp"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	cleanupInterval  = 10 * time.Minute
	minPruneInterval = time.Minute // pruning walks the whole work directory
	// pruneRest is the least ratio of the time between two prunes to the duration of the first. A week of short jobs
	// leaves many directories, and walking those every minute would keep a core busy.
	pruneRest         = 50
	maxCleanupRetries = 3
	cleanupRetryDelay = time.Second
)

// Cleaner removes scratch directories, enforces the retention policy and frees full volumes, in the background.
type Cleaner struct {
	// AppsAwaitingArchive, if set before Run, returns the applications whose logs are not in the log archive yet.
	// Only a full volume removes those.
	AppsAwaitingArchive func() map[model.JobID]bool
	// AwaitsArchive is like AppsAwaitingArchive for one process.
	AwaitsArchive func(model.ExecutorRef) bool

	dir        *workdir.Dir
	temps      *usertmp.Store
	python     *python.Cache
	purger     *purge.Purger
	log        hclog.Logger
	finished   <-chan model.JobID // applications whose scratch directory can be removed
	apps       Apps
	keep       workdir.Retention
	report     func(workdir.PruneStats) // may be nil
	reclaimNow chan struct{}            // capacity 1; see Reclaim

	nextPrune    time.Time // the end of an application starts no prune before this
	foreignCount int       // entries of dirtree.ForeignDir at the last prune
	pollVolumes  bool      // see WatchVolumes
	localRoots   []string  // the directories in SPARK_LOCAL_DIRS
	gauges       map[gaugeID]*gauge
}

// Apps is the Cleaner's view of the applications on the worker. Its methods may block.
type Apps interface {
	// InUse reports whether an application's directory is still needed.
	InUse(ctx context.Context, app model.JobID) bool
	// Running reports whether an executor's directory is still needed.
	Running(ctx context.Context, ref model.ExecutorRef) bool
	// Processes returns the PID of each running process.
	Processes(ctx context.Context) map[model.ExecutorRef]int
	// StopWriter kills all processes of blamed's application, and returns those that had started.
	StopWriter(ctx context.Context, blamed model.ExecutorRef, reason string) ([]model.ExecutorRef, error)
	// Cleaned records that an application's scratch directory was removed.
	Cleaned(ctx context.Context, app model.JobID)
	// RequeueCleanups queues all outstanding cleanups again.
	RequeueCleanups(ctx context.Context)
}

// Config holds what a Cleaner works on. Only Report is optional.
type Config struct {
	Log    hclog.Logger
	Dir    *workdir.Dir
	Temps  *usertmp.Store
	Python *python.Cache
	Purger *purge.Purger
	Apps   Apps
	// Finished delivers the applications whose scratch directories can be removed.
	Finished <-chan model.JobID
	// Budget limits the bytes of the work directory. 0 means no limit.
	Budget int64
	// Age is how long the directories of finished applications are kept. 0 selects the default.
	Age time.Duration
	// Report is called after each prune.
	Report func(workdir.PruneStats)
}

// NewCleaner returns a Cleaner, which does nothing before Run.
func NewCleaner(conf Config) *Cleaner {
	age := cmp.Or(conf.Age, workdir.MaxKeptAge)
	return &Cleaner{
		log: conf.Log, dir: conf.Dir, temps: conf.Temps, python: conf.Python, purger: conf.Purger,
		apps: conf.Apps, finished: conf.Finished, report: conf.Report,
		keep:       workdir.Retention{Age: age, Budget: conf.Budget},
		gauges:     map[gaugeID]*gauge{},
		reclaimNow: make(chan struct{}, 1),
	}
}

// WatchVolumes makes Run poll the volumes of the work directory and of Spark's local directories. It must
// precede Run.
func (c *Cleaner) WatchVolumes(installed []*launch.Installation) {
	c.pollVolumes = true
	c.localRoots = localRootsOf(installed)
}

// Reclaim makes the cleaner free the work volume now, regardless of the retention policy. It never blocks.
func (c *Cleaner) Reclaim() {
	select {
	case c.reclaimNow <- struct{}{}:
	default:
	}
}

// TimeLeft is workdir.Dir.TimeLeft for the cleaner's limits. It is safe for concurrent use.
func (c *Cleaner) TimeLeft(ctx context.Context, app model.JobID) (left time.Duration, tooLarge bool) {
	return c.dir.TimeLeft(ctx, time.Now(), c.keep, app)
}

// Run blocks until ctx is canceled. A failed removal is retried a few times, logged, and then left
// for the next periodic pass.
func (c *Cleaner) Run(ctx context.Context) error {
	tick := time.NewTicker(cleanupInterval)
	defer tick.Stop()
	var poll <-chan time.Time
	if c.pollVolumes {
		poll = time.Tick(volumePollInterval)
		c.checkVolumes(ctx, routinePoll)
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
			if err := c.temps.Expire(ctx, time.Now()); err != nil {
				c.log.Warn("failed to remove old temporary files", "err", err)
			}
		case <-c.reclaimNow:
			c.checkVolumes(ctx, afterFault)
		case <-poll:
			c.checkVolumes(ctx, routinePoll)
		case app := <-c.finished:
			if err := c.removeScratch(ctx, app); err != nil {
				c.log.Warn("failed to remove scratch directory", "app", app, "err", err)
				continue
			}
			c.apps.Cleaned(ctx, app)
			if !time.Now().Before(c.nextPrune) {
				c.prune(ctx)
			}
		}
	}
}

func (c *Cleaner) removeScratch(ctx context.Context, app model.JobID) error {
	var err error
	for range maxCleanupRetries {
		if err = c.dir.RemoveScratch(app); err == nil {
			return nil
		}
		if retry.Sleep(ctx, cleanupRetryDelay) != nil {
			break
		}
	}
	return err
}

func (c *Cleaner) prune(ctx context.Context) {
	began := time.Now()
	defer func() { c.nextPrune = began.Add(max(minPruneInterval, pruneRest*time.Since(began))) }()
	var awaitingArchive map[model.JobID]bool
	if c.AppsAwaitingArchive != nil {
		awaitingArchive = c.AppsAwaitingArchive()
	}
	inUse := func(app model.JobID) bool { return awaitingArchive[app] || c.apps.InUse(ctx, app) }
	needed := func(ref model.ExecutorRef) bool {
		if c.apps.Running(ctx, ref) {
			return true
		}
		return c.AwaitsArchive != nil && c.AwaitsArchive(ref)
	}
	stats, err := c.dir.Prune(ctx, time.Now(), c.keep, inUse, needed)
	if err != nil {
		c.log.Warn("failed to prune work directory", "err", err)
	}
	if stats.Removed > 0 {
		c.log.Info("removed directories of finished applications", "count", stats.Removed, "freed_bytes", stats.Freed)
	}
	if over := stats.Live + stats.Ended - c.keep.Budget; c.keep.Budget > 0 && over > 0 && err == nil {
		c.log.Warn("work directory exceeds its budget and nothing can be removed yet",
			"budget_bytes", c.keep.Budget, "running_bytes", stats.Live, "ended_bytes", stats.Ended)
	}
	c.warnOfForeign()
	if c.report != nil {
		c.report(stats)
	}
}

// warnOfForeign logs once for each growth of dirtree.ForeignDir, from which only an operator can return files.
func (c *Cleaner) warnOfForeign() {
	count := len(jobfile.Names(c.dir.Root(), dirtree.ForeignDir))
	if count > c.foreignCount {
		c.log.Warn("jobs have left other users' directories in their own; return them to their owners",
			"dir", filepath.Join(c.dir.Path(), dirtree.ForeignDir), "count", count,
			"deleted_after", model.FormatDuration(workdir.MaxForeignAge))
	}
	c.foreignCount = count
}

func (c *Cleaner) expireForeign(ctx context.Context) {
	deleted, err := c.dir.ExpireForeign(ctx, time.Now())
	for _, dir := range deleted {
		c.log.Info("deleted another user's directory that a job had left in its own", "dir", dir)
	}
	if err != nil {
		c.log.Warn("failed to delete other users' directories that jobs have left in their own", "err", err)
	}
}

// runSlow has its own goroutine, because measuring environments or deleting a home would delay the polls of volumes.
func (c *Cleaner) runSlow(ctx context.Context) {
	for ctx.Err() == nil {
		c.purger.DeleteDiscarded(c.log)
		c.expireForeign(ctx)
		c.python.Prune(ctx)
		select {
		case <-ctx.Done():
		case <-c.python.Grown():
		case <-c.purger.Discarded():
		case <-time.After(cleanupInterval):
		}
	}
}

// pythonBuilder returns the oldest launch that is building in an entry of the Python cache, or nil.
func (c *Cleaner) pythonBuilder(entry string) *writer {
	isWorkersOwn := func(ref model.ExecutorRef) bool { return ref.Job == "" }
	refs := slices.DeleteFunc(c.python.Builds(entry), isWorkersOwn)
	if len(refs) == 0 {
		return nil
	}
	oldest := refs[0]
	return &writer{dir: string(oldest.Job), app: oldest.Job, running: map[model.ExecutorRef]int64{oldest: 0}}
}
