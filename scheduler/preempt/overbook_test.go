package preempt_test

import (
	"fmt"
	"testing"

	"github.com/hearthd/hearth/model"
)

// stickVictim submits a service of one core, and reports the executor that is preempted for it as STUCK.
func (tm *team) stickVictim() {
	tm.t.Helper()
	tm.must(fromUser("cy", submitJob(serviceSpec(1))))
	for range 60 {
		tm.run(1)
		for e := range tm.v().AllExecutors {
			if e.PreemptTick > 0 {
				tm.report(string(e.Worker), stateReport(e.Job, int(e.ID), model.ExecutorStuck))
				return
			}
		}
	}
	tm.t.Fatalf("nothing was preempted: %s", tm.layout())
}

func TestOverbook_JobStartsBesideStuckVictim(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 4096, 16)
	tm.start(tasksOf("ann", 20))
	tm.run(30)
	tm.stickVictim()
	tm.run(60)
	bobs := tm.start(tasksOf("bob", 5))
	tm.run(120)
	if tm.cores(bobs) == 0 {
		t.Errorf("bob has no executor: %s on %s", tm.state(), tm.layout())
	}
}

// Drivers are not preempted at equal priority, so nothing could end such an overbooking.
func TestOverbook_DriversAloneNeverExceedWorker(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 16384, 4, 16)
	tm.start(tasksOf("ann", 120))
	tm.run(30)
	for i := range 10 {
		tm.start(tasksOf(fmt.Sprint("user", i), 20))
	}
	tm.run(30)
	cores := 0
	tm.v().WorkerExecutors("w1", func(e *model.Executor) bool {
		if model.IsDriver(e.Job) {
			cores += e.Cores
		}
		return true
	})
	if cores > 4 {
		t.Errorf("drivers have %d cores on a worker with 4", cores)
	}
}

func TestOverbook_StuckVictimCostsNoFurtherOne(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 8192, 16)
	tm.start(tasksOf("ann", 540))
	tm.run(30)
	tm.start(tasksOf("bob", 540))
	tm.run(20)
	tm.stickVictim()
	before := tm.victims
	tm.run(30)
	if got := tm.v().At(tm.tick).Allocated(model.UserScope("cy")).Cores; got != 1 || tm.victims > before {
		t.Errorf("cy has %d cores after %d further victims, on %s", got, tm.victims-before, tm.layout())
	}
}

// Nothing could end such an overbooking.
func TestOverbook_NoJobGrowsOnAnExecutorThatCannotShrink(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 8192, 16)
	tm.start(sparkJob{user: "ann", mode: clientMode, tasks: endless, taskSeconds: 20, conf: "spark.executor.cores=16 spark.executor.memory=4g"})
	tm.run(30)
	bobs := tm.start(tasksOf("bob", 20))
	tm.run(120)
	if got := tm.job(bobs.app).NextExecutor; got != 1 {
		t.Errorf("bob has got %d executors, want 1: %s", got, tm.layout())
	}
}
