package simulate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/simulate"
)

func TestSpark_JobsOfOneUserShareEqually(t *testing.T) {
	t.Parallel()
	for _, size := range []string{"", `,"executor_cores":4`} {
		var steps []string
		for i := range 10 {
			steps = append(steps, fmt.Sprintf(`{"op":"add_worker","id":"w%d","cores":32,"memory_mib":131072}`, i))
		}
		for i := range 5 {
			steps = append(steps, fmt.Sprintf(`{"op":"submit_app","app":"job%d","user":"ann"%s}`, i, size))
		}
		res, err := run(`{"settings":{"policy":"fair"},"steps":[` + strings.Join(steps, ",") + `]}`)
		if err != nil {
			t.Fatal(err)
		}
		for _, app := range res.Final.Apps {
			if app.Cores != 64 {
				t.Errorf("size %q: %s got %d cores, want 64", size, app.App, app.Cores)
			}
		}
	}
}

func TestReplay_SparkJobPreemptsItsUsersOtherJob(t *testing.T) {
	t.Parallel()
	const job = `{"user":"ann","queue":"default","kind":"spark","core_ms":4000000,"footprint":{"peak_executors":2,"peak_cores":4,"peak_memory_mib":2048},`
	trace := `{"jobs":[` + job + `"submitted_at":"2026-01-01T00:00:10Z"},` + job + `"submitted_at":"2026-01-01T00:00:00Z"}]}`
	r := replayOn(t, "1x4x2g", trace, simulate.Options{Settings: map[string]string{"policy": "fair"}})
	if r.Preemptions != 1 || r.Waits.Jobs != 2 {
		t.Errorf("got %+v, want two jobs and one preemption", r)
	}
}

// Bob's job of 20 core-seconds starts on Ann's busy cores, and ends before anybody is preempted.
func TestReplay_ShortSparkJobOverbooksWithoutAddingCapacity(t *testing.T) {
	t.Parallel()
	const job = `{"queue":"default","kind":"spark","footprint":{"peak_executors":2,"peak_cores":4,"peak_memory_mib":2048},`
	trace := `{"jobs":[` + job + `"user":"bob","core_ms":20000,"submitted_at":"2026-01-01T00:00:10Z"},` +
		job + `"user":"ann","core_ms":400000,"submitted_at":"2026-01-01T00:00:00Z"}]}`
	r := replayOn(t, "1x4x16g", trace, simulate.Options{Settings: map[string]string{"policy": "fair"}})
	if r.Preemptions != 0 || r.Utilization > 1 || r.Utilization < 0.99 {
		t.Errorf("got %+v, want no preemption and a utilization just below 1", r)
	}
}

func TestSpark_OverbookingEndsAndOnlyStoppedExecutorsAreListed(t *testing.T) {
	t.Parallel()
	res, err := run(`{"settings":{"policy":"fair"},"steps":[{"op":"add_worker","id":"w1","cores":8,"memory_mib":65536},
		{"op":"submit_app","app":"long","user":"ann","executor_cores":2,"executor_memory_mib":1024},
		{"op":"submit_app","app":"late","user":"bob","executor_cores":2,"executor_memory_mib":1024}]}`)
	if err != nil {
		t.Fatal(err)
	}
	for _, app := range res.Final.Apps {
		if app.Cores != 4 {
			t.Errorf("%s got %d cores, want 4", app.App, app.Cores)
		}
	}
	if got := res.Steps[2].Preemptions; len(got) != 2 {
		t.Errorf("got the preemptions %+v, want two", got)
	}
}
