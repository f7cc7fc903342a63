package explain

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
)

func TestOutcome_NamesFirstFailure(t *testing.T) {
	type job struct {
		*state
		app               *model.Job
		executor, attempt *model.Executor
	}
	const both = `^the driver and 1 executor failed; the first was `
	survived := func(j job) { j.executor.Cause, j.executor.ReasonCode = model.CauseKill, model.ReasonTaskFailed }
	for name, tc := range map[string]struct {
		change func(job)
		want   string
	}{
		"executor":     {func(job) {}, both + `executor 3 on w2 \(host node2\) at \S+: exit code 52: no heap; see .hearth logs app-1/3.$`},
		"driver":       {func(j job) { j.executor.StateTick = 20 }, both + `the driver on w1 at \S+; see`},
		"lost worker":  {func(j job) { j.executor.Cause, j.workers[0].State = model.CauseInfra, model.WorkerDead }, both + `executor 3 .*node2`},
		"drained":      {func(j job) { j.executor.Leaving = true }, `^the driver on`},
		"not repeated": {func(j job) { j.executor.Reason = "exit code 52: bug" }, both + `executor 3 .* at \S+; see`},
		"lost driver":  {func(j job) { j.executor.Reason = "exit code 1: " + diagnose.DriverLost }, `^the driver on w1 failed at`},
		"supervised": {func(j job) {
			j.drivers[0].Attempt, j.app.Spec.Attempt, j.attempt.ID = 3, 3, 3
		}, both + `executor 3 .*, in attempt 3 of the job`},
		"evicted":       {func(j job) { j.app.FinishedCount = map[model.Cause]int{model.CauseApp: 1} }, `still on record`},
		"harmless task": {survived, `^the driver [^;]*;[^;]*$`},
		"fatal task":    {func(j job) { survived(j); j.attempt.ReasonCode = model.ReasonTaskFailed }, `^executor 3 on w2 \(host node2\) ran a task`},
		"client mode": {func(j job) {
			survived(j)
			j.drivers, j.app.State, j.app.ExitCode = nil, model.JobFinished, model.ExitUnknown
		}, `^executor 3 .*no heap`},
		"success": {func(j job) { j.app.State, j.drivers[0].State = model.JobFinished, model.JobFinished }, `^$`},
		"running": {func(j job) { j.drivers = nil; j.run(j.app, "w2", 1, model.ExecutorRunning) }, `executor 3 .*no heap`},
		"retried index": {func(j job) {
			j.app.Batch, j.executor.Batch = &model.BatchProgress{Failed: 1, FailedIndexes: []int{1}}, &model.BatchIndex{}
		}, `^the driver on`},
	} {
		s := newState()
		w := s.worker("w2", 4, 8192, 0)
		w.Offer.Name, w.Offer.Hostname = "w2", "node2"
		a, d := s.app("app-1", 1, 1, 512), s.driver("driver-1", 1, 512)
		d.State, d.Attempt, d.Reason = model.JobFailed, 1, "exit code 1: bug"
		a.State, a.Reason, a.Spec.Kind, a.Spec.Driver, a.Spec.Attempt = model.JobFailed, d.Reason, model.KindSpark, d.ID, 1
		a.Finished = []*model.Executor{{Job: a.ID, ID: 3, Worker: "w2", Cause: model.CauseApp, Reason: "exit code 52: no heap", StateTick: 10, EndedWall: 1}}
		d.Finished = []*model.Executor{{Job: d.ID, ID: 1, Worker: "w1", Cause: model.CauseApp, Reason: d.Reason, StateTick: 20, EndedWall: 2}}
		tc.change(job{s, a, a.Finished[0], d.Finished[0]})
		for role, want := range map[model.Role]string{model.RoleOperator: tc.want, model.RoleSubmitter: `^$`} {
			x := New(s, Options{Reader: api.Reader{Principal: "stranger", Role: role}})
			whys := []api.Why{x.Job(a)}
			if s.drivers != nil {
				whys = append(whys, x.Job(d))
			}
			for _, why := range whys {
				if got := join(why.Reasons); !regexp.MustCompile(want).MatchString(got) {
					t.Errorf("%s: %s for the %s: got %q, want %q", name, why.ID, role, got, want)
				}
			}
		}
	}
}

func TestOutcome_CallsAWorkerByOneName(t *testing.T) {
	s := newState()
	w := s.worker("w1", 4, 8192, 0)
	w.Offer.Name, w.Offer.Hostname = "node1", "node1"
	d := s.driver("driver-1", 1, 512)
	d.State, d.Attempt, d.Reason = model.JobFailed, 1, "exit code 1: bug (on worker w1)"
	d.Finished = []*model.Executor{{Job: d.ID, ID: 1, Worker: "w1", Cause: model.CauseApp, Reason: "exit code 1: bug"}}
	why := New(s, Options{Reader: api.Reader{Role: model.RoleOperator}}).Job(d)
	got := why.Text + "\n" + join(why.Reasons)
	if want := "FAILED: exit code 1: bug (on worker node1)\nthe driver on node1 failed at"; !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// queueGrant lets everyone read the jobs of one queue.
type queueGrant string

func (q queueGrant) Granted(_ string, _ model.Access, work model.Tenant) bool {
	return work.Queue == string(q)
}

func TestOutcome_QuotesNoExecutorOutsideTheGrant(t *testing.T) {
	for queue, want := range map[string]bool{"etl": true, "hr": false} {
		s := newState()
		a, d := s.app("app-1", 1, 1, 512), s.driver("driver-1", 1, 512)
		d.State, d.Attempt, d.Reason, d.Spec.Queue = model.JobFailed, 1, "exit code 1", "etl"
		a.State, a.Spec.Kind, a.Spec.Driver, a.Spec.Attempt, a.Spec.Queue = model.JobFailed, model.KindSpark, d.ID, 1, queue
		a.Finished = []*model.Executor{{Job: a.ID, Worker: "w1", Cause: model.CauseApp, Reason: "exit code 1: salaries"}}
		bob := api.Reader{Principal: "bob", Role: model.RoleSubmitter, Groups: queueGrant("etl")}
		got := join(New(s, Options{Reader: bob}).Job(d).Reasons)
		if strings.Contains(got, "salaries") != want {
			t.Errorf("application in queue %s: got %q; want the executor's reason: %t", queue, got, want)
		}
	}
}

func TestOutcome_NamesTheFirstFailedAttempt(t *testing.T) {
	s := newState()
	d := s.driver("driver-1", 1, 512)
	d.State, d.Attempt, d.Reason = model.JobFailed, 4, "failed 3 times"
	for i, cause := range []model.Cause{model.CauseKill, model.CauseApp, model.CauseApp, model.CauseApp} {
		e := &model.Executor{Job: d.ID, ID: model.ExecutorID(i + 1), Worker: "w1", Cause: cause, Reason: "exit code 3"}
		d.Finished = append(d.Finished, e)
	}
	got := join(New(s, Options{Reader: api.Reader{Role: model.RoleOperator}}).Job(d).Reasons)
	if want := `^the driver on w1 failed for the first time in attempt 2 of 4, .*hearth logs driver-1/2`; !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("got %q, want %q", got, want)
	}

	d.Attempt, d.Finished[3].ID = 1_000_004, 1_000_004 // a restore skips IDs
	got = join(New(s, Options{Reader: api.Reader{Role: model.RoleOperator}}).Job(d).Reasons)
	if want := "in attempt 2 of 4,"; !strings.Contains(got, want) {
		t.Errorf("after a restore: got %q, want %q", got, want)
	}
}

// The driver has seen a task fail in executor 1, but executor 0 has exited first.
func TestOutcome_HeapRemedyFitsExecutor(t *testing.T) {
	heap := diagnose.Finding{}.WithExitCode(52, false)
	seen := heap
	seen.Executor, seen.Quote = "1", "OutOfMemoryError: Java heap space"
	for _, tc := range []struct {
		cores   int
		heapMiB int64
		want    string
	}{
		{32, 1024, "32 cores share 1g, so lower spark.executor.cores to 1, or raise spark.executor.memory to 32g"},
		{4, 3072, "4 cores share 3g, so lower spark.executor.cores to 3, or raise spark.executor.memory to 4g"},
		{4, 4096, "raise spark.executor.memory from 4g, use more partitions, or split a skewed key"},
		{1, 512, "raise spark.executor.memory from 512m, use more partitions, or split a skewed key"},
	} {
		s := newState()
		a, d := s.app("app-1", 2, tc.cores, tc.heapMiB+384), s.driver("driver-1", 1, 512)
		a.Profiles[0] = model.Profile{Overhead: model.Overhead{BaseMiB: 384}}
		d.State, d.Attempt, d.Reason = model.JobFailed, 1, "exit code 1: "+seen.String()
		d.Finished = []*model.Executor{{Job: d.ID, ID: 1, Cause: model.CauseApp, ReasonCode: model.ReasonTaskFailed}}
		a.State, a.Reason, a.Spec.Kind, a.Spec.Driver, a.Spec.Attempt = model.JobFailed, d.Reason, model.KindSpark, d.ID, 1
		for id, reason := range []string{heap.String(), heap.String() + ": OutOfMemoryError: GC overhead limit exceeded"} {
			a.Finished = append(a.Finished, &model.Executor{
				Job: a.ID, ID: model.ExecutorID(id), Worker: "w1", Cores: tc.cores, MemoryMiB: tc.heapMiB + 384,
				Cause: model.CauseApp, Reason: "exit code 52: " + reason, StateTick: int64(id),
			})
		}
		x := New(s, Options{Reader: api.Reader{Role: model.RoleOperator}})
		for _, why := range []api.Why{x.Job(a), x.Job(d)} {
			got := why.Text + "\n" + join(why.Reasons)
			oneFirst := strings.Count(got, "first") == 1 && strings.Contains(got, "2 executors failed; the first was executor 0 on w1")
			if !oneFirst || !strings.Contains(got, "out of heap memory; "+tc.want) {
				t.Errorf("%s: got %q, want executor 0 as the only first failure, and %q", why.ID, got, tc.want)
			}
		}
	}
}

// The driver has seen a task run out of heap, and has stopped the executor before that could report it.
func TestOutcome_HeapRemedyFitsExecutorsThatWereStopped(t *testing.T) {
	const fitting = "raise spark.executor.memory from 512m"
	for name, tc := range map[string]struct {
		finishedMiB []int64
		stopping    bool
		want        string
	}{
		"stopped":             {[]int64{512, 512}, false, fitting},
		"stopping":            {nil, true, fitting},
		"two sizes":           {[]int64{512, 1024}, false, diagnose.HeapRemedy},
		"another is stopping": {[]int64{1024}, true, diagnose.HeapRemedy},
		"none is left":        {nil, false, diagnose.HeapRemedy},
	} {
		s := newState()
		s.worker("w1", 2, 8192, 0)
		a, d := s.app("app-1", 2, 1, 512), s.driver("driver-1", 1, 512)
		if tc.stopping {
			s.run(a, "w1", 1, model.ExecutorKilling)
		}
		for _, size := range tc.finishedMiB {
			a.Finished = append(a.Finished, &model.Executor{Job: a.ID, Cores: 1, MemoryMiB: size, Cause: model.CauseKill})
		}
		d.State, d.Attempt, d.Reason = model.JobFailed, 1, "exit code 1: out of heap memory; "+diagnose.HeapRemedy
		a.State, a.Spec.Kind, a.Spec.Driver, a.Spec.Attempt = model.JobFailed, model.KindSpark, d.ID, 1
		if got := New(s, Options{Reader: api.Reader{Role: model.RoleOperator}}).Job(d).Text; !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestOutcome_HeapRemedyStaysGeneralIfSizesAreForgotten(t *testing.T) {
	s := newState()
	last := &model.Executor{Cores: 1, MemoryMiB: 896}
	evicted := s.app("app-1", 2, 1, 896)
	evicted.Finished, evicted.FinishedCount = []*model.Executor{last}, map[model.Cause]int{model.CauseApp: 1}
	record := model.HistoryRecord{ID: "app-2", Kind: model.KindSpark, State: model.JobFailed, Last: last}
	for _, a := range []*model.Job{evicted, record.AsJob()} {
		if got := New(s, Options{}).withHeapRemedy(api.Why{Text: diagnose.HeapRemedy}, a).Text; got != diagnose.HeapRemedy {
			t.Errorf("%s: got %q, want the general remedy", a.ID, got)
		}
	}
}

func idleRecord() *model.HistoryRecord {
	return &model.HistoryRecord{
		ID: "app-1", Driver: "driver-1", Kind: model.KindSpark, State: model.JobFinished, Last: &model.Executor{}, CoreMs: 800_000,
		Footprint: model.Footprint{PeakCores: 8, CPUMs: 80_000, MeasuredCoreMs: 800_000},
	}
}

func TestOutcome_IdleCores(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*model.HistoryRecord)
		want   string
	}{
		"Spark":        {func(*model.HistoryRecord) {}, "left 90 % of up to 8 cores idle (80 of 800 allocated CPU seconds were used); lower spark.cores.max"},
		"one executor": {func(r *model.HistoryRecord) { r.Footprint.PeakExecutors = 1 }, "lower spark.executor.cores"},
		"job":          {func(r *model.HistoryRecord) { r.Kind = model.KindBatch }, "lower --cores"},
		"half used":    {func(r *model.HistoryRecord) { r.Footprint.CPUMs = 400_000 }, ""},
		"short":        {func(r *model.HistoryRecord) { r.Footprint.MeasuredCoreMs, r.Footprint.CPUMs = 59_000, 1 }, ""},
		"one core":     {func(r *model.HistoryRecord) { r.Footprint.PeakCores = 1 }, ""},
		"not measured": {func(r *model.HistoryRecord) { r.Footprint.MeasuredCoreMs, r.Footprint.CPUMs = 0, 0 }, ""},
		"lost process": {func(r *model.HistoryRecord) { r.Footprint.MeasuredCoreMs = 100_000 }, ""},
		"lost, idle":   {func(r *model.HistoryRecord) { r.Footprint.MeasuredCoreMs = 400_000 }, "left 80 %"},
		"failed":       {func(r *model.HistoryRecord) { r.State = model.JobFailed }, ""},
	} {
		s := newState()
		d := s.driver("driver-1", 1, 512)
		d.State = model.JobFinished
		rec := idleRecord()
		tc.change(rec)
		s.apps, s.history = []*model.Job{rec.AsJob()}, map[model.JobID]*model.HistoryRecord{rec.ID: rec}
		x := New(s, Options{})
		for _, why := range viewsOf(t, x, s.apps[0], d) {
			if got := join(why.Reasons); !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
				t.Errorf("%s: %s: got %q, want %q", name, why.ID, got, tc.want)
			}
		}
	}
}

func TestOutcome_SaysThatExecutorsAreStillStopping(t *testing.T) {
	s := newState()
	s.worker("w2", 4, 8192, 0)
	a, d := s.app("app-1", 1, 1, 512), s.driver("driver-1", 1, 512)
	a.Spec.Kind, a.Spec.Driver, a.Spec.Attempt, d.Attempt, d.Worker = model.KindSpark, d.ID, 1, 1, "w1"
	s.run(a, "w2", 1, model.ExecutorRunning)
	a.State, d.State = model.JobFinished, model.JobFinished
	const want = "1 executor is still stopping on other workers"
	if got := join(New(s, Options{}).Job(d).Reasons); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCrashes_ExplainsAServiceWhetherItRunsOrWaits(t *testing.T) {
	for _, runs := range []bool{true, false} {
		s := newState()
		s.worker("w1", 4, 8192, 0)
		a := s.app("app-1", 1, 1, 512)
		a.Spec.Kind = model.KindService
		for id := range model.ExecutorID(model.CrashingFailures) {
			a.Finished = append(a.Finished, &model.Executor{
				Job: a.ID, ID: id, Worker: "w1", Cause: model.CauseApp, ExitCode: 1, Reason: "exit code 1: boom", PlacedTick: s.Tick(), StateTick: s.Tick(),
			})
		}
		if runs {
			s.run(a, "w1", 1, model.ExecutorRunning)
		}
		got := New(s, Options{Reader: api.Reader{Role: model.RoleOperator}}).Job(a).Text
		if want := "crashed: exit code 1: boom; see `hearth logs app-1/2`"; !strings.Contains(got, want) {
			t.Errorf("runs=%t: got %q, want %q", runs, got, want)
		}
	}
}
