package fsm

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
	"pgregory.net/rapid"
)

var _ scheduler.View = (*Scheduling)(nil)

// The scheduler and the FSM share their rules, so a plan is fully accepted at the tick of its view.
// The exception is a job with retries: each placement changes which workers the others avoid.
func TestScheduler_PlansAreAccepted(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(t)
		for range rapid.IntRange(1, 25).Draw(rt, "rounds") {
			w.after(int64(rapid.SampledFrom([]int{1, 1000, 31_000}).Draw(rt, "pass")))
			w.do(gen{rt, w.v()}.batch(w.tick, w.index)...)
			if rapid.IntRange(0, 3).Draw(rt, "driver") == 0 {
				w.do(submitDriver(model.JobSpec{
					Kind: model.KindDriver, Profile: model.Profile{Cores: rapid.IntRange(1, 2).Draw(rt, "driver cores"), MemoryMiB: 64},
					Name:        "d",
					Supervise:   rapid.Bool().Draw(rt, "supervise"),
					ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
				}))
			}
			drivers, plan := splitPlan(scheduler.NewIndex().Pass(w.v().At(w.v().Tick()), scheduler.Changes{}, scheduler.Options{}))
			for i, v := range w.must(place(withSecrets(drivers)...)).Placements {
				if v.Rejection != model.RejectNone {
					rt.Fatalf("driver %+v rejected: %s %s", drivers[i], v.Rejection, v.Text)
				}
			}
			steered := make(map[model.JobID]int) // position of the first placement
			for i, p := range slices.Backward(plan) {
				if j := w.app(p.Job).Batch; j != nil && len(j.Waiting)+len(j.Suspects) > 0 {
					steered[p.Job] = i
				}
			}
			for i, v := range w.must(place(withSecrets(plan)...)).Placements {
				if first, ok := steered[plan[i].Job]; ok && i > first && v.Rejection == model.RejectBlocked {
					continue
				}
				if v.Rejection != model.RejectNone {
					rt.Fatalf("placement %+v rejected: %s %s", plan[i], v.Rejection, v.Text)
				}
			}
			if len(steered) > 0 {
				continue // an exclusion may have been released
			}
			if _, again := splitPlan(scheduler.NewIndex().Pass(w.v().At(w.v().Tick()), scheduler.Changes{}, scheduler.Options{})); len(again) != 0 {
				rt.Fatalf("after the plan there is still something to place: %+v", again)
			}
		}
	})
}

// passes drives one incremental scheduler against a world, as the leader does.
type passes struct {
	*world
	index   *scheduler.Index
	changed scheduler.Changes
	wakeAt  int64
}

// apply applies an entry and records its changes.
func (p *passes) apply(cmds ...*replogv1.Command) []Result {
	out := p.do(cmds...)
	for _, c := range p.last.Changes {
		if c.Job != "" {
			p.changed.Jobs = append(p.changed.Jobs, c.Job)
		}
		if c.Worker != "" {
			p.changed.Workers = append(p.changed.Workers, c.Worker)
		}
	}
	return out
}

// plan runs a pass. It returns the commands and a description of each placement, drivers first.
func (p *passes) plan() (cmds []*replogv1.Command, names []string) {
	view := p.v().At(p.v().Tick())
	if p.wakeAt > 0 && p.wakeAt <= p.v().Tick() {
		p.changed = scheduler.Changes{All: true}
	}
	plan := p.index.Pass(view, p.changed, scheduler.Options{})
	p.changed, p.wakeAt = scheduler.Changes{}, view.NextWake()
	drivers, executors := splitPlan(plan)
	for _, x := range drivers {
		names = append(names, fmt.Sprintf("%s on %s in incarnation %d with %v", x.Job, x.Worker, x.Incarnation, x.Resources))
	}
	for _, x := range executors {
		names = append(names, fmt.Sprintf("%d cores of profile %d of %s on %s in incarnation %d with %v",
			x.Cores, x.Profile, x.Job, x.Worker, x.Incarnation, x.Resources))
	}
	return placePlan(plan), names
}

// commit applies a plan and returns the rejected placements with their reasons.
func (p *passes) commit(cmds []*replogv1.Command, names []string) map[string]string {
	refused := make(map[string]string)
	if len(cmds) == 0 {
		return refused
	}
	i := 0
	for _, res := range p.apply(cmds...) {
		for _, v := range res.Placements {
			if v.Rejection != model.RejectNone {
				refused[names[i]] = fmt.Sprintf("%s: %s", v.Rejection, v.Text)
			}
			i++
		}
	}
	return refused
}

// Concurrent commands can invalidate a plan. The next incremental pass must not propose a rejected
// placement again.
func TestScheduler_DoesNotRepeatRejectedPlacement(t *testing.T) {
	t.Parallel()
	var states, refusals atomic.Int64
	t.Cleanup(func() { t.Logf("%d states, %d rejected placements", states.Load(), refusals.Load()) })
	rapid.Check(t, func(rt *rapid.T) {
		p := &passes{world: newWorld(t), index: scheduler.NewIndex(), changed: scheduler.Changes{All: true}}
		p.withWorkers(rapid.IntRange(1, 3).Draw(rt, "workers"), 6)
		for range rapid.IntRange(1, 25).Draw(rt, "rounds") {
			p.after(int64(rapid.SampledFrom([]int{1, 1000, 31_000}).Draw(rt, "pass")))
			p.apply(gen{rt, p.v()}.batch(p.tick, p.world.index)...)
			if rapid.IntRange(0, 3).Draw(rt, "driver") == 0 {
				p.apply(submitDriver(driverOf(rapid.Bool().Draw(rt, "supervise"))))
			}
			cmds, names := p.plan()
			p.apply(gen{rt, p.v()}.batch(p.tick, p.world.index)...) // races with the plan
			proposed := make(map[string]int)
			for {
				states.Add(1)
				refused := p.commit(cmds, names)
				refusals.Add(int64(len(refused)))
				for name, why := range refused {
					if proposed[name]++; proposed[name] > 1 {
						rt.Fatalf("%s is rejected for the second time: %s", name, why)
					}
				}
				if len(refused) == 0 {
					break
				}
				cmds, names = p.plan()
			}
		}
	})
}
