package preempt_test

import (
	"testing"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
)

// onceWith returns a single command as the leader stores it by default.
func onceWith(cores int) model.JobSpec {
	spec := batchWith(cores)
	spec.LimitRetries(0)
	return spec
}

func (s *cluster) allowAtMostOnce() *cluster {
	s.must(command.RaiseFeatureLevel(fsm.FeatureLevel2))
	return s
}

// startCommands submits commands of one core for ann, and lets them start.
func (s *cluster) startCommands(n int) (ids []model.JobID) {
	for range n {
		ids = append(ids, s.must(submitJob(onceWith(1))).Job)
	}
	s.seconds(2)
	return ids
}

func (s *cluster) wantFailed(ids []model.JobID, want int) {
	s.t.Helper()
	got := 0
	for _, id := range ids {
		if j := s.job(id); j.State == model.JobFailed || j.Stopping > 0 {
			got++
		}
	}
	if got != want {
		s.t.Fatalf("%d commands were preempted, want %d", got, want)
	}
}

func quickCluster(t *testing.T, workers, cores int) *cluster {
	t.Helper()
	s := fairCluster(t, workers, cores).allowAtMostOnce()
	s.quick = true
	return s
}

func TestAtMostOnce_EqualPriorityWaitsTenMinutesEvenAcrossAFailover(t *testing.T) {
	t.Parallel()
	s := quickCluster(t, 1, 4)
	anns := s.startCommands(4)
	s.seconds(900) // their age does not count
	bens := s.must(fromUser("ben", submitJob(onceWith(1)))).Job
	s.seconds(60)
	s.wantWhy(bens, "commands without retries fail if they are preempted, so the job waits up to 9m more for them to end, "+
		"and will then probably preempt ann's ")
	s.failover()
	s.seconds(539)
	s.wantWhy(bens, "waits up to 1s more")
	s.wantFailed(anns, 0)
	s.after(1000).wantWhy(bens, "preemption is about to make room")
	s.expect(15, "ben", 1)
	s.wantFailed(anns, 1)
}

// Ann keeps her last process however long Ben waits, so `hearth why` must promise him nothing.
func TestAtMostOnce_WhyNamesNoTimeIfWaitingDoesNotHelp(t *testing.T) {
	t.Parallel()
	s := quickCluster(t, 1, 1)
	s.startCommands(1)
	bens := s.must(fromUser("ben", submitJob(onceWith(1)))).Job
	s.seconds(2)
	s.wantWhy(bens, "the job cannot preempt")
}

func TestAtMostOnce_PauseBeforeARetryIsNoWait(t *testing.T) {
	t.Parallel()
	s, spec := quickCluster(t, 1, 4), batchWith(1)
	spec.Retries, spec.RetryDelayMs = 1, 3600_000
	bens := s.must(fromUser("ben", submitJob(spec))).Job
	s.seconds(30)
	s.report("w1", ended(bens, 0, model.ExecutorFailed, model.CauseApp, 1, 0))
	anns := s.startCommands(4)
	s.after(3600_000).seconds(590)
	s.wantFailed(anns, 0)
	s.expect(30, "ben", 1)
}

// Each index that ends restarts the job's replicated waiting time.
func TestAtMostOnce_ArrayOnOneCoreStillGetsItsShare(t *testing.T) {
	t.Parallel()
	s := quickCluster(t, 1, 8)
	anns := s.startCommands(7)
	bens := s.must(fromUser("ben", submitJob(batchSpec(8, 1000)))).Job
	s.runMs[bens] = 20_000
	s.seconds(595)
	s.wantFailed(anns, 0)
	s.seconds(30)
	s.wantFailed(anns, 3)
}

// Ann's commands are the newest, she has the highest ratio, and they run on more workers than a search compares.
func TestAtMostOnce_CommandsAreTakenLast(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		other       model.JobSpec // cy's two processes
		cores, gang int           // of the claimant
		wantFailed  int
	}{
		"after an array":          {batchSpec(2, 2), 2, 0, 0},
		"after a gang":            {gangSpec(2), 2, 0, 0},
		"after a driver":          {driverWith(2), 1, 0, 0},
		"if nothing else is left": {batchSpec(2, 2), 5, 0, 3},
		"by a gang":               {batchSpec(2, 2), 3, 3, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := quickCluster(t, 20, 2)
			s.must(setting("queue.urgent.priority", "1"))
			s.must(fromUser("cy", submitJob(tc.other)))
			s.seconds(2)
			anns, urgent := s.startCommands(38), serviceSpec(tc.cores)
			urgent.Queue, urgent.MinExecutors = "urgent", tc.gang
			s.must(fromUser("ben", submitJob(urgent)))
			s.expect(30, "ben", tc.cores)
			s.wantFailed(anns, tc.wantFailed)
		})
	}
}

func gangSpec(n int) model.JobSpec {
	spec := batchSpec(n, n)
	spec.MinExecutors = n
	return spec
}

// The worker stays overbooked, because ending that would fail a command for which nobody waits.
func TestAtMostOnce_SparkJobSharesTheirCoresForTenMinutes(t *testing.T) {
	t.Parallel()
	tm := newTeam(quickCluster(t, 0, 0), 4096, 8)
	anns := tm.startCommands(8)
	if took := tm.finish(tm.start(shortJob("bob"))); took > 30 {
		t.Errorf("a short job took %d s, want it to start on busy cores", took)
	}
	long := tm.start(longJob("bob"))
	tm.run(595)
	tm.wantFailed(anns, 0)
	tm.run(120)
	if got := tm.cores(long); got != 3 {
		t.Errorf("the Spark job has %d cores beside its driver, want its share of 3: %s", got, tm.layout())
	}
}

// Bob's priority would let him take Ann's commands immediately, but Cy's executors will do once their tasks have ended.
func TestAtMostOnce_PatientJobPrefersPausedExecutors(t *testing.T) {
	t.Parallel()
	tm := newTeam(quickCluster(t, 0, 0), 4096, 8, 8, 8)
	tm.must(setting("queue.low.priority", "-1"))
	tm.start(sparkJob{user: "cy", mode: clientMode, tasks: 20, taskSeconds: 300, conf: "spark.executor.cores=2"})
	tm.run(30)
	var anns []model.JobID
	for range 3 {
		spec := onceWith(1)
		spec.Queue = "low"
		anns = append(anns, tm.must(submitJob(spec)).Job)
	}
	tm.run(5)
	bobs := tm.start(sparkJob{user: "bob", mode: clientMode, tasks: 4, taskSeconds: endless})
	tm.run(200)
	tm.wantFailed(anns, 0)
	tm.run(200)
	tm.wantFailed(anns, 0)
	if got := tm.cores(bobs); got < 4 {
		t.Errorf("bob has %d cores, want 4: %s", got, tm.layout())
	}
}

// Ben needs the whole worker, and Ann's short commands would take each core that becomes free.
func TestAtMostOnce_ReservationClosesItsWorkerToCommands(t *testing.T) {
	t.Parallel()
	s := quickCluster(t, 1, 4)
	var anns []model.JobID
	for i := range 40 {
		id := s.must(submitJob(onceWith(1))).Job
		anns, s.runMs[id] = append(anns, id), 30_000+int64(i%4)*7000
	}
	s.seconds(2)
	s.must(fromUser("ben", submitJob(onceWith(4))))
	s.expect(180, "ben", 4)
	s.wantFailed(anns, 0)
}

// Commands of several users and sizes arrive among other work. checkClaim checks the wait, and every job ends.
func TestAtMostOnce_RandomCommandsFailOnlyAsPromised(t *testing.T) {
	t.Parallel()
	failed := 0
	forSeeds(t, 20, nil, func(s *cluster) {
		s.allowAtMostOnce().withWorkers(1+s.rnd.IntN(2), 4).must(setting(model.SettingPolicy, "fair"))
		s.stepMs = 20_000
		var ids []model.JobID
		for range 12 {
			cores := pickOf(s, 1, 1, 1, 2, 4)
			spec := pickOf(s, onceWith(cores), onceWith(cores), batchWith(cores), gangSpec(2))
			id := s.must(fromUser(pickOf(s, randomUsers...), submitJob(spec))).Job
			ids, s.runMs[id] = append(ids, id), pickOf[int64](s, 40_000, 300_000, 900_000)
			s.seconds(s.rnd.IntN(4))
		}
		for _, id := range ids {
			for began := s.tick; !s.finished(id); s.step() {
				if s.tick-began > 5*3600_000 {
					s.t.Fatalf("%s does not end: %s", id, s.why(id).Text)
				}
			}
			if s.job(id).State == model.JobFailed {
				failed++
			}
		}
	})
	if failed == 0 {
		t.Error("no command was preempted")
	}
}
