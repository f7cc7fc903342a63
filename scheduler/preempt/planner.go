package preempt

import (
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// View extends scheduler.View with holds and executors. *fsm.Scheduling implements it.
type View interface {
	fairshare.State
	// ExecutorsOf visits one job's non-terminal processes in ID order, until f returns false.
	ExecutorsOf(id model.JobID, f func(*model.Executor) bool)
}

// findContender looks up a job that competes for capacity: an active application, or a driver that may be
// placed now.
func findContender(v View, id model.JobID) (*model.Job, bool) {
	if model.IsDriver(id) {
		return v.WaitingDriver(id)
	}
	return v.ActiveApp(id)
}

// visitContenders visits the jobs of findContender in the order of a scheduling pass: the drivers first.
func visitContenders(v View, visit func(*model.Job)) {
	visitAll := func(job *model.Job) bool {
		visit(job)
		return true
	}
	v.WaitingDrivers(visitAll)
	v.ActiveApps(visitAll)
}

// Options configures one wave of claims.
type Options struct {
	// MaxHolds is a soft limit on the size of a wave; 0 means no limit.
	MaxHolds int
	// WorkerBlocked, if set, reports workers to skip, such as those that the leader cannot reach.
	WorkerBlocked func(model.WorkerID) bool
}

// waveIntervalMs is the least time between two searches for claims.
const waveIntervalMs = 1000

// Planner tracks how long work has waited, and plans claims for it. The times are not replicated, so a
// failover restarts them. The zero Planner is ready for use. It is not safe for concurrent use.
type Planner struct {
	// NotBefore is the tick before which Plan does nothing. The caller sets it to limit the time in Plan.
	NotBefore int64
	// Closed lists the workers that are closed for reservations. Plan sets it, and Pass obeys it.
	Closed Closures
	// Levels has the fair levels while work has waited for preempt_after. Plan sets it, and Pass obeys it. If the two
	// measured differently, a pass would give free cores to work that the next wave preempts.
	Levels scheduler.Levels

	waits      map[model.JobID]*wait // nil until the first full read of the view
	waitCounts map[model.Tenant]int  // how many waits each tenant has
	fullReads  uint64                // counts the calls of observeAll

	// nextWaveAt is the tick before which only a Spark job without a process causes a wave.
	nextWaveAt int64
	// hasNewStart is set if such a job has begun to wait since the last wave.
	hasNewStart bool
	// unsettled is set while executors may have to be resumed or resized, which needs waves even if nothing waits.
	unsettled bool
	// pauseNeededAt has, for each paused executor, the last tick at which a wave wanted it paused.
	pauseNeededAt map[model.ExecutorRef]int64
	// nextPauseSearchAt is the tick before which no wave searches for pauses or resizes.
	nextPauseSearchAt int64
	merges            merges
}

// Pass runs one scheduling pass with ix, and notes which work waits.
//
// Claimants go first. If the victims of any hold have exited, the plan has only the placements on
// holds, and the caller should run another pass for the rest.
func (p *Planner) Pass(
	ix *scheduler.Index, v View, changed scheduler.Changes, opt scheduler.Options,
) []model.Placement {
	p.observe(v, changed)
	opt.Levels = p.Levels
	plan := ix.Pass(v, changed, p.Closed.Restrict(v, opt))
	if onHolds := placeHolds(v, opt.WorkerBlocked); len(onHolds) > 0 {
		return onHolds
	}
	return plan
}

// Plan returns one wave of claims. Those that overbook workers come first, then those that preempt for work that has
// waited for preempt_after, then those that resize, pause and resume executors, and last those for reservations.
//
// v should include the placements of the last pass. wakeAt is the tick at which to call Plan again
// even if nothing changes, or 0.
func (p *Planner) Plan(v View, opt Options) (wave []model.Claim, wakeAt int64) {
	now, settings := v.Tick(), v.Settings()
	if len(p.waits) == 0 && !p.unsettled {
		p.Levels = nil
		return nil, 0
	}
	notBefore := p.NotBefore
	if !p.hasNewStart {
		notBefore = max(notBefore, p.nextWaveAt)
	}
	if now < notBefore {
		return nil, notBefore
	}
	if !settings.Preempts() {
		return nil, 0
	}
	due, mayOverbook, nextDueAt := p.dueWaits(v, settings)
	p.hasNewStart, p.Levels = false, nil
	hadClosures := len(p.Closed) > 0
	isQuiet := len(due) == 0 && len(mayOverbook) == 0 && !hadClosures
	if isQuiet && !p.unsettled {
		p.nextWaveAt = sooner(now+waveIntervalMs, nextDueAt)
		return nil, nextDueAt
	}
	p.nextWaveAt = sooner(now+waveIntervalMs, nextDueAt)

	search := NewSearch(v, opt)
	if !isQuiet {
		p.Levels = search.trial.Levels
	}
	wave, finished := p.runPhases(search, due, mayOverbook)
	p.Closed = search.closed

	// Closures end as time passes, and a pass must follow when one has ended. So they need the next wave
	// even if nothing changes, as does an unfinished search.
	wakeAt = nextDueAt
	if !finished || hadClosures || len(p.Closed) > 0 {
		wakeAt = p.nextWaveAt
	}
	return wave, sooner(wakeAt, search.wakeAt)
}

// sooner returns the earlier of two ticks, where 0 means never.
func sooner(a, b int64) int64 {
	if a == 0 {
		return b
	}
	if b > 0 && b < a {
		return b
	}
	return a
}
