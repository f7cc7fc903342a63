package leader

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/outlier"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/preempt"
)

const (
	maxPassPause       = 50 * time.Millisecond // longest sleep after a pass
	maxPlacementsPass  = 4096                  // per scheduling pass
	maxPlacementsCmd   = 64                    // per command
	maxPlacementsSize  = 128 << 10             // bytes per command
	maxExclusionRounds = 3                     // proposals of exclusions per pass
)

// planner holds the scheduling state of one term. It is confined to one goroutine.
type planner struct {
	loopEnv
	quarantine *quarantine
	workers    workerStatus
	metrics    Metrics
	wake       watch.Notifier // worker availability changed
	exits      *Exits
	outliers   *outlier.Detector

	index   *scheduler.Index
	claims  preempt.Planner
	changes *watch.RecordWatch
	// wakeAt is the cluster time in ms at which a time-based scheduling flag changes, or 0.
	wakeAt int64
	read   time.Time     // time of the last full pass
	took   time.Duration // planning time of the last pass
}

// run schedules on every change and commits the placements. Passes are incremental, with a full
// pass a second later and whenever a time-based flag changes. After each pass the loop sleeps for
// as long as planning took, which batches changes and leaves CPU for the rest of the leader.
func (p *planner) run(ctx context.Context) error {
	changes, unwatch := p.hub.WatchRecords()
	defer unwatch()
	p.exits.collect(true)
	defer p.exits.collect(false)
	p.index = scheduler.NewIndex()
	p.changes = changes
	for {
		next, err := p.pass(ctx)
		if err != nil {
			return err
		}
		canceled := watch.Sleep(ctx, min(p.took, maxPassPause)) != nil
		if canceled || watch.Await(ctx, next, changes.Notifier, p.wake) == watch.ByCancel {
			return nil
		}
	}
}

// changed returns the records that the next pass must read, or all of them if a full pass is due.
func (p *planner) changed(view *fsm.Scheduling, now int64, what scheduler.Changes) scheduler.Changes {
	wakeDue := p.wakeAt > 0 && p.wakeAt <= now
	if what.All || wakeDue || time.Since(p.read) >= watch.Tick {
		p.read = time.Now()
		p.wakeAt = view.NextWake()
		return scheduler.Changes{All: true}
	}
	for _, id := range what.Jobs {
		at := view.NextWakeOf(id)
		earliest := p.wakeAt == 0 || at < p.wakeAt
		if at > 0 && earliest {
			p.wakeAt = at
		}
	}
	return what
}

// pass proposes one plan and returns the longest wait before the next pass. An unknown outcome is
// not an error, because the next pass rereads the state.
func (p *planner) pass(ctx context.Context) (time.Duration, error) {
	what := p.changes.Drain() // drain first, so the view includes these changes
	now := p.node.ClusterTick()
	state := p.view()
	// Exclusions come first, or the capacity that a failure frees would go to the next job. Each commit
	// can bring more failures.
	for range maxExclusionRounds {
		cmds := p.outliers.Decide(state, now, p.exits.drain())
		if len(cmds) == 0 {
			break
		}
		if _, err := p.propose(ctx, cmds); err != nil {
			return 0, err
		}
		more := p.changes.Drain()
		what = scheduler.Changes{
			All:     what.All || more.All,
			Workers: slices.Concat(what.Workers, more.Workers),
			Jobs:    slices.Concat(what.Jobs, more.Jobs),
		}
		state, now = p.view(), p.node.ClusterTick()
	}
	view := state.At(now)
	began := time.Now()
	what = p.changed(view, now, what)
	// Check before planning, during which a block may expire. AnyBlocked visits every worker, so an
	// incremental pass must not call it.
	busy := !what.All || p.workers.AnyBlocked()
	plan, err := p.plan(view, what)
	p.took = time.Since(began)
	p.metrics.Planned(p.took)
	if err != nil {
		return 0, err
	}
	next := watch.Interval(busy || p.quarantine.any() || p.outliers.Busy())
	if p.wakeAt > now {
		next = min(next, time.Duration(p.wakeAt-now)*time.Millisecond)
	}
	plan = p.outliers.Admit(state, plan)
	if len(plan) > 0 {
		next, err = p.place(ctx, plan)
		if err != nil {
			return 0, err
		}
	}
	wait, err := p.preempt(ctx)
	return min(next, wait), err
}

// place proposes a plan and returns the longest wait before the next pass.
func (p *planner) place(ctx context.Context, plan []model.Placement) (time.Duration, error) {
	for i := range plan {
		plan[i].Secret = model.Secret(command.NewSecret())
	}
	// Use one proposal, so that no other command lands between drivers and executors.
	results, err := p.propose(ctx, placements(plan))
	if len(results) == 0 || p.count(results) > 0 {
		return watch.Tick, err
	}
	return 0, nil
}

// propose commits the scheduler's commands. It returns no results and no error if a later pass can retry.
func (p *planner) propose(ctx context.Context, cmds []*replogv1.Command) ([]fsm.Result, error) {
	pctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	results, err := p.node.ProposeAll(pctx, cmds)
	switch {
	case err == nil:
		return results, nil
	case errors.Is(err, model.ErrOutcomeUnknown) || errors.Is(err, model.ErrUnavailable) || ctx.Err() != nil:
		p.log.Debug("placements not confirmed", "err", err)
	case errors.Is(err, model.ErrTooLarge) || errors.Is(err, model.ErrInvalid):
		// One bad application must not end the term.
		p.log.Error("placements cannot be committed", "err", err)
	default:
		return nil, err
	}
	return nil, nil
}

// count records the results of placements in the metrics and returns how many were rejected.
func (p *planner) count(results []fsm.Result) (rejected int) {
	accepted := 0
	for _, r := range results {
		for _, v := range r.Placements {
			if v.Err() == nil {
				accepted++
				continue
			}
			rejected++
			p.log.Debug("placement rejected", "reason", string(v.Rejection), "text", v.Text)
		}
	}
	p.metrics.Placed(accepted, rejected)
	return rejected
}

// placements splits a plan into commands that each fit in a log entry. It never splits a gang.
func placements(plan []model.Placement) []*replogv1.Command {
	var cmds []*replogv1.Command
	for len(plan) > 0 {
		n, size := 0, 0
		for n < len(plan) {
			if n >= maxPlacementsCmd && !sameGang(plan, n) {
				break
			}
			size += proto.Size(codec.PlacementToProto(plan[n]))
			if n > 0 && size > maxPlacementsSize && !sameGang(plan, n) {
				break
			}
			n++
		}
		if n > maxPlacementsCmd || size > maxPlacementsSize {
			if begin := gangBegin(plan, n); begin > 0 {
				n = begin // the gang gets its own command
			}
		}
		cmds = append(cmds, command.PlaceExecutors(plan[:n]))
		plan = plan[n:]
	}
	return cmds
}

// sameGang reports whether placements i-1 and i belong to the same gang.
func sameGang(plan []model.Placement, i int) bool {
	return i > 0 && plan[i].Gang != 0 && plan[i].Gang == plan[i-1].Gang
}

// gangBegin returns the start of the gang containing placement n-1, or 0 if there is no such gang.
func gangBegin(plan []model.Placement, n int) int {
	if plan[n-1].Gang == 0 {
		return 0
	}
	begin := n - 1
	for begin > 0 && plan[begin-1].Gang == plan[n-1].Gang {
		begin--
	}
	return begin
}

// plan runs the scheduler, skipping quarantined applications. After a panic it quarantines the
// application being scheduled and retries with a fresh index.
func (p *planner) plan(view *fsm.Scheduling, changed scheduler.Changes) (plan []model.Placement, err error) {
	for {
		v := &shieldedView{Scheduling: view, q: p.quarantine}
		opt := scheduler.Options{
			MaxPlacements: maxPlacementsPass,
			WorkerBlocked: p.workers.WorkerBlocked,
			SkipApp:       v.skipped,
		}
		err := panics.Guard(p.log, "scheduler", func() error {
			plan = p.claims.Pass(p.index, v, changed, opt)
			return nil
		})
		if err == nil {
			return plan, nil
		}
		p.index = scheduler.NewIndex()
		changed = scheduler.Changes{All: true}
		if v.at == "" || !p.quarantine.isolate(v.at, err) {
			return nil, err
		}
	}
}

// shieldedView hides quarantined applications from the scheduler and tracks which application to
// blame for a panic.
type shieldedView struct {
	*fsm.Scheduling
	q  *quarantine
	at model.JobID // being scheduled, or ""
}

// ActiveApps skips quarantined applications.
func (v *shieldedView) ActiveApps(f func(*model.Job) bool) {
	v.Scheduling.ActiveApps(func(a *model.Job) bool {
		if v.skipped(a.ID) {
			return true
		}
		more := f(a)
		v.at = ""
		return more
	})
}

// ActiveApp treats a quarantined application as missing.
func (v *shieldedView) ActiveApp(id model.JobID) (*model.Job, bool) {
	if v.skipped(id) {
		return nil, false
	}
	return v.Scheduling.ActiveApp(id)
}

// skipped reports whether an application is quarantined. If not, it becomes the current one.
func (v *shieldedView) skipped(id model.JobID) bool {
	if v.q.holds(id, time.Now()) {
		return true
	}
	v.at = id
	v.q.hooks.beforeApp(id)
	return false
}
