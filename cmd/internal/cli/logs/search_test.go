package logs

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/model"
)

type sendChunk = func(api.LogChunk) error

// fakeJob is a cluster with one job, which its name finds, and any other text without a slash.
type fakeJob struct {
	jobwatch.Waiter
	readLogFunc
	driver   func() api.JobView // nil unless the job is in cluster mode
	apps     []api.JobView
	noMaster bool
	history  api.JobsResponse
}

func (j *fakeJob) Jobs(_ context.Context, req api.JobsRequest) (api.JobsResponse, error) {
	if req.User == "ann" { // she has few records, whatever others have
		return api.JobsResponse{OldestAt: j.history.OldestAt}, nil
	}
	return j.history, nil
}

func (j *fakeJob) Settings(context.Context) (model.Settings, error) {
	return model.Settings{HistoryRetentionMs: (24 * time.Hour).Milliseconds()}, nil
}

func (j *fakeJob) Job(_ context.Context, req api.JobRequest) (api.JobView, error) {
	isName := func() bool { return j.driver != nil && req.ID == j.driver().Name }
	switch {
	case strings.Contains(req.ID, "/") && !isName():
		return api.JobView{}, model.ErrNotFound
	case j.driver == nil:
		return j.apps[0], nil
	case !req.RecordOnly || model.IsDriver(model.JobID(req.ID)):
		d := j.driver()
		d.Driver = &api.DriverProcess{}
		return d, nil
	}
	return j.apps[slices.IndexFunc(j.apps, func(a api.JobView) bool { return string(a.ID) == req.ID })], nil
}

func (j *fakeJob) WaitJob(ctx context.Context, id model.JobID, _ uint64) (api.JobView, error) {
	return j.Job(ctx, api.JobRequest{ID: string(id), RecordOnly: true})
}

func (j *fakeJob) Staleness(context.Context) (api.Staleness, error) {
	if j.noMaster {
		return api.Staleness{}, model.ErrUnavailable
	}
	return api.Staleness{}, nil
}

// logs runs `hearth logs` with flags f.
func (j *fakeJob) logs(t *testing.T, text string, f logFlags) (code int, stdout, stderr string) {
	t.Helper()
	f.cluster.Timeout = cmdutil.DefaultTimeout
	arg, err := ParseArgument(text)
	if err != nil {
		t.Fatal(err)
	}
	options, err := f.options(arg.stream)
	if err != nil {
		t.Fatal(err)
	}
	var out, errs strings.Builder
	s := jobwatch.Serialized(cmdutil.Streams{Out: &out, Err: &errs})
	target, err := arg.Resolve(t.Context(), j, time.Second)
	if err == nil && f.grep == "" {
		err = printLogs(t.Context(), j, s, options, target)
	} else if err == nil {
		g := &logSearch{c: j, s: s, pattern: regexp.MustCompile(f.grep), options: options, timeouts: map[model.WorkerID]int{}}
		err = g.run(t.Context(), target)
	}
	if err != nil {
		code = cmdutil.ExitCode(err)
	}
	return code, out.String(), errs.String()
}

func exited(owner model.JobID, id int) api.ExecutorView {
	return api.ExecutorView{Job: owner, ID: model.ExecutorID(id), Worker: "w", PID: 1, Terminal: true, Cause: model.CauseClean}
}

// endedApp has n executors, and the records of the last kept ones.
func endedApp(id model.JobID, n, kept int) api.JobView {
	v := api.JobView{ID: id, SubmittedAt: "now", StartedAt: "now", Terminal: true, EndedExecutors: map[model.Cause]int{model.CauseClean: n}}
	for i := n - kept; i < n; i++ {
		v.Executors = append(v.Executors, exited(id, i))
	}
	return v
}

func sayHello(_ context.Context, req api.LogRequest, w sendChunk) error {
	text := fmt.Sprintf("hello %s\nother\n", req.Ref)
	if req.Stream == api.LogStderr {
		text = api.LogHeaderStart + " echo hello\n" + api.LogHeaderRule + "\nbye"
	}
	return w(api.LogChunk{Data: []byte(text)})
}

func wantTexts(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			t.Errorf("%q is not in:\n%.2000s", text, got)
		}
	}
}

// Only the history's records are left of this job.
func TestLogs_SelectsProcessesOfAJobInClusterMode(t *testing.T) {
	job := &fakeJob{readLogFunc: sayHello, apps: []api.JobView{endedApp("app-11", 2, 1), endedApp("app-22", 1, 1)}}
	job.driver = func() api.JobView {
		return api.JobView{
			ID: "driver-1", Name: "etl/daily", Terminal: true, Evicted: true, Attempt: 2, EvictedAttempts: 1,
			Attempts: []api.ExecutorView{exited("driver-1", 2)}, Apps: []model.JobID{"app-11", "app-22"},
		}
	}
	matches := func(refs ...string) (out string) {
		for _, ref := range refs {
			out += fmt.Sprintf("%s/stdout: hello %[1]s\n", ref)
		}
		return out
	}
	all := matches("driver-1/1", "driver-1/2", "app-11/0", "app-11/1", "app-22/0")
	for _, tc := range []struct {
		arg   string
		flags logFlags
		code  int
		want  string
	}{
		{"etl/daily", logFlags{grep: "hello"}, 0, all},
		{"driver-1", logFlags{grep: "hello", follow: true}, 0, all},
		{"app-22", logFlags{grep: "hello"}, 0, all},
		{"app-1/0", logFlags{grep: "hello", follow: true}, 0, matches("app-11/0")},
		{"etl/daily/1", logFlags{grep: "hello"}, 0, matches("driver-1/1")},
		{"driver-1/2/stderr", logFlags{grep: "."}, 0, "driver-1/2/stderr: bye\n"},
		{"driver-1", logFlags{grep: "hello", stderr: true}, 1, ""},
		{"driver-1", logFlags{grep: "bye", stdout: true}, 1, ""},
		{"driver-1/3", logFlags{grep: "hello"}, cmdutil.ExitFault, ""},
		{"etl/daily", logFlags{}, 0, "hello driver-1/2\nother\n"},
		{"driver-1/1/stdout", logFlags{}, 0, "hello driver-1/1\nother\n"},
		{"app-22", logFlags{}, 0, "hello app-22/0\nother\n"},
		{"app-", logFlags{}, cmdutil.ExitUsage, ""},
	} {
		code, got, stderr := job.logs(t, tc.arg, tc.flags)
		if diff := cmp.Diff(tc.want, got); diff != "" || code != tc.code {
			t.Errorf("%s %+v: got exit code %d, want %d; stderr %q; stdout (-want +got):\n%s", tc.arg, tc.flags, code, tc.code, stderr, diff)
		}
	}
}

// Later processes respond sooner, and some have more matches than they may hold.
func TestSearch_OrdersOutputAndLimitsReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = searchAhead + 50
		text := func(id model.ExecutorID) string {
			if id%100 == 5 {
				return strings.Repeat(strings.Repeat("x", 1023)+"\n", searchHeldBytes>>10)
			}
			return "x\n"
		}
		var reading atomic.Int64
		job := &fakeJob{apps: []api.JobView{endedApp("a", n, 10)}}
		job.readLogFunc = func(_ context.Context, req api.LogRequest, w sendChunk) error {
			defer reading.Add(-1)
			if got := reading.Add(1); got > searchReads {
				t.Errorf("%d concurrent reads", got)
			}
			time.Sleep(20 * time.Second / time.Duration(1+req.Ref.Executor*req.Ref.Executor))
			return w(api.LogChunk{Data: []byte(text(req.Ref.Executor))})
		}
		var want strings.Builder
		for id := range model.ExecutorID(n) {
			for line := range strings.Lines(text(id)) {
				fmt.Fprintf(&want, "a/%d/stdout: %s", id, line)
			}
		}
		if code, got, stderr := job.logs(t, "a", logFlags{grep: "x", stdout: true}); code != 0 || got != want.String() || stderr != "" {
			t.Errorf("got exit code %d, stderr %q, and %d bytes; want %d bytes in order", code, stderr, len(got), want.Len())
		}
	})
}

func TestSearch_StatesItsBound(t *testing.T) {
	app := endedApp("a", searchProcesses+500, 1)
	failed := exited("a", 0)
	failed.Cause = model.CauseApp
	app.Executors = slices.Insert(app.Executors, 0, failed)
	var offset atomic.Int64
	job := &fakeJob{apps: []api.JobView{app}, readLogFunc: func(_ context.Context, req api.LogRequest, w sendChunk) error {
		offset.Store(req.Offset)
		chunk := api.LogChunk{Data: []byte("end\n")}
		if req.Ref.Executor == 700 && req.Offset < 0 {
			chunk.Offset = 1 << 30
		}
		return w(chunk)
	}}
	code, got, stderr := job.logs(t, "a", logFlags{grep: "end"})
	if n := strings.Count(got, "/stdout"); code != 0 || n != searchProcesses || offset.Load() != -256<<10 {
		t.Errorf("got exit code %d, and %d processes from offset %d", code, n, offset.Load())
	}
	wantTexts(t, got, "a/0/stderr: end\na/501/stdout: end\n")
	wantTexts(t, stderr, "limited to 2000 of 2500 processes", "omits 500 between a/1 and a/500",
		"last 256 KiB of each log", "1 of 2000 processes, such as a/700", "--tail all")

	for _, tc := range []struct {
		arg, tail string
		code      int
		stderr    string
	}{
		{"a", "", cmdutil.ExitFault, "limited to"},
		{"a/700", "", cmdutil.ExitFault, "last 512 MiB"},
		{"a/701", "", 1, ""},
		{"a", "1", 1, ""},
		{"a", "all", 1, ""},
	} {
		code, _, stderr := job.logs(t, tc.arg, logFlags{grep: "absent", tail: tc.tail})
		if code != tc.code || !strings.Contains(stderr, tc.stderr) || (stderr == "") != (tc.stderr == "") {
			t.Errorf("%s --tail %q: got exit code %d and %q, want %d and %q", tc.arg, tc.tail, code, stderr, tc.code, tc.stderr)
		}
	}
}

func TestSearch_StopsAtTheTailOfAGrowingLog(t *testing.T) {
	job := &fakeJob{apps: []api.JobView{endedApp("a", 1, 1)}, readLogFunc: func(_ context.Context, _ api.LogRequest, w sendChunk) error {
		for offset := int64(0); ; offset += 2 {
			if err := w(api.LogChunk{Offset: offset, Data: []byte("y\n")}); err != nil {
				return err
			}
		}
	}}
	if code, _, stderr := job.logs(t, "a", logFlags{grep: "n", tail: "1000"}); code != 1 || stderr != "" {
		t.Errorf("got exit code %d and %q, want 1 and no warning", code, stderr)
	}
}

func TestSearch_ReportsWhatItCannotRead(t *testing.T) {
	hang := func(ctx context.Context, _ sendChunk) error {
		<-ctx.Done()
		return ctx.Err()
	}
	const n = 500
	for _, tc := range []struct {
		name           string
		read           func(context.Context, sendChunk) error
		noMaster       bool
		code, maxReads int
		stderr         string
	}{
		{name: "gone", code: cmdutil.ExitFault, maxReads: n, stderr: "490 more processes", read: func(context.Context, sendChunk) error {
			return model.ErrNotFound
		}},
		{name: "gap", code: cmdutil.ExitFault, maxReads: n, stderr: "a/9 is truncated", read: func(_ context.Context, w sendChunk) error {
			_ = w(api.LogChunk{Data: []byte("nee")})
			return w(api.LogChunk{Offset: 99, Data: []byte("dle\n"), Truncated: true})
		}},
		{name: "unfinished", code: cmdutil.ExitFault, maxReads: n, stderr: "may lack its end", read: func(_ context.Context, w sendChunk) error {
			return w(api.LogChunk{Unfinished: true})
		}},
		{name: "slow", code: 1, maxReads: n, read: func(ctx context.Context, w sendChunk) error {
			for range 3 {
				time.Sleep(20 * time.Second)
				_ = w(api.LogChunk{})
			}
			return ctx.Err()
		}},
		{name: "hung worker", code: cmdutil.ExitFault, maxReads: searchReads + searchTimeouts, stderr: "no response", read: hang},
		{name: "no master", code: cmdutil.ExitNoLeader, maxReads: searchReads, stderr: "after 0 of 500", read: hang, noMaster: true},
		{name: "denied", code: cmdutil.ExitRejected, maxReads: searchReads, read: func(context.Context, sendChunk) error {
			time.Sleep(time.Millisecond)
			return model.ErrRejected
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var reads atomic.Int64
			job := &fakeJob{apps: []api.JobView{endedApp("a", n, n)}, noMaster: tc.noMaster}
			job.readLogFunc = func(ctx context.Context, _ api.LogRequest, w sendChunk) error {
				reads.Add(1)
				return tc.read(ctx, w)
			}
			code, _, stderr := job.logs(t, "a", logFlags{grep: "needle", stdout: true})
			if lines := strings.Count(stderr, "\n"); code != tc.code || int(reads.Load()) > tc.maxReads || lines > searchWarnings+1 {
				t.Errorf("%s: got exit code %d, %d reads and %d warnings; want %d and at most %d reads", tc.name, code, reads.Load(), lines, tc.code, tc.maxReads)
			}
			wantTexts(t, stderr, tc.stderr)
		})
	}
}

// Attempt 1 has ended and attempt 2 runs. It starts an application, and exits after a minute.
func TestSearch_FollowIncludesNewApplications(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		job := &fakeJob{readLogFunc: sayHello, apps: []api.JobView{endedApp("app-1", 1, 1), endedApp("app-2", 1, 1)}}
		job.driver = func() api.JobView {
			d := api.JobView{
				ID: "driver-1", Attempt: 2, Terminal: time.Since(start) > time.Minute, Apps: []model.JobID{"app-1"},
				Attempts: []api.ExecutorView{exited("driver-1", 1), exited("driver-1", 2)},
			}
			d.Attempts[1].Terminal = d.Terminal
			if d.Terminal {
				d.Apps = append(d.Apps, "app-2")
			}
			return d
		}
		code, got, stderr := job.logs(t, "driver-1", logFlags{grep: "hello", follow: true})
		want := "driver-1/1/stdout: hello driver-1/1\napp-1/0/stdout: hello app-1/0\n" +
			"driver-1/2/stdout: hello driver-1/2\napp-2/0/stdout: hello app-2/0\n"
		if diff := cmp.Diff(want, got); diff != "" || code != 0 {
			t.Errorf("got exit code %d and %q; stdout (-want +got):\n%s", code, stderr, diff)
		}
	})
}

func TestSearch_WarnsOfExpiredApplications(t *testing.T) {
	now := time.Now()
	hoursAgo := func(n int) string { return model.RFC3339(now.Add(-time.Duration(n) * time.Hour).UnixMilli()) }
	for name, tc := range map[string]struct {
		driver, app, oldest int // hours ago
		user                string
		full, warns         bool
	}{
		"older than the retention":      {48, 1, 23, "bob", false, true},
		"older than a full history":     {5, 1, 2, "bob", true, true},
		"another user has filled it":    {5, 1, 2, "ann", true, false},
		"first job of a new cluster":    {5, 1, 2, "bob", false, false},
		"younger than a full history":   {2, 1, 5, "bob", true, false},
		"its first application is kept": {48, 48, 23, "bob", true, false},
	} {
		app := endedApp("app-11", 1, 1)
		app.SubmittedAt, app.User = hoursAgo(tc.app), tc.user
		job := &fakeJob{readLogFunc: sayHello, apps: []api.JobView{app}, history: api.JobsResponse{HistoryFull: tc.full, OldestAt: hoursAgo(tc.oldest)}}
		job.driver = func() api.JobView {
			return api.JobView{
				ID: "driver-1", StartedAt: hoursAgo(tc.driver), Attempt: 1,
				Attempts: []api.ExecutorView{exited("driver-1", 1)}, Apps: []model.JobID{app.ID},
			}
		}
		want := cmdutil.ExitFailed
		if tc.warns {
			want = cmdutil.ExitFault
		}
		if code, _, stderr := job.logs(t, "driver-1", logFlags{grep: "absent"}); code != want || strings.Contains(stderr, "have expired") != tc.warns {
			t.Errorf("%s: got exit code %d and %q, want %d", name, code, stderr, want)
		}
	}
}
