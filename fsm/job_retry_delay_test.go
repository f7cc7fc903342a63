package fsm

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/explain"
)

// pausesFor checks that the job wants no further executor for ms, also on a master that starts from a snapshot.
func (j batchRig) pausesFor(ms int64) {
	j.t.Helper()
	restored := newChecked()
	if err := restored.Restore(bytes.NewReader(j.snapshot())); err != nil {
		j.t.Fatal(err)
	}
	j.f = restored
	j.after(ms - 1).must(expireJobs(j.id))
	if n := model.Unmet(j.app(j.id), model.ProfileDefault); n != 0 {
		j.t.Fatalf("the job wants %d executors before %d ms have passed, want none", n, ms)
	}
	if due := j.v().Due(j.tick + 2); !slices.Contains(due, j.id) {
		j.t.Fatalf("got the deadlines of %v after %d ms, want that of the job", due, ms)
	}
	j.after(1).must(expireJobs(j.id))
}

// retryDelayCases maps the pauses after six failures to the spec that has them.
func retryDelayCases() map[[6]int64]func(*model.ProcessSpec) {
	return map[[6]int64]func(*model.ProcessSpec){
		{30, 60, 120, 240, 300, 300}: func(s *model.ProcessSpec) { s.ScheduledTime = nightOf(1) },
		{90, 90, 90, 90, 90, 90}:     func(s *model.ProcessSpec) { s.RetryDelayMs = 90_000 },
		{2, 2, 2, 2, 2, 2}:           func(s *model.ProcessSpec) { s.ScheduledTime, s.RetryDelayMs = nightOf(1), 2000 },
	}
}

func TestRetryDelay_Job(t *testing.T) {
	t.Parallel()
	for pauses, change := range retryDelayCases() {
		spec := arraySpec(1, len(pauses))
		change(&spec.ProcessSpec)
		j := newBatchRig(t, 1, spec)
		for _, seconds := range pauses {
			j.exit(j.start("w1", 0), model.CauseApp)
			j.pausesFor(seconds * 1000)
		}
		j.exit(j.start("w1", 0), model.CauseApp)
		j.wantEnd(model.JobFailed, 7, "exit code 7")
	}
}

func TestRetryDelay_Driver(t *testing.T) {
	t.Parallel()
	for pauses, change := range retryDelayCases() {
		r, spec := newEventRig(t), driverOf(true)
		change(&spec.ProcessSpec)
		id := r.must(submitDriver(spec)).Job
		for _, seconds := range pauses {
			r.launch(id, "w1")
			r.after(2 * model.DriverStableMs) // as long as Spark takes to reach its database
			r.exit(id, 1)
			if got := r.driver(id).BackoffUntil - r.tick; got != seconds*1000 {
				t.Fatalf("got a pause of %d ms, want %d s of %v", got, seconds, pauses)
			}
			r.after(seconds * 1000)
		}
	}
}

func TestRetryDelay_RetryStillAvoidsTheWorkerOfTheFailure(t *testing.T) {
	t.Parallel()
	spec := arraySpec(1, 1)
	spec.ScheduledTime = nightOf(1)
	j := newBatchRig(t, 2, spec)
	j.exit(j.start("w1", 0), model.CauseApp)
	j.after(model.ScheduledRetryFirstMs).must(expireJobs(j.id))
	j.wantExcluded("w1")
}

func TestRetryDelay_TimeoutNamesTheLastFailure(t *testing.T) {
	t.Parallel()
	spec := arraySpec(1, 1)
	spec.ScheduledTime, spec.MaxRuntimeMs = nightOf(1), 20_000
	j := newBatchRig(t, 1, spec)
	j.exit(j.start("w1", 0), model.CauseApp)
	j.after(spec.MaxRuntimeMs + 1).must(expireJobs(j.id))
	j.wantEnd(model.JobFailed, exitTimedOut, "the job ran longer than its --max-runtime of 20s; its last failure was: exit code 7")
}

func TestRetryDelay_HoldsBackOnlyTheFailedIndex(t *testing.T) {
	t.Parallel()
	spec := arraySpec(2, 1)
	spec.RetryDelayMs = 60_000
	j := newBatchRig(t, 1, spec)
	j.exit(j.start("w1", 0), model.CauseApp)
	j.exit(j.start("w1", 1), model.CauseInfra) // a loss uses no retry, and has no delay
	j.exit(j.start("w1", 1), model.CauseClean)
	why := explain.New(j.v().At(j.tick), explain.Options{Wall: 1000}).Job(j.app(j.id))
	if want := "1 of 2 indexes wait to be retried, and the next try is in 1m (at 1970-01-01T00:01:01Z)"; !why.Waiting || !strings.Contains(why.Text, want) {
		t.Errorf("got %+v, want that it waits and %q", why, want)
	}
	j.pausesFor(spec.RetryDelayMs)
	j.exit(j.start("w1", 0), model.CauseClean)
	j.wantEnd(model.JobFinished, 0, "all 2")
}

func TestRetryDelay_BoundsTheDelayedIndexes(t *testing.T) {
	t.Parallel()
	a := &model.Job{
		Spec: arraySpec(5000, 1), Targets: map[int]int{model.ProfileDefault: 5000},
		Batch: &model.BatchProgress{Next: model.MaxWaitingRetries, Delayed: make([]model.BatchIndex, model.MaxWaitingRetries)},
	}
	if got := model.Wanted(a, model.ProfileDefault); got != 0 || startsNewIndex(a) {
		t.Errorf("the job wants %d executors, want none and no new index", got)
	}
}
