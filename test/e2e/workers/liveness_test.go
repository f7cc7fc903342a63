//go:build e2e

package workers

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	workerKills     = 5
	replacedWithin  = 100 * time.Millisecond // from kill -9 to the committed replacement
	workerTimeout   = 8 * time.Second        // twice the default worker_failed_timeout
	starvedFor      = time.Minute
	starvedRuns     = 50 * time.Millisecond // 5% of each starvedCycle
	starvedCycle    = time.Second
	excludedWithin  = 1500 * time.Millisecond
	beforeTimeoutBy = 1500 * time.Millisecond // the last heartbeat may precede the pause by one interval
)

// replacedAfter waits until app has count live executors, none of them on worker, and returns the
// time elapsed from since.
func replacedAfter(t *testing.T, svc rpc.ClusterService, app model.JobID, after uint64, worker string, count int, since time.Time) time.Duration {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), e2e.SettleWithin)
	defer cancel()
	for {
		v, err := svc.WaitJob(ctx, api.WaitJobRequest{Job: app, After: after})
		if err != nil {
			t.Fatalf("wait for the replacement: %v", err)
		}
		if len(e2e.LiveExecutors(v)) == count && len(on(v, worker)) == 0 {
			return time.Since(since)
		}
		after = v.ChangeIndex
	}
}

// newImpatientCluster starts a cluster of one master that declares a paused worker DEAD after
// workerTimeout instead of a minute.
func newImpatientCluster(t *testing.T, s e2e.Size) *e2e.Cluster {
	t.Helper()
	s.Masters = 1
	c := e2e.NewCluster(t, s)
	old := c.Masters[0]
	old.Proc.Signal(t, syscall.SIGTERM)
	old.Proc.AwaitEnd(t, e2e.SettleWithin)
	e2e.NewReservation(t).Keep(t, old)
	old.Flags = []string{e2e.Key("scheduler.worker_unreachable_timeout", workerTimeout.String())}
	c.AwaitReady(t, c.LaunchOnSamePorts(t, old))
	for _, w := range c.Workers {
		e2e.Eventually(t, e2e.SettleWithin, w.Name+" has reconnected", func() string {
			if log, err := os.ReadFile(c.DataDir(w) + ".log"); strings.Count(string(log), "session open") < 2 {
				return fmt.Sprint("no second session; ", err)
			}
			return ""
		})
	}
	return c
}

// The broken session triggers a dial-back, and two refused ports confirm that the worker is dead.
func TestLiveness_KilledWorkerReplacedQuickly(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 4, Cores: 4})
	e := e2e.NewMonitor(t)
	app := c.Run(t, "submit", "--service", "--executors", "4", "--", "sleep", "600").WantCode(t, 0).App(t)
	var took []time.Duration
	for n := range workerKills {
		v := c.AwaitRunning(t, app, 4)
		victim := c.Workers[n%len(c.Workers)]
		if len(on(v, victim.ID)) == 0 {
			i := slices.IndexFunc(c.Workers, func(w *e2e.Node) bool { return len(on(v, w.ID)) > 0 })
			victim = c.Workers[i]
		}
		svc := rpc.ClusterClient(e.To(t, c.Leader(t)))
		since := time.Now()
		victim.Proc.Signal(t, syscall.SIGKILL)
		took = append(took, replacedAfter(t, svc, app, v.ChangeIndex, victim.ID, 4, since))
		victim.Proc.AwaitEnd(t, e2e.GoneWithin)
		back := c.Restart(t, victim)
		e2e.Eventually(t, e2e.SettleWithin, "the worker is ALIVE again", func() string {
			if w, _ := e2e.FindWorker(c.Status(t), back.ID); w.State != model.WorkerAlive {
				return string(w.State)
			}
			return ""
		})
	}
	e2e.ReportDelays(t, "kill -9 of a worker to the committed replacement", took)
	slices.Sort(took)
	if half := took[len(took)/2]; half > replacedWithin {
		testtier.Timed(t).Errorf("median replacement time %s, want at most %s: %v", half, replacedWithin, took)
	}
}

// A paused worker is excluded from placement after 1.5 s. Its kernel still accepts connections, so
// it is replaced only after worker_unreachable_timeout.
func TestLiveness_PausedWorkerTimesOut(t *testing.T) {
	testtier.Long(t)
	c := newImpatientCluster(t, e2e.Size{Workers: 2, Cores: 8})
	e := e2e.NewMonitor(t)
	svc := rpc.ClusterClient(e.To(t, c.Leader(t)))
	app := c.Run(t, "submit", "--service", "--executors", "2", "--", "sleep", "600").WantCode(t, 0).App(t)
	v := c.AwaitRunning(t, app, 2)
	victim := c.Workers[0]
	if len(on(v, victim.ID)) != 1 {
		t.Fatalf("%d executors are on %s, want the two spread", len(on(v, victim.ID)), victim.ID)
	}
	victim.Stop(t)
	stopped := time.Now()
	e2e.Steady(t, excludedWithin, "it is not DEAD", func() string {
		if w, _ := e2e.FindWorker(c.Status(t), victim.ID); w.State.Gone() {
			return string(w.State)
		}
		return ""
	})
	more := c.Run(t, "submit", "--service", "--executors", "4", "--", "sleep", "600").WantCode(t, 0).App(t)
	if got := on(c.AwaitRunning(t, more, 4), victim.ID); len(got) > 0 {
		t.Errorf("%d executors were placed on an unresponsive worker", len(got))
	}
	took := replacedAfter(t, svc, app, v.ChangeIndex, victim.ID, 2, stopped)
	t.Logf("replaced %s after the stop", took.Round(time.Millisecond))
	if took < workerTimeout-beforeTimeoutBy {
		t.Errorf("replaced after %s, want not before worker_unreachable_timeout (%s) without a heartbeat", took, workerTimeout)
	}
	victim.Cont(t)
	c.AwaitRunning(t, app, 2)
}

// The leader gets 5% of a CPU for a minute while heartbeats keep arriving.
func TestLiveness_StarvedLeaderKeepsWorkers(t *testing.T) {
	testtier.Nightly(t)
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 3})
	leader := c.Leader(t)
	app := c.Run(t, "submit", "--service", "--executors", "3", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.PIDs(c.AwaitRunning(t, app, 3))
	incarnations := func() map[model.WorkerID]uint64 {
		out := map[model.WorkerID]uint64{}
		for _, w := range c.Status(t).Workers {
			if !w.State.Gone() {
				out[w.ID] = w.Incarnation // changes if the worker was declared dead
			}
		}
		return out
	}
	workers := incarnations()
	turns := time.NewTicker(starvedCycle)
	defer turns.Stop()
	for range int(starvedFor / starvedCycle) {
		leader.Stop(t)
		rest := time.NewTimer(starvedCycle - starvedRuns)
		<-rest.C
		leader.Cont(t)
		<-turns.C
	}
	e2e.Eventually(t, e2e.SettleWithin, "every worker is ALIVE", func() string {
		for _, w := range c.Status(t).Workers {
			if w.State != model.WorkerAlive {
				return fmt.Sprintf("%s is %s: %s", w.ID, w.State, w.Reason)
			}
		}
		return ""
	})
	if diff := cmp.Diff(workers, incarnations()); diff != "" {
		t.Errorf("workers were declared dead (incarnations, -before +after):\n%s", diff)
	}
	if diff := cmp.Diff(before, e2e.PIDs(c.AwaitRunning(t, app, 3))); diff != "" {
		t.Errorf("executors have changed (-before +after):\n%s", diff)
	}
}
