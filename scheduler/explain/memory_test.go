package explain

import (
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
)

// viewsOf returns the explanations that must cover a: its own, and its driver's if they are one job. Otherwise it
// checks that the driver's has no remark on resources.
func viewsOf(t *testing.T, x *Explainer, a *model.Job, d *model.Job) []api.Why {
	t.Helper()
	if a.Spec.MergedInto() != "" {
		return []api.Why{x.Job(a), x.Job(d)}
	}
	for _, r := range x.Job(d).Reasons {
		if r.Code == api.WhyBorrowedMemory || r.Code == api.WhyIdleCores {
			t.Errorf("%s: got %q, which is about another job", d.ID, r.Text)
		}
	}
	return []api.Why{x.Job(a)}
}

func TestOutcome_BorrowedMemory(t *testing.T) {
	for name, tc := range map[string]struct {
		kind        model.Kind
		borrowedMiB int64
		want        string
	}{
		"Spark":    {model.KindSpark, 1000, "borrowed 1000 MiB of idle memory beyond its allocation of 1408 MiB"},
		"its fix":  {model.KindSpark, 1000, "spark.executor.memory=2560m would reserve enough"},
		"job":      {model.KindBatch, 600, "--memory 2g would reserve enough"},
		"a little": {model.KindSpark, 100, ""},
	} {
		s := newState()
		d := s.driver("driver-1", 1, 512)
		d.State = model.JobFinished
		rec := &model.HistoryRecord{
			ID: "app-1", Driver: "driver-1", Kind: tc.kind, State: model.JobFinished, MemoryMiB: 1408,
			Footprint: model.Footprint{MaxBorrowedMiB: tc.borrowedMiB},
		}
		s.apps = []*model.Job{rec.AsJob()}
		x := New(s, Options{})
		for _, why := range viewsOf(t, x, s.apps[0], d) {
			got := join(why.Reasons)
			if !strings.Contains(got, tc.want) || (tc.want == "") != (got == "") {
				t.Errorf("%s: %s: got %q, want %q", name, why.ID, got, tc.want)
			}
		}
	}
}

func TestOutcome_DriverBorrowedMemory(t *testing.T) {
	s := newState()
	d := s.driver("driver-1", 1, 1408)
	d.State, d.Spec.SparkSubmit, d.Footprint.MaxBorrowedMiB = model.JobFinished, true, 600
	if got := join(New(s, Options{}).Job(d).Reasons); !strings.Contains(got, "spark.driver.memory=2g") {
		t.Errorf("got %q, want the driver's setting", got)
	}
}

func TestExplain_MemoryOfRunningProcesses(t *testing.T) {
	for name, tc := range map[string]struct {
		kind      model.Kind
		usedMiB   int64
		executors int // of which two run
		want      string
	}{
		"batch job": {model.KindBatch, 806, 2, "executor 1 uses 806 MiB of memory, which is 550 MiB beyond its allocation of 256 MiB, " +
			"and would be killed if its host ran short of memory; --memory 1g would reserve enough"},
		"service":      {model.KindService, 806, 2, "--memory 1g"},
		"tasks":        {model.KindTasks, 806, 2, "--memory 1g"},
		"Spark":        {model.KindSpark, 806, 2, "spark.executor.memory=1g"},
		"waiting":      {model.KindService, 806, 3, "--memory 1g"},
		"a little":     {model.KindBatch, 300, 2, ""},
		"not measured": {model.KindBatch, model.Unmeasured, 2, ""},
	} {
		s := newState()
		s.worker("w1", 2, 8192, 0)
		s.sparkDriver("driver-1", "w1")
		a := s.app("app-1", tc.executors, 1, 256)
		a.Spec.Kind, a.Spec.Driver, a.Spec.Completions = tc.kind, "driver-1", tc.executors
		s.run(a, "w1", 1, model.ExecutorRunning)
		greedy := s.run(a, "w1", 1, model.ExecutorRunning)
		x := New(s, Options{UsedMemoryMiB: func(e *model.Executor) int64 {
			if e == greedy {
				return tc.usedMiB
			}
			return 200
		}})
		for _, why := range viewsOf(t, x, a, s.drivers[0]) {
			got := join(slices.DeleteFunc(why.Reasons, func(r api.WhyReason) bool { return r.Code != api.WhyBorrowedMemory }))
			if !strings.Contains(got, tc.want) || (tc.want == "") != (got == "") {
				t.Errorf("%s: %s: got %q, want %q", name, why.ID, got, tc.want)
			}
			if why.Waiting && strings.Contains(why.Text, "beyond") {
				t.Errorf("%s: %s: got summary %q, want only what it waits for", name, why.ID, why.Text)
			}
		}
	}
}

func TestExplain_MemoryOfARunningDriver(t *testing.T) {
	s := newState()
	s.worker("w1", 2, 8192, 0)
	s.sparkDriver("driver-1", "w1")
	x := New(s, Options{UsedMemoryMiB: func(*model.Executor) int64 { return 900 }})
	if got := x.Job(s.drivers[0]).Text; !strings.Contains(got, "the driver uses 900 MiB") || !strings.Contains(got, "spark.driver.memory=1g") {
		t.Errorf("got %q, want the driver's memory and its setting", got)
	}
	s.drivers[0].HistoryOf = "app-1"
	if got := x.Job(s.drivers[0]).Text; strings.Contains(got, "beyond") {
		t.Errorf("got %q for a History Server, want no advice", got)
	}
}

func TestExplain_AdviceForASmallerExecutorStartsFromTheFullHeap(t *testing.T) {
	s := newState()
	s.worker("w1", 2, 8192, 0)
	a := s.app("app-1", 1, 1, 2048)
	s.run(a, "w1", 1, model.ExecutorRunning)
	a.Spec.Kind, a.Spec.Profile = model.KindSpark, model.Profile{Cores: 4, MinCores: 1, MemoryMiB: 8192}
	a.Profiles[0] = a.Spec.Profile
	a.Finished = []*model.Executor{{Cores: 1, MemoryMiB: 2048, Reason: diagnose.HeapRemedy}}
	x := New(s, Options{UsedMemoryMiB: func(*model.Executor) int64 { return 3072 }})
	got := join(x.borrowedMemory(a)) + x.withHeapRemedy(api.Why{Text: diagnose.HeapRemedy}, a).Text
	for _, want := range []string{"spark.executor.memory=8g would reserve enough", "raise spark.executor.memory from 8g"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
