package logs

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/silence"
	"github.com/hearthd/hearth/model"
)

type readLogFunc func(context.Context, api.LogRequest, func(api.LogChunk) error) error

func (f readLogFunc) ReadLog(ctx context.Context, req api.LogRequest, w func(api.LogChunk) error) error {
	defer silence.Await(ctx)() // as client.Client does
	return f(ctx, req, func(chunk api.LogChunk) error {
		defer silence.Pause(ctx)()
		return w(chunk)
	})
}

func TestLogs_ReportsMissingAndTruncatedOutput(t *testing.T) {
	var out, notices strings.Builder
	l := &logPrinter{stdout: &out, notices: &notices, c: readLogFunc(func(_ context.Context, req api.LogRequest, w func(api.LogChunk) error) error {
		if req.Ref.Executor == 0 {
			return model.ErrNotFound
		}
		return w(api.LogChunk{Data: []byte("rest\n"), Truncated: true})
	})}
	p := jobwatch.Progress{ID: "a", Evicted: 1, Job: true, Executors: []api.ExecutorView{{Job: "a", ID: 1, JobIndex: 5, Worker: "w", State: model.ExecutorExited}}}
	if err := l.printAll(t.Context(), nil, &out, p, selection{}, time.Minute); err != nil || !l.incomplete.Load() {
		t.Errorf("error %v, incomplete %t; want nil, true", err, l.incomplete.Load())
	}
	if want := "==> a/0 <==\n==> a/1 (index 5) on w, EXITED <==\nrest\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
	if got := notices.String(); !strings.Contains(got, "a/0 is missing") || !strings.Contains(got, "a/1 is truncated") {
		t.Errorf("warnings are %q", got)
	}
}

// lostAttempt serves a job whose first executor is lost after a minute and whose second succeeds.
type lostAttempt struct{ jobwatch.Waiter }

func (lostAttempt) WaitJob(_ context.Context, id model.JobID, after uint64) (api.JobView, error) {
	v := api.JobView{ID: id, StartedAt: "now", ChangeIndex: 1, Batch: &api.BatchView{}, Executors: []api.ExecutorView{{Job: id, Worker: "w1", PID: 1}}}
	if after > 0 {
		<-time.After(time.Minute)
		v.Terminal, v.ChangeIndex = true, 2
		v.Executors[0].State, v.Executors[0].Terminal = model.ExecutorLost, true
		v.Executors = append(v.Executors, api.ExecutorView{Job: id, ID: 1, Worker: "w2", Terminal: true, Cause: model.CauseClean})
	}
	return v, nil
}

// The first worker restarts in the middle of a line, and later freezes.
func TestFollow_OutlastsWorkerRestartAndLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out, notices strings.Builder
		s := jobwatch.Serialized(cmdutil.Streams{Out: &out, Err: &notices})
		l := &logPrinter{stdout: s.Out, notices: s.Err, c: readLogFunc(func(ctx context.Context, req api.LogRequest, w func(api.LogChunk) error) error {
			switch {
			case req.Ref.Executor == 1:
				return w(api.LogChunk{Data: []byte("retry\n")})
			case req.Offset == 0:
				_ = w(api.LogChunk{Data: []byte("fir")})
				return model.ErrUnavailable
			}
			_ = w(api.LogChunk{Offset: req.Offset, Data: fmt.Appendf(nil, "st at %d\n", req.Offset)})
			<-ctx.Done()
			return ctx.Err()
		})}
		v, err := follow(t.Context(), lostAttempt{}, l, "a", selection{})
		if want := "first at 3\nretry\n"; err != nil || !v.Terminal || out.String() != want {
			t.Errorf("got %q, %v; want %q", out.String(), err, want)
		}
		if !strings.Contains(notices.String(), "worker w1 is unreachable") {
			t.Errorf("warnings are %q", notices.String())
		}
	})
}

// wideService serves a service whose executors all exit after a minute.
type wideService struct {
	jobwatch.Waiter
	executors, workers int
}

func (s wideService) WaitJob(_ context.Context, id model.JobID, after uint64) (api.JobView, error) {
	v := api.JobView{ID: id, StartedAt: "now", ChangeIndex: after + 1, Terminal: after > 0}
	if v.Terminal {
		<-time.After(time.Minute)
	}
	for i := range s.executors {
		v.Executors = append(v.Executors, api.ExecutorView{
			Job: id, ID: model.ExecutorID(i), Worker: model.WorkerID(fmt.Sprint("w", i%s.workers)), PID: 1,
			Terminal: v.Terminal, Cause: model.CauseClean,
		})
	}
	return v, nil
}

func TestFollow_LimitsConcurrentExecutors(t *testing.T) {
	for workers, limit := range map[int]int{1: 16, 100: 512} {
		synctest.Test(t, func(t *testing.T) {
			var out, notices strings.Builder
			var early atomic.Int64
			exit := time.Now().Add(time.Minute)
			s := jobwatch.Serialized(cmdutil.Streams{Out: &out, Err: &notices})
			read := func(_ context.Context, _ api.LogRequest, w func(api.LogChunk) error) error {
				if left := time.Until(exit); left > 0 {
					early.Add(1)
					<-time.After(left + time.Second)
				}
				return w(api.LogChunk{Data: []byte("line\n")})
			}
			l := &logPrinter{stdout: s.Out, notices: s.Err, c: readLogFunc(read)}
			service := wideService{executors: limit + 3, workers: workers}
			if _, err := follow(t.Context(), service, l, "a", selection{}); err != nil {
				t.Fatal(err)
			}
			warnings := strings.Count(notices.String(), fmt.Sprintf("already following %d executors", limit))
			got := [3]int{int(early.Load()), warnings, strings.Count(out.String(), "line")}
			if want := [3]int{limit, 3, limit + 3}; got != want {
				t.Errorf("%d workers: got %v concurrent streams, warnings and lines, want %v", workers, got, want)
			}
		})
	}
}

// endedDriver serves a driver with one attempt.
type endedDriver struct{ jobwatch.Waiter }

func (endedDriver) WaitJob(_ context.Context, id model.JobID, _ uint64) (api.JobView, error) {
	attempts := []api.ExecutorView{{Job: id, ID: 1, Worker: "w", Terminal: true, Cause: model.CauseClean}}
	return api.JobView{ID: id, Terminal: true, Driver: &api.DriverProcess{}, Attempt: 1, Attempts: attempts}, nil
}

func TestFollow_WritesWholeLinesOnlyIfTheStreamsAreMerged(t *testing.T) {
	for merged, want := range map[bool]string{true: "1%\rerr\nhalf a line\n", false: "1%\rhalferr\n a line"} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			s := jobwatch.Serialized(cmdutil.Streams{Out: &out, Err: &out})
			read := func(_ context.Context, req api.LogRequest, w func(api.LogChunk) error) error {
				if req.Stream == api.LogStderr {
					<-time.After(time.Second)
					return w(api.LogChunk{Data: []byte("err\n")})
				}
				_ = w(api.LogChunk{Data: []byte("1%\rhalf")})
				<-time.After(time.Minute)
				return w(api.LogChunk{Offset: 7, Data: []byte(" a line")})
			}
			l := &logPrinter{stdout: s.Out, stderr: s.Err, notices: s.Err, merged: merged, c: readLogFunc(read)}
			if _, err := follow(t.Context(), endedDriver{}, l, "driver-1", selection{}); err != nil || out.String() != want {
				t.Errorf("merged=%t: got %q, %v; want %q", merged, out.String(), err, want)
			}
		})
	}
}

// slowPager takes an hour to read each write.
type slowPager struct{}

func (slowPager) Write(p []byte) (int, error) {
	time.Sleep(time.Hour)
	return len(p), nil
}

func TestLogs_CanBeReadAtAnyPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pager slowPager
		l := &logPrinter{stdout: pager, c: readLogFunc(func(ctx context.Context, _ api.LogRequest, w func(api.LogChunk) error) error {
			return errors.Join(w(api.LogChunk{Data: []byte("line\n")}), ctx.Err())
		})}
		p := jobwatch.Progress{ID: "a", Executors: []api.ExecutorView{{Job: "a"}}}
		if err := l.printAll(t.Context(), nil, pager, p, selection{}, time.Minute); err != nil {
			t.Error(err)
		}
	})
}
