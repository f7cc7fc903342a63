package preempt_test

import (
	"math"
	"testing"

	"github.com/hearthd/hearth/model"
)

// Bob first overbooks the workers. He then has Ann's executors paused and preempts them, and she merges what is left.
func TestPhases_TrialHasExactlyTheClaimsThatAreMade(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	tm.start(tasksOf("ann", 120))
	tm.run(30)
	bobs := tm.start(tasksOf("bob", 120))
	tm.planner.NotBefore = math.MaxInt64 // only this test plans waves
	seen := make(map[model.ClaimKind]bool)
	for second := range 900 {
		if second == 450 {
			tm.stop(bobs)
		}
		tm.run(1)
		wave, trial := tm.planner.PlanWithTrial(tm.v().At(tm.tick))
		for _, c := range wave {
			seen[c.Kind] = true
			tm.claimed(c)
		}
		for w := range tm.v().Workers {
			if got, want := trial.Room(w.ID), tm.v().At(tm.tick).Room(w.ID); !got.Equal(want) {
				t.Fatalf("after %+v, the trial has the room %+v on %s, want %+v", wave, got, w.ID, want)
			}
		}
		for _, job := range tm.jobs {
			if job.app == "" {
				continue
			}
			if got, want := model.CoresWithHolds(trial.Job(job.app)), model.CoresWithHolds(tm.job(job.app)); got != want {
				t.Fatalf("after %+v, the trial has %d cores for %s, want %d", wave, got, job.user, want)
			}
		}
	}
	if !seen[model.ClaimOrdinary] || !seen[model.ClaimResize] {
		t.Errorf("got the kinds of claims %v, want an ordinary one and a resize among them", seen)
	}
}
