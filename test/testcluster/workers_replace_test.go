//go:build linux

package testcluster_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// resumeLimit is the documented time from a restore or a rebuild until work runs again.
const resumeLimit = 30 * time.Second

var driverPolicies = map[string]model.DisconnectPolicy{"supervised": "", "singleton": model.DisconnectSingleton}

// rebuildRig has one master, and three workers with one driver each. The drivers ignore SIGTERM.
type rebuildRig struct {
	*testcluster.Cluster
	t       *testing.T
	connect func() *client.Client
	drivers []model.JobID
}

// newRebuildRig uses TLS if secure is set. Then the hosts w1 and w1b have the same certificate name.
func newRebuildRig(t *testing.T, c *testcluster.Cluster, secure bool, policy model.DisconnectPolicy) *rebuildRig {
	r := &rebuildRig{Cluster: c, t: t, connect: func() *client.Client { return c.ClientAs("olga", "client") }}
	if secure {
		r.useTLS()
	}
	c.StartMasters(1)
	c.Settled(20 * time.Second)
	c.StartWorkers(3)
	c.AwaitWorkers(3, 10*time.Second)
	for range 3 {
		reply, err := r.connect().SubmitJob(r.context(), driverSpec(true, policy, "deaf"))
		r.check(err)
		awaitDriver(c, reply.Job, driverstate.Running, 1, 20*time.Second)
		r.drivers = append(r.drivers, reply.Job)
	}
	time.Sleep(2 * time.Second) // gossip converges
	return r
}

func (r *rebuildRig) useTLS() {
	ca := testca.New(r.t)
	r.Tune = func(host string, _ *masterd.Config, deps *masterd.Deps) {
		src := ca.Source(r.t, tlsconf.RoleMaster, host, r.Addr(host))
		deps.ServerTLS, deps.ClientTLS = src.Server(), src.Client()
	}
	r.TuneWorker = func(host string, deps *workerd.Deps) {
		src := ca.Source(r.t, tlsconf.RoleWorker, strings.TrimSuffix(host, "b"), r.Addr(host))
		deps.ServerTLS, deps.ClientTLS = src.Server(), src.Client()
	}
	r.connect = func() *client.Client {
		cl, err := client.New(client.Config{
			Masters: []string{r.Master(0).GRPCAddr()}, Dialer: r.Net.Host("client").Dial,
			TLS: ca.Source(r.t, tlsconf.RoleClient, "olga").Client(),
		})
		r.check(err)
		r.t.Cleanup(func() { cl.Close() })
		return cl
	}
}

func (r *rebuildRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rebuildRig) context() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	r.t.Cleanup(cancel)
	return ctx
}

// rebuild starts a worker with an empty disk on each host, after suffix is added to its name.
func (r *rebuildRig) rebuild(old []*testcluster.Worker, suffix string) {
	for _, w := range old {
		r.StartWorkerOn(w.Host+suffix, workerd.Config{Cores: 4, MemoryMiB: 4096})
	}
}

// restoreAfter destroys the master, calls meanwhile, and restores a snapshot into a new master.
func (r *rebuildRig) restoreAfter(meanwhile func()) {
	snapshot, err := r.connect().SaveSnapshot(r.context(), false)
	r.check(err)
	r.PowerOff("m1")
	r.WipeMaster(r.Master(0))
	meanwhile()
	r.RestartMaster(r.Master(0))
	r.Settled(20 * time.Second)
	time.Sleep(5 * time.Second) // new workers register with the empty cluster
	r.check(r.connect().RestoreSnapshot(r.context(), snapshot))
}

func (r *rebuildRig) powerOff(workers []*testcluster.Worker) {
	for _, w := range workers {
		r.PowerOff(w.Host)
	}
}

// wantResumed checks that every driver runs on a worker that is up, and never ran twice.
func (r *rebuildRig) wantResumed() {
	r.t.Helper()
	took := r.Until("all drivers run", resumeLimit, func() error {
		var running []model.ExecutorRef
		for _, w := range r.Workers() {
			running = append(running, w.Runs()...)
		}
		for _, id := range r.drivers {
			if d, _ := r.View().Job(id); !slices.Contains(running, d.Ref()) {
				return errors.New(string(id) + " has no process, and is " + string(driverstate.Of(d)))
			}
		}
		return nil
	})
	r.t.Logf("work resumed after %s", took)
	r.wantNoOverlap()
}

func (r *rebuildRig) wantNoOverlap() {
	r.t.Helper()
	for _, id := range r.drivers {
		if n := r.PeakProcesses(id); n != 1 {
			r.t.Errorf("%d attempts of %s ran together", n, id)
		}
	}
}

func TestSimRebuild_WorkResumes(t *testing.T) {
	testtier.Long(t)
	for name, tc := range map[string]struct {
		hosts           int
		secure, restore bool
		suffix          string
		policy          model.DisconnectPolicy
	}{
		"restore":                 {hosts: 3, secure: true, restore: true},
		"restore, singletons":     {hosts: 3, secure: true, restore: true, policy: model.DisconnectSingleton},
		"restore, new addresses":  {hosts: 3, secure: true, restore: true, suffix: "b"},
		"restore, no certificate": {hosts: 3, restore: true},
		"all workers":             {hosts: 3, secure: true},
		"one worker":              {hosts: 1, secure: true},
		"one worker, new address": {hosts: 1, secure: true, suffix: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				r := newRebuildRig(t, c, tc.secure, tc.policy)
				old := c.Workers()[:tc.hosts]
				rebuild := func() {
					r.powerOff(old)
					r.rebuild(old, tc.suffix)
				}
				if tc.restore {
					r.restoreAfter(rebuild)
				} else {
					rebuild()
				}
				r.wantResumed()
				c.AwaitWorkers(3, 5*time.Second)
			})
		})
	}
}

// Copies of the workers' certificates are in use, but the workers themselves have survived.
func TestSimRebuild_SurvivorsKeepTheirWork(t *testing.T) {
	testtier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		r := newRebuildRig(t, c, true, "")
		old := c.Workers()
		r.restoreAfter(func() { r.rebuild(old, "b") })
		time.Sleep(75 * time.Second)
		for _, id := range r.drivers {
			awaitDriver(c, id, driverstate.Running, 1, 0)
		}
		r.wantNoOverlap()
		for _, w := range c.Workers()[len(old):] {
			c.StopWorker(w)
		}
	})
}

func TestSimRebuild_PartitionedWorkerDoesNotOverlap(t *testing.T) {
	testtier.Long(t)
	for name, policy := range driverPolicies {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				r := newRebuildRig(t, c, true, policy)
				old := c.Workers()
				r.rebuild(old, "b")
				for _, w := range old {
					c.Net.Isolate(w.Host)
				}
				for _, id := range r.drivers {
					awaitDriver(c, id, driverstate.Running, 2, resumeLimit)
				}
				r.wantNoOverlap()
				r.powerOff(old)
			})
		})
	}
}

func (r *rebuildRig) declareDead(workers ...*testcluster.Worker) error {
	req := api.DrainRequest{Dead: true}
	for _, w := range workers {
		req.Workers.IDs = append(req.Workers.IDs, string(w.ID()))
	}
	_, err := r.connect().DrainWorkers(r.context(), req)
	return err
}

// The workers are only cut off. Three together are a mass failure, for which the leader waits a minute.
func TestSimDeclareDead_ReplacesWorkWithoutOverlap(t *testing.T) {
	testtier.Long(t)
	for name, policy := range driverPolicies {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				r := newRebuildRig(t, c, false, policy)
				old := c.Workers()
				r.rebuild(old, "b")
				for _, w := range old {
					c.Net.Isolate(w.Host)
				}
				r.check(r.declareDead(old...))
				for _, id := range r.drivers {
					awaitDriver(c, id, driverstate.Running, 2, 10*time.Second)
				}
				r.wantNoOverlap()
				audited := slices.ContainsFunc(c.View().Audit(100), func(l model.AuditLine) bool {
					return l.Action == "declare worker dead" && l.Principal == "olga" && l.Object == string(old[0].ID())
				})
				if !audited {
					t.Errorf("the audit log does not name the operator: %+v", c.View().Audit(100))
				}
				r.check(r.declareDead(old...)) // a repetition
			})
		})
	}
}

func TestSimDeclareDead_RefusesLiveWorker(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		r := newRebuildRig(t, c, false, "")
		w := c.Worker(0)
		if err := r.declareDead(w); !errors.Is(err, model.ErrRejected) || !strings.Contains(err.Error(), "it responds") {
			t.Errorf("got %v, want a refusal", err)
		}
		if state := c.WorkerState(w); state != model.WorkerAlive {
			t.Errorf("the worker is %s, want ALIVE", state)
		}
	})
}
