//go:build linux

package testcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/workerd"
	"github.com/hearthd/hearth/workerd/admin"
)

// Worker is a worker across restarts. The embedded daemon is the most recent instance.
type Worker struct {
	*workerd.Worker
	// Host is the simnet host name.
	Host string

	cfg         workerd.Config
	procs       *processes
	incarnation *incarnation
	proc        *process // nil while it is down
}

// Up reports whether the worker was started and has not been stopped or killed.
func (w *Worker) Up() bool { return w.proc != nil }

// SetSparkHomes sets the Spark installations that the worker offers from its next start.
func (w *Worker) SetSparkHomes(homes ...string) { w.cfg.Spark.Homes = homes }

// Exited reports whether the worker exited on its own.
func (w *Worker) Exited() bool { return w.proc != nil && w.proc.ended() }

// Status returns the status served at /json. It fails before the worker is ready and after it stops.
func (w *Worker) Status(ctx context.Context) (admin.Status, error) {
	control, err := w.Control()
	if err != nil {
		return admin.Status{}, err
	}
	return control.Status(ctx)
}

// Decommission asks the leader to drain the worker, as SIGPWR does.
func (w *Worker) Decommission(ctx context.Context, terms model.DrainTerms) error {
	control, err := w.Control()
	if err != nil {
		return err
	}
	return control.Decommission(ctx, terms)
}

// Runs lists the executor processes on the host, whether or not the worker knows them.
func (w *Worker) Runs() []model.ExecutorRef { return w.procs.running() }

// KillProcess sends an external SIGKILL to an executor and reports whether it was running.
func (w *Worker) KillProcess(ref model.ExecutorRef) bool { return w.procs.killExternally(ref.String()) }

// Misses returns the number of launches that failed with command not found.
func (w *Worker) Misses() int {
	w.procs.mu.Lock()
	defer w.procs.mu.Unlock()
	return w.procs.tries
}

// SlowStarts makes every later process start take d, as on an overloaded host.
func (w *Worker) SlowStarts(d time.Duration) {
	w.procs.mu.Lock()
	defer w.procs.mu.Unlock()
	w.procs.startDelay = d
}

// ReplaceCommands makes the worker run argv, such as "fail 1", instead of any command. No argv repairs it.
func (w *Worker) ReplaceCommands(argv ...string) {
	w.procs.mu.Lock()
	defer w.procs.mu.Unlock()
	w.procs.argv = argv
}

// LeaseRenewals returns how often the supervisor has received a singleton lease.
func (w *Worker) LeaseRenewals() int {
	w.procs.mu.Lock()
	defer w.procs.mu.Unlock()
	return w.procs.renewals
}

// StartWorkers starts n workers with 4 cores and 4 GiB each. It does not wait for them to register.
func (c *Cluster) StartWorkers(n int) {
	c.t.Helper()
	for range n {
		host := fmt.Sprintf("w%d", len(c.workers)+1)
		c.StartWorkerOn(host, workerd.Config{Cores: 4, MemoryMiB: 4096})
	}
}

// StartWorkerOn starts a new worker on host, which may also run a master. It fills in cfg's data
// directory, addresses and, if unset, masters.
func (c *Cluster) StartWorkerOn(host string, cfg workerd.Config) *Worker {
	c.t.Helper()
	cfg.DataDir = c.dataDir(host)
	return c.startWorkerIn(host, cfg)
}

// CloneWorker starts a worker on host with a copy of w's data directory, as on a cloned machine.
func (c *Cluster) CloneWorker(w *Worker, host string) *Worker {
	c.t.Helper()
	synctest.Wait() // let file writes finish
	cfg := w.cfg
	cfg.DataDir = c.copyDir(host, cfg.DataDir)
	return c.startWorkerIn(host, cfg)
}

// DropWorker forgets a worker that is down, so that the final checks do not restart it.
func (c *Cluster) DropWorker(w *Worker) {
	c.workers = slices.DeleteFunc(c.workers, func(other *Worker) bool { return other == w })
}

// startWorkerIn is StartWorkerOn for a cfg that has a data directory.
func (c *Cluster) startWorkerIn(host string, cfg workerd.Config) *Worker {
	c.t.Helper()
	cfg.Bind = c.Addr(host)
	cfg.GRPCPort, cfg.SerfPort, cfg.HTTPPort = workerGRPC, workerSerf, workerHTTP
	cfg.Version = "test"
	if len(cfg.Masters) == 0 {
		for i := range max(c.Expect, len(c.masters)) {
			cfg.Masters = append(cfg.Masters, fmt.Sprintf("%s:%d", c.Addr(fmt.Sprintf("m%d", i+1)), masterGRPC))
		}
	}
	w := &Worker{Host: host, cfg: cfg}
	w.procs = newProcesses(host, c.ClockRate, &c.history, programs(func() *simnet.Host { return c.Net.Host(host) }, &c.history, c.log.Named(host)))
	c.workers = append(c.workers, w)
	c.RestartWorker(w)
	return w
}

// RestartWorker restarts a worker on its data directory, powering its host on if needed.
func (c *Cluster) RestartWorker(w *Worker) {
	c.t.Helper()
	if w.Up() {
		c.t.Fatalf("start worker: %s runs", w.Host)
	}
	c.powerOn(w.Host)
	host := c.Net.Restart(c.Net.Host(w.Host).Name())
	w.incarnation = &incarnation{ps: w.procs}
	deps := workerd.Deps{
		Logger: c.log.Named(w.Host), ExecutorExe: []string{executorProgram}, Network: host, Runner: w.incarnation.open, NoOutput: true,
		SinceBoot: w.procs.sinceBoot, Environ: c.Environ, Disk: func() error { return c.disks.access(w.Host) },
	}
	if c.TuneWorker != nil {
		c.TuneWorker(w.Host, &deps)
	}
	var err error
	if w.Worker, err = workerd.New(w.cfg, deps); err != nil {
		c.t.Fatalf("start worker %s: %v", w.Host, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	current := w.Worker
	w.proc = begin(w.Host, cancel, func() error { return current.Run(ctx) })
}

// Worker returns worker i, counted from 0.
func (c *Cluster) Worker(i int) *Worker { return c.workers[i] }

// Workers returns the running workers.
func (c *Cluster) Workers() []*Worker {
	var out []*Worker
	for _, w := range c.workers {
		if w.Up() {
			out = append(out, w)
		}
	}
	return out
}

// StopWorker simulates SIGTERM and waits for the worker to exit.
func (c *Cluster) StopWorker(w *Worker) {
	c.t.Helper()
	p := w.proc
	w.proc = nil
	p.cancel()
	if err := p.join(c.t); err != nil && !errors.Is(err, context.Canceled) { // it was still starting
		c.t.Errorf("stop worker %s: %v", w.Host, err)
	}
}

// HandOver simulates `hearth worker stop --keep-executors` and waits for the worker to exit. Its executors
// keep running for window.
func (c *Cluster) HandOver(w *Worker, window time.Duration) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	control, err := w.Control()
	if err == nil {
		err = control.HandOver(ctx, admin.Handover{Window: window}, false)
	}
	if err != nil {
		c.t.Fatalf("hand over worker %s: %v", w.Host, err)
	}
	p := w.proc
	w.proc = nil
	if err := p.join(c.t); err != nil {
		c.t.Errorf("hand over worker %s: %v", w.Host, err)
	}
}

// KillWorker simulates SIGKILL. The worker's executors die with it.
func (c *Cluster) KillWorker(w *Worker) {
	c.t.Helper()
	synctest.Wait() // let file writes finish
	w.cfg.DataDir = c.copyDir(w.Host, w.cfg.DataDir)
	c.Net.Crash(w.Host)
	w.incarnation.end()
	c.abandon(w.proc)
	w.proc = nil
}
