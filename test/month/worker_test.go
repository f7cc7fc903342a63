//go:build month && linux

package month

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/diskspace"
	"github.com/hearthd/hearth/workerd/fetch"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/purge"
	"github.com/hearthd/hearth/workerd/python"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/state"
	"github.com/hearthd/hearth/workerd/usertmp"
	"github.com/hearthd/hearth/workerd/workdir"
)

// worker connects a worker's real components, as the agent in package workerd does.
type worker struct {
	simulated
	*simulation
	id        model.WorkerID
	changes   *watch.ExecutorWatch
	unwatch   func()
	processes map[model.ExecutorRef]*process // running ones

	table    *reconcile.Table
	reports  *reconcile.Reports
	dir      *workdir.Dir
	launcher *launcher.Launcher
	cache    *fetch.Cache
	cleaner  *diskspace.Cleaner
	clean    chan model.JobID
}

// addWorker starts a worker on a machine that the cluster has never seen.
func (s *simulation) addWorker(cores int) *worker {
	s.hosts++
	host, log, defaults := fmt.Sprintf("host-%04d", s.hosts), hclog.NewNullLogger(), config.DefaultWorker().Worker
	w := &worker{
		simulation: s, id: model.WorkerID("worker-" + host), processes: map[model.ExecutorRef]*process{},
		reports: reconcile.NewReports(1), clean: make(chan model.JobID),
	}
	var err error
	w.dir, err = workdir.Open(filepath.Join(s.dir, host))
	must(s.t, err)
	w.cache, err = fetch.Open(filepath.Join(w.dir.Path(), workdir.ArtifactsDir), defaults.ArtifactCacheMiB<<20, log)
	must(s.t, err)
	w.table = reconcile.NewTable(log, w, w.reports)
	w.launcher = &launcher.Launcher{Worker: w.id, Dir: w.dir}
	temps, envs := usertmp.New(w.dir), python.NewCache(log, w.dir, 0, w.InUse)
	w.cleaner = diskspace.NewCleaner(diskspace.Config{
		Log: log, Dir: w.dir, Temps: temps, Python: envs, Purger: purge.New(w.dir, nil, temps, envs),
		Apps: w, Finished: w.clean, Budget: defaults.WorkBudgetMiB << 20,
	})
	w.changes, w.unwatch = s.master.hub.WatchWorker(w.id)
	s.workers[w.id] = w
	s.master.commit(command.RegisterWorker(wire.WorkerHello{Worker: w.id, Incarnation: 1, Offer: model.Offer{
		Hostname: host, GRPCAddr: host + ":7073", Cores: cores, MemoryMiB: int64(cores) * 4096,
		Labels: model.WithCapability(nil, model.CapabilitySecrets),
	}}))
	return w
}

func (w *worker) close() {
	w.unwatch()
	w.cache.Close()
	must(w.t, w.dir.Close())
}

// drain makes the worker leave once its processes have moved or finished.
func (w *worker) drain() {
	w.master.call(w.team.operator, command.DrainWorkers([]model.WorkerID{w.id}, model.DrainTerms{Reason: "retired"}))
}

// losePower does what the leader does when a machine stops responding.
func (w *worker) losePower() {
	for _, p := range w.processes {
		w.promises.used(p)
	}
	dead := &replogv1.MarkWorker{
		Id: string(w.id), Incarnation: 1, ReportSeq: w.reports.Seq(), State: string(model.WorkerDead), Reason: "no heartbeat",
	}
	w.master.commit(&replogv1.Command{Principal: "master", Kind: &replogv1.Command_MarkWorker{MarkWorker: dead}})
	w.remove(w)
}

// sync starts and stops processes to match the state, and reports the results.
func (w *worker) sync() {
	changed, _ := w.changes.Drain(nil)
	for _, ref := range changed {
		e, ok := w.master.View().Executor(ref)
		switch {
		case !ok:
		case e.State == model.ExecutorPlaced:
			w.launch(e)
		case e.State == model.ExecutorKilling:
			w.table.Kill(&wire.KillRequest{Ref: ref, Reason: e.Reason})
			w.exit(ref, exitOnSIGTERM)
		case e.State == model.ExecutorDecommissioning:
			w.exit(ref, 0)
		}
	}
	w.report()
	if record, _ := w.master.View().Worker(w.id); record.State == model.WorkerDrained {
		w.master.commit(command.LeaveWorker(w.id, 1, "retired"))
		w.remove(w)
	}
}

func (w *worker) report() {
	report, _ := w.reports.Peek(time.Now())
	if report == nil {
		return
	}
	w.reports.Sent(report, time.Now())
	w.master.commit(command.ReportExecutors(w.id, *report))
	for _, ref := range w.reports.Ack(report.Seq) {
		w.table.Acknowledged(ref)
	}
}

// cleanUp archives the output of running processes, and lets the cleaner make one pass.
func (w *worker) cleanUp() {
	for _, p := range w.processes {
		w.print(p, "still running", false)
	}
	apps, err := w.dir.ScratchApps()
	must(w.t, err)
	stop := start(w.t, w.cleaner.Run)
	defer stop()
	for _, id := range apps {
		synctest.Wait() // the cleaner reads the table
		if !w.master.active(id) && len(w.table.AppEnded(id)) > 0 {
			w.clean <- id
		}
	}
	synctest.Wait()
}

func (w *worker) count(c census) {
	c.countMemory(w.table, w.launcher, w.cache, w.cleaner)
	c.countFiles(w.t, "work", w.dir.Path())
}

// Append implements reconcile.Recorder. Workers never restart here, so they need no journal.
func (*worker) Append(...state.Record) error { return nil }

// The remaining methods implement diskspace.Apps.

func (w *worker) InUse(_ context.Context, app model.JobID) bool { return w.table.Uses(app) }

func (w *worker) Running(_ context.Context, ref model.ExecutorRef) bool { return w.table.Alive(ref) }
func (*worker) Processes(context.Context) map[model.ExecutorRef]int     { return nil }
func (*worker) RequeueCleanups(context.Context)                         {}

func (*worker) StopWriter(context.Context, model.ExecutorRef, string) ([]model.ExecutorRef, error) {
	return nil, nil
}

func (w *worker) Cleaned(_ context.Context, app model.JobID) {
	w.table.Cleaned(app)
	// The directory's age counts from this removal, but the kernel has used the real clock.
	if err := os.Chtimes(filepath.Join(w.dir.Path(), string(app)), time.Now(), time.Now()); err != nil {
		w.t.Error(err)
	}
}
