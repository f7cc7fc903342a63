//go:build linux

package testcluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// Until polls ok in virtual time until it returns nil, and returns the elapsed time. After limit it
// fails the test with the last error.
func (c *Cluster) Until(what string, limit time.Duration, ok func() error) time.Duration {
	c.t.Helper()
	began := time.Now()
	for {
		err := ok()
		if err == nil {
			return time.Since(began)
		}
		if time.Since(began) > limit {
			c.t.Fatalf("not within %s: %s: %v", limit, what, err)
		}
		time.Sleep(poll)
	}
}

// Leader returns the current leader, ignoring except. If two masters briefly claim leadership, the
// higher term wins.
func (c *Cluster) Leader(except ...*Master) (*Master, error) {
	var leader *Master
	var highest uint64
	for _, m := range c.Masters(except...) {
		if term, leads := m.Leading(); leads && term >= highest {
			leader, highest = m, term
		}
	}
	if leader == nil {
		return nil, errors.New("no leader")
	}
	return leader, nil
}

// AwaitLeader waits for a leader that is not in except.
func (c *Cluster) AwaitLeader(limit time.Duration, except ...*Master) *Master {
	c.t.Helper()
	var leader *Master
	c.Until("a leader", limit, func() (err error) {
		leader, err = c.Leader(except...)
		return err
	})
	return leader
}

// Settled waits until all running masters belong to one cluster with Expect members and follow one
// leader, which it returns. A restarted master refuses a transfer until it has heard from the leader.
func (c *Cluster) Settled(limit time.Duration) *Master {
	c.t.Helper()
	var leader *Master
	c.Until("one cluster with a leader", limit, func() (err error) {
		leader, err = c.settled()
		return err
	})
	return leader
}

func (c *Cluster) settled() (*Master, error) {
	leader, err := c.Leader()
	if err != nil {
		return nil, err
	}
	for _, m := range c.Masters() {
		if m.Cluster() != leader.Cluster() {
			return nil, fmt.Errorf("%s belongs to %s", m.Host, m.Cluster())
		}
		if id, _ := m.Node.Leader(); id != leader.ID() {
			return nil, fmt.Errorf("%s follows %q instead of %s", m.Host, id, leader.Host)
		}
	}
	servers, err := leader.Servers()
	if err == nil && len(servers) != c.Expect {
		err = fmt.Errorf("%d servers, want %d", len(servers), c.Expect)
	}
	return leader, err
}

// Agree waits until all running masters have the same index and state hash.
func (c *Cluster) Agree() {
	c.t.Helper()
	c.Until("equal state hashes", 30*time.Second, c.agreed)
}

func (c *Cluster) agreed() error {
	all := c.Masters()
	if len(all) == 0 {
		return nil
	}
	index, hash := all[0].StateHash()
	for _, m := range all[1:] {
		if i, h := m.StateHash(); i != index || h != hash {
			return fmt.Errorf("%s is at %d %s, %s at %d %s", all[0].Host, index, hash, m.Host, i, h)
		}
	}
	return nil
}

// View returns the leader's state, or the most recent replica if there is no leader.
func (c *Cluster) View() *fsm.View {
	if leader, err := c.Leader(); err == nil {
		return leader.View()
	}
	var newest *fsm.View
	for _, m := range c.Masters() {
		if v := m.View(); newest == nil || v.Index() > newest.Index() {
			newest = v
		}
	}
	if newest == nil {
		c.t.Fatal("View called while all masters are down")
	}
	return newest
}

// AwaitWorkers waits until n workers are ALIVE.
func (c *Cluster) AwaitWorkers(n int, limit time.Duration) time.Duration {
	c.t.Helper()
	return c.Until(fmt.Sprintf("%d workers are ALIVE", n), limit, func() error {
		alive, others := 0, ""
		c.View().Workers(func(w *model.Worker) bool {
			if w.State == model.WorkerAlive {
				alive++
			} else {
				others += fmt.Sprintf(" %s %s (%s)", w.ID, w.State, w.StateReason)
			}
			return true
		})
		if alive != n {
			return fmt.Errorf("%d are;%s", alive, others)
		}
		return nil
	})
}

// WorkerState returns a worker's replicated state, or "" if it is not registered.
func (c *Cluster) WorkerState(w *Worker) model.WorkerState {
	if rec, ok := c.View().Worker(w.ID()); ok {
		return rec.State
	}
	return ""
}

// Running waits until app has exactly n non-terminal executors, all RUNNING, and returns them in ID
// order.
func (c *Cluster) Running(app model.JobID, n int, limit time.Duration) []model.ExecutorRef {
	c.t.Helper()
	c.Until(fmt.Sprintf("%d executors of %s are RUNNING", n, app), limit, func() error { return c.IsRunning(app, n) })
	var refs []model.ExecutorRef
	c.View().Executors(app, func(e *model.Executor) bool {
		refs = append(refs, e.Ref())
		return true
	})
	return refs
}

// IsRunning checks the condition of Running once.
func (c *Cluster) IsRunning(app model.JobID, n int) error {
	running := 0
	var others []string
	c.View().Executors(app, func(e *model.Executor) bool {
		if e.State == model.ExecutorRunning {
			running++
		} else {
			others = append(others, fmt.Sprintf("%s is %s", e.Ref(), e.State))
		}
		return true
	})
	if running != n || len(others) > 0 {
		return fmt.Errorf("%d run, %v", running, others)
	}
	return nil
}

// Attached returns an error unless every running worker reports a session in the leader's term. The
// session may be proxied by a standby.
func (c *Cluster) Attached() error {
	leader, err := c.Leader()
	if err != nil {
		return err
	}
	for _, w := range c.Workers() {
		status, err := w.Status(context.Background())
		if err != nil {
			return fmt.Errorf("%s: %w", w.Host, err)
		}
		if term, _ := leader.LeaderState(); status.Leader == "" || status.Term != term {
			return fmt.Errorf("%s has a session with %q in term %d, want term %d", w.Host, status.Leader, status.Term, term)
		}
	}
	return nil
}

// OnWorker lists the non-terminal executors on w according to the replicated state.
func (c *Cluster) OnWorker(w *Worker) []model.ExecutorRef {
	var refs []model.ExecutorRef
	c.View().WorkerExecutors(w.ID(), func(e *model.Executor) bool {
		refs = append(refs, e.Ref())
		return true
	})
	return refs
}

// Transfer transfers leadership and returns the new leader.
func (c *Cluster) Transfer(limit time.Duration) *Master {
	c.t.Helper()
	leader := c.AwaitLeader(limit)
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if err := leader.Transfer(ctx, ""); err != nil {
		c.t.Fatalf("transfer leadership from %s: %v", leader.Host, err)
	}
	return c.AwaitLeader(limit, leader)
}
