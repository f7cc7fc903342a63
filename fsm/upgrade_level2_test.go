package fsm

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
)

func TestUpgrade_MakesTheOptionalDirectoryTheWorkingDirectory(t *testing.T) {
	old := batchSpec(1, 1)
	old.Command.Env, old.Command.Dir = []string{"A=1", "HEARTH_TRY_DIR=/home/ann"}, ""
	nightly := old
	nightly.Name = "nightly"
	w := newWorld(t)
	check := func(when string, want model.Command, jobs ...model.JobID) {
		t.Helper()
		scheduled, err := codec.DecodeSubmission(w.nightly().Schedule.Submission)
		if diff := cmp.Diff(want, scheduled.Command); diff != "" || err != nil {
			t.Errorf("%s: the schedule: %v (-want +got):\n%s", when, err, diff)
		}
		for _, id := range jobs {
			got, err := w.v().Submission(id)
			if j := w.job(id); !j.State.Terminal() {
				got = j.Spec // what workers get
			}
			if diff := cmp.Diff(want, got.Command); diff != "" || err != nil {
				t.Errorf("%s: %s: %v (-want +got):\n%s", when, id, err, diff)
			}
		}
	}
	waiting, killed := w.must(regApp(old)).Job, w.must(regApp(old)).Job
	w.must(killJob(killed))
	w.must(setSchedule(nightly, 0, dueAt(1)))
	check("at level 1", old.Command, waiting, killed)

	before := w.v()
	w.must(raiseLevel(FeatureLevel2))
	want := model.Command{Argv: old.Command.Argv, Env: []string{"A=1"}, Dir: "/home/ann"}
	check("after the upgrade", want, waiting, killed)
	if j, _ := before.Job(waiting); j.Spec.Command.Dir != "" {
		t.Errorf("the upgrade has changed an earlier view: %+v", j.Spec.Command)
	}

	w.must(setSchedule(nightly, dueAt(1), dueAt(1)))
	check("from an old client", want, w.must(regApp(old)).Job)
}
