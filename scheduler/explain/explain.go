package explain

import (
	"cmp"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/preempt"
)

// Size limits of an explanation.
const (
	// maxReasons bounds the reasons given for one job.
	maxReasons = 32
	// maxNamed bounds the workers named and the holders listed in one reason.
	maxNamed = 5
)

// View extends preempt.View with unschedulable workers and resource holders. *fsm.Scheduling
// implements it.
type View interface {
	preempt.View
	// PresentWorkers visits the workers that are not DEAD or LEFT, in ID order.
	PresentWorkers(f func(w *model.Worker, used model.Usage) bool)

	// DriverApps visits the active applications of a driver.
	DriverApps(id model.JobID, f func(*model.Job) bool)
	// Attempt returns the current process of a driver, if any.
	Attempt(d *model.Job) (*model.Executor, bool)
	// QueuedDrivers visits the queued drivers in order, including those in backoff.
	QueuedDrivers(f func(*model.Job) bool)
	// StoppingJobs lists the jobs that a replacement with this key waits for.
	StoppingJobs(key model.JobKey) []model.JobID

	// Worker looks up a worker in any state.
	Worker(id model.WorkerID) (*model.Worker, bool)
	// EndedApps visits the terminated applications that are retained in full.
	EndedApps(f func(*model.Job) bool)
	// HistoryRecord looks up a terminated job.
	HistoryRecord(id model.JobID) (*model.HistoryRecord, bool)
}

// Options holds what is not in the replicated state.
type Options struct {
	// Reader determines whose failure reasons the explanations quote.
	Reader api.Reader
	// Wall is the time in ms since 1970. If it is 0, delays are given only as durations.
	Wall int64
	// NoLeader is set if the cluster has no leader.
	NoLeader bool
	// WorkerBlocked is scheduler.Options.WorkerBlocked; nil = none.
	WorkerBlocked func(model.WorkerID) bool
	// Yield, if set, returns the idle processes, or nil if there are none. It should cache its result.
	Yield func() *preempt.Yield
	// UsedMemoryMiB, if set, returns the memory that an unfinished process uses now, or model.Unmeasured.
	UsedMemoryMiB func(*model.Executor) int64
	// Order is that of another Explainer of the same state. Otherwise its parts are built on first use.
	Order Order
}

// Explainer produces explanations for one view. It caches intermediate results, so explaining a
// whole queue costs little more than one entry. It is not safe for concurrent use.
type Explainer struct {
	v         View
	opt       Options
	settings  model.Settings
	workers   []worker // sorted by ID
	sizes     map[string]*fitting
	allocated map[model.WorkerID][]*model.Executor // built lazily
	shares    map[string]holders                   // by name of the limit
	drivers   *holders                             // built lazily
	releases  map[string]string                    // text of WhySparkRelease, by required labels
	planned   map[model.JobID]bool                 // IDs that a pass would place now; built lazily

	yields int // explanations that have named idle processes

	admission *admission // built lazily
	headroom  *headroom  // built lazily

	search       *preempt.Search // built lazily
	prospects    map[string]prospect
	reservations []preempt.Reservation
	reviewed     bool // reservations and closed are set
	closed       preempt.Closures
}

// worker is a worker that is not DEAD or LEFT.
type worker struct {
	rec  *model.Worker
	free model.Free
	// unavailable is the reason the worker accepts no placements, or empty.
	unavailable string
}

// New returns an Explainer for v.
func New(v View, opt Options) *Explainer {
	x := &Explainer{
		v: v, opt: opt, settings: v.Settings(),
		sizes:    make(map[string]*fitting),
		shares:   make(map[string]holders),
		releases: make(map[string]string),
	}
	v.PresentWorkers(func(w *model.Worker, used model.Usage) bool {
		x.workers = append(x.workers, worker{rec: w, free: model.FreeOf(w.Offer, used), unavailable: x.unavailable(w)})
		return true
	})
	return x
}

// Job explains a job. A cluster-mode driver waits while it or one of its applications does. The fields Version,
// Staleness, Kind, DeployMode and Position are left to the caller.
func (x *Explainer) Job(j *model.Job) api.Why {
	why := x.job(j)
	if !advisesOnHeap(why) {
		return why
	}
	if j.IsDriver() {
		return x.withHeapRemedy(why, x.appsOfAttempt(j)...)
	}
	return x.withHeapRemedy(why, j)
}

func (x *Explainer) job(j *model.Job) api.Why {
	out := api.Why{
		ID: string(j.ID), Name: j.Spec.Name, State: string(j.Outcome()),
		User: j.Spec.User, Queue: j.Spec.QueueName(),
		Reasons: []api.WhyReason{}, Cores: j.CoresGranted, SubmittedAt: model.RFC3339(j.SubmittedWall),
	}
	if j.IsDriver() {
		out.Wanted = 1
	} else {
		out.Wanted, out.Live = totalsOnceStopped(j)
	}
	switch {
	case j.State.Terminal():
		out = finish(out, x.terminated(j))
		reason := x.storedReason(j)
		out.Text = fmt.Sprintf("%s: %s", out.State, cmp.Or(reason, "terminated"))
		return out
	case j.ContextStopped:
		out.Text = fmt.Sprintf("the job needs no more executors; the exit of driver %s decides its outcome",
			j.Spec.Driver)
		return out
	case j.Replacing:
		return x.replacing(j, out)
	case j.Queued():
		return x.queuedDriver(j, out)
	case j.IsDriver():
		return x.placedDriver(j, out)
	}
	return x.activeApp(j, out)
}

// unavailable returns the reason w accepts no placements, or "".
func (x *Explainer) unavailable(w *model.Worker) string {
	if w.State != model.WorkerAlive {
		return string(w.State)
	}
	if w.Offer.Fault != "" {
		return "unhealthy (" + w.Offer.Fault + ")"
	}
	if w.SetAside() {
		return w.Health()
	}
	if x.opt.WorkerBlocked != nil && x.opt.WorkerBlocked(w.ID) {
		return "unresponsive"
	}
	if _, _, open := x.v.SchedulableWorker(w.ID); !open {
		return "overcommitted"
	}
	return ""
}
