package logs

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// storedLog serves a log as a worker or the archive does.
type storedLog struct {
	text           string
	gapFrom, gapTo int64  // the bytes that have been deleted
	later          string // written after the first read
	reads, sent    atomic.Int64
}

func (l *storedLog) read(_ context.Context, req api.LogRequest, w sendChunk) error {
	text := l.text
	if l.reads.Add(1) > 1 {
		text += l.later
	}
	at, size := req.Offset, int64(len(text))
	if at < 0 {
		at = max(0, size+at)
	}
	for at < size {
		chunk := api.LogChunk{Offset: at}
		if at >= l.gapFrom && at < l.gapTo {
			chunk.Offset, chunk.Truncated = l.gapTo, true
		}
		at = min(size, chunk.Offset+5000)
		if chunk.Offset < l.gapFrom {
			at = min(at, l.gapFrom)
		}
		chunk.Data = []byte(text[chunk.Offset:at])
		l.sent.Add(int64(len(chunk.Data)))
		if err := w(chunk); err != nil {
			return err
		}
	}
	return nil
}

func (l *storedLog) job(executors int) *fakeJob {
	return &fakeJob{apps: []api.JobView{endedApp("a", executors, executors)}, readLogFunc: l.read}
}

func numberedLines(n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, "%09d\n", i)
	}
	return text.String()
}

func TestTail_PrintsTheLastLines(t *testing.T) {
	long := strings.Repeat("x", 3*maxTailWindow)
	for name, text := range map[string]string{
		"empty": "", "only a newline": "\n", "blank lines": "a\n\n\n\n", "no last newline": "a\nb\nc", "many lines": numberedLines(30_000),
		"long lines":         "a\n" + long + "\nb\n" + long,
		"newline at a bound": "a\n" + strings.Repeat("x", firstTailWindow-1) + "\n",
	} {
		lines := slices.Collect(strings.Lines(text))
		for _, n := range []int{0, 1, 2, 3, 20_000, 40_000} {
			log := &storedLog{text: text}
			want := strings.Join(lines[max(0, len(lines)-n):], "")
			if code, got, stderr := log.job(1).logs(t, "a", logFlags{stdout: true, tail: fmt.Sprint(n)}); code != 0 || got != want || stderr != "" {
				t.Errorf("%s, --tail %d: got exit code %d, %q and %d bytes, want %d: %.30q", name, n, code, stderr, len(got), len(want), got)
			}
		}
	}
}

func TestTail_ReadsOnlyTheEnd(t *testing.T) {
	log := &storedLog{text: numberedLines(500_000)}
	_, got, _ := log.job(1).logs(t, "a", logFlags{stdout: true, tail: "5000"})
	if sent := log.sent.Load(); len(got) != 50_000 || sent > 200_000 {
		t.Errorf("printed %d bytes and read %d, want 50000 and at most 200000", len(got), sent)
	}
}

func TestTail_ReportsOnlyAGapWithinItsLines(t *testing.T) {
	text := numberedLines(10_000)
	for name, gap := range map[string][2]int64{"rotated": {0, 99_000}, "rotated earlier": {0, 30_000}, "archived head and tail": {20_000, 90_000}} {
		left := int(100_000-gap[1]) / 10
		for n, truncated := range map[int]bool{left - 1: false, left + 1: true} {
			log := &storedLog{text: text, gapFrom: gap[0], gapTo: gap[1]}
			code, got, stderr := log.job(1).logs(t, "a", logFlags{stdout: true, tail: fmt.Sprint(n)})
			if want := text[len(text)-10*min(n, left):]; got != want || (code != 0) != truncated || strings.Contains(stderr, "truncated") != truncated {
				t.Errorf("%s, --tail %d: got exit code %d, %q and %d bytes, want %d bytes", name, n, code, stderr, len(got), len(want))
			}
		}
	}
}

func TestTail_OfAGrowingLog(t *testing.T) {
	for _, tc := range []struct {
		flags logFlags
		want  string
	}{
		{logFlags{tail: "1"}, "b\n"},
		{logFlags{tail: "1", follow: true}, "b\nnew\n"},
		{logFlags{tail: "0", follow: true}, "new\n"},
		{logFlags{tail: "all", follow: true}, "a\nb\n"}, // it needs only one read
		{logFlags{tail: "1", grep: "."}, "a/0/stdout: b\n"},
	} {
		log := &storedLog{text: "a\nb\n", later: "new\n"}
		tc.flags.stdout = true
		if code, got, stderr := log.job(1).logs(t, "a", tc.flags); code != 0 || got != tc.want {
			t.Errorf("%+v: got exit code %d, %q and %q, want %q", tc.flags, code, stderr, got, tc.want)
		}
	}
}

func TestGrep_OmitsAHeaderThatTheTailStartsIn(t *testing.T) {
	const header = api.LogHeaderStart + " echo ===\n" + api.LogHeaderRule + "\n"
	for _, tc := range []struct {
		output string
		tail   logTail
		want   int // matches
	}{
		{"", logTail{byLines: true, lines: 1}, 0},
		{"a === b\n", logTail{byLines: true, lines: 2}, 1},
		{"a === b\n", logTail{bytes: 60}, 1},
		{"a\n" + api.LogHeaderRule + "\n", logTail{byLines: true, lines: 1}, 1}, // the program's own line
	} {
		var out strings.Builder
		log := &storedLog{text: header + tc.output}
		l := &logPrinter{c: readLogFunc(log.read), stderr: &out, notices: &out, tail: tc.tail, bare: true, pattern: regexp.MustCompile("===")}
		if err := l.print(t.Context(), exited("a", 0)); err != nil || strings.Count(out.String(), "\n") != tc.want {
			t.Errorf("%q, %+v: got %q and %v, want %d matches", tc.output, tc.tail, out.String(), err, tc.want)
		}
	}
}

func TestTail_OmitsTheHeader(t *testing.T) {
	const header = api.LogHeaderStart + " flaky\n" + api.LogHeaderRule + "\n"
	for tail, want := range map[string]string{"2": "oops\n", "5": "oops\n", "all": header + "oops\n"} {
		for _, follow := range []bool{false, true} {
			log := &storedLog{text: header + "oops\n"}
			if code, _, got := log.job(1).logs(t, "a", logFlags{stderr: true, tail: tail, follow: follow}); code != 0 || got != want {
				t.Errorf("--tail %s, follow %t: got exit code %d and %q, want %q", tail, follow, code, got, want)
			}
		}
	}
}

func TestTail_FollowsAProcessThatHasNoLogYet(t *testing.T) {
	job := &fakeJob{apps: []api.JobView{endedApp("a", 1, 1)}, readLogFunc: func(ctx context.Context, req api.LogRequest, w sendChunk) error {
		if !req.Follow {
			return model.ErrNotFound
		}
		return (&storedLog{text: "a\nb\n"}).read(ctx, req, w)
	}}
	if code, got, stderr := job.logs(t, "a", logFlags{stdout: true, follow: true, tail: "0"}); code != 0 || got != "a\nb\n" {
		t.Errorf("got exit code %d, %q and %q, want all output", code, stderr, got)
	}
}

func TestTail_AppliesToEachExecutor(t *testing.T) {
	_, got, _ := (&storedLog{text: "a\nb\nc"}).job(2).logs(t, "a", logFlags{stdout: true, tail: "2"})
	if want := "==> a/0 on w,  <==\nb\nc\n==> a/1 on w,  <==\nb\nc\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTail_RejectsASize(t *testing.T) {
	for _, text := range []string{"64k", "-1", "1.5"} {
		if _, err := parseTail(text); err == nil || cmdutil.ExitCode(err) != cmdutil.ExitUsage || !strings.Contains(err.Error(), "number of lines") {
			t.Errorf("%s: got %v, want a usage error", text, err)
		}
	}
}
