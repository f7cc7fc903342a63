package simulate

import (
	"fmt"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler/preempt"
)

// runToQuiescence schedules and preempts until nothing changes. Victims exit immediately.
func (w *world) runToQuiescence(step *Step) error {
	for {
		placed, again, err := w.pass()
		step.Placements = append(step.Placements, placed...)
		if err != nil {
			return err
		}
		if again {
			continue
		}
		if !w.state.View().Settings().Preempts() {
			return nil
		}
		w.tick += w.step // let preempt_after pass
		w.claims.NotBefore = 0
		wave, _ := w.plan()
		if len(wave) == 0 {
			return nil
		}
		if err := w.preempt(step, wave); err != nil {
			return err
		}
	}
}

func (w *world) plan() (wave []model.Claim, wakeAt int64) {
	return w.claims.Plan(w.state.View().At(w.tick), preempt.Options{})
}

// claim commits a wave of claims.
func (w *world) claim(wave []model.Claim) error {
	for _, c := range wave {
		res, err := w.commit(&replogv1.Command{Kind: &replogv1.Command_Preempt{Preempt: &replogv1.Preempt{
			Claims: []*replogv1.Claim{codec.ClaimToProto(c)},
		}}})
		if err != nil {
			return err
		}
		if v := res.Placements[0]; v.Rejection != model.RejectNone {
			return fmt.Errorf("%w: %s", ErrRejected, v.Text)
		}
	}
	return nil
}

func (w *world) preempt(step *Step, wave []model.Claim) error {
	if err := w.claim(wave); err != nil {
		return err
	}
	var victims []*model.Executor
	for _, c := range wave {
		for _, v := range c.Victims {
			e, _ := w.state.View().Executor(v.Ref)
			victims = append(victims, e)
			step.Preemptions = append(step.Preemptions, Preemption{
				App: w.names[string(e.Job)], Executor: e.ID, Worker: e.Worker, For: w.names[string(c.Claimant)],
			})
		}
	}
	for _, e := range victims {
		if err := w.report(e, model.ExecutorKilled); err != nil {
			return err
		}
	}
	return nil
}
