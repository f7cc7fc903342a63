package jobwatch

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// fakeWaiter serves an application that changes periodically and may eventually be placed.
type fakeWaiter struct {
	stalledCluster
	began  time.Time
	placed time.Duration // 0 = never
	change time.Duration // how often its record changes; 0 = never
	first  []string      // the reasons that precede why, one for each request
	why    api.Why
	err    error
}

func (p *fakeWaiter) WaitJob(ctx context.Context, app model.JobID, after uint64) (api.JobView, error) {
	v := api.JobView{ID: app, State: model.JobWaiting, ChangeIndex: after + 1}
	wait := time.Hour
	if p.placed > 0 {
		wait = max(0, p.placed-time.Since(p.began))
	}
	if p.change > 0 && p.change < wait {
		wait = p.change
	}
	if after == 0 {
		wait = 0 // the first call returns immediately
	}
	select {
	case <-ctx.Done():
		return api.JobView{}, ctx.Err()
	case <-time.After(wait):
	}
	if p.placed > 0 && time.Since(p.began) >= p.placed {
		v.State, v.StartedAt = model.JobRunning, "2026-11-30T12:00:00.000Z"
	}
	return v, nil
}

func (p *fakeWaiter) Why(ctx context.Context, _ string) (api.Why, error) {
	if p.err != nil {
		return api.Why{}, p.err
	}
	if len(p.first) > 0 {
		text := p.first[0]
		p.first = p.first[1:]
		return api.Why{Text: text}, nil
	}
	return p.why, ctx.Err()
}

func TestSubmit_ReportsWaitReason(t *testing.T) {
	t.Parallel()
	const app = "app-20261130061500-0001"
	prefix := "hearth: job " + app + " is WAITING for "
	for _, tc := range []struct {
		name  string
		p     fakeWaiter
		limit time.Duration
		want  []string
		err   error
	}{
		{
			"an unchanged reason becomes rare",
			fakeWaiter{why: api.Why{Text: "no workers"}},
			10 * time.Minute,
			[]string{"2s: no workers", "1m2s: no workers", "3m2s: no workers", "7m2s: no workers"},
			context.DeadlineExceeded,
		},
		{
			"frequent changes",
			fakeWaiter{why: api.Why{Text: "busy"}, change: 300 * time.Millisecond, placed: 63 * time.Second},
			time.Hour,
			[]string{"2s: busy", "1m2s: busy"},
			nil,
		},
		{
			"a countdown is no new reason",
			fakeWaiter{first: []string{"retry in 1m5s", "retry in 55s"}, why: api.Why{Text: "busy"}, placed: time.Minute},
			time.Hour,
			[]string{"2s: retry in 1m5s", "22s: busy"},
			nil,
		},
		{"placed before first notice", fakeWaiter{why: api.Why{Text: "busy"}, placed: time.Second}, time.Hour, nil, nil},
		{
			"never fits",
			fakeWaiter{why: api.Why{Text: "needs 16 GiB", Never: true}, placed: 5 * time.Second},
			time.Hour,
			[]string{"2s: it cannot start on this cluster as it is: needs 16 GiB"},
			nil,
		},
		{
			"reason unavailable",
			fakeWaiter{err: errors.New("connection refused"), placed: 5 * time.Second},
			time.Hour,
			[]string{"2s: reason unavailable: connection refused"},
			nil,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tc.p.began = time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), tc.limit)
				defer cancel()
				var out strings.Builder
				reporter := StatusReporter{Out: NewConsole(cmdutil.Streams{Err: &out}), ID: app, Hint: "a hint"}
				stop := reporter.Start(ctx, &tc.p)
				_, err := AwaitPlacement(ctx, &tc.p, app)
				stop()
				if !errors.Is(err, tc.err) {
					t.Errorf("error %v, want %v", err, tc.err)
				}
				var want strings.Builder
				for i, line := range tc.want {
					want.WriteString(prefix + line + "\n")
					if i == 0 {
						want.WriteString("hearth: a hint\n")
					}
				}
				if out.String() != want.String() {
					t.Errorf("got\n%swant\n%s", out.String(), want.String())
				}
			})
		})
	}
}

func TestJobExit_Codes(t *testing.T) {
	for _, tc := range []struct {
		name string
		view api.JobView
		want int
	}{
		{"all succeeded", api.JobView{State: model.JobFinished}, 0},
		{"executor failed", api.JobView{State: model.JobFailed, ExitCode: 7}, 7},
		{"executor killed by signal", api.JobView{State: model.JobFailed, ExitCode: 137}, 137},
		{"cluster fault", api.JobView{State: model.JobFailed}, 255},
		{"client mode", api.JobView{State: model.JobUnknown, ExitCode: model.ExitUnknown}, 255},
		{"killed by user", api.JobView{State: model.JobKilled, ExitCode: 143}, 130},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var errs bytes.Buffer
			got := 0
			if err := Exit(&errs, tc.view); err != nil {
				got = cmdutil.ExitCode(err)
			}
			if got != tc.want {
				t.Errorf("got exit code %d, want %d", got, tc.want)
			}
			if printed := errs.Len() > 0; printed != (tc.view.State != model.JobFinished) {
				t.Errorf("stderr is %q", errs.String())
			}
		})
	}
}

func TestFaultCode_OnlyWhenWaiting(t *testing.T) {
	broken := errors.New("broken")
	for _, tc := range []struct {
		name string
		wait bool
		err  error
		want int
	}{
		{"waiting", true, broken, 255},
		{"not waiting", false, broken, 1},
		{"no leader stays 3", true, model.ErrNoLeader, 3},
	} {
		if got := cmdutil.ExitCode(FaultCode(tc.wait, tc.err)); got != tc.want {
			t.Errorf("%s: got %d, want %d", tc.name, got, tc.want)
		}
	}
}
