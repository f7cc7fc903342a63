package preempt_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/preempt"
	"github.com/hearthd/hearth/test/support/leaktest"
)

func TestMain(m *testing.M) { leaktest.Main(m) }

// cluster drives a real FSM with the scheduler and the planner, as a leader does. Processes exit only after runMs, or if
// they are stopped: then after a random delay and in a random way. Each worker has 16 GiB and two GPUs.
type cluster struct {
	t       testing.TB
	rnd     *rand.Rand
	f       *fsm.FSM
	entries uint64
	tick    int64
	// quick leaves out the checks of the FSM and of the incremental pass.
	quick   bool
	stepMs  int64
	elastic bool // arrive may submit Spark applications with elastic sizes

	index   *scheduler.Index
	changes scheduler.Changes
	planner preempt.Planner
	wakeAt  int64 // of the next full pass, or 0

	victims, victimCores int
	urgentVictims        int // those of claimants that had no process
	apps                 []model.JobID
	drivers              []model.JobID
	runMs                map[model.JobID]int64 // after which the processes of a job or driver succeed
	proof                *proof                // if set, it checks every step
}

func newCluster(t testing.TB) *cluster {
	return &cluster{
		t: t, rnd: rand.New(rand.NewPCG(1, 1)), f: fsm.New(), tick: 1000, stepMs: 1000,
		index: scheduler.NewIndex(), runMs: map[model.JobID]int64{},
	}
}

func fairCluster(t testing.TB, workers, cores int) *cluster {
	t.Helper()
	s := newCluster(t).withWorkers(workers, cores)
	s.must(setting(model.SettingPolicy, "fair"))
	return s
}

// contended returns a worker that runs four executors of ann, and ben's waiting service of two.
func contended(t *testing.T, spec model.JobSpec) (s *cluster, anns, bens model.JobID) {
	t.Helper()
	s = fairCluster(t, 1, 4)
	anns = s.must(submitJob(spec)).Job
	s.expect(2, "ann", 4)
	return s, anns, s.must(fromUser("ben", submitJob(serviceSpec(2)))).Job
}

func pickOf[T any](s *cluster, list ...T) T { return list[s.rnd.IntN(len(list))] }

func (s *cluster) withWorkers(n, cores int) *cluster {
	for i := range n {
		s.must(regWorker(fmt.Sprint("w", i+1), 1, cores))
	}
	return s
}

func (s *cluster) v() *fsm.View { return s.f.View() }

func (s *cluster) after(ms int64) *cluster {
	s.tick += ms
	return s
}

func (s *cluster) job(id model.JobID) *model.Job {
	j, _ := s.v().Job(id)
	return j
}

func (s *cluster) worker(id model.WorkerID) *model.Worker {
	w, _ := s.v().Worker(id)
	return w
}

// do applies a command, which may be rejected.
func (s *cluster) do(c *replogv1.Command) fsm.Result {
	const startWall = 1796100000000
	c.Tick, c.Wall = s.tick, startWall+s.tick
	entry, err := fsm.EncodeBatch([]*replogv1.Command{c})
	if err != nil {
		s.t.Fatal(err)
	}
	s.entries++
	out, err := s.f.Apply(s.entries, entry)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, change := range out.Changes {
		s.changes.Jobs, s.changes.Workers = append(s.changes.Jobs, change.Job), append(s.changes.Workers, change.Worker)
	}
	return out.Results[0]
}

// must applies a command, all of whose parts must be accepted.
func (s *cluster) must(c *replogv1.Command) fsm.Result {
	res := s.do(c)
	if err := res.Err(); err != nil {
		s.t.Fatalf("%v: %v", c, err)
	}
	for _, p := range res.Placements {
		if p.Err() != nil {
			s.t.Fatalf("%v: %v", c, p.Err())
		}
	}
	return res
}

func (s *cluster) claimed(c model.Claim) { s.must(claims(c)) }

func (s *cluster) report(worker string, reports ...*replogv1.ExecutorReport) {
	w := s.worker(model.WorkerID(worker))
	s.must(&replogv1.Command{Kind: &replogv1.Command_ReportExecutors{ReportExecutors: &replogv1.ReportExecutors{
		Worker: worker, Incarnation: w.Incarnation, Seq: w.ReportSeq + 1, Executors: reports,
	}}})
}

// failover switches to a new leader, whose state comes from a snapshot.
func (s *cluster) failover() {
	s.index, s.planner = scheduler.NewIndex(), preempt.Planner{}
	if s.quick {
		return
	}
	var snapshot bytes.Buffer
	next := fsm.New()
	_, _ = s.f.Snapshot().WriteTo(&snapshot)
	if err := next.Restore(&snapshot); err != nil || next.View().Hash() != s.v().Hash() {
		s.t.Fatalf("the restored state differs: %v", err)
	}
	s.f = next
}

// advance returns what a worker reports of a process now, or nil.
func (s *cluster) advance(e *model.Executor) *replogv1.ExecutorReport {
	app, id := e.Job, int(e.ID)
	switch {
	case e.State == model.ExecutorStuck: // it never exits
	case e.State == model.ExecutorPlaced:
		return stateReport(app, id, model.ExecutorRunning)
	case e.State.Live() && s.runMs[app] > 0 && s.tick-e.PlacedTick >= s.runMs[app]:
		return ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0)
	case s.handsOver(e):
	case !e.State.Live() && (s.rnd.IntN(4) == 0 || s.tick-e.StateTick >= 10_000):
		killed := ended(app, id, model.ExecutorKilled, model.CauseKill, -1, 15)
		if e.PreemptTick > 0 && e.Cause == model.CauseNone && !model.IsDriver(app) {
			// A batch job that exits with 0 has finished, which would hide that preemption keeps restarting it.
			if e.Batch == nil && s.rnd.IntN(3) == 0 {
				return ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0)
			}
			return pickOf(s, killed, ended(app, id, model.ExecutorFailed, model.CauseApp, 1, 0))
		}
		return killed
	}
	return nil
}

// handsOver reports whether a victim still waits for its replacement, which takes 15 s to start.
func (s *cluster) handsOver(e *model.Executor) bool {
	hasHandover := e.PreemptTick-e.StateTick > s.v().Settings().PreemptGraceMs
	return e.State == model.ExecutorDecommissioning && hasHandover && s.tick < e.StateTick+15_000
}

// step runs the cluster for stepMs, and reports whether a claim or a hold was in progress.
func (s *cluster) step() (active bool) {
	s.tick += s.stepMs
	for w := range s.v().Workers {
		var reports []*replogv1.ExecutorReport
		s.v().WorkerExecutors(w.ID, func(e *model.Executor) bool {
			if report := s.advance(e); report != nil {
				reports = append(reports, report)
			}
			return true
		})
		if len(reports) > 0 {
			s.report(string(w.ID), reports...)
		}
	}
	if due := s.v().Due(s.tick); len(due) > 0 {
		s.must(expireJobs(due...))
	}
	s.proof.afterExits(s)
	for placed := true; placed; {
		placed = len(s.pass()) > 0
	}
	s.checkHoldsWait()
	wave, _ := s.planner.Plan(s.v().At(s.tick), preempt.Options{})
	for _, c := range wave {
		before := s.v()
		s.claimed(c)
		s.checkClaim(c, before)
		s.proof.afterClaim(s, c, before)
	}
	active = len(wave) > 0 || len(s.v().At(s.tick).Holders()) > 0
	if active && !s.quick {
		if err := s.v().CheckInvariants(); err != nil { // includes used - victims + holds <= offer
			s.t.Fatal(err)
		}
	}
	return active
}

// pass commits one incremental pass, which must equal a full one and be accepted.
func (s *cluster) pass() []model.Placement {
	v, changed := s.v().At(s.tick), s.changes
	changed.All = s.wakeAt > 0 && s.wakeAt <= s.tick
	s.changes, s.wakeAt = scheduler.Changes{}, v.NextWake()
	out := s.planner.Pass(s.index, v, changed, scheduler.Options{})
	if !s.quick {
		full := preempt.Planner{Closed: s.planner.Closed, Levels: s.planner.Levels}
		if want := full.Pass(scheduler.NewIndex(), v, changed, scheduler.Options{}); !reflect.DeepEqual(out, want) {
			s.t.Fatalf("the incremental pass gave %+v, a full one %+v", out, want)
		}
	}
	if len(out) > 0 {
		onFreeCapacity := len(s.job(out[0].Job).Holds) == 0
		s.must(place(out...))
		s.proof.afterDecision(s, onFreeCapacity, out)
	}
	return out
}
