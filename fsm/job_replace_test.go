package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
)

// streamKey is the key of the jobs in these tests.
var streamKey = model.JobKey{Owner: "ann", Name: "stream"}

func streamDriver(replace bool) model.JobSpec {
	s := driverOf(true)
	s.Name, s.Replace = streamKey.Name, replace
	return s
}

func streamApp(s model.JobSpec, replace bool) *replogv1.Command {
	s.Name, s.Replace = streamKey.Name, replace
	return regApp(s)
}

// streamKinds returns a function for each kind of job that builds its submission.
func streamKinds() map[string]func(replace bool) *replogv1.Command {
	gang := batchSpec(1, 1)
	gang.MinExecutors = 1
	return map[string]func(bool) *replogv1.Command{
		"driver":      func(replace bool) *replogv1.Command { return submitDriver(streamDriver(replace)) },
		"service":     func(replace bool) *replogv1.Command { return streamApp(serviceSpec(1), replace) },
		"batch job":   func(replace bool) *replogv1.Command { return streamApp(batchSpec(1, 2), replace) },
		"gang":        func(replace bool) *replogv1.Command { return streamApp(gang, replace) },
		"tasks":       func(replace bool) *replogv1.Command { return streamApp(taskSpec(), replace) },
		"client mode": func(replace bool) *replogv1.Command { return streamApp(sparkSpec(), replace) },
	}
}

// tryPlace offers a job a process on a worker.
func (w *world) tryPlace(id model.JobID, worker string) PlacementResult {
	w.t.Helper()
	return w.must(place(placement(id, worker, 1, 1))).Placements[0]
}

// startJob runs a process of a job, and returns a function that reports its exit after a kill.
func (w *world) startJob(id model.JobID, worker string) (exit func()) {
	w.t.Helper()
	p := w.tryPlace(id, worker)
	if err := p.Err(); err != nil {
		w.t.Fatalf("place %s: %v", id, err)
	}
	w.report1(worker, stateReport(id, int(p.Executor), model.ExecutorRunning))
	return func() { w.report1(worker, ended(id, int(p.Executor), model.ExecutorKilled, model.CauseKill, -1, 15)) }
}

// waitsFor asserts that a replacement cannot be placed because of these jobs.
func (w *world) waitsFor(id model.JobID, old ...model.JobID) {
	w.t.Helper()
	if got := w.tryPlace(id, "w2"); got.Rejection != model.RejectBlocked {
		w.t.Fatalf("placement of %s: got %q (%s), want %s", id, got.Rejection, got.Text, model.RejectBlocked)
	}
	if diff := cmp.Diff(old, w.v().StoppingJobs(streamKey)); diff != "" {
		w.t.Fatalf("stopping jobs (-want +got):\n%s", diff)
	}
}

// expireDeadlines does what the leader does at the current tick.
func (w *world) expireDeadlines() {
	w.t.Helper()
	w.must(expireJobs(w.v().Due(w.tick)...))
}

func (w *world) wasReplaced(old, by model.JobID) {
	w.t.Helper()
	rec, ok := w.v().HistoryRecord(old)
	if !ok || rec.State != model.JobKilled || rec.Reason != "replaced by "+string(by) {
		w.t.Errorf("%s ended as %+v, want KILLED and replaced by %s", old, rec, by)
	}
}

func TestReplace_WaitsForTheExitAcrossKinds(t *testing.T) {
	t.Parallel()
	for oldKind, submitOld := range streamKinds() {
		for newKind, submitNew := range streamKinds() {
			if oldKind == "client mode" && newKind == oldKind {
				continue // an identical registration is a retry
			}
			t.Run(newKind+" replaces "+oldKind, func(t *testing.T) {
				t.Parallel()
				r := newRig(t, 2, 4, forever)
				old := r.must(submitOld(false)).Job
				exit := r.startJob(old, "w1")
				next := r.must(withID(submitNew(true), "deploy", 0)).Job
				if again := r.must(withID(submitNew(true), "deploy", 0)).Job; again != next {
					t.Errorf("the retry created %s, want %s", again, next)
				}
				r.failover()
				r.after(60_000).waitsFor(next, old)
				r.plan() // fails if the scheduler tries
				exit()
				r.wasReplaced(old, next)
				if !slices.ContainsFunc(r.last.Changes, func(c Change) bool { return c.Job == next }) {
					t.Error("the scheduler is not told that the replacement may start")
				}
				if since := model.WaitingSince(r.job(next)); since != r.tick {
					t.Errorf("it has waited for capacity since %d, want %d", since, r.tick)
				}
				r.startJob(next, "w2")
				if diff := cmp.Diff([]model.JobID{next}, r.v().UnfinishedJobs(streamKey)); diff != "" {
					t.Errorf("unfinished jobs (-want +got):\n%s", diff)
				}
			})
		}
	}
}

func TestReplace_LeavesOneVersionOfConcurrentDeployments(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 4)
	v1 := w.must(submitDriver(streamDriver(true))).Job
	exit := w.startJob(v1, "w1")
	res := w.do(streamApp(serviceSpec(1), true), submitDriver(streamDriver(true)))
	v2, v3 := res[0].Job, res[1].Job
	w.wasReplaced(v2, v3)
	w.waitsFor(v3, v1)
	var actions []string
	for _, l := range w.v().Audit(4) {
		actions = append(actions, l.Action+" "+l.Object)
	}
	for _, want := range []string{"replace job " + string(v1), "replace job " + string(v2)} {
		if !slices.Contains(actions, want) {
			t.Errorf("the audit log has %q, want %q", actions, want)
		}
	}

	w.must(killJob(v3))
	v4 := w.must(streamApp(serviceSpec(1), true)).Job
	w.waitsFor(v4, v1)
	plain := w.must(streamApp(serviceSpec(1), false)).Job // a later job is not waited for
	w.startJob(plain, "w1")
	exit()
	w.wasReplaced(v1, v2)
	w.startJob(v4, "w2")
}

func TestReplace_WaitsForTheExecutorsOfAnEndedDriver(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, 4, forever)
	old := r.must(submitDriver(streamDriver(false))).Job
	driverExit := r.startJob(old, "w1")
	child := serviceSpec(1)
	child.Driver, child.Attempt = old, 1
	exits := []func(){
		r.startJob(r.must(regApp(ofDriver(old, 1))).Job, "w1"),
		r.startJob(r.must(regApp(child)).Job, "w1"),
	}
	r.must(killJob(old))
	driverExit()
	r.f.check = false
	for range model.MaxEndedDrivers + 1 { // they would evict it
		r.must(killJob(r.must(submitDriver(driverOf(false))).Job))
	}
	r.failover()
	next := r.must(submitDriver(streamDriver(true))).Job
	for i, exit := range exits {
		r.waitsFor(next, old)
		if got, want := r.v().StoppingProcesses(old), len(exits)-i; got != want {
			t.Errorf("%d processes are stopping, want %d", got, want)
		}
		exit()
	}
	r.startJob(next, "w2")
	if got := r.v().CountEndedDrivers(); got != model.MaxEndedDrivers {
		t.Errorf("%d ended drivers are kept, want %d", got, model.MaxEndedDrivers)
	}
}

func TestReplace_RejectedSubmissionKillsNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 4)
	old := w.must(submitDriver(streamDriver(false))).Job
	w.launch(old, "w1")
	w.must(setting("queue.closed.users", "bob"))
	for want, spoil := range map[model.Rejection]func(*model.JobSpec){
		model.RejectInvalid:     func(s *model.JobSpec) { s.Profile.Cores = 0 },
		model.RejectQueueAccess: func(s *model.JobSpec) { s.Queue = "closed" },
	} {
		s := streamDriver(true)
		spoil(&s)
		w.rejected(submitDriver(s), want)
	}
	missingSecret := streamDriver(true)
	missingSecret.Secrets = map[string]string{"A": "db"}
	if res := w.do(submitDriver(missingSecret))[0]; res.Err() == nil {
		t.Error("a submission with a missing secret was admitted")
	}
	w.rejected(streamApp(ofDriver(old, 1), true), model.RejectInvalid)
	byDriver := submitDriver(streamDriver(true))
	byDriver.Credential = old.Ref(1).String()
	w.rejected(byDriver, model.RejectNotOwner)
	w.must(setting(model.SettingUserWaiting, "1"))
	w.must(regApp(serviceSpec(1)))
	w.rejected(submitDriver(streamDriver(true)), model.RejectQuota)
	w.driverIs(old, driverstate.Running, 1)
}

func TestReplace_RefusesAJobThatCouldNeverStart(t *testing.T) {
	t.Parallel()
	driver := func(change func(*model.JobSpec)) *replogv1.Command {
		s := streamDriver(true)
		change(&s)
		return submitDriver(s)
	}
	gang, huge := batchSpec(9, 9), serviceSpec(1)
	gang.MinExecutors, huge.Profile.MemoryMiB = 9, 500<<10
	for want, c := range map[string]*replogv1.Command{
		"memory=500g":             streamApp(huge, true),
		"its gang of 9 processes": streamApp(gang, true),
		"requires: zone=mars":     driver(func(s *model.JobSpec) { s.Require = map[string]string{"zone": "mars"} }),
		"fpga=1":                  driver(func(s *model.JobSpec) { s.Profile.Resources = map[string]int{"fpga": 1} }),
		"limit of queue small":    driver(func(s *model.JobSpec) { s.Queue, s.Profile.Cores = "small", 2 }),
		"limit of user ann":       driver(func(s *model.JobSpec) { s.Profile.Cores = 4 }),
		"no room for its executor": driver(func(s *model.JobSpec) {
			s.SparkSubmit, s.ExecutorProfile = true, model.Profile{Cores: 5, MemoryMiB: 512}
		}),
	} {
		w := newWorld(t).withWorkers(2, 4)
		w.must(settingPairs("queue.small.max_cores", "1", "user_cores", "3"))
		old := w.must(submitDriver(streamDriver(false))).Job
		w.launch(old, "w1")
		w.refused(c, model.RejectInvalid, want, "hearth kill "+string(old))
		w.driverIs(old, driverstate.Running, 1)
		w.must(killJob(old))
		w.must(c)
	}
}

func TestReplace_TakesTheOldPlaceInTheQuota(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(setting(model.SettingUserWaiting, "1"))
	for _, submit := range streamKinds() {
		w.must(submit(true))
		w.rejected(submitDriver(streamDriver(false)), model.RejectQuota)
	}
}

func TestReplace_SparesOtherOwnersAndServers(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 4)
	server := w.must(startConnect("ann", false, "")).Job
	bobs := w.must(ownOnly(submitDriver(driverOf(true)), "bob")).Job
	spec := driverOf(true)
	spec.Replace = true
	w.launch(w.must(submitDriver(spec)).Job, "w1")
	w.driverIs(server, driverstate.Submitted, 0)
	w.driverIs(bobs, driverstate.Submitted, 0)
}

func TestReplace_GetsNoReservationOrHold(t *testing.T) {
	t.Parallel()
	for kind, submit := range streamKinds() {
		w := newWorld(t).withWorkers(2, 4)
		w.must(setting(model.SettingPolicy, string(model.PolicyFair)))
		w.startJob(w.must(submitDriver(streamDriver(false))).Job, "w1")
		next := w.must(submit(true)).Job
		hold := model.Hold{Worker: "w2", Incarnation: 1, Cores: 1}
		c := claims(model.Claim{Kind: model.ClaimReserve, Claimant: next}, model.Claim{Claimant: next, Holds: []model.Hold{hold}})
		if got := w.must(c).Placements; got[0].Err() == nil || got[1].Err() == nil {
			t.Errorf("%s: got %+v, want both claims rejected", kind, got)
		}
		w.startJob(w.must(submitDriver(driverOf(false))).Job, "w2")
		other := w.must(submitDriver(driverOf(false))).Job
		if err := w.must(claims(model.Claim{Kind: model.ClaimReserve, Claimant: other})).Placements[0].Err(); err != nil {
			t.Fatalf("other work cannot reserve either: %v", err)
		}
	}
}

// A worker that is cut off kills the old process within DriverUnconfirmedExitMs of being declared dead.
func TestReplace_WaitsForAnUnconfirmedExit(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"driver", "service", "batch job"} {
		for _, order := range [][]string{{"lose", "replace"}, {"replace", "lose"}, {"kill", "lose", "replace"}, {"lose", "kill", "replace"}} {
			t.Run(fmt.Sprint(kind, order), func(t *testing.T) {
				t.Parallel()
				r := newRig(t, 2, 4, forever)
				old := r.must(streamKinds()[kind](kind != "driver")).Job // a supervised driver needs no Replace
				r.startJob(old, "w1")
				var next model.JobID
				for _, step := range order {
					switch {
					case step == "lose":
						r.powerOff("w1")
					case step == "replace":
						next = r.must(streamApp(serviceSpec(1), true)).Job
					case kind == "driver":
						r.must(killJob(old))
					default:
						r.must(killJob(old))
					}
				}
				r.failover()
				r.after(model.DriverUnconfirmedExitMs).expireDeadlines()
				r.waitsFor(next, old)
				if got := r.v().StoppingProcesses(old); got != 1 {
					t.Errorf("%d processes are stopping, want 1", got)
				}
				r.after(1).expireDeadlines()
				r.startJob(next, "w2")
				if r.v().HasDeadlines() {
					t.Error("a deadline is left")
				}
			})
		}
	}
}

// The old driver exits on a healthy host, while the host of its executor is cut off.
func TestReplace_StopsAndWaitsForAnIsolatedExecutor(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*model.JobSpec){
		"replace":    func(s *model.JobSpec) { s.Replace = true },
		"supervised": func(s *model.JobSpec) { s.Supervise = true },
		"singleton":  func(s *model.JobSpec) { s.Disconnect = model.DisconnectSingleton },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, spec := newRig(t, 2, 4, forever), driverOf(false)
			spec.Name = streamKey.Name
			change(&spec)
			old := r.must(submitDriver(spec)).Job
			driverExit := r.startJob(old, "w2")
			app := r.must(regApp(ofDriver(old, 1))).Job
			r.startJob(app, "w1")
			if !r.v().Policy(app).StopsIfIsolated {
				t.Error("the executor's worker is not told to kill it if the host is cut off")
			}
			next := r.must(submitDriver(streamDriver(true))).Job
			driverExit()
			r.powerOff("w1")
			r.after(model.DriverUnconfirmedExitMs).expireDeadlines()
			r.waitsFor(next, old)
			r.after(1).expireDeadlines()
			r.startJob(next, "w2")
		})
	}
}

func TestReplace_WaitsForASingletonsLeaseAndAStuckProcess(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 4)
	spec := serviceSpec(1)
	spec.Disconnect = model.DisconnectSingleton
	old := w.must(streamApp(spec, false)).Job
	w.startJob(old, "w1")
	next := w.must(submitDriver(streamDriver(true))).Job
	w.report1("w1", stateReport(old, 0, model.ExecutorStuck))
	dead := func(leaseExpired bool) {
		c := mark("w1", 1, w.worker("w1").ReportSeq, model.WorkerDead)
		c.GetMarkWorker().LeaseExpired = leaseExpired
		w.must(c)
	}
	dead(false)
	w.after(600_000).expireDeadlines()
	w.waitsFor(next, old)
	dead(true)
	w.startJob(next, "w2")
}

// The backup does not know the process that the old singleton has got since.
func TestReplace_WaitsForASingletonAfterARestore(t *testing.T) {
	t.Parallel()
	const leaseMs = 5000
	w := newCluster(t, "prod").withWorkers(2, 4)
	spec := streamDriver(false)
	spec.Disconnect = model.DisconnectSingleton
	old := w.must(submitDriver(spec)).Job
	backup := w.v()
	w.startJob(old, "w1")
	w.install(w.v().Restored(backup, Rollback{Wall: startWall, SingletonLeaseMs: leaseMs}))
	next := w.must(streamApp(serviceSpec(1), true)).Job
	w.after(leaseMs + model.DefaultKillGraceMs).expireDeadlines()
	w.waitsFor(next, old)
	w.after(1).expireDeadlines()
	w.startJob(next, "w2")
}

// submissionOrder numbers the jobs of a random test in the order of their submission.
type submissionOrder map[model.JobID]int

// check verifies that no replacement has a process while an older job with its key has one. It uses no index.
func (order submissionOrder) check(v *View, results []Result) error {
	for _, res := range results {
		if _, known := order[res.Job]; !known && res.Err() == nil {
			order[res.Job] = len(order)
		}
	}
	type job struct {
		id      model.JobID
		key     model.JobKey
		replace bool
	}
	var running []job
	v.AllExecutors(func(e *model.Executor) bool {
		driver := e.Job
		if a, ok := v.Job(e.Job); ok && !a.IsDriver() {
			driver = a.Spec.Driver
			if a.Spec.MergedInto() == "" {
				running = append(running, job{a.ID, a.JobKey(), a.Spec.Replace})
			}
		}
		if d, ok := v.Job(driver); ok && !d.Connect {
			running = append(running, job{d.ID, d.JobKey(), d.Spec.Replace})
		}
		return true
	})
	for _, next := range running {
		for _, old := range running {
			if next.replace && next.key == old.key && order[old.id] < order[next.id] {
				return fmt.Errorf("%s has a process beside %s, which it replaces", next.id, old.id)
			}
		}
	}
	return nil
}

func TestSubmit_RefusesSecondCopyOfNamedStream(t *testing.T) {
	t.Parallel()
	service := serviceSpec(1)
	for _, stream := range []model.JobSpec{driverOf(true), service} {
		w := newWorld(t).withWorkers(1, 4)
		submit := func(s model.JobSpec, edit func(*model.JobSpec)) *replogv1.Command {
			s.Name, s.Named = "clicks", true
			edit(&s)
			return regApp(s)
		}
		same := func(*model.JobSpec) {}
		w.must(submit(batchSpec(1, 1), same)) // a one-off job with the name is no copy

		results := w.do(submit(stream, same), submit(stream, same))
		first := results[0].Job
		if results[0].Err() != nil || results[1].Rejection != model.RejectJobActive || !strings.Contains(results[1].Text, string(first)) {
			t.Fatalf("two concurrent submissions of a %s: %+v, want the second refused", stream.Kind, results)
		}
		w.rejected(submit(service, same), model.RejectJobActive)
		w.rejected(submit(driverOf(true), same), model.RejectJobActive)
		w.must(submit(driverOf(false), same))
		w.must(fromUser("ben", submit(stream, same)))
		w.must(killJob(w.must(submit(stream, func(s *model.JobSpec) { s.Named = false })).Job))

		w.startJob(first, "w1")
		w.must(killJob(first))
		w.must(submit(stream, same)) // the first is still stopping
		w.must(submit(stream, func(s *model.JobSpec) { s.Replace = true }))
	}
}
