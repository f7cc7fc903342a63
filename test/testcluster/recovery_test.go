//go:build linux

package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/masterd/recovery"
	"github.com/hearthd/hearth/masterd/summary"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/transport"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
)

// startService starts three masters, two workers and an application with three executors.
func startService(c *testcluster.Cluster) (model.JobID, []model.ExecutorRef) {
	c.StartMasters(3)
	c.StartWorkers(2)
	c.Settled(20 * time.Second)
	app := c.Submit(testcluster.Sleepers("service", 3))
	refs := c.Running(app, 3, time.Minute)
	c.Agree()
	return app, refs
}

// wantSurvivors checks, after every timeout has passed, that exactly these executors run.
func wantSurvivors(t *testing.T, c *testcluster.Cluster, app model.JobID, refs []model.ExecutorRef) {
	t.Helper()
	time.Sleep(75 * time.Second)
	if now := c.Running(app, len(refs), time.Second); !slices.Equal(now, refs) {
		t.Errorf("executors are %v, were %v", now, refs)
	}
}

func save(t *testing.T, c *testcluster.Cluster, stale bool, via ...*testcluster.Master) []byte {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	snapshot, err := c.Client(via...).SaveSnapshot(ctx, stale)
	if err != nil {
		t.Fatal(err)
	}
	return snapshot
}

func restore(c *testcluster.Cluster, snapshot []byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return c.Client().RestoreSnapshot(ctx, snapshot)
}

func TestSimRestore_RollsBackRunningCluster(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		app, refs := startService(c)
		standby := c.Masters(c.AwaitLeader(time.Second))[0]
		snapshot := save(t, c, false, standby)
		later := c.Submit(testcluster.Sleepers("later", 2))
		c.Running(later, 2, time.Minute)
		c.ForgetSubmission("later")

		corrupt := slices.Clone(snapshot)
		corrupt[c.Rand.Intn(len(corrupt))] ^= 1
		if err := restore(c, corrupt); !errors.Is(err, model.ErrInvalid) || c.IsRunning(later, 2) != nil {
			t.Fatalf("corrupt snapshot: got %v, want ErrInvalid and no change", err)
		}

		c.KillMaster(standby) // it must catch up when it returns
		if err := restore(c, snapshot); err != nil {
			t.Fatal(err)
		}
		wantSurvivors(t, c, app, refs)
		if _, ok := c.View().Job(later); ok {
			t.Errorf("%s still exists", later)
		}
		c.Running(c.Submit(testcluster.Sleepers("after", 5)), 5, time.Minute) // needs the cores of later
	})
}

func TestSimRestore_NewClusterTakesOverWorkers(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		app, refs := startService(c)
		driver := c.StartDriver("driver", 1)
		c.Running(driver.App(), 1, time.Minute)
		snapshot := save(t, c, false)
		lost := c.Masters()
		for _, m := range lost {
			c.KillMaster(m)
			c.WipeMaster(m)
		}
		time.Sleep(time.Duration(c.Rand.Int63n(int64(90 * time.Second))))
		c.StartMasters(3)
		c.Settled(time.Minute)
		time.Sleep(10 * time.Second) // the driver and the workers reach the empty cluster
		if err := restore(c, snapshot); err != nil {
			t.Fatal(err)
		}
		wantSurvivors(t, c, app, refs)
		c.Do(driver, time.Minute, "true")

		// Only gossip can detect this quickly, so the workers have also joined the new pool.
		c.PowerOff("w1")
		c.Until("w1 is dead", 20*time.Second, func() error {
			if state := c.WorkerState(c.Worker(0)); state != model.WorkerDead {
				return fmt.Errorf("it is %s", state)
			}
			return nil
		})
	})
}

// The leader installs the snapshot before its standbys, so it can be deposed with a state of its own.
// It must then not acknowledge the next leader's entries, which its snapshot seems to cover.
func TestSimRestore_Interrupted(t *testing.T) {
	testtier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		app, refs := startService(c)
		snapshot, leader := save(t, c, false), c.AwaitLeader(time.Second)
		before, cl := leader.View().Index(), c.Client()
		ctx, interrupt := context.WithCancel(context.Background())
		done := make(chan error, 1)
		go func() { done <- cl.RestoreSnapshot(ctx, snapshot) }()
		for leader.View().Index() < before+1000 && len(done) == 0 {
			time.Sleep(10 * time.Microsecond)
		}
		c.Net.Isolate(leader.Host)
		interrupt()
		if err := <-done; !errors.Is(err, model.ErrOutcomeUnknown) {
			t.Errorf("interrupted restore: got %v, want ErrOutcomeUnknown", err)
		}
		time.Sleep(5 * time.Second)
		c.Net.Heal()
		if next := c.AwaitLeader(time.Minute); next.View().Index() < before+1000 { // no standby had received it
			if err := c.AwaitExit(leader); !errors.Is(err, transport.ErrUncommittedSnapshot) {
				t.Errorf("the old leader exited with %v, want ErrUncommittedSnapshot", err)
			}
		}
		if err := restore(c, snapshot); err != nil {
			t.Fatal(err)
		}
		wantSurvivors(t, c, app, refs)
	})
}

// loseQuorum kills all masters and recovers one, which it restarts. It returns the others.
func loseQuorum(t *testing.T, c *testcluster.Cluster) (survivor *testcluster.Master, lost []*testcluster.Master) {
	t.Helper()
	survivor = c.Master(c.Rand.Intn(3))
	lost = c.Masters(survivor)
	for _, m := range lost {
		c.KillMaster(m)
	}
	time.Sleep(5*time.Second + time.Duration(c.Rand.Int63n(int64(90*time.Second))))
	if state, err := summary.Inspect(save(t, c, true, survivor)); err != nil || state.ActiveApps != 1 {
		t.Errorf("snapshot without a quorum: got %+v, %v", state, err)
	}
	c.StopMaster(survivor)
	report, err := recovery.Recover(survivor.DataDir(), time.Now())
	if err != nil || report.NewEpoch != 2 || len(report.Removed) != 2 {
		t.Fatalf("recover: got %+v, %v", report, err)
	}
	c.RestartMaster(survivor)
	c.AwaitLeader(10 * time.Second)
	return survivor, lost
}

func TestSimRecover_KeepsExecutorsAndGrows(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		app, refs := startService(c)
		survivor, lost := loseQuorum(t, c)
		wantSurvivors(t, c, app, refs)
		for _, m := range lost {
			c.WipeMaster(m)
			c.RestartMaster(m)
		}
		// Not only on the leader: hashicorp/raft denies its vote to a master that it knows as a non-voter.
		c.Until("three voters", time.Minute, func() error {
			for _, m := range c.Masters() {
				if got := voters(t, m); len(got) != 3 {
					return fmt.Errorf("%s has the voters %v", m.Host, got)
				}
			}
			return nil
		})
		c.KillMaster(survivor)
		c.Running(c.Submit(testcluster.Sleepers("after", 1)), 1, time.Minute)
	})
}

// The two old masters are a majority of their configuration.
func TestSimRecover_FencesOldMasters(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		app, refs := startService(c)
		_, lost := loseQuorum(t, c)
		for _, m := range lost {
			c.RestartMaster(m)
		}
		// Check fails if the old masters acknowledge this, because the new cluster would lack it.
		_, _ = c.TrySubmit(c.Client(lost...), testcluster.Sleepers("stale", 1), 20*time.Second)
		wantFenced(t, c, lost)
		wantSurvivors(t, c, app, refs)
	})
}

// The old masters' Raft configuration has only the survivor's previous address.
func TestSimRecover_FencesOldMastersAfterMove(t *testing.T) {
	testtier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		app, refs := startService(c)
		survivor, lost := loseQuorum(t, c)
		c.StopMaster(survivor)
		c.StartMasterOn(c.WipeMaster(survivor))
		c.Expect = 4
		c.AwaitLeader(10 * time.Second)
		for _, m := range lost {
			c.RestartMaster(m)
		}
		wantFenced(t, c, lost)
		wantSurvivors(t, c, app, refs)
	})
}

func wantFenced(t *testing.T, c *testcluster.Cluster, old []*testcluster.Master) {
	t.Helper()
	for _, m := range old {
		if err := c.AwaitExit(m); !errors.Is(err, model.ErrStaleEpoch) {
			t.Errorf("%s exited with %v, want ErrStaleEpoch", m.Host, err)
		}
		c.WipeMaster(m)
		c.RestartMaster(m)
	}
}

// Clients and workers have seen indexes and IDs that the survivor has not.
func TestSimRecover_SurvivorHadFallenBehind(t *testing.T) {
	testtier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		app, refs := startService(c)
		survivor := c.Masters(c.AwaitLeader(time.Second))[0]
		c.KillMaster(survivor)
		c.Worker(0).KillProcess(c.OnWorker(c.Worker(0))[0]) // its replacement uses the next executor ID
		time.Sleep(10 * time.Second)
		used := slices.MaxFunc(c.Running(app, 3, time.Minute), model.ExecutorRef.Compare)
		cl := c.Client()
		if _, err := c.TrySubmit(cl, testcluster.Sleepers("lost", 1), time.Minute); err != nil {
			t.Fatal(err)
		}
		c.ForgetSubmission("lost")
		for _, m := range c.Masters() {
			c.KillMaster(m)
			c.WipeMaster(m)
		}
		if _, err := recovery.Recover(survivor.DataDir(), time.Now()); err != nil {
			t.Fatal(err)
		}
		c.RestartMaster(survivor)
		if _, err := c.TrySubmit(cl, testcluster.Sleepers("after", 1), time.Minute); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		now := c.Running(app, 3, time.Second)
		if newest := slices.MaxFunc(now, model.ExecutorRef.Compare); newest.Executor <= used.Executor {
			t.Errorf("executors are %v, were %v; %s was used before the recovery", now, refs, used)
		}
	})
}
