package fsm

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// arraySpec returns a batch job that runs all of its indexes concurrently.
func arraySpec(indexes, retries int) model.JobSpec {
	s := batchSpec(indexes, indexes)
	s.Retries = retries
	return s
}

// batchRig drives one batch job.
type batchRig struct {
	*world
	id model.JobID
}

func newBatchRig(t *testing.T, workers int, spec model.JobSpec) batchRig {
	t.Helper()
	w := newWorld(t).withWorkers(workers, 8)
	return batchRig{w, w.must(regApp(spec)).Job}
}

// start places an executor and checks its index.
func (j batchRig) start(worker string, index int) int {
	j.t.Helper()
	id := j.placed(j.id, worker, 1)
	if got := j.executor(j.id, model.ExecutorID(id)).Batch.Index; got != index {
		j.t.Fatalf("executor %d on %s has index %d, want %d", id, worker, got, index)
	}
	return id
}

func (j batchRig) exit(id int, cause model.Cause) {
	j.t.Helper()
	r := ended(j.id, id, model.ExecutorFailed, cause, 7, 0)
	if cause == model.CauseClean {
		r = ended(j.id, id, model.ExecutorExited, cause, 0, 0)
	}
	j.report1(string(j.executor(j.id, model.ExecutorID(id)).Worker), r)
}

func (j batchRig) wantExcluded(want ...model.WorkerID) {
	j.t.Helper()
	var got []model.WorkerID
	for _, w := range []model.WorkerID{"w1", "w2", "w3"} {
		if j.v().At(j.tick).Excluded(j.app(j.id))[w] {
			got = append(got, w)
		}
	}
	if !slices.Equal(got, want) {
		j.t.Errorf("excluded from %v, want %v", got, want)
	}
}

func (j batchRig) wantEnd(state model.JobState, code int, reason string) {
	j.t.Helper()
	if a := j.app(j.id); a.State != state || a.ExitCode != code || !strings.Contains(a.Reason, reason) {
		j.t.Errorf("job is %s with code %d (%s), want %s with %d (%s)", a.State, a.ExitCode, a.Reason, state, code, reason)
	}
}

func TestJob_RetryInheritsIndexOnAnotherWorker(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 2, arraySpec(3, 1))
	j.exit(j.start("w1", 0), model.CauseClean)
	j.exit(j.start("w1", 1), model.CauseApp)
	last := j.start("w1", 2) // without a backoff
	j.wantExcluded("w1")
	restored := newChecked()
	if err := restored.Restore(bytes.NewReader(j.snapshot())); err != nil {
		t.Fatal(err)
	}
	j.f = restored
	j.exit(j.start("w2", 1), model.CauseClean)
	j.exit(last, model.CauseClean)
	j.wantEnd(model.JobFinished, 0, "all 3")
}

func TestJob_FailedIndexDoesNotStopOthers(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 1, arraySpec(2, 1))
	j.exit(j.start("w1", 0), model.CauseApp)
	j.exit(j.start("w1", 1), model.CauseClean)
	j.wantExcluded()
	j.exit(j.start("w1", 0), model.CauseApp)
	j.wantEnd(model.JobFailed, 7, "1 of 2 indexes failed; it was index 0 (executor 2): exit code 7 on worker w1")

	// Without retries, the index has failed for good before the next one starts.
	j = newBatchRig(t, 1, arraySpec(2, 0))
	j.exit(j.start("w1", 0), model.CauseApp)
	j.exit(j.start("w1", 1), model.CauseClean)
	j.wantEnd(model.JobFailed, 7, "1 of 2 indexes failed; it was index 0 (executor 0): exit code 7 on worker w1")
}

func TestJob_KeepsTheRecordsOfFailures(t *testing.T) {
	t.Parallel()
	const total = model.MaxFinishedExecutorsEnded + 5
	j := newBatchRig(t, 1, arraySpec(total, 0))
	j.exit(j.start("w1", 0), model.CauseApp)
	for i := 1; i < total; i++ {
		j.exit(j.start("w1", i), model.CauseClean)
	}
	kept, want := j.app(j.id).Finished, []int{0, 6}
	got := []int{kept[0].Batch.Index, kept[1].Batch.Index}
	if len(kept) != model.MaxFinishedExecutorsEnded || !slices.Equal(got, want) {
		t.Errorf("kept %d records that begin with indexes %v, want %v", len(kept), got, want)
	}
}

func TestJob_LossAndKillUseNoRetry(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 2, arraySpec(1, 0))
	j.start("w1", 0)
	j.must(leave("w1", 1))
	id := j.start("w2", 0)
	j.must(killExecs(j.id, int32(id)))
	if r := j.must(place(placement(j.id, "w2", 1, 1))).Placements[0]; r.Rejection != model.RejectOverTarget {
		t.Errorf("placement while the index still runs: %+v, want OVER_TARGET", r)
	}
	j.exit(id, model.CauseKill)
	j.exit(j.start("w2", 0), model.CauseClean)
	j.wantEnd(model.JobFinished, 0, "")
}

func TestJob_StartFailureTriesEveryWorker(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 3, arraySpec(1, 0))
	j.exit(j.start("w1", 0), model.CauseStart)
	j.exit(j.start("w2", 0), model.CauseStart)
	j.wantExcluded("w1", "w2")
	j.exit(j.start("w3", 0), model.CauseStart)
	j.wantEnd(model.JobFailed, 7, "could not be started")
}

func TestJob_RetryWaitIsBounded(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 2, arraySpec(2, 1))
	other := j.start("w2", 0)
	j.exit(j.start("w1", 1), model.CauseApp)
	j.after(model.RetryWaitMs)
	j.wantExcluded("w1")
	j.exit(other, model.CauseClean)
	j.wantExcluded()
}

func TestJob_ExcludesRepeatOffender(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 2, arraySpec(100, 0))
	slow := j.start("w1", 0)
	for i := 1; i <= 3; i++ {
		j.wantExcluded()
		j.exit(j.start("w1", i), model.CauseApp)
	}
	j.wantExcluded("w1")
	j.exit(slow, model.CauseClean)
	j.wantExcluded()
	for i := range 6 {
		j.exit(j.start([]string{"w1", "w2"}[i/3], 4+i), model.CauseApp)
	}
	j.wantExcluded() // never all workers
}

func TestJob_SupervisorCrashesAreBounded(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 1, arraySpec(1, 0))
	crash := func(app model.JobID, id int) {
		r := ended(app, id, model.ExecutorLost, model.CauseInfra, -1, 0)
		r.ReasonCode, r.Reason = string(model.ReasonSupervisorCrashed), "the supervisor crashed"
		j.report1("w1", r)
	}
	for range model.MaxCrashes {
		crash(j.id, j.start("w1", 0))
	}
	j.wantEnd(model.JobFailed, 1, "the supervisor crashed")

	service := j.must(regApp(serviceSpec(1))).Job
	crash(service, j.placed(service, "w1", 1))
	if got := len(j.app(service).Failures); got != 1 {
		t.Errorf("the service has %d failures, want 1", got)
	}
}

// failRound places up to n executors on worker in one entry and fails them in the next. It returns
// their indexes.
func (j batchRig) failRound(worker string, n int) (indexes []int) {
	j.t.Helper()
	var reports []*replogv1.ExecutorReport
	for _, p := range j.must(place(slices.Repeat([]*replogv1.Placement{placement(j.id, worker, 1, 1)}, n)...)).Placements {
		if p.Err() == nil {
			indexes = append(indexes, j.executor(j.id, p.Executor).Batch.Index)
			reports = append(reports, ended(j.id, int(p.Executor), model.ExecutorFailed, model.CauseApp, 1, 0))
		}
	}
	j.report1(worker, reports...)
	return indexes
}

// The failures are too slow to make the worker a suspect.
func TestJob_FullRetryListAvoidsTheFailingWorker(t *testing.T) {
	t.Parallel()
	const perRound = 32
	w := newWorld(t).withWorkers(2, perRound)
	w.f.check = false
	j := batchRig{w, w.must(regApp(arraySpec(3*model.MaxWaitingRetries, 1))).Job}
	j.start("w2", 0)
	for range model.MaxWaitingRetries/perRound + 4 {
		var reports []*replogv1.ExecutorReport
		for _, p := range j.must(place(slices.Repeat([]*replogv1.Placement{placement(j.id, "w1", 1, 1)}, perRound)...)).Placements {
			if p.Err() == nil {
				reports = append(reports, ended(j.id, int(p.Executor), model.ExecutorFailed, model.CauseApp, 1, 0))
			}
		}
		j.after(model.QuickExitMs).report1("w1", reports...)
	}
	if got := j.app(j.id).Batch; got.Failed != 0 || len(got.Waiting) < model.MaxWaitingRetries {
		t.Errorf("%d indexes failed and %d wait, want all of them to wait for the other worker", got.Failed, len(got.Waiting))
	}
	j.wantExcluded("w1")
}

func TestJob_WaitingRetriesAreBounded(t *testing.T) {
	t.Parallel()
	const total, perRound = model.MaxWaitingRetries + 200, 32
	w := newWorld(t).withWorkers(1, perRound)
	w.f.check = false // the snapshot below checks the invariants
	j := batchRig{w, w.must(regApp(arraySpec(total, 1))).Job}
	attempts := make([]int, total)
	for range 2*total/perRound + 2 {
		for _, index := range j.failRound("w1", perRound) {
			attempts[index]++
		}
		if n := len(j.app(j.id).Batch.Waiting); n > model.MaxWaitingRetries+perRound {
			t.Fatalf("%d retries are waiting, want at most %d", n, model.MaxWaitingRetries+perRound)
		}
	}
	if least, most := slices.Min(attempts), slices.Max(attempts); least != 2 || most != 2 {
		t.Errorf("indexes ran %d to %d times, want 2", least, most)
	}
	j.wantEnd(model.JobFailed, 1, "1200 of 1200 indexes failed")
	if _, err := ReadSnapshot(bytes.NewReader(j.snapshot())); err != nil {
		t.Error(err)
	}
}

// newRigWithBusyWorker has the given number of workers. A job fills the last one for a minute.
func newRigWithBusyWorker(t *testing.T, workers, cores int, job func(*model.Executor) behavior) *rig {
	t.Helper()
	var hog model.JobID
	r := newRig(t, workers, cores, func(e *model.Executor) behavior {
		if e.Job == hog {
			return behavior{after: rigMinute}
		}
		return job(e)
	})
	hog = r.must(regApp(arraySpec(cores, 0))).Job
	for range cores {
		r.placed(hog, "w"+strconv.Itoa(workers), 1)
	}
	return r
}

func TestJob_UnstartableCommandDoesNotWaitForBusyWorkers(t *testing.T) {
	t.Parallel()
	serial := arraySpec(50, 3)
	serial.Executors = 1
	for name, spec := range map[string]model.JobSpec{"single": arraySpec(1, 0), "gang": gangSpec(2, 3), "array": arraySpec(50, 3), "serial": serial} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRigWithBusyWorker(t, 3, 2, func(*model.Executor) behavior { return behavior{missing: true} })
			j := batchRig{r.world, r.must(regApp(spec)).Job}
			r.until("the job ends", 2*model.RetryWaitMs, func() bool { return r.app(j.id).State.Terminal() })
			j.wantEnd(model.JobFailed, 1, "failed to start on 2 workers")
		})
	}
}

func TestJob_OutwaitsOneBrokenWorker(t *testing.T) {
	t.Parallel()
	r := newRigWithBusyWorker(t, 2, 1, func(e *model.Executor) behavior { return behavior{missing: e.Worker == "w1", after: 1000} })
	j := batchRig{r.world, r.must(regApp(arraySpec(3, 0))).Job}
	r.until("the job ends", 2*rigMinute, func() bool { return r.app(j.id).State.Terminal() })
	j.wantEnd(model.JobFinished, 0, "all 3")
}

func TestJob_KeepsWaitingIfAnotherIndexHasStarted(t *testing.T) {
	t.Parallel()
	for name, onW3 := range map[string]func(batchRig, int){
		"is launching": func(batchRig, int) {},
		"succeeded":    func(j batchRig, id int) { j.exit(id, model.CauseClean) },
		"failed":       func(j batchRig, id int) { j.exit(id, model.CauseApp) },
	} {
		j := newBatchRig(t, 3, arraySpec(2, 0))
		onW3(j, j.start("w3", 0))
		j.must(place(slices.Repeat([]*replogv1.Placement{placement(j.must(regApp(arraySpec(8, 0))).Job, "w3", 1, 1)}, 8)...)) // fills w3
		j.exit(j.start("w1", 1), model.CauseStart)
		j.exit(j.start("w2", 1), model.CauseStart)
		j.after(model.ExclusionMs)
		j.exit(j.start("w1", 1), model.CauseStart)
		if a := j.app(j.id); a.State.Terminal() {
			t.Errorf("another index %s: the job is %s: %s", name, a.State, a.Reason)
		}
	}
}

// All workers became free together, and the scheduler chose one on which the job had failed.
func TestJob_TriesAFreeWorkerBeforeGivingUp(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 3, arraySpec(1, 0))
	j.exit(j.start("w1", 0), model.CauseStart)
	j.exit(j.start("w2", 0), model.CauseStart)
	j.after(model.RetryWaitMs)
	j.exit(j.start("w1", 0), model.CauseStart)
	j.wantExcluded("w1", "w2")
	j.exit(j.start("w3", 0), model.CauseClean)
	j.wantEnd(model.JobFinished, 0, "")
}

func TestJob_UnstartableArrayFailsEarly(t *testing.T) {
	t.Parallel()
	for _, workers := range []int{1, 3} {
		r := newRig(t, workers, 4, func(*model.Executor) behavior { return behavior{missing: true} })
		j := batchRig{r.world, r.must(regApp(arraySpec(500, 3))).Job}
		r.until("the job ends", 3000, func() bool { return r.app(j.id).State.Terminal() })
		j.wantEnd(model.JobFailed, 1, "none could be started")
	}
}

func TestJob_ArrayThatHasStartedTriesEveryIndex(t *testing.T) {
	t.Parallel()
	for _, runsMs := range []int64{100, 3000} {
		r := newRig(t, 1, 2, func(e *model.Executor) behavior { return behavior{missing: e.ID > 0, after: runsMs, code: 1} })
		j := batchRig{r.world, r.must(regApp(arraySpec(20, 0))).Job}
		r.until("the job ends", 5000, func() bool { return r.app(j.id).State.Terminal() })
		j.wantEnd(model.JobFailed, 1, "20 of 20 indexes failed")
	}
}
