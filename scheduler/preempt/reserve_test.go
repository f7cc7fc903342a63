package preempt_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/explain"
	"github.com/hearthd/hearth/scheduler/preempt"
	"github.com/hearthd/hearth/test/support/testtier"
)

// submit submits a job of one process, which succeeds after some seconds unless they are 0.
func (s *cluster) submit(user string, cores int, seconds int64) model.JobID {
	spec := batchSpec(1, 1)
	spec.Profile.Cores = cores
	id := s.must(fromUser(user, submitJob(spec))).Job
	s.runMs[id] = seconds * 1000
	return id
}

func (s *cluster) finished(id model.JobID) bool {
	j, ok := s.v().Job(id)
	return !ok || j.State.Terminal()
}

// submitAny submits a driver, batch job, singleton or gang that fits on the idle cluster and runs for 3 to 12 s.
func (s *cluster) submitAny(t model.Tenant, workers int, cores ...int) (id model.JobID) {
	spec := batchSpec(1, 1)
	spec.Queue, spec.Profile = t.Queue, model.Profile{Cores: pickOf(s, cores...), MemoryMiB: pickOf[int64](s, 512, 512, 4096)}
	spec.Profile.MemoryMiB *= int64(spec.Profile.Cores)
	if s.rnd.IntN(4) == 0 {
		spec.Profile.Resources = map[string]int{"gpu": min(spec.Profile.Cores, 2)}
	}
	if s.rnd.IntN(4) == 0 {
		spec.Require, workers = map[string]string{"zone": "b"}, 1
	}
	switch s.rnd.IntN(5) {
	case 0:
		d := driverOf(false)
		d.Queue, d.Require = spec.Queue, spec.Require
		d.Profile.Cores, d.Profile.MemoryMiB, d.Profile.Resources = spec.Profile.Cores, spec.Profile.MemoryMiB, spec.Profile.Resources
		id = s.must(fromUser(t.User, submitJob(d))).Job
	case 1:
		spec.Executors, spec.Completions, spec.MinExecutors = workers, workers, workers
	case 2:
		spec.Disconnect = model.DisconnectSingleton
	}
	if id == "" {
		id = s.must(fromUser(t.User, submitJob(spec))).Job
	}
	s.runMs[id] = 3000 + s.rnd.Int64N(9000)
	return id
}

// Three users always have small work waiting. The large work of two others must run to its end regardless, although
// one of them may already run a service.
func TestReservation_EveryWaitEnds(t *testing.T) {
	t.Parallel()
	forSeeds(t, testtier.Size(50, 300), nil, func(s *cluster) {
		const workers = 2
		s.withWorkers(1, 4).must(inZoneB(regWorker("w2", 1, 4)))
		s.must(setting(model.SettingPolicy, "fair", "queue.x.weight", pickOf(s, "1", "3"),
			"queue.y.preemptible", pickOf(s, "true", "false"), "queue.y.priority", pickOf(s, "0", "-1")))
		streams := []model.Tenant{{Queue: "default", User: "ann"}, {Queue: pickOf(s, "default", "x"), User: "ben"}, {Queue: "y", User: "cy"}}
		patient := []model.Tenant{{Queue: pickOf(s, "default", "x"), User: "dee"}, {Queue: pickOf(s, "default", "x"), User: "eve"}}
		sizes := []int{3, 4}
		if s.rnd.IntN(2) == 0 {
			s.must(fromUser("dee", submitJob(inQueue(serviceSpec(1), patient[0].Queue))))
			s.step()
			sizes = sizes[:1] // the service never leaves its worker
		}
		small, large := make([]model.JobID, 6), []model.JobID{}
		for step := 0; step <= 2 || len(large) > 0; step++ {
			for i, id := range small {
				if s.finished(id) {
					small[i] = s.submitAny(streams[i%len(streams)], workers, 1, 1, 2)
				}
			}
			switch step {
			case 1, 2:
				large = append(large, s.submitAny(patient[step-1], workers, sizes...))
			case 6:
				s.failover()
			case 600:
				s.t.Fatalf("%+v has not finished", s.job(large[0]))
			}
			s.step()
			large = slices.DeleteFunc(large, s.finished)
		}
	})
}

// lent returns a worker of 8 cores on which ann runs old on one core, and ben has reserved all.
func lent(t *testing.T, old model.JobSpec) (s *cluster, anns, bens model.JobID) {
	t.Helper()
	s = fairCluster(t, 1, 8)
	anns = s.must(submitJob(old)).Job
	s.expect(2, "ann", 1)
	bens = s.submit("ben", 8, 0)
	if s.expect(7, "ben", 0); s.job(bens).ReservedTick == 0 {
		t.Fatal("ben has no reservation")
	}
	return s, anns, bens
}

func TestReservation_OneThatIsStuckDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	for _, old := range []model.JobSpec{serviceSpec(1), batchSpec(1, 1)} {
		s, _, _ := lent(t, old)
		s.submit("cy", 1, 0)
		dees := s.submit("dee", 7, 0)
		if s.expect(7, "dee", 0); s.job(dees).ReservedTick == 0 {
			t.Errorf("dee has no reservation while ben's waits for a %s", old.Kind)
		}
	}
}

func TestReservation_BacklogEarnsNoExtraTurns(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 4)
	for range 20 {
		s.submit("ann", 4, 10)
	}
	s.step()
	bens := s.submit("ben", 4, 10)
	if s.expect(45, "ann", 4); !s.finished(bens) || s.victims > 0 {
		t.Errorf("ben's job is %s after %d victims, want it finished after none", s.job(bens).State, s.victims)
	}
}

func TestReservation_ServicesDoNotCreepAboveAShare(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 4, 4)
	for range 4 {
		s.runMs[s.must(submitJob(batchSpec(4, 10_000))).Job] = 4000
		s.step()
	}
	wide := serviceSpec(1)
	wide.Profile.Cores = 4
	for range 4 {
		s.must(fromUser("ben", submitJob(wide)))
	}
	s.expect(120, "ben", 8)
}

func TestReservation_LaterWorkOfItsUserDoesNotExposeIt(t *testing.T) {
	t.Parallel()
	s, anns, _ := lent(t, batchSpec(1, 1))
	s.must(killJob(anns))
	s.expect(15, "ben", 8)
	other := inZoneB(regWorker("w2", 1, 4))
	s.must(other)
	s.submit("ben", 4, 0)
	small := batchSpec(1, 1)
	small.Require = map[string]string{"zone": "a"}
	s.must(fromUser("cy", submitJob(small)))
	s.expect(20, "ben", 12)
}

func TestReservation_SharesDoNotUndoItsClaim(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 8)
	anns := s.submit("ann", 1, 0)
	elsewhere := inZoneB(regWorker("w2", 1, 4))
	s.expect(2, "ann", 1)
	s.must(elsewhere)
	s.must(setting("queue.x.weight", "1"))
	s.must(fromUser("dee", submitJob(inQueue(inZone(withCores(batchSpec(1, 1), 2), "b"), "x"))))
	s.must(fromUser("ben", submitJob(inZone(withCores(batchSpec(1, 1), 2), "b")))) // older work, which is more than Cy asks for
	s.expect(2, "ben", 2)
	s.submit("ben", 8, 0)
	s.expect(7, "ben", 2)
	s.must(fromUser("dee", submitJob(inQueue(inZone(batchSpec(1, 1), "a"), "x")))) // a borrower
	s.expect(2, "dee", 3)
	s.must(killJob(anns))
	s.expect(15, "ben", 10)

	cys := s.must(fromUser("cy", submitJob(inZone(batchSpec(1, 1), "a")))).Job
	s.expect(30, "ben", 10)
	why := explain.New(s.v().At(s.tick), explain.Options{}).Job(s.job(cys))
	if text := fmt.Sprint(why.Reasons); !strings.Contains(text, "had to wait for a reservation itself") {
		t.Errorf("Cy waits for %s, want Ben's reservation as the obstacle", text)
	}
}

// churn submits an endless array whose indexes take a minute, and so are soon borrowers of every reservation.
func (s *cluster) churn(user string, executors, cores int) {
	s.runMs[s.must(fromUser(user, submitJob(withCores(batchSpec(executors, 100_000), cores)))).Job] = 60_000
}

// Ann's services start by preempting her own array.
func TestReservation_PreemptingOwnBorrowersStillYieldsAShare(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 8)
	s.churn("ann", 8, 1)
	for range 4 {
		s.must(submitJob(withCores(serviceSpec(1), 2)))
	}
	if s.seconds(400); s.victims == 0 {
		t.Fatal("no borrower was preempted")
	}
	s.must(fromUser("ben", submitJob(serviceSpec(8))))
	s.expect(40, "ben", 4)
}

// The level is far above the queue's limit, so only the bound on shields restrains Ann's reservations.
func TestReservation_BacklogDoesNotCollectALimitedQueue(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 4, 8)
	s.must(setting("queue.default.max_cores", "8"))
	for range 20 {
		s.submit("ann", 1, 0)
	}
	s.churn("ben", 8, 1)
	s.expect(400, "ann", 4)
}

func TestReservation_ShieldedServiceDoesNotRestrainABatchJob(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 8)
	service := s.must(fromUser("ben", submitJob(withCores(serviceSpec(1), 3)))).Job
	s.claimed(model.Claim{Claimant: service, Holds: []model.Hold{{Worker: "w1", Incarnation: 1, Cores: 3, ReservedTick: 1}}})
	s.churn("ann", 8, 1)
	s.seconds(2)
	s.submit("ben", 3, 0)
	s.expect(100, "ben", 6)
}

func TestReservation_OverdueOnePreemptsDespiteTheLevel(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 8)
	s.must(fromUser("ben", submitJob(withCores(serviceSpec(1), 4))))
	s.churn("ann", 8, 1)
	s.seconds(2)
	s.must(fromUser("ben", submitJob(sized(batchSpec(1, 1), 512, 2))))
	s.expect(150, "ben", 4)
	s.after(1800_000).expect(20, "ben", 5)
}

// Ann and Ben run services in one queue, and Cy's short jobs in another queue keep the large worker full.
func TestReservation_WorkStartsAgainAfterAHigherPriorityPreemptsIt(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 8)
	small := inZoneB(regWorker("w2", 1, 2))
	s.must(small)
	s.must(setting("queue.x.weight", "1"))
	s.must(setting("queue.urgent.priority", "10"))
	submit := func(user, queue, zone string, cores int, spec model.JobSpec) model.JobID {
		return s.must(fromUser(user, submitJob(inQueue(inZone(withCores(spec, cores), zone), queue)))).Job
	}
	submit("ann", "default", "b", 1, serviceSpec(1))
	submit("ben", "default", "b", 1, serviceSpec(1))
	for _, seconds := range []int64{7, 11, 13, 17, 19, 23, 29, 31} {
		s.runMs[submit("cy", "x", "a", 1, batchSpec(1, 100_000))] = seconds * 1000
	}
	s.expect(3, "cy", 8)
	submit("ben", "default", "a", 6, batchSpec(1, 20))
	s.expect(90, "ben", 7)

	urgent := submit("ops", "urgent", "a", 4, batchSpec(1, 1))
	s.runMs[urgent] = 10_000
	for !s.finished(urgent) {
		s.step()
	}
	s.expect(0, "ben", 1)
	s.expect(60, "ben", 7)
}

// Each of Ann's jobs gets a reservation while it waits for her earlier ones.
func TestReservation_ABacklogOfSmallJobsStillYieldsAShare(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 8)
	var first []model.JobID
	for range 8 {
		first = append(first, s.submit("ann", 1, 0))
	}
	for range 8 {
		s.submit("ann", 1, 0)
	}
	for _, id := range first {
		s.expect(10, "ann", 8)
		s.must(killJob(id))
	}
	s.expect(10, "ann", 8)
	s.must(fromUser("ben", submitJob(serviceSpec(8))))
	s.expect(60, "ben", 4)
}

func TestReservation_EndsWithItsDemand(t *testing.T) {
	t.Parallel()
	s, _, bens := lent(t, serviceSpec(1))
	s.must(targets(bens, 0, 0))
	if s.expect(2, "ben", 0); s.job(bens).ReservedTick != 0 {
		t.Error("an application without demand keeps its reservation")
	}
}

// The first driver never ends, so the second must not wait for ever beside idle cores.
func TestReservation_WithholdsFromDriversForALimitedTime(t *testing.T) {
	t.Parallel()
	s, anns, _ := lent(t, batchSpec(1, 1))
	s.expect(20, "ben", 0)
	s.must(fromUser("cy", submitJob(driverOf(false))))
	s.expect(2, "cy", 1)
	s.runMs[anns] = 1
	s.step()
	second := s.must(fromUser("cy", submitJob(driverOf(false)))).Job
	s.expect(10, "cy", 1)
	if why := explain.New(s.v().At(s.tick), explain.Options{}).Job(s.job(second)); why.Reasons[0].Code != api.WhyWithheld {
		t.Errorf("the second driver waits for %+v, want WITHHELD", why.Reasons)
	}
	s.expect(15, "cy", 2)
}

func TestPreemption_SharesStopOnlyGangsThatNeverEnd(t *testing.T) {
	t.Parallel()
	for want, spec := range []model.JobSpec{batchSpec(2, 2), serviceSpec(2)} {
		s := fairCluster(t, 1, 4)
		for range 2 {
			s.must(submitJob(gangOf(spec)))
		}
		s.expect(2, "ann", 4)
		s.submit("ben", 1, 0)
		s.expect(20, "ben", want)
	}
}

func TestReservation_OldArraysEarnNoExtraTurns(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 4)
	array := batchSpec(1, 1000)
	array.Profile.Cores = 4
	for _, user := range []string{"ann", "ben", "cy"} {
		s.runMs[s.must(fromUser(user, submitJob(array))).Job] = 10_000
	}
	s.step()
	dees := s.submit("dee", 4, 10)
	if s.expect(120, "dee", 0); !s.finished(dees) {
		t.Errorf("dee's job is %s, want it finished", s.job(dees).State)
	}
}

func TestPreemption_DriversYieldOnlyToLetWorkStart(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 4)
	s.must(setting("queue.urgent.priority", "10"))
	for range 4 {
		s.must(fromUser("ann", submitJob(driverOf(false))))
	}
	s.expect(2, "ann", 4)
	shell := serviceSpec(1)
	shell.Queue, shell.Profile.Cores = "urgent", 0
	s.must(fromUser("ben", submitJob(shell)))
	s.expect(40, "ann", 3)
}

func TestYield_IdleDriverGoesBeforeABusyOne(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 3)
	s.must(setting("queue.urgent.priority", "10"))
	idle := s.must(fromUser("ann", submitJob(driverOf(false)))).Job
	s.must(fromUser("ben", submitJob(driverOf(false))))
	s.submit("ben", 1, 0)
	s.expect(2, "ben", 2)
	job := batchSpec(1, 1)
	job.Queue, job.Profile.Cores = "urgent", 2
	urgent := s.must(fromUser("cy", submitJob(job))).Job
	without := func(gone []model.ExecutorRef) preempt.View { return s.v().At(s.tick).Without(gone) }
	if id, chosen := preempt.NewYield([]preempt.Idle{{Process: idle.Ref(1), Driver: idle}}, without, preempt.Options{}).Next(); id != urgent {
		t.Errorf("%v yield to %q, want the idle driver to yield to %s", chosen, id, urgent)
	}
}

// New users keep preempting dee, so some worker would always have a hold for one of them.
func TestReservation_StreamOfClaimsDoesNotStarveIt(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 4, 16)
	s.rnd = rand.New(slowExits{})
	anns := s.submit("ann", 1, 0)
	gang := gangOf(batchSpec(4, 4))
	gang.Profile.Cores = 16
	s.must(fromUser("ben", submitJob(gang)))
	s.expect(10, "ben", 0)
	s.must(fromUser("dee", submitJob(sparkSpec())))
	for round := range 60 {
		if round == 15 {
			s.runMs[anns] = 1
		}
		s.submit(fmt.Sprint("user", round), 1, 0)
		s.step()
	}
	s.expect(0, "ben", 64)
}

// slowExits is a source of randomness with which every process that is stopped takes as long as it may.
type slowExits struct{}

func (slowExits) Uint64() uint64 { return math.MaxUint64 }
