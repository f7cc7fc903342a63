package leader

import (
	"context"
	"slices"
	"time"

	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler/preempt"
)

// searchPauses is how many times longer than the last search for claims the planner waits for the next.
const searchPauses = 10

// preempt proposes the claims that are due, and returns the longest wait before it must be called again.
// It reads a new view, which includes the placements of the pass.
func (p *planner) preempt(ctx context.Context) (time.Duration, error) {
	now := p.node.ClusterTick()
	began := time.Now()
	state := p.view()
	view := state.At(now)
	opt := preempt.Options{MaxHolds: maxPlacementsPass, WorkerBlocked: p.workers.WorkerBlocked}
	var wave []model.Claim
	var wakeAt int64
	if panics.Guard(p.log, "preemption", func() error {
		wave, wakeAt = p.claims.Plan(&shieldedView{Scheduling: view, q: p.quarantine}, opt)
		return nil
	}) != nil {
		p.claims = preempt.Planner{} // scheduling goes on, and the waits restart
	}
	if took := time.Since(began).Milliseconds(); took > 0 {
		p.claims.NotBefore = max(p.claims.NotBefore, now+searchPauses*took)
	}
	next := watch.Interval(false)
	if wakeAt > 0 {
		next = time.Duration(wakeAt-now) * time.Millisecond
	}
	if len(wave) == 0 {
		return next, nil
	}
	results, err := p.propose(ctx, claimCommands(wave))
	for _, r := range results {
		for i, v := range r.Placements {
			if v.Err() != nil {
				p.log.Debug("claim rejected", "reason", string(v.Rejection), "text", v.Text)
				continue
			}
			if !wave[i].Preempts() {
				continue
			}
			for _, victim := range wave[i].Victims {
				if e, _ := state.Executor(victim.Ref); e.State.Live() {
					job, _ := state.Job(e.Job)
					p.metrics.Preempted(job.Spec.QueueName())
				}
			}
		}
		wave = wave[len(r.Placements):]
	}
	return min(next, watch.Tick), err
}

// claimCommands splits claims into commands that each fit in a log entry.
func claimCommands(wave []model.Claim) (cmds []*replogv1.Command) {
	for len(wave) > 0 {
		size := 0
		n := slices.IndexFunc(wave, func(c model.Claim) bool {
			size += max(len(c.Holds), 1) + len(c.Victims)
			return size > 2*maxPlacementsCmd
		})
		if n < 0 {
			n = len(wave)
		}
		n = max(n, 1)
		cmds, wave = append(cmds, command.Preempt(wave[:n])), wave[n:]
	}
	return cmds
}
