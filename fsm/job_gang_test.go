package fsm

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func gangSpec(size, retries int) model.JobSpec {
	s := arraySpec(size, retries)
	s.MinExecutors = size
	return s
}

func (j batchRig) placeGang(workers ...string) error {
	j.t.Helper()
	var members []*replogv1.Placement
	for _, w := range workers {
		p := placement(j.id, w, 1, 1)
		p.Gang = 1
		members = append(members, p)
	}
	return j.must(place(members...)).Placements[0].Err()
}

func (j batchRig) startGang(workers ...string) *model.Gang {
	j.t.Helper()
	if err := j.placeGang(workers...); err != nil {
		j.t.Fatal(err)
	}
	return j.app(j.id).Gang()
}

// Rank 0 has succeeded, the fault ends ranks 1 and 2, and rank 3 is slow to exit.
func TestGang_RestartsTogether(t *testing.T) {
	t.Parallel()
	loseW2 := func(j batchRig) { j.must(mark("w2", 1, j.worker("w2").ReportSeq, model.WorkerDead)) }
	for name, tc := range map[string]struct {
		fault   func(j batchRig)
		retries int
	}{
		"two failures":                  {func(j batchRig) { j.exit(1, model.CauseApp); j.exit(2, model.CauseApp) }, 1},
		"failure to start":              {func(j batchRig) { j.exit(1, model.CauseStart); j.exit(2, model.CauseApp) }, 0},
		"lost worker":                   {func(j batchRig) { loseW2(j); j.exit(2, model.CauseApp) }, 0},
		"a peer notices the loss first": {func(j batchRig) { j.exit(2, model.CauseApp); loseW2(j) }, 0},
		"killed member exits with 0": {func(j batchRig) {
			j.must(killExecs(j.id, 1))
			j.exit(2, model.CauseApp)
			j.exit(1, model.CauseClean)
		}, 0},
		"drain": {func(j batchRig) {
			j.must(drain(model.Drain{}, "w2"))
			j.exit(2, model.CauseApp)
			j.exit(1, model.CauseKill)
		}, 0},
		"restore that skips executor IDs": {func(j batchRig) {
			j.exit(1, model.CauseApp)
			j.install(j.v().Restored(j.v(), Rollback{Wall: startWall + 3000}))
			j.exit(2, model.CauseKill)
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newBatchRig(t, 3, gangSpec(4, 1))
			j.startGang("w1", "w2", "w3", "w3")
			j.exit(0, model.CauseClean)
			tc.fault(j)
			if got := j.executor(j.id, 3).State; got != model.ExecutorKilling {
				t.Fatalf("the last member is %s, want KILLING", got)
			}
			if got := model.Wanted(j.app(j.id), model.ProfileDefault); got != 0 {
				t.Fatalf("%d executors are wanted while an old member runs", got)
			}
			j.exit(3, model.CauseClean)
			if j.placeGang("w1", "w1", "w3") == nil {
				t.Fatal("a part of the gang was placed")
			}
			g := j.startGang("w1", "w1", "w3", "w3")
			for rank := range 4 {
				e := j.executor(j.id, g.First+model.ExecutorID(rank))
				if g.Attempt != 2 || e.Batch.Index != rank || e.Batch.Failures != tc.retries {
					t.Errorf("rank %d of attempt %d is %+v, want attempt 2 with %d failures", rank, g.Attempt, e.Batch, tc.retries)
				}
				j.exit(int(e.ID), model.CauseClean)
			}
			j.wantEnd(model.JobFinished, 0, "all 4")
		})
	}
}

// A worker reports a clean exit only for a process that it has not signalled.
func TestGang_SuccessOutranksLateAbort(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 2, gangSpec(2, 0))
	j.startGang("w1", "w2")
	j.must(killExecs(j.id, 1))
	j.exit(0, model.CauseClean)
	j.exit(1, model.CauseClean)
	j.wantEnd(model.JobFinished, 0, "all 2")
}

// The largest gang has more members than an application retains.
func TestGang_FailsWithItsFirstFailure(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 0, gangSpec(model.MaxGang, 0))
	big := regWorker("w1", 1, model.MaxGang)
	big.GetRegisterWorker().Offer.MemoryMib, big.GetRegisterWorker().Offer.GrpcAddr = 1<<21, "[fd00::1]:7073"
	j.must(big)
	if got := j.startGang(slices.Repeat([]string{"w1"}, model.MaxGang)...).Hosts[0]; got != "fd00::1" {
		t.Errorf("host = %q, want fd00::1", got)
	}
	j.exit(5, model.CauseApp)
	var rest []*replogv1.ExecutorReport
	for id := range model.MaxGang {
		rest = append(rest, ended(j.id, id, model.ExecutorFailed, model.CauseApp, 1, 0))
	}
	j.report1("w1", rest...)
	j.wantEnd(model.JobFailed, 7, "the gang failed; rank 5 (executor 5): exit code 7")
}

func TestGang_PortsDiffer(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 1, gangSpec(1, 1))
	other := batchRig{j.world, j.must(regApp(gangSpec(2, 0))).Job}
	first, second := j.startGang("w1").Port, other.startGang("w1", "w1").Port
	j.exit(0, model.CauseApp)
	if third := j.startGang("w1").Port; first == second || third == first || third == second {
		t.Errorf("ports are %d and %d, and %d after a restart; want all different", first, second, third)
	}
}

func TestGang_SkipsAPortInUse(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 1, gangSpec(1, 0))
	taken, other := j.startGang("w1").Port, j.app(j.must(regApp(gangSpec(1, 0))).Job)
	batch := begin(j.v().s, j.index+1, rollbackBatch)
	for batch.wall = range model.GangPorts {
		if batch.freeGangPort(other) == taken {
			t.Fatalf("at time %d, port %d is given out twice", batch.wall, taken)
		}
	}
}

func TestGang_PortSearchDoesNotVisitOtherGangs(t *testing.T) {
	w := newWorld(t).withWorkers(1, 32)
	var allocations []float64
	for range 32 {
		j := batchRig{w, w.must(regApp(gangSpec(1, 0))).Job}
		j.startGang("w1")
		batch := begin(w.v().s, w.index+1, rollbackBatch)
		a := batch.editJob(j.app(j.id))
		allocations = append(allocations, testing.AllocsPerRun(10, func() { batch.freeGangPort(a) }))
	}
	if first, last := allocations[0], allocations[31]; last > first {
		t.Errorf("finding a port beside 31 gangs made %v allocations, and alone %v", last, first)
	}
}

func TestGang_StuckMemberDelaysOnlyARestart(t *testing.T) {
	t.Parallel()
	for retries, want := range []model.JobState{model.JobFailed, model.JobRunning} {
		for _, stuckFirst := range []bool{false, true} {
			j := newBatchRig(t, 1, gangSpec(3, retries))
			j.startGang("w1", "w1", "w1")
			j.exit(0, model.CauseApp)
			reports := []*replogv1.ExecutorReport{ended(j.id, 1, model.ExecutorKilled, model.CauseKill, -1, 9), stateReport(j.id, 2, model.ExecutorStuck)}
			if stuckFirst {
				slices.Reverse(reports)
			}
			j.report1("w1", reports[0])
			j.wantEnd(model.JobRunning, 0, "")
			j.report1("w1", reports[1])
			if a := j.app(j.id); a.State != want || model.Wanted(a, model.ProfileDefault) > 0 {
				t.Errorf("with %d retries, the job is %s and wants %d executors; want %s and 0", retries, a.State, model.Wanted(a, model.ProfileDefault), want)
			}
			j.exit(2, model.CauseKill)
		}
	}
}

func TestGang_IsNeitherPreemptedNorResized(t *testing.T) {
	t.Parallel()
	w, gang, bens := contended(t, gangSpec(4, 0))
	w.report1("w1", ended(gang, 0, model.ExecutorExited, model.CauseClean, 0, 0))
	w.placed(bens, "w1", 1)
	if w.must(claims(takes(bens, 1, gang, 3))).Placements[0].Err() == nil {
		t.Error("a member was preempted")
	}
	w.rejected(targets(gang, 0, 2), model.RejectInvalid)
}

func TestGang_RetriesAvoidTheFailingWorker(t *testing.T) {
	t.Parallel()
	for _, indexes := range []int{2, 4} {
		spec := arraySpec(indexes, 1)
		spec.MinExecutors = 2
		r := newRig(t, 2, 8, func(e *model.Executor) behavior {
			if e.Worker == "w2" {
				return behavior{after: 200, code: 1}
			}
			return behavior{after: 1000}
		})
		j := batchRig{r.world, r.must(regApp(spec)).Job}
		r.until("the job ends", 5000, func() bool { return r.app(j.id).State.Terminal() })
		j.wantEnd(model.JobFinished, 0, "succeeded")
	}
}

func TestGang_KeepsAWorkerThatItNeeds(t *testing.T) {
	t.Parallel()
	service := serviceSpec(2)
	service.MinExecutors = 2
	for _, spec := range []model.JobSpec{gangSpec(2, 5), service} {
		r := newRig(t, 2, 1, func(e *model.Executor) behavior { return behavior{missing: e.Worker == "w2"} })
		r.must(regApp(spec))
		r.until("four launches on w2", 9000, func() bool { return r.launches["w2"] >= 4 })
	}
}

// The invariants hold under random faults, and only crashes use retries.
func TestGang_RandomFaults(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		g := gen{rt: rt}
		r := newRig(t, 3, 2, func(*model.Executor) behavior {
			return behavior{after: int64(g.num("runs", 3, 9) * rigStep), term: int64(g.num("stops", 0, 2) * rigStep)}
		})
		spec := gangSpec(g.num("size", 1, 4), g.num("retries", 0, 2))
		j, crashes := batchRig{r.world, r.must(regApp(spec)).Job}, 0
		for range 10 {
			r.step()
			worker := fmt.Sprint("w", g.num("worker", 1, 3))
			switch fault := g.num("fault", 0, 7); {
			case fault == 0 && crashes < spec.Retries && len(r.procs) > 0:
				crashes++
				r.crash(j.id, g.num("members", 1, len(r.procs)))
			case fault == 1:
				r.powerOff(model.WorkerID(worker))
				r.powerOn(model.WorkerID(worker), 2)
			case fault == 2:
				r.do(killExecs(j.id, int32(r.app(j.id).Gang().First)))
			case fault == 3:
				r.do(drain(model.Drain{}, worker), undrain(worker))
			case fault == 4:
				r.failover()
			}
		}
		r.until("the job ends", 5000, func() bool { return r.app(j.id).State.Terminal() })
		j.wantEnd(model.JobFinished, 0, "succeeded")
	})
}
