package jobwatch

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// stalledCluster serves an application that has started and is waiting for more executors.
type stalledCluster struct {
	leaderless time.Duration
	running    bool
}

func (c stalledCluster) Staleness(context.Context) (api.Staleness, error) {
	return api.Staleness{LeaderlessFor: c.leaderless.Milliseconds()}, nil
}

func (stalledCluster) Status(context.Context) (api.ClusterView, error) {
	return api.ClusterView{Masters: []api.MasterView{{Voter: true, Healthy: true}, {Voter: true}, {Voter: true}}}, nil
}

func (c stalledCluster) WaitJob(context.Context, model.JobID, uint64) (api.JobView, error) {
	return api.JobView{StartedAt: "2026-11-30T12:00:00.000Z", Executors: []api.ExecutorView{{Terminal: !c.running}}}, nil
}

func (stalledCluster) Why(context.Context, string) (api.Why, error) {
	return api.Why{Waiting: true, Text: "busy"}, nil
}

func (stalledCluster) ReadLog(context.Context, api.LogRequest, func(api.LogChunk) error) error {
	return nil
}

func TestStatusReporter_PlainProgressBecomesRare(t *testing.T) {
	var out strings.Builder
	r := StatusReporter{Out: NewConsole(cmdutil.Streams{Err: &out}), ID: "driver-1"}
	for now := firstNotice; now < time.Hour; now += nextNotice {
		r.showPlain(status{text: fmt.Sprint("\x1b[2J", now)}, now)
	}
	got := out.String()
	if n := strings.Count(got, "\n"); n < 12 || n > 24 || strings.Contains(got, "\x1b") {
		t.Errorf("got %d lines in an hour, want 12 to 24 without escape sequences: %q", n, got)
	}
}

func TestWait_ReportsStalls(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		cluster stalledCluster
		want    string // printed twice, or "" for no output
	}{
		"running":      {stalledCluster{running: true}, ""},
		"election":     {stalledCluster{running: true, leaderless: 100 * time.Millisecond}, ""},
		"lost quorum":  {stalledCluster{running: true, leaderless: time.Minute}, "no leader: 1 of 3 voters reachable"},
		"nothing runs": {stalledCluster{}, "hearth: job app-1: busy\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var out strings.Builder
				reporter := StatusReporter{Out: NewConsole(cmdutil.Streams{Err: &out}), ID: "app-1"}
				stop := reporter.Start(t.Context(), tc.cluster)
				time.Sleep(3 * time.Minute)
				stop()
				if got := out.String(); tc.want == "" && got != "" || tc.want != "" && strings.Count(got, tc.want) != 2 {
					t.Errorf("got %q, want %q twice", got, tc.want)
				}
			})
		})
	}
}

// starvedDriver serves a running driver whose application waits for more executors than it has.
type starvedDriver struct {
	stalledCluster
	executors int
}

func (starvedDriver) WaitJob(context.Context, model.JobID, uint64) (api.JobView, error) {
	return api.JobView{ID: "driver-1", Driver: &api.DriverProcess{}, Attempt: 1, Attempts: []api.ExecutorView{{ID: 1}}}, nil
}

func (c starvedDriver) Why(context.Context, string) (api.Why, error) {
	return api.Why{Waiting: true, Live: c.executors, Text: "busy"}, nil
}

func TestWait_ReportsDriverWithoutExecutors(t *testing.T) {
	for executors, want := range []string{"busy", ""} {
		if got := statusOf(t.Context(), starvedDriver{executors: executors}, "driver-1").text; got != want {
			t.Errorf("%d executors: got %q, want %q", executors, got, want)
		}
	}
}
