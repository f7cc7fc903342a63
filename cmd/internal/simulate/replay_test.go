package simulate_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hearthd/hearth/cmd/internal/simulate"
)

func swfLine(submit, run, cores, user, queue int) string {
	return fmt.Sprintf("1 %d -1 %d %d -1 -1 -1 -1 -1 1 %d -1 -1 %d -1 -1 -1\n", submit, run, cores, user, queue)
}

func replayOn(t *testing.T, workers, text string, opt simulate.Options) *simulate.Report {
	t.Helper()
	trace, err := simulate.ReadTrace(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	group, err := simulate.ParseWorkerGroup(workers)
	if err != nil {
		t.Fatal(err)
	}
	opt.Workers = []simulate.WorkerGroup{group}
	report, err := trace.Replay(t.Context(), opt)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// wantWaits checks each user's longest wait, in ms.
func wantWaits(t *testing.T, r *simulate.Report, want ...int64) {
	t.Helper()
	var got []int64
	for _, w := range r.ByUser {
		got = append(got, w.MaxMs)
	}
	if !cmp.Equal(got, want) {
		t.Errorf("got waits %v, want %v; omitted: %v", got, want, r.Omitted)
	}
}

func TestReplay_SWF(t *testing.T) {
	t.Parallel()
	plain, err := os.ReadFile("testdata/small.swf")
	if err != nil {
		t.Fatal(err)
	}
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	z.Write(plain)
	z.Close()
	gang := func(group string) simulate.Waits {
		return simulate.Waits{Group: group, Jobs: 1, MeanMs: 90_000, MedianMs: 90_000, P95Ms: 90_000, MaxMs: 90_000}
	}
	want := &simulate.Report{
		Version: 1, Policy: "fifo", Cores: 8, ElapsedMs: 150_000, OfferedLoad: 860.0 / 8 / 20, Utilization: 860.0 / 8 / 150,
		Waits:  simulate.Waits{Group: "all", Jobs: 3, MeanMs: 30_000, P95Ms: 90_000, MaxMs: 90_000},
		BySize: []simulate.Waits{{Group: "2", Jobs: 1}, {Group: "3-4", Jobs: 1}, gang("5-8")},
		ByUser: []simulate.Waits{{Group: "1", Jobs: 2}, gang("2")},
		Omitted: []simulate.Omission{
			{Reason: "no run time", Records: 2, First: "line 7"},
			{Reason: "no cores", Records: 1, First: "line 9"},
			{Reason: "no submit time", Records: 1, First: "line 10"},
			{Reason: "part of a checkpointed job", Records: 1, First: "line 11"},
			{Reason: "too large for the workers", Records: 1, First: "line 12: needs 3 x 4 cores and 1 MiB"},
		},
	}
	for _, text := range []string{string(plain), zipped.String()} {
		if diff := cmp.Diff(want, replayOn(t, "2x4", text, simulate.Options{}), cmpopts.EquateApprox(1e-9, 0)); diff != "" {
			t.Errorf("report (-want +got):\n%s", diff)
		}
	}
	if _, err := simulate.ReadTrace(bytes.NewReader(zipped.Bytes()[:zipped.Len()-4])); err == nil {
		t.Error("a truncated gzip file was accepted")
	}
}

func TestReplay_Load(t *testing.T) {
	t.Parallel()
	trace := swfLine(2000, 100, 4, 2, 0) + swfLine(1000, 100, 4, 1, 0)
	wantWaits(t, replayOn(t, "1x4", trace, simulate.Options{}), 0, 0)
	wantWaits(t, replayOn(t, "1x4", trace, simulate.Options{Load: 5}), 0, 60_000)
}

func TestReplay_PreemptedJobStartsAgain(t *testing.T) {
	t.Parallel()
	r := replayOn(t, "1x4", swfLine(0, 100, 4, 1, 0)+swfLine(10, 20, 4, 2, 1), simulate.Options{
		Settings: map[string]string{"policy": "fair", "preempt_after": "7s", "queue.q1.priority": "10"},
	})
	wantWaits(t, r, 37_000, 7000)
	if r.Preemptions != 1 || r.LostCoreMs != 4*17_000 || r.WorkLost != 17.0/120 {
		t.Errorf("got %+v, want one preemption that loses 17 s on 4 cores", r)
	}
}

func TestReplay_ExecutorUsesGraceAndKeepsItsWork(t *testing.T) {
	t.Parallel()
	const size = `"footprint":{"peak_executors":2,"peak_cores":4,"peak_memory_mib":2048}`
	r := replayOn(t, "1x4x2g", `{"jobs":[
		{"user":"ann","queue":"etl","kind":"spark","submitted_at":"2026-01-01T00:00:00Z","core_ms":400000,`+size+`},
		{"user":"bob","queue":"urgent","kind":"batch","submitted_at":"2026-01-01T00:00:10Z","core_ms":80000,`+size+`}]}`,
		simulate.Options{Settings: map[string]string{"policy": "fair", "preempt_grace": "30s", "queue.urgent.priority": "10"}})
	wantWaits(t, r, 20_000, 35_000)
	if r.Preemptions != 2 || r.LostCoreMs != 0 {
		t.Errorf("got %+v, want two preemptions that lose nothing", r)
	}
}

func TestReplay_DriverKeepsItsOwnSize(t *testing.T) {
	t.Parallel()
	// Ann's driver holds 1 core for 100 s, and her executor 3 cores for 10 s.
	r := replayOn(t, "1x4x4g", `{"jobs":[
		{"user":"bob","queue":"default","kind":"batch","submitted_at":"2026-01-01T00:00:01Z","core_ms":3000,
			"footprint":{"peak_executors":1,"peak_cores":3,"peak_memory_mib":1024}},
		{"user":"ann","queue":"default","kind":"spark","submitted_at":"2026-01-01T00:00:00Z","core_ms":130000,
			"driver":{"core_ms":100000,"cores":1,"memory_mib":512},
			"footprint":{"peak_executors":1,"peak_cores":4,"peak_memory_mib":2560}}]}`, simulate.Options{})
	wantWaits(t, r, 0, 9000)
}

func TestReplay_SkipsActiveJobs(t *testing.T) {
	t.Parallel()
	const job = `"user":"ann","queue":"default","kind":"batch","submitted_at":"2026-01-01T00:00:00Z","core_ms":3000,
		"footprint":{"peak_executors":1,"peak_cores":3,"peak_memory_mib":1024}`
	r := replayOn(t, "1x4x4g", `{"jobs":[{"id":"a","active":true,`+job+`},{"id":"b",`+job+`}]}`, simulate.Options{})
	wantWaits(t, r, 0)
	if got, want := fmt.Sprint(r.Omitted), "still active 1 record 1 (a)"; !strings.Contains(got, want) {
		t.Errorf("got omissions %s, want %q", got, want)
	}
}

func TestReplay_CountsJobsThatSettingsKeepOut(t *testing.T) {
	t.Parallel()
	r := replayOn(t, "1x4", swfLine(0, 10, 4, 1, 0)+swfLine(1, 10, 1, 2, 1)+swfLine(2, 10, 1, 3, 0), simulate.Options{
		Settings: map[string]string{"policy": "fair", "user_cores": "2", "queue.q1.users": "ann"},
	})
	wantWaits(t, r, 0)
	for _, want := range []string{"refused 1 line 2: ", "may not submit", "waits forever 1 line 1: ", "user_cores for user 1 is 2"} {
		if got := fmt.Sprint(r.Omitted); !strings.Contains(got, want) {
			t.Errorf("got omissions %s, want %q", got, want)
		}
	}
}

func TestReadTrace_NamesMalformedInput(t *testing.T) {
	t.Parallel()
	good := swfLine(0, 77, 1, 1, 0)
	for text, want := range map[string]string{
		"; comment\n" + good + "1 2 3":                "line 3: ",
		good + strings.Replace(good, "77", "soon", 1): "line 2: ",
		strings.Replace(good, "77", "NaN", 1):         "field 4",
		strings.Replace(good, "77", "1e30", 1):        "field 4",
		"{\"jobs\":[\n{]}":                            "line 2: ",
		"{\"jobs\":[\n\n{\"core_ms\":\"x\"}]}":        "line 3: ",
		`{"jobs":[{"id":"a"}]}`:                       "record 1 (a): ",
		`{"steps":[]}`:                                "omit --workers",
	} {
		if _, err := simulate.ReadTrace(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", text, err, want)
		}
	}
}
