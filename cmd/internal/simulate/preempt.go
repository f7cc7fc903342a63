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
		w.tick += w.step // longer than every delay of the planner, so its wake-up is not needed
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
		if v := res.Placements[0]; v.Err() != nil {
			return fmt.Errorf("%w: %s", ErrRejected, v.Text)
		}
		if c.Kind != model.ClaimPause {
			continue
		}
		if err := w.reportIdle(c.Victims); err != nil {
			return err
		}
	}
	return nil
}

// reportIdle plays the drivers of paused executors. A simulation knows no tasks, so they are idle immediately.
func (w *world) reportIdle(paused []model.Victim) error {
	for _, v := range paused {
		set := &replogv1.SetTargets{
			App: string(v.Ref.Job), Token: appToken,
			Activities: []*replogv1.Activity{{Executor: int32(v.Ref.Executor), Idle: true}},
		}
		if _, err := w.commit(&replogv1.Command{Kind: &replogv1.Command_SetTargets{SetTargets: set}}); err != nil {
			return err
		}
	}
	return nil
}

// preempt commits a wave, and stops its victims. A merge stops executors too, but is not listed as a preemption.
func (w *world) preempt(step *Step, wave []model.Claim) error {
	if err := w.claim(wave); err != nil {
		return err
	}
	var victims []*model.Executor
	for _, c := range wave {
		if c.Kind == model.ClaimPause || c.Kind == model.ClaimResume {
			continue
		}
		for _, v := range c.Victims {
			e, _ := w.state.View().Executor(v.Ref)
			victims = append(victims, e)
			if !c.Preempts() {
				continue
			}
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
