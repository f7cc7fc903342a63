package fsm

import (
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func killJobs(ids ...model.JobID) *replogv1.Command {
	kill := &replogv1.KillJobs{Reason: "a mistake"}
	for _, id := range ids {
		kill.Jobs = append(kill.Jobs, string(id))
	}
	return &replogv1.Command{Kind: &replogv1.Command_KillJobs{KillJobs: kill}}
}

// scriptLevel2Jobs has the commands and fields for jobs that need feature level 2.
func scriptLevel2Jobs(w *world) {
	raisedToLevel2(w).withWorkers(2, 4)
	once, again := w.must(regApp(atMostOnce(batchSpec(1, 1)))).Job, w.must(regApp(batchSpec(1, 1))).Job
	w.running(once, "w1")
	w.running(again, "w1")
	w.must(leave("w1", 1))
	driver := w.must(submitDriver(driverOf(false))).Job
	w.launch(driver, "w2")
	w.must(regApp(ofDriver(driver, 1)))
	w.must(killJobs(once, again, driver))
}

func TestKillJobs_KillsTheActiveOnesAndSkipsTheRest(t *testing.T) {
	t.Parallel()
	w := raisedToLevel2(newWorld(t)).withWorkers(1, 4)
	submit := func() model.JobID { return w.must(regApp(batchSpec(1, 1))).Job }
	finished, running, waiting, other := submit(), submit(), submit(), submit()
	w.report1("w1", ended(finished, w.running(finished, "w1"), model.ExecutorExited, model.CauseClean, 0, 0))
	w.running(running, "w1")
	driver := w.must(submitDriver(driverOf(true))).Job
	w.launch(driver, "w1")
	child := w.must(regApp(ofDriver(driver, 1))).Job

	kill := killJobs(finished, running, running, "app-20000101000000-9999", waiting, driver)
	w.must(kill)
	for id, want := range map[model.JobID]model.JobState{
		finished: model.JobFinished, running: model.JobKilled, waiting: model.JobKilled, other: model.JobWaiting,
	} {
		if got := w.job(id).State; got != want {
			t.Errorf("%s is %s, want %s", id, got, want)
		}
	}
	if got := w.must(place(placement(child, "w1", 1, 1))).Placements[0]; !w.job(driver).Killing || got.Rejection != model.RejectBlocked {
		t.Errorf("the driver is being killed: %t; an executor of its application: %+v, want it blocked", w.job(driver).Killing, got)
	}
	w.rejected(kill, model.RejectJobEnded)
}

func TestKillJobs_KillsNothingUnlessTheCallerMayKillAll(t *testing.T) {
	t.Parallel()
	w := raisedToLevel2(newWorld(t))
	anns, bens := w.must(fromUser("ann", regApp(serviceSpec(1)))).Job, w.must(fromUser("ben", regApp(serviceSpec(1)))).Job
	w.rejected(ownOnly(killJobs(anns, bens), "ann"), model.RejectNotOwner)
	w.must(ownOnly(killJobs(anns), "ann"))
}
