//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// RequestTimeout is long enough to span a leader change.
const RequestTimeout = 20 * time.Second

// View reads the replica of one master.
func (n *Node) View() (api.ClusterView, error) { return n.viewWithin(RequestTimeout) }

func (n *Node) viewWithin(timeout time.Duration) (api.ClusterView, error) {
	var v api.ClusterView
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	resp, err := n.Of.Access.Get(ctx, n.HTTP, "/v1/cluster")
	if err != nil {
		return v, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return v, fmt.Errorf("%s returned %s", n.Name, resp.Status)
	}
	return v, json.NewDecoder(resp.Body).Decode(&v)
}

// Leader waits until a running master reports itself as the leader.
func (c *Cluster) Leader(t testing.TB) *Node {
	t.Helper()
	var leader *Node
	Eventually(t, LeaderWithin, "a leader", func() string {
		leader = nil
		var term uint64
		for _, m := range Living(c.Masters) {
			v, err := m.viewWithin(2 * time.Second) // a stalled master must not hide the leader
			if err == nil && string(v.Staleness.Leader) == m.ID && v.Staleness.Term > term {
				leader, term = m, v.Staleness.Term
			}
		}
		if leader == nil {
			return "no master leads"
		}
		return ""
	})
	return leader
}

// Standbys returns the living masters except the leader.
func (c *Cluster) Standbys(t testing.TB) []*Node {
	t.Helper()
	leader := c.Leader(t)
	var out []*Node
	for _, m := range Living(c.Masters) {
		if m != leader {
			out = append(out, m)
		}
	}
	return out
}

// SameState waits until all running masters reach the same index and compares their state hashes.
// Nothing may keep writing to the cluster.
func (c *Cluster) SameState(t testing.TB) {
	t.Helper()
	Eventually(t, SettleWithin, "all replicas at one index", func() string {
		var first api.ClusterView
		for n, m := range Living(c.Masters) {
			v, err := m.View()
			if err != nil {
				return err.Error()
			}
			if n == 0 {
				first = v
				continue
			}
			if v.Staleness.AppliedIndex != first.Staleness.AppliedIndex {
				return fmt.Sprintf("%s is at %d, %s at %d", first.Staleness.Master, first.Staleness.AppliedIndex, m.ID, v.Staleness.AppliedIndex)
			}
			if v.StateHash != first.StateHash {
				t.Fatalf("replicas differ at index %d: %s has %s, %s has %s",
					first.Staleness.AppliedIndex, first.Staleness.Master, first.StateHash, m.ID, v.StateHash)
			}
		}
		if first.StateHash == "" {
			return "no master shows its hash"
		}
		return ""
	})
}

// Describe reads one application with its executors.
func (c *Cluster) Describe(t testing.TB, app model.JobID) api.JobView {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), RequestTimeout)
	defer cancel()
	v, err := c.Client.Job(ctx, api.JobRequest{ID: string(app), Strong: true, RecordOnly: true})
	if err != nil {
		t.Fatalf("describe %s: %v", app, err)
	}
	return v
}

// Status returns the cluster's status through its client.
func (c *Cluster) Status(t testing.TB) api.ClusterView {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), RequestTimeout)
	defer cancel()
	v, err := c.Client.Status(ctx)
	if err != nil {
		t.Fatalf("status: %v", err)
	}
	return v
}

// FindWorker finds a worker in a view.
func FindWorker(v api.ClusterView, id string) (api.WorkerView, bool) {
	for _, w := range v.Workers {
		if string(w.ID) == id {
			return w, true
		}
	}
	return api.WorkerView{}, false
}

// AwaitWorker waits until some master reports the worker in the given state. Other masters may lag.
func (c *Cluster) AwaitWorker(t testing.TB, n *Node, state model.WorkerState) {
	t.Helper()
	Eventually(t, SettleWithin, fmt.Sprintf("%s is %s", n.Name, state), func() string {
		w, ok := FindWorker(c.Status(t), n.ID)
		if !ok || w.State != state {
			return "it is " + string(w.State)
		}
		return ""
	})
}

// LiveExecutors returns the non-terminal executors in ID order.
func LiveExecutors(v api.JobView) []api.ExecutorView {
	var out []api.ExecutorView
	for _, e := range v.Executors {
		if !e.Terminal {
			out = append(out, e)
		}
	}
	return out
}

// RunningExecutors returns the RUNNING executors.
func RunningExecutors(v api.JobView) []api.ExecutorView {
	var out []api.ExecutorView
	for _, e := range v.Executors {
		if e.State == model.ExecutorRunning {
			out = append(out, e)
		}
	}
	return out
}

// AwaitRunning waits until app has exactly count live executors, all running.
func (c *Cluster) AwaitRunning(t testing.TB, app model.JobID, count int) api.JobView {
	t.Helper()
	var v api.JobView
	Eventually(t, SettleWithin, fmt.Sprintf("%d running executors of %s", count, app), func() string {
		v = c.Describe(t, app)
		if r, l := len(RunningExecutors(v)), len(LiveExecutors(v)); r != count || l != count {
			return fmt.Sprintf("%d run and %d live; the application is %s: %s", r, l, v.State, v.Reason)
		}
		// An executor can register with its driver before the worker's report is committed.
		if slices.ContainsFunc(RunningExecutors(v), func(e api.ExecutorView) bool { return e.PID == 0 }) {
			return "an executor has no PID yet"
		}
		return ""
	})
	return v
}

// AwaitEnded waits for an application to terminate.
func (c *Cluster) AwaitEnded(t testing.TB, app model.JobID, within time.Duration) api.JobView {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	v, err := c.Client.WaitEnded(ctx, app)
	if err != nil {
		t.Fatalf("end of %s: %v; it is %+v", app, err, c.Describe(t, app))
	}
	return v
}

// KillAll kills every job and waits until the cluster is idle.
func (c *Cluster) KillAll(t testing.TB) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), SettleWithin)
	defer cancel()
	r, err := c.Client.Jobs(ctx, api.JobsRequest{})
	if err != nil {
		t.Fatalf("list jobs: %v", err)
	}
	for _, a := range r.Jobs {
		if err := c.Client.KillJob(ctx, a.ID, "the test is over"); err != nil {
			t.Logf("kill %s: %v", a.ID, err) // it may have ended meanwhile
		}
	}
	c.AwaitIdle(t)
}

// AwaitIdle waits until no executor process is left and the leader shows no allocated resources.
func (c *Cluster) AwaitIdle(t testing.TB) {
	t.Helper()
	took := Eventually(t, SettleWithin, "no executor process left", func() string {
		var left []FoundProc
		for _, p := range ScanProcs(c.Markers) {
			if p.App != "" && p.App != "shuffle-service" { // that one runs until its worker stops
				left = append(left, p)
			}
		}
		return ListProcs(left)
	})
	Eventually(t, SettleWithin, "nothing used on any worker", func() string {
		v, err := c.Leader(t).View()
		if err != nil {
			return err.Error()
		}
		for _, w := range v.Workers {
			if w.CoresAllocated != 0 || w.MemoryAllocatedMiB != 0 || w.Executors != 0 {
				return fmt.Sprintf("%s (%s): %d cores, %d MiB, %d executors used", w.ID, w.State, w.CoresAllocated, w.MemoryAllocatedMiB, w.Executors)
			}
		}
		return ""
	})
	if took > time.Second {
		t.Logf("the last executor process was gone after %s", took.Round(time.Millisecond))
	}
}

// Driver returns the status of a cluster-mode driver.
func (c *Cluster) Driver(t testing.TB, id string) api.JobView {
	t.Helper()
	var v api.JobView
	c.Run(t, "job", "show", id, "-o", "json").WantCode(t, 0).Decode(t, &v)
	if v.Driver == nil {
		t.Fatalf("job %s has no cluster-mode driver: %+v", id, v)
	}
	return v
}

// AwaitAttempt waits until the given attempt of a driver is running.
func (c *Cluster) AwaitAttempt(t testing.TB, id string, attempt int) api.ExecutorView {
	t.Helper()
	var found api.ExecutorView
	Eventually(t, SettleWithin, fmt.Sprintf("attempt %d of %s runs", attempt, id), func() string {
		v := c.Driver(t, id)
		for _, e := range v.Attempts {
			if int(e.ID) == attempt && e.State == model.ExecutorRunning {
				found = e
				return ""
			}
		}
		return fmt.Sprintf("it is %s with attempt %d (%s)", v.State, v.Attempt, v.Reason)
	})
	return found
}

// PIDs returns the PIDs of an application's live executors.
func PIDs(v api.JobView) map[model.ExecutorID]int {
	out := map[model.ExecutorID]int{}
	for _, e := range LiveExecutors(v) {
		out[e.ID] = e.PID
	}
	return out
}
