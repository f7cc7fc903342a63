package leader

import (
	"context"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// drainer carries out worker drains.
type drainer struct {
	loopEnv
	quarantine *quarantine
}

// run stops executors on draining workers: command executors once they are replaced, and all others
// at the deadline. Drain progress is replicated, so a new leader resumes it.
func (d *drainer) run(ctx context.Context) error {
	pace, release := d.hub.NewPacer()
	defer release()
	busy := true
	for pace.Next(ctx, busy) {
		v := d.view()
		busy = drainsRunning(v)
		cmds := d.commands(v, d.node.ClusterTick())
		if len(cmds) == 0 {
			continue
		}
		pctx, cancel := context.WithTimeout(ctx, command.Timeout)
		_, err := d.node.ProposeAll(pctx, cmds)
		cancel()
		if err != nil && ctx.Err() == nil && !transient(err) {
			return fmt.Errorf("stop executors on draining workers: %w", err)
		}
	}
	return nil
}

// drainsRunning reports whether any draining worker still has executors.
func drainsRunning(v *fsm.View) bool {
	running := false
	v.Workers(func(w *model.Worker) bool {
		if w.Drain != nil && !w.State.Gone() {
			v.WorkerExecutors(w.ID, func(*model.Executor) bool {
				running = true
				return false
			})
		}
		return !running
	})
	return running
}

// commands returns the stop commands that are due at tick.
func (d *drainer) commands(v *fsm.View, tick int64) []*replogv1.Command {
	var cmds []*replogv1.Command
	r := replacements{v: v, spare: make(map[profileKey]int)}
	v.Workers(func(w *model.Worker) bool {
		if w.Drain == nil || w.State.Gone() {
			return true
		}
		due := w.Drain.Due(tick)
		var stop []model.ExecutorRef
		v.WorkerExecutors(w.ID, func(e *model.Executor) bool {
			d.quarantine.shield(e.Job, "drain check", func() {
				if !e.State.CanBecome(model.ExecutorKilling) {
					return
				}
				if due || r.replaced(e) {
					stop = append(stop, e.Ref())
				}
			})
			return true
		})
		reason := "replaced on another worker"
		if due {
			deadline := model.FormatMs(w.Drain.DeadlineTick - w.Drain.SinceTick)
			reason = fmt.Sprintf("the deadline of %s has passed", deadline)
		}
		for part := range slices.Chunk(stop, command.MaxBatch) {
			cmds = append(cmds, stopDrainedCommand(w, part, reason))
		}
		return true
	})
	return cmds
}

// profileKey identifies one resource profile of an application.
type profileKey struct {
	app     model.JobID
	profile int
}

// replacements counts, during one scan, how many decommissioning executors can stop without taking
// their application below its target.
type replacements struct {
	v     *fsm.View
	spare map[profileKey]int
}

// replaced reports whether a decommissioning executor is for the leader to stop, and can stop now.
func (r replacements) replaced(e *model.Executor) bool {
	if e.State != model.ExecutorDecommissioning {
		return false
	}
	a, ok := r.v.Job(e.Job)
	if !ok || a.Spec.Policy().Drain != model.DrainReplace {
		return false
	}
	key := profileKey{e.Job, e.Profile}
	spare, known := r.spare[key]
	if !known {
		spare = r.count(a, e.Profile)
	}
	r.spare[key] = spare - 1
	return spare > 0
}

// count returns the number of running and decommissioning executors above the target.
func (r replacements) count(a *model.Job, profile int) int {
	want := model.Wanted(a, profile)
	if limit, size := model.CoresLimit(a, r.v.Settings()), a.Profiles[profile].Cores; limit > 0 && size > 0 {
		want = min(want, limit/size)
	}
	there := 0
	r.v.Executors(a.ID, func(e *model.Executor) bool {
		serving := e.State == model.ExecutorRunning || e.State == model.ExecutorDecommissioning
		if serving && e.Profile == profile {
			there++
		}
		return true
	})
	return there - want
}

func stopDrainedCommand(w *model.Worker, refs []model.ExecutorRef, reason string) *replogv1.Command {
	p := &replogv1.StopDrained{Worker: string(w.ID), Drain: w.Drain.Index, Reason: reason}
	for _, r := range refs {
		p.Executors = append(p.Executors, &replogv1.ExecutorName{Job: string(r.Job), Executor: int32(r.Executor)})
	}
	return &replogv1.Command{Principal: "master", Kind: &replogv1.Command_StopDrained{StopDrained: p}}
}
