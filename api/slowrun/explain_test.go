package slowrun

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
)

// skewed is a join on a key with 90 % of the rows.
var skewed = Stage{
	ID: 3, Line: "etl.py:9", Slots: 8, Tasks: 8, BusyMs: 50_000, TaskMs: 61_200,
	LongestMs: 50_000, LongestShuffleRows: 9_000_000, MedianMs: 1600, MedianShuffleRows: 140_000,
}

func with(s Stage, change func(*Stage)) Stage {
	change(&s)
	return s
}

func TestNotes_NameOnlyWhatHasCostTime(t *testing.T) {
	even := Stage{Slots: 4, Tasks: 40, BusyMs: 40_000, TaskMs: 160_000, LongestMs: 4400, MedianMs: 4000}
	gzip := Stage{
		Slots: 4, Tasks: 1, BusyMs: 40_000, TaskMs: 40_000, LongestMs: 40_000,
		ReadsFiles: true, InputBytes: 900 * mib, LongestInputBytes: 900 * mib, Files: 1, FileBytes: 900 * mib,
	}
	tiny := with(even, func(s *Stage) { s.Files, s.FileBytes = 2000, 2000*1024 })
	for name, tc := range map[string]struct {
		stage Stage
		runMs int64
		want  string
	}{
		"healthy":                {even, 60_000, ""},
		"empty":                  {Stage{}, 60_000, ""},
		"skew":                   {skewed, 60_000, "SKEW 42s"},
		"skew in a first task":   {with(skewed, func(s *Stage) { s.LongestIsCold = true }), 60_000, "SKEW 42s"},
		"skew that spills":       {with(skewed, func(s *Stage) { s.SpilledBytes, s.GCMs = 9<<30, 20_000 }), 60_000, "SKEW 42s"},
		"a tenth of the run":     {skewed, 423_500, "SKEW 42s"},
		"under a tenth":          {skewed, 424_000, ""},
		"under ten seconds":      {with(skewed, func(s *Stage) { s.LongestMs = 11_500 }), 20_000, ""},
		"skew on one core":       {with(skewed, func(s *Stage) { s.Slots = 1 }), 60_000, ""},
		"skew among many waves":  {with(skewed, func(s *Stage) { s.TaskMs = 8 * 45_000 }), 60_000, ""},
		"slow without more rows": {with(skewed, func(s *Stage) { s.LongestShuffleRows = 150_000 }), 60_000, ""},
		"cold with a few more rows": {
			with(skewed, func(s *Stage) { s.LongestIsCold, s.LongestShuffleRows = true, 4*140_000 }), 60_000, "",
		},
		"gzip": {gzip, 60_000, "UNSPLITTABLE_INPUT 30s"},
		"gzip among quick files": {
			with(gzip, func(s *Stage) { s.Files, s.TaskMs, s.BusyMs, s.LongestMs = 2000, 202_000, 200_000, 200_000 }), 220_000, "UNSPLITTABLE_INPUT 2m30s",
		},
		"coalesce(1)":        {with(gzip, func(s *Stage) { s.Coalesced = true }), 60_000, ""},
		"cached":             {with(gzip, func(s *Stage) { s.ReadsFiles = false }), 60_000, ""},
		"too small to split": {with(gzip, func(s *Stage) { s.InputBytes, s.LongestInputBytes = mib, mib }), 60_000, ""},
		"a cold reader":      {with(gzip, func(s *Stage) { s.Tasks, s.InputBytes = 4, 3600*mib }), 60_000, ""},
		"small files":        {tiny, 60_000, "SMALL_FILES 40s"},
		"small files, a UDF": {with(tiny, func(s *Stage) { s.RunsPython = true }), 60_000, ""},
		"a quick scan":       {with(tiny, func(s *Stage) { s.ScanMs = 4000 }), 60_000, ""},
		"other work":         {with(tiny, func(s *Stage) { s.Files = 300 }), 60_000, ""},
		"large files":        {with(tiny, func(s *Stage) { s.FileBytes = 2000 * 2 * mib }), 60_000, ""},
		"listing":            {with(even, func(s *Stage) { s.ListedPaths = 5000 }), 60_000, "SMALL_FILES 40s"},
		"spill":              {with(even, func(s *Stage) { s.SpilledBytes, s.SpilledDiskBytes = 10_000*mib, 4000*mib }), 60_000, "SPILL 15s"},
		"a little spill":     {with(even, func(s *Stage) { s.SpilledBytes = 500 * mib }), 60_000, ""},
		"garbage":            {with(even, func(s *Stage) { s.GCMs = 80_000 }), 60_000, "GARBAGE_COLLECTION 20s"},
		"a little garbage":   {with(even, func(s *Stage) { s.GCMs = 16_000 }), 60_000, ""},
	} {
		var got []string
		for _, note := range notes([]Stage{tc.stage}, tc.runMs) {
			_, rest, _ := strings.Cut(note.Text, "lost about ")
			got = append(got, fmt.Sprint(note.Code, " ", strings.Fields(rest)[0]))
		}
		if text := strings.Join(got, ", "); text != tc.want {
			t.Errorf("%s: got %q, want %q", name, text, tc.want)
		}
	}
}

func TestExplain_ACauseReplacesTheAdviceAboutIdleCores(t *testing.T) {
	idle, memory := api.WhyReason{Code: api.WhyIdleCores}, api.WhyReason{Code: api.WhyBorrowedMemory}
	note := func(where string) api.WhyReason {
		return api.WhyReason{Code: Skew, Text: where + " lost about 42s of the run's 1m to skew: one of 8 tasks took 50s for 9000000 rows, " +
			"against a median of 1.6s for 140000 rows. " + skew(skewed).remedy}
	}
	encode := func(stages ...Stage) string {
		data, _ := json.Marshal(stages)
		return string(data)
	}
	for name, tc := range map[string]struct {
		summary, stdoutPath string
		want                []api.WhyReason
	}{
		"a cause":           {encode(skewed), "/log", []api.WhyReason{memory, note("stage 3 (etl.py:9)")}},
		"an unsafe line":    {encode(with(skewed, func(s *Stage) { s.Line = "`x`\x1b:1" })), "/log", []api.WhyReason{memory, note("stage 3")}},
		"no cause":          {encode(Stage{BusyMs: 50_000}), "/log", []api.WhyReason{idle, memory}},
		"corrupt":           {encode(skewed)[:40], "/log", []api.WhyReason{idle, memory}},
		"no access to logs": {encode(skewed), "", []api.WhyReason{idle, memory}},
	} {
		job := api.JobView{Terminal: true, ElapsedMs: 60_000, Attempts: []api.ExecutorView{{StdoutPath: tc.stdoutPath}}}
		read := func(_ context.Context, _ api.LogRequest, send func(api.LogChunk) error) error {
			return send(api.LogChunk{Data: []byte(tc.summary)})
		}
		if diff := cmp.Diff(tc.want, Explain(t.Context(), read, job, []api.WhyReason{idle, memory})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
