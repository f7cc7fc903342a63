package fsm

import (
	"math/rand/v2"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
)

func fairCluster(t *testing.T, workers, cores int) *sharing {
	t.Helper()
	s := &sharing{rig: newRig(t, 0, 0, nil), rnd: rand.New(rand.NewPCG(1, 1))}
	s.changes = &scheduler.Changes{}
	s.withWorkers(workers, cores).must(setting(model.SettingPolicy, "fair"))
	return s
}

// expect runs the cluster for some seconds, and then checks the cores of a user's RUNNING processes.
func (s *sharing) expect(seconds int, user string, want int) {
	s.t.Helper()
	for range seconds {
		s.second()
	}
	got := 0
	s.v().AllExecutors(func(e *model.Executor) bool {
		if tenant, _ := s.holdsOf(e.App); tenant.User == user && e.State == model.ExecutorRunning {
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
	for name, submit := range map[string]*replogv1.Command{"service": regApp(serviceSpec(1)), "driver": submitDriver(driverOf(true))} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := fairCluster(t, 1, 4)
			s.must(fromUser("ben", submit))
			crash := func() {
				s.v().AllExecutors(func(e *model.Executor) bool {
					s.report1("w1", ended(e.App, int(e.ID), model.ExecutorFailed, model.CauseApp, 1, 0))
					return false
				})
			}
			for range 2 {
				s.expect(3, "ben", 1)
				crash()
			}
			s.must(regApp(serviceSpec(4)))
			s.expect(25, "ann", 4)
			s.expect(25, "ben", 1)
		})
	}
}

func TestPreemption_DriversThatFillAShareGetOneExecutor(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 8)
	s.must(regApp(serviceSpec(8)))
	s.expect(2, "ann", 8)
	for range 6 {
		s.must(fromUser("ben", submitDriver(driverOf(false))))
	}
	s.expect(30, "ben", 4)
	s.must(fromUser("ben", regApp(serviceSpec(8))))
	s.expect(120, "ben", 5)
	if s.victims != 5 {
		t.Errorf("%d victims, want 5: ann must not take the executor back", s.victims)
	}
}

func TestPreemption_CappedQueueTakesVictimsOnAnyWorker(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 4, 4)
	s.must(setting("queue.default.max_cores", "4"))
	s.must(regApp(serviceSpec(8)))
	s.expect(2, "ann", 4) // one on each worker
	wide := serviceSpec(2)
	wide.Profile.Cores = 2
	s.must(fromUser("ben", regApp(wide)))
	s.expect(30, "ben", 2)
	s.expect(30, "ann", 2)
}
