//go:build linux

package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// Runs worker sessions through a faulty relay while workers and the master restart. Each worker
// counts as one fault schedule. Workers share a cluster because starting one is expensive.
func TestSimSessions_MessageFaults(t *testing.T) {
	const perCluster = 20
	first, seeds := testcluster.Seeds(t, 5)
	for seed := range seeds * testtier.Size(1, 3) {
		t.Run(fmt.Sprintf("seed %d", first+seed), func(t *testing.T) {
			testcluster.RunSeed(t, int64(first+seed), func(t *testing.T, c *testcluster.Cluster) { sessionFaults(t, c, perCluster) })
		})
	}
}

func sessionFaults(t *testing.T, c *testcluster.Cluster, workers int) {
	const (
		storm = 20 * time.Second
		// The last fault can hit a handshake whose timeout the storm has raised to 25 s (see retry.Slack).
		// The worker then spends 4 s dialing the partitioned master, if a redirect has named it.
		recovery = 30 * time.Second
	)
	c.StartMasters(1)
	c.Settled(20 * time.Second)
	relay := c.StartRelay("relay", 0)
	for i := range workers {
		host := "w" + strconv.Itoa(i+1)
		c.Net.Partition(c.Master(0).Host, host) // force traffic through the relay
		c.StartWorkerOn(host, workerd.Config{Cores: 2, MemoryMiB: 512, Masters: []string{relay.Addr}})
	}
	c.Submit(testcluster.Sleepers("ground", workers))
	load := c.StartLoad(2)
	for began := time.Now(); time.Since(began) < storm; time.Sleep(500 * time.Millisecond) {
		w := c.Worker(c.Rand.Intn(workers))
		switch c.Rand.Intn(6) {
		case 0, 1:
			if w.Up() {
				c.KillWorker(w)
			}
		case 2:
			if m := c.Master(0); m.Up() && c.Rand.Intn(5) == 0 {
				c.KillMaster(m)
				time.Sleep(time.Duration(c.Rand.Int63n(int64(time.Second))))
				c.RestartMaster(m)
			}
		default:
			if !w.Up() {
				c.RestartWorker(w)
			}
		}
	}
	load.Stop()
	relay.DisableFaults()
	for i := range workers {
		if w := c.Worker(i); !w.Up() {
			c.RestartWorker(w)
		}
	}
	// Faults can hit any number of handshakes in a row, so the deadline counts from the last one.
	connected := func() error {
		for _, w := range c.Workers() {
			if status, err := w.Status(context.Background()); err != nil || status.Leader == "" {
				return errors.Join(fmt.Errorf("%s has none", w.Host), err)
			}
		}
		return nil
	}
	c.Until("every worker has a session", recovery, connected)
	time.Sleep(storm)
	c.Until("every worker has a session after the last late message", recovery, connected)
}

// sessions waits until n workers and one driver have a session with a leader.
func sessions(c *testcluster.Cluster, n int, limit time.Duration) time.Duration {
	return c.Until("every session is open", limit, func() error {
		leader, err := c.Leader()
		if err != nil {
			return err
		}
		if w, d := leader.Sessions(); w != n || d != 1 {
			return fmt.Errorf("%d workers and %d drivers have one", w, d)
		}
		return nil
	})
}

// Workers and drivers wait on the standbys for the new leader instead of backing off.
func TestSimSessions_ReconnectQuicklyAfterFailover(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		const workers = 6
		c.StartMasters(3)
		c.StartWorkers(workers)
		c.Settled(20 * time.Second)
		c.AwaitWorkers(workers, 10*time.Second)
		d := c.StartDriver("driver", 3)
		for range 4 {
			leader := c.Settled(20 * time.Second)
			sessions(c, workers, 20*time.Second)
			time.Sleep(2*time.Second + time.Duration(c.Rand.Int63n(int64(time.Second))))
			c.KillMaster(leader)
			took := sessions(c, workers, 20*time.Second)
			t.Logf("all sessions were open again %s after the death of %s", took, leader.Host)
			if took > 100*time.Millisecond {
				t.Errorf("the sessions took %s, want at most 100 ms", took)
			}
			c.RestartMaster(leader)
		}
		if r := c.Do(d, 10*time.Second, "true"); r.ExitCode != 0 {
			t.Errorf("a task ended with %+v", r)
		}
	})
}
