//go:build linux

package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// hostsRig has three hosts with a master and a worker, the host w1 with only a worker, and their directory.
type hostsRig struct {
	*simCLI
	dir     string
	workers map[string]*testcluster.Worker // by host
}

func newHostsRig(t *testing.T, c *testcluster.Cluster) hostsRig {
	c.StartMasters(3)
	r := hostsRig{newSimCLI(t, c, c.Settled(20*time.Second)), filepath.Join(t.TempDir(), "prod"), map[string]*testcluster.Worker{}}
	spec := bundle.Spec{Operator: "olga"}
	for _, host := range []string{"m1", "m2", "m3", "w1"} {
		r.workers[host] = c.StartWorkerOn(host, workerd.Config{Name: "host-" + host, Cores: 4, MemoryMiB: 4096})
		spec.Hosts = append(spec.Hosts, c.Addr(host))
	}
	if _, err := bundle.Init(r.dir, spec); err != nil {
		t.Fatal(err)
	}
	c.AwaitWorkers(4, 10*time.Second)
	return r
}

func (r hostsRig) remove(host, flags string, code int, texts ...string) {
	r.t.Helper()
	r.want("cluster remove "+r.dir+" "+r.c.Addr(host)+" "+flags, code, texts...)
	dir, err := bundle.Open(r.dir)
	if err != nil {
		r.t.Fatal(err)
	}
	_, err = os.Stat(dir.BundlePath(r.c.Addr(host)))
	listed, wantListed := slices.Contains(dir.Hosts(), r.c.Addr(host)), code != 0
	if listed != wantListed || (err == nil) != wantListed {
		r.t.Errorf("%s is listed: %t, want %t; its bundle: %v", host, listed, wantListed, err)
	}
}

func (r hostsRig) wantWorker(host string, want model.WorkerState) {
	r.t.Helper()
	if got := r.c.WorkerState(r.workers[host]); got != want {
		r.t.Errorf("the worker on %s is %s, want %s", host, got, want)
	}
}

func TestSimClusterRemove_WorkerThenLeader(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		r, leader := newHostsRig(t, c), c.AwaitLeader(0)
		const warning = "the next failure of a master costs the quorum"
		if out := r.run("status", "-o", "wide"); strings.Contains(out, warning) {
			t.Errorf("three masters: got\n%s", out)
		}
		app := c.Submit(testcluster.Sleepers("service", 4))
		c.Running(app, 4, time.Minute)
		r.remove("w1", "", 0, "draining", "systemctl disable")
		r.wantWorker("w1", model.WorkerDrained)

		// The command is interrupted while a replacement starts. It knows only the leader's address.
		for _, w := range c.Workers() {
			w.SlowStarts(5 * time.Second)
		}
		r.remove(leader.Host, "--timeout 2s", cmdutil.ExitTimeout, "2 masters survive", "run this command again")
		r.remove(leader.Host, "", 0, "removing "+string(leader.ID()), "2 masters survive no more failures than 1")
		r.remove(leader.Host, "", 0)
		r.wantWorker(leader.Host, model.WorkerDrained)
		c.Running(app, 4, time.Minute)
		r.want("status -o wide", 0, "The cluster is degraded", warning+" (voters up: 2 of 2, needed: 2)")
		c.DropMaster(leader)
		c.Expect = 2
	})
}

func TestSimClusterRemove_TakesNameAndAsksOnTerminal(t *testing.T) {
	screen, terminal := openTerminal(t)
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		r := newHostsRig(t, c)
		r.want("cluster remove "+r.dir+" unknown", cmdutil.ExitUsage, "name one of "+c.Addr("m1"))
		r.s.In = terminal
		screen.WriteString("n\n")
		r.want("cluster remove "+r.dir+" host-w1", cmdutil.ExitRejected, "Remove "+c.Addr("w1")+" from prod", "nothing was changed")
		r.wantWorker("w1", model.WorkerAlive)
		r.want("cluster remove --yes "+r.dir+" host-w1", 0, "removed "+c.Addr("w1"))
		r.wantWorker("w1", model.WorkerDrained)
	})
}

func TestSimClusterRemove_DeadHostAndRefusals(t *testing.T) {
	testtier.Long(t)
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		r, leader := newHostsRig(t, c), c.AwaitLeader(0)
		dead, standby := c.Masters(leader)[0], c.Masters(leader)[1]
		r.want("worker drain --dead "+string(r.workers[dead.Host].ID()), cmdutil.ExitRejected, "is not dead")
		time.Sleep(2 * time.Second) // gossip converges
		c.PowerOff(dead.Host)
		time.Sleep(10 * time.Second)
		r.remove(standby.Host, "", cmdutil.ExitRejected, "would lose its quorum", string(dead.ID()))
		r.wantWorker(standby.Host, model.WorkerAlive)

		r.remove(dead.Host, "", 0)
		r.remove(standby.Host, "", 0)
		r.remove(leader.Host, "", cmdutil.ExitRejected, "it is the last master")
		r.wantWorker(leader.Host, model.WorkerAlive)

		other := filepath.Join(t.TempDir(), "other")
		if _, err := bundle.Init(other, bundle.Spec{Hosts: []string{"a", c.Addr("w1")}, Operator: "olga"}); err != nil {
			t.Fatal(err)
		}
		r.want("cluster remove "+other+" "+c.Addr("w1"), cmdutil.ExitUsage, "has none of the masters a")
		r.wantWorker("w1", model.WorkerAlive)
		c.DropMaster(dead)
		c.DropMaster(standby)
		c.Expect = 1
	})
}

// Autopilot drops the dead one of four masters by itself, but lets it rejoin.
func TestSimClusterRemove_MasterThatAutopilotDropped(t *testing.T) {
	testtier.Long(t)
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		r, fourth := newHostsRig(t, c), c.StartMaster(3)
		dir, err := bundle.Open(r.dir)
		if err == nil {
			_, err = dir.Add([]string{c.Addr(fourth.Host)}, true)
		}
		if err != nil {
			t.Fatal(err)
		}
		c.Expect = 4
		c.Settled(time.Minute)
		c.PowerOff(fourth.Host)
		c.Expect = 3
		c.Settled(time.Minute)
		r.remove(fourth.Host, "", 0)
		if rec, _ := c.View().Master(fourth.ID()); !rec.Removed {
			t.Error("the master may rejoin")
		}
		c.DropMaster(fourth)
	})
}
