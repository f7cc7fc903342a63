package preempt_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler/preempt"
	"github.com/hearthd/hearth/spark/driverstate"
)

// expect runs the cluster for some seconds, and then checks the cores of a user's RUNNING processes.
func (s *cluster) expect(seconds int, user string, want int) {
	s.t.Helper()
	for range seconds {
		s.step()
	}
	got := 0
	s.v().AllExecutors(func(e *model.Executor) bool {
		if tenant, _ := s.holdsOf(e.Job); tenant.User == user && e.State == model.ExecutorRunning {
			got += e.Cores
		}
		return true
	})
	if got != want {
		s.t.Fatalf("%s runs on %d cores, want %d", user, got, want)
	}
}

func TestPreemption_FailuresOnlyDelayAClaim(t *testing.T) {
	t.Parallel()
	for name, submit := range map[string]*replogv1.Command{"service": submitJob(serviceSpec(1)), "driver": submitJob(driverOf(true))} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := fairCluster(t, 1, 4)
			s.must(fromUser("ben", submit))
			crash := func() {
				s.v().AllExecutors(func(e *model.Executor) bool {
					s.report("w1", ended(e.Job, int(e.ID), model.ExecutorFailed, model.CauseApp, 1, 0))
					return false
				})
			}
			for range 2 {
				s.expect(3, "ben", 1)
				crash()
			}
			s.must(submitJob(serviceSpec(4)))
			s.expect(25, "ann", 4)
			s.expect(25, "ben", 1)
		})
	}
}

func TestPreemption_DriversThatFillAShareGetOneExecutor(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 8)
	s.must(submitJob(serviceSpec(8)))
	s.expect(2, "ann", 8)
	for range 6 {
		s.must(fromUser("ben", submitJob(driverOf(false))))
	}
	s.expect(30, "ben", 4)
	s.must(fromUser("ben", submitJob(serviceSpec(8))))
	s.expect(120, "ben", 5)
	if s.victims != 5 {
		t.Errorf("%d victims, want 5: ann must not take the executor back", s.victims)
	}
}

func TestPreemption_ReservationsDoNotTradeADriversLastExecutor(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 5)
	for range 2 {
		s.must(fromUser("ben", submitJob(driverOf(false))))
	}
	for range 5 { // two wait, and take turns to reserve
		s.must(submitJob(serviceSpec(1)))
	}
	s.expect(30, "ann", 3)
	s.must(fromUser("ben", submitJob(serviceSpec(1))))
	for range 120 {
		s.step()
	}
	if s.victims != 1 {
		t.Errorf("%d victims, want 1: ann must not take the executor back", s.victims)
	}
	s.expect(0, "ben", 3)
}

func TestPreemption_CappedQueueTakesVictimsOnAnyWorker(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 4, 4)
	s.must(setting("queue.default.max_cores", "4"))
	s.must(submitJob(serviceSpec(8)))
	s.expect(2, "ann", 4) // one on each worker
	wide := serviceSpec(2)
	wide.Profile.Cores = 2
	s.must(fromUser("ben", submitJob(wide)))
	s.expect(30, "ben", 2)
	s.expect(30, "ann", 2)
}

func TestPreemption_ManyUsersDoNotOutweighAWeight(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 2, 32)
	s.must(setting("queue.prod.weight", "9"))
	submit := func(user, queue string) {
		spec := inQueue(withCores(sparkSpec(), 4), queue)
		spec.Profile.MinCores, spec.Spark.Identity = 1, user
		s.must(fromUser(user, submitJob(spec)))
	}
	for i := range 16 {
		submit(fmt.Sprint("student", i), "default")
	}
	s.expect(2, "student0", 4)
	s.must(fromUser("ben", submitJob(inQueue(driverWith(1), "prod"))))
	s.expect(30, "ben", 1)
	submit("ben", "prod")
	s.expect(300, "ben", 58) // nine tenths, although each student keeps one core
	s.expect(1, "student0", 1)
}

func TestPreemption_AGangThatNeverFitsLeavesTheLevelsAlone(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 8)
	s.must(setting("queue.urgent.priority", "1", "queue.etl.weight", "3"))
	s.must(fromUser("cy", submitJob(inQueue(gangOf(batchSpec(9, 9)), "urgent"))))
	s.must(submitJob(inQueue(serviceSpec(8), "etl")))
	s.expect(2, "ann", 8)
	s.must(fromUser("ben", submitJob(serviceSpec(8))))
	s.expect(40, "ben", 2)
}

func gangOf(spec model.JobSpec) model.JobSpec {
	spec.MinExecutors = spec.Executors
	return spec
}

func TestPreemption_NothingShieldsFromAHigherPriority(t *testing.T) {
	t.Parallel()
	singleton, driver := serviceSpec(4), driverOf(true)
	singleton.Disconnect, driver.Profile.Cores = model.DisconnectSingleton, 4
	for name, tc := range map[string]struct {
		submit *replogv1.Command
		keeps  int
	}{
		"gang job": {submitJob(gangOf(batchSpec(4, 4))), 0}, "gang service": {submitJob(gangOf(serviceSpec(4))), 0},
		"singleton": {submitJob(singleton), 3}, "singleton gang": {submitJob(gangOf(singleton)), 0}, "driver": {submitJob(driver), 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := fairCluster(t, 1, 4)
			s.must(setting("queue.urgent.priority", "10"))
			s.must(fromUser("ann", tc.submit))
			s.expect(2, "ann", 4)
			urgent := driverOf(false)
			urgent.Queue, urgent.SparkSubmit, urgent.ExecutorProfile = "urgent", true, model.Profile{Cores: 1, MemoryMiB: 512}
			bens := s.must(fromUser("ben", submitJob(urgent))).Job
			s.expect(20, "ben", 1)
			s.expect(10, "ann", tc.keeps)
			s.runMs[bens] = 1
			s.expect(3, "ann", 4)
			s.checkQuiescent()
		})
	}
}

func TestPreemption_UnsupervisedDriverDoesNotRunAgain(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 1)
	s.must(setting("queue.urgent.priority", "10"))
	anns := s.must(fromUser("ann", submitJob(driverOf(false)))).Job
	s.expect(2, "ann", 1)
	urgent := serviceSpec(1)
	urgent.Queue = "urgent"
	s.must(fromUser("ben", submitJob(urgent)))
	s.expect(20, "ben", 1)
	if d := s.job(anns); driverstate.Of(d) != driverstate.Error || !strings.Contains(d.Reason, "preempted for") {
		t.Errorf("the driver is %s: %s; want ERROR with the claimant", driverstate.Of(d), d.Reason)
	}
}

func TestPreemption_UsesCapacityThatIsBeingFreed(t *testing.T) {
	t.Parallel()
	for _, workers := range []int{1, 2, 8} {
		s := fairCluster(t, workers, 8/workers)
		service := s.must(submitJob(serviceSpec(4))).Job
		s.must(submitJob(batchSpec(4, 4)))
		s.expect(2, "ann", 8)
		s.must(fromUser("ben", submitJob(serviceSpec(4))))
		s.expect(5, "ben", 0)
		s.must(killJob(service))
		s.expect(15, "ben", 4)
		if s.victims > 0 {
			t.Errorf("on %d workers, %d running executors were preempted, want none", workers, s.victims)
		}
		for _, e := range s.job(service).Finished {
			if e.State != model.ExecutorKilled || e.Cause != model.CauseKill {
				t.Errorf("%s is %s with cause %s, want that of the kill", e.Ref(), e.State, e.Cause)
			}
		}
	}
}

// Cy is below her share, but her process exits anyway.
func TestPreemption_TakesAStoppingProcessRegardlessOfShares(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 4)
	s.must(submitJob(serviceSpec(3)))
	cys := s.submit("cy", 1, 0)
	s.expect(2, "cy", 1)
	s.submit("ben", 1, 0)
	s.expect(5, "ben", 0)
	s.must(killJob(cys))
	wave, _ := s.planner.Plan(s.after(1000).v().At(s.tick), preempt.Options{})
	if len(wave) != 1 || len(wave[0].Victims) != 1 || wave[0].Victims[0].Ref.Job != cys {
		t.Errorf("claims = %+v, want one that takes only the process of %s", wave, cys)
	}
}

// gangWave returns a function that plans the claim of an urgent gang on full workers of 16 cores.
func gangWave(tb testing.TB, workers, members, cores int) func() []model.Claim {
	tb.Helper()
	s := fairCluster(tb, workers, 16)
	s.must(setting("queue.urgent.priority", "10"))
	for range 16 {
		s.must(submitJob(serviceSpec(workers)))
		s.pass()
	}
	gang := gangOf(batchSpec(members, members))
	gang.Queue, gang.Profile.Cores = "urgent", cores
	s.must(fromUser("ben", submitJob(gang)))
	s.pass()
	return func() []model.Claim {
		wave, _ := s.planner.Plan(s.v().At(s.after(5000).tick), preempt.Options{})
		return wave
	}
}

func TestPreemption_GangSearchIsLinear(t *testing.T) {
	allocations := func(workers, members, claims int) float64 {
		plan := gangWave(t, workers, members, 16)
		return testing.AllocsPerRun(1, func() {
			if got := len(plan()); got != claims {
				t.Fatalf("%d claims for a gang of %d on %d workers, want %d", got, members, workers, claims)
			}
		})
	}
	if small, large, never := allocations(16, 16, 1), allocations(64, 64, 1), allocations(63, 64, 0); large > 4*small || never > small {
		t.Errorf("allocations: %v for a gang of 16, %v for 64, and %v for 64 that cannot fit", small, large, never)
	}
}

func BenchmarkPreemptionGang(b *testing.B) {
	for _, n := range [][3]int{{255, 256, 16}, {256, 256, 16}, {1024, 1024, 4}} {
		b.Run(fmt.Sprintf("workers=%d/members=%d/cores=%d", n[0], n[1], n[2]), func(b *testing.B) {
			plan := gangWave(b, n[0], n[1], n[2])
			for b.Loop() {
				plan()
			}
		})
	}
}
