//go:build e2e

package masters

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestLeaderLoss_ExecutorsKeepRunning(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 3})
	app := c.Run(t, "submit", "--service", "--executors", "3", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.PIDs(c.AwaitRunning(t, app, 3))
	leader := c.Leader(t)
	leader.Proc.Kill9(t)
	killed := time.Now()
	next := c.Leader(t)
	t.Logf("%s leads %s after the death of %s", next.Name, time.Since(killed).Round(time.Millisecond), leader.Name)
	second := c.Run(t, "submit", "--service", "--", "sleep", "600").WantCode(t, 0)
	t.Logf("a submission was placed %s after the death", time.Since(killed).Round(time.Millisecond))
	c.AwaitRunning(t, second.App(t), 1)
	// Outlast the new leader's grace period.
	e2e.Steady(t, 12*time.Second, "the executors stay as they were", func() string {
		return cmp.Diff(before, e2e.PIDs(c.Describe(t, app)))
	})
	for id, pid := range before {
		if e2e.Zombie(pid) {
			t.Errorf("process %d of executor %d is gone", pid, id)
		}
	}
}

// A standby serves reads from its replica and forwards writes to the leader.
func TestStandby_ServesAllCommands(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 2})
	standby := c.Standbys(t)[0]
	var v api.ClusterView
	c.Via(t, standby, "status", "-o", "json").WantCode(t, 0).Decode(t, &v)
	if string(v.Staleness.Master) != standby.ID || len(v.Masters) != 3 || len(v.Workers) != 2 {
		t.Errorf("status is of %s with %d masters and %d workers", v.Staleness.Master, len(v.Masters), len(v.Workers))
	}
	app := c.Via(t, standby, "submit", "--service", "--", "sleep", "600").WantCode(t, 0).App(t)
	for _, args := range [][]string{
		{"job", "list"},
		{"job", "show", string(app)},
		{"worker", "list"},
		{"settings", "get"},
		{"settings", "set", "default_cores=0"},
		{"logs", string(app)},
		{"operator", "raft", "list"},
		{"operator", "gossip", "members"},
	} {
		c.Via(t, standby, args...).WantCode(t, 0)
	}
	c.Via(t, standby, "kill", string(app)).WantCode(t, 0)
	c.Via(t, standby, "wait", string(app)).WantCode(t, 130)
}

// Without a quorum, status shows the last known state and its age.
func TestLeaderLoss_StatusIsMarkedStale(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	c.NoQuorum = true
	app := c.Run(t, "submit", "--service", "--", "sleep", "600").WantCode(t, 0).App(t)
	c.AwaitRunning(t, app, 1)
	leader := c.Leader(t)
	leader.Proc.Signal(t, syscall.SIGKILL)
	for _, m := range c.Masters {
		if m != leader {
			m.Proc.Signal(t, syscall.SIGKILL)
			break
		}
	}
	lost := time.Now()
	last := (*e2e.Node)(nil)
	e2e.Eventually(t, e2e.GoneWithin, "two masters are dead", func() string {
		alive := e2e.Living(c.Masters)
		if len(alive) != 1 {
			return fmt.Sprintf("%d live", len(alive))
		}
		last = alive[0]
		return ""
	})
	e2e.Eventually(t, e2e.LeaderWithin, "the last master reports no leader", func() string {
		v, err := last.View()
		if err != nil {
			return err.Error()
		}
		if v.Staleness.Leader != "" {
			return "it names " + string(v.Staleness.Leader)
		}
		return ""
	})
	t.Logf("the last master knew after %s", time.Since(lost).Round(time.Millisecond))
	r := c.Run(t, "status", "-o", "json").WantCode(t, 3).WantStderr(t, "no leader for")
	var v api.ClusterView
	r.Decode(t, &v)
	if len(v.Jobs) != 1 || v.Jobs[0].ID != app || len(v.Workers) != 1 {
		t.Errorf("the stale view has applications %+v and %d workers", v.Jobs, len(v.Workers))
	}
	age := v.Staleness.LeaderlessFor
	if age <= 0 {
		t.Errorf("leaderless for %d ms, want a positive time", age)
	}
	// A master checks for a leader once per second.
	if most := (time.Since(lost) + 2*time.Second).Milliseconds(); age > most {
		testtier.Timed(t).Errorf("leaderless for %d ms, want at most %d ms", age, most)
	}
	if r.Took > 2*time.Second {
		testtier.Timed(t).Errorf("status took %s", r.Took)
	}
	t.Logf("status took %s: %s", r.Took.Round(time.Millisecond), r.Stderr)
	refused := c.Run(t, "submit", "--timeout", "2s", "--", "true")
	if refused.Code != 3 && refused.Code != 124 {
		t.Errorf("submit without a leader: code %d, stderr %s", refused.Code, refused.Stderr)
	}
	refused.WantStderr(t, "leader")
	if v := stillRuns(t, c, app); v != "" {
		t.Error(v)
	}
}

// stillRuns returns "" if app has a process, and a failure message otherwise.
func stillRuns(t testing.TB, c *e2e.Cluster, app model.JobID) string {
	t.Helper()
	for _, p := range e2e.ScanProcs(c.Markers) {
		if p.App == string(app) {
			return ""
		}
	}
	return fmt.Sprintf("%s has no process", app)
}

func TestMaster_TransfersLeadershipOnShutdown(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 2})
	app := c.Run(t, "submit", "--service", "--executors", "2", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.PIDs(c.AwaitRunning(t, app, 2))
	leader := c.Leader(t)
	leader.Proc.Signal(t, syscall.SIGTERM)
	signaled := time.Now()
	r := c.Run(t, "submit", "--service", "--", "sleep", "600").WantCode(t, 0)
	accepted := time.Since(signaled)
	t.Logf("a submission was placed %s after SIGTERM to the leader", accepted.Round(time.Millisecond))
	if accepted > time.Second {
		testtier.Timed(t).Errorf("the submission took %s, want at most 1s", accepted)
	}
	took := leader.Proc.AwaitEnd(t, e2e.GoneWithin)
	t.Logf("the old leader ended within %s", took.Round(time.Millisecond))
	if took > 10*time.Second {
		testtier.Timed(t).Errorf("the old leader exited after %s, want at most 10s", took)
	}
	c.AwaitRunning(t, r.App(t), 1)
	if diff := cmp.Diff(before, e2e.PIDs(c.AwaitRunning(t, app, 2))); diff != "" {
		t.Errorf("executors changed (-before +after):\n%s", diff)
	}
}
