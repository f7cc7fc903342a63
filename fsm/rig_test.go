package fsm

import (
	"bytes"
	"slices"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
)

// rigStep is the simulation time step in ms.
const rigStep = 100

// behavior scripts a simulated process.
type behavior struct {
	missing bool  // fails to start
	after   int64 // ms until it exits; 0 = never
	code    int   // exit code
	term    int64 // ms from kill request to exit
}

// rigProcess is a simulated process.
type rigProcess struct {
	ref      model.ExecutorRef
	worker   model.WorkerID
	behavior behavior
	began    int64
	running  bool // reported as RUNNING
	killed   int64
}

// rig simulates a cluster on the cluster clock, with the real FSM and scheduler and fake workers.
type rig struct {
	*world
	t         testing.TB
	index     *scheduler.Index
	behaviors func(e *model.Executor) behavior
	procs     map[model.ExecutorRef]*rigProcess
	off       map[model.WorkerID]bool // lost power
	// launches counts launch attempts by worker.
	launches map[model.WorkerID]int
}

// forever scripts a process that runs until it is killed.
func forever(*model.Executor) behavior { return behavior{} }

func newRig(t testing.TB, workers, cores int, behaviors func(*model.Executor) behavior) *rig {
	t.Helper()
	return &rig{
		world: newWorld(t).withWorkers(workers, cores), t: t, index: scheduler.NewIndex(), behaviors: behaviors,
		procs: make(map[model.ExecutorRef]*rigProcess), off: make(map[model.WorkerID]bool), launches: make(map[model.WorkerID]int),
	}
}

// failover switches to a replica restored from a snapshot, with a new scheduler.
func (r *rig) failover() {
	r.t.Helper()
	next := newChecked()
	if err := next.Restore(bytes.NewReader(r.snapshot())); err != nil {
		r.t.Fatal(err)
	}
	if next.View().Hash() != r.f.View().Hash() {
		r.t.Fatal("the restored state has another hash")
	}
	r.f, r.index = next, scheduler.NewIndex()
}

// run lets ms of cluster clock pass, and calls each after every step.
func (r *rig) run(ms int64, each func()) {
	r.t.Helper()
	for end := r.tick + ms; r.tick < end; {
		r.step()
		if each != nil {
			each()
		}
	}
}

// until steps until ok returns true and returns the elapsed ms. It fails the test after limit.
func (r *rig) until(what string, limit int64, ok func() bool) int64 {
	r.t.Helper()
	began := r.tick
	for !ok() {
		if r.tick-began > limit {
			r.t.Fatalf("not within %d ms: %s", limit, what)
		}
		r.step()
	}
	return r.tick - began
}

func (r *rig) step() {
	r.t.Helper()
	r.tick += rigStep
	r.work()
	if due := r.v().Due(r.tick); len(due) > 0 {
		if !r.v().HasDeadlines() { // the leader would have skipped the check
			r.t.Fatalf("%v are due but HasDeadlines() = false", due)
		}
		r.must(expireJobs(due...))
	}
	r.plan()
}

// plan runs a scheduler pass and asserts that all placements are accepted.
func (r *rig) plan() {
	r.t.Helper()
	plan := r.index.Pass(r.v().At(r.tick), scheduler.Changes{All: true}, scheduler.Options{})
	cmds := placePlan(plan)
	if len(cmds) == 0 {
		return
	}
	for _, res := range r.do(cmds...) {
		for _, v := range res.Placements {
			if v.Rejection != model.RejectNone {
				r.t.Fatalf("a placement of %+v was rejected: %s %s", plan, v.Rejection, v.Text)
			}
		}
	}
}

// work advances the processes of each powered worker and applies its reports.
func (r *rig) work() {
	r.t.Helper()
	var workers []model.WorkerID
	r.v().Workers(func(w *model.Worker) bool {
		if !w.State.Gone() && !r.off[w.ID] {
			workers = append(workers, w.ID)
		}
		return true
	})
	for _, id := range workers {
		var reports []*replogv1.ExecutorReport
		r.v().WorkerExecutors(id, func(e *model.Executor) bool {
			if rep := r.advance(e); rep != nil {
				reports = append(reports, rep)
			}
			return true
		})
		if len(reports) > 0 {
			r.report1(string(id), reports...)
		}
	}
}

// advance steps one process and returns its report, or nil.
func (r *rig) advance(e *model.Executor) *replogv1.ExecutorReport {
	app, id := e.Job, int(e.ID)
	p := r.procs[e.Ref()]
	if p == nil {
		if e.State == model.ExecutorKilling && e.LaunchTick == 0 {
			return ended(app, id, model.ExecutorKilled, model.CauseKill, -1, 0)
		}
		if e.State != model.ExecutorPlaced {
			return ended(app, id, model.ExecutorLost, model.CauseInfra, -1, 0)
		}
		r.launches[e.Worker]++
		f := r.behaviors(e)
		if f.missing {
			return ended(app, id, model.ExecutorFailed, model.CauseStart, -1, 0)
		}
		r.procs[e.Ref()] = &rigProcess{ref: e.Ref(), worker: e.Worker, behavior: f, began: r.tick}
		return stateReport(app, id, model.ExecutorLaunching)
	}
	if !e.State.Live() && p.killed == 0 {
		p.killed = r.tick
	}
	switch {
	case p.killed > 0 && r.tick-p.killed >= p.behavior.term:
		delete(r.procs, p.ref)
		return ended(app, id, model.ExecutorKilled, model.CauseKill, -1, 15)
	case p.behavior.after > 0 && r.tick-p.began >= p.behavior.after:
		delete(r.procs, p.ref)
		if p.behavior.code == 0 {
			return ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0)
		}
		return ended(app, id, model.ExecutorFailed, model.CauseApp, p.behavior.code, 0)
	case !p.running && r.tick-p.began >= model.CommandSettleMs:
		p.running = true
		return stateReport(app, id, model.ExecutorRunning)
	}
	return nil
}

// crash simulates SIGKILL for the application's n newest processes.
func (r *rig) crash(app model.JobID, n int) {
	r.t.Helper()
	var refs []model.ExecutorRef
	for ref := range r.procs {
		if ref.Job == app {
			refs = append(refs, ref)
		}
	}
	slices.SortFunc(refs, model.ExecutorRef.Compare)
	slices.Reverse(refs)
	if len(refs) < n {
		r.t.Fatalf("%d processes of %s to kill, there are %d", n, app, len(refs))
	}
	for _, ref := range refs[:n] {
		p := r.procs[ref]
		delete(r.procs, ref)
		r.report1(string(p.worker), ended(app, int(ref.Executor), model.ExecutorFailed, model.CauseApp, -1, 9))
	}
}

// powerOff drops a worker's processes and marks it DEAD.
func (r *rig) powerOff(id model.WorkerID) {
	r.t.Helper()
	r.off[id] = true
	for ref, p := range r.procs {
		if p.worker == id {
			delete(r.procs, ref)
		}
	}
	w := r.worker(id)
	r.must(mark(string(id), w.Incarnation, w.ReportSeq, model.WorkerDead))
}

// powerOn starts a worker again.
func (r *rig) powerOn(id model.WorkerID, cores int) {
	r.t.Helper()
	delete(r.off, id)
	r.must(regWorker(string(id), r.worker(id).Incarnation+1, cores))
}

// states counts an application's unfinished executors by state.
func (r *rig) states(app model.JobID) map[model.ExecutorState]int {
	out := make(map[model.ExecutorState]int)
	r.v().Executors(app, func(e *model.Executor) bool {
		out[e.State]++
		return true
	})
	return out
}

// runs reports whether exactly n executors are RUNNING.
func (r *rig) runs(app model.JobID, n int) bool { return r.states(app)[model.ExecutorRunning] == n }
