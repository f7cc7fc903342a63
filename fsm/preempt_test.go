package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// contended returns a fair cluster whose only worker runs four executors of ann, and ben's waiting
// service of two.
func contended(t *testing.T, spec model.JobSpec) (w *world, anns, bens model.JobID) {
	t.Helper()
	w = newWorld(t).withWorkers(1, 4)
	w.must(setting(model.SettingPolicy, "fair"))
	anns = w.must(regApp(spec)).Job
	var four []*replogv1.Placement
	for range 4 {
		p := placement(anns, "w1", 1, 1)
		p.Gang, p.MemoryMib = 1, spec.Profile.MemoryMiB
		four = append(four, p)
	}
	w.must(place(four...))
	for id := range 4 {
		w.report1("w1", stateReport(anns, id, model.ExecutorRunning))
	}
	return w, anns, w.must(fromUser("ben", regApp(serviceSpec(2)))).Job
}

func fromUser(user string, c *replogv1.Command) *replogv1.Command {
	c.Principal = user
	return c
}

// takes returns a claim for n cores on w1.
func takes(claimant model.JobID, n int, owner model.JobID, victims ...model.ExecutorID) model.Claim {
	c := model.Claim{Claimant: claimant, Holds: slices.Repeat([]model.Hold{{Worker: "w1", Incarnation: 1, Cores: 1}}, n)}
	for _, id := range victims {
		c.Victims = append(c.Victims, model.Victim{Ref: model.ExecutorRef{Job: owner, Executor: id}})
	}
	return c
}

func (w *world) claimed(c model.Claim) {
	w.t.Helper()
	if err := w.must(claims(c)).Placements[0].Err(); err != nil {
		w.t.Fatalf("claim %+v: %v", c, err)
	}
}

func TestPreempt_Rejections(t *testing.T) {
	t.Parallel()
	gang := serviceSpec(4)
	gang.MinExecutors = 4
	for _, tc := range []struct {
		name    string
		spec    model.JobSpec
		set     []string
		holds   int
		victims []model.ExecutorID
		want    model.Rejection
	}{
		{"fifo", serviceSpec(4), []string{model.SettingPolicy, "fifo"}, 1, []model.ExecutorID{3}, model.RejectBlocked},
		{"protected", serviceSpec(4), []string{"queue.default.preemptible", "false"}, 1, []model.ExecutorID{3}, model.RejectDoesNotFit},
		{"over the user's limit", serviceSpec(4), []string{model.SettingUserCores, "1"}, 2, []model.ExecutorID{2, 3}, model.RejectDoesNotFit},
		{"part of a gang", gang, nil, 1, []model.ExecutorID{3}, model.RejectDoesNotFit},
		{"too few victims", serviceSpec(4), nil, 2, []model.ExecutorID{3}, model.RejectDoesNotFit},
		{"too many victims", serviceSpec(4), nil, 1, []model.ExecutorID{2, 3}, model.RejectDoesNotFit},
		{"one victim twice", serviceSpec(4), nil, 2, []model.ExecutorID{3, 3}, model.RejectUnknownExecutor},
		{"over the target", serviceSpec(4), nil, 3, []model.ExecutorID{1, 2, 3}, model.RejectOverTarget},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w, anns, bens := contended(t, tc.spec)
			if tc.set != nil {
				w.must(setting(tc.set[0], tc.set[1]))
			}
			before := w.v().Hash()
			got := w.must(claims(takes(bens, tc.holds, anns, tc.victims...))).Placements[0]
			if got.Rejection != tc.want || w.v().Hash() != before {
				t.Errorf("got %q (%s), want %q and no change", got.Rejection, got.Text, tc.want)
			}
		})
	}
}

// A leader of another version may have other rules.
func TestPreempt_DoesNotJudgeFairness(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, serviceSpec(4))
	w.must(targets(bens, 0, 4))
	w.claimed(takes(bens, 4, anns, 0, 1, 2, 3))
}

// splitting returns a claim of two cores from an executor that has all four of w1.
func (w *world) splitting(returned int) model.Claim {
	w.t.Helper()
	w.withWorkers(1, 4).must(setting(model.SettingPolicy, "fair"))
	wide := serviceSpec(1)
	wide.Profile.Cores = 0
	anns := w.must(regApp(wide)).Job
	w.must(place(placement(anns, "w1", 1, 4)))
	c := takes(w.must(fromUser("ben", regApp(serviceSpec(2)))).Job, 2, anns, 0)
	c.Victims[0].ReturnedCores = returned
	return c
}

func TestPreempt_ReturnsTheCoresThatTheLeaderChose(t *testing.T) {
	t.Parallel()
	for cores, want := range map[int]model.Rejection{
		-1: model.RejectInvalid, 1: model.RejectNone, 2: model.RejectNone, 3: model.RejectDoesNotFit, 4: model.RejectInvalid,
	} {
		w := newWorld(t)
		c := w.splitting(cores)
		got := w.must(claims(c)).Placements[0].Rejection
		holds := w.app(c.Victims[0].Ref.Job).Holds
		if held := len(holds) == 1 && holds[0].Cores == cores; got != want || held != (want == model.RejectNone) {
			t.Errorf("returning %d cores: got %q and holds %+v, want %q", cores, got, holds, want)
		}
	}
}

func TestPreempt_DropsAnUnwantedReturn(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	c := w.splitting(2)
	anns := c.Victims[0].Ref.Job
	w.must(noteApp(anns, "quarantined"))
	if w.claimed(c); len(w.app(anns).Holds) > 0 {
		t.Errorf("holds = %+v, want none", w.app(anns).Holds)
	}
}

func TestPreempt_VictimHasGraceAndCapacityIsHeld(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, sparkSpec())
	w.claimed(takes(bens, 1, anns, 3))
	if got := w.must(claims(takes(bens, 1, anns, 3))).Placements[0]; got.Err() == nil {
		t.Error("the same claim was applied twice")
	}
	if due := w.v().Due(w.tick + 9999); len(due) > 0 || w.executor(anns, 3).State != model.ExecutorDecommissioning {
		t.Fatalf("the victim is %s and %v are due, want it DECOMMISSIONING for 10 s", w.executor(anns, 3).State, due)
	}
	if diff := cmp.Diff([]model.JobID{anns}, w.after(10_000).v().Due(w.tick)); diff != "" {
		t.Fatalf("due after the grace (-want +got):\n%s", diff)
	}
	w.must(expireJobs(anns))
	if got := w.executor(anns, 3).State; got != model.ExecutorKilling {
		t.Fatalf("the victim is %s after its grace, want KILLING", got)
	}
	w.report1("w1", ended(anns, 3, model.ExecutorFailed, model.CauseApp, 1, 0))
	want := fmt.Sprintf("preempted for %s of user ben in queue default", bens)
	if e := w.executor(anns, 3); e.Cause != model.CausePreempted || e.Reason != want {
		t.Errorf("the victim exited with cause %q and reason %q, want %q", e.Cause, e.Reason, want)
	}
	if got := w.must(place(placement(anns, "w1", 1, 1))).Placements[0]; got.Rejection != model.RejectDoesNotFit {
		t.Errorf("placing the victim's replacement on held capacity: got %q, want a rejection", got.Rejection)
	}
	if w.placed(bens, "w1", 1); len(w.app(bens).Holds) > 0 {
		t.Error("the placement did not use the hold")
	}
}

func TestPreempt_UndrainDoesNotReviveVictim(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, taskSpec())
	w.must(confirm(anns, 3))
	w.claimed(takes(bens, 1, anns, 3))
	w.must(drain(model.Drain{IdleOnly: true}, "w1"))
	w.must(undrain("w1"))
	if got := w.executor(anns, 3).State; got != model.ExecutorDecommissioning {
		t.Errorf("the victim is %s, want DECOMMISSIONING", got)
	}
}

func TestPreempt_JobKeepsItsRetriesAndSuccesses(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, batchSpec(4, 4))
	w.claimed(takes(bens, 2, anns, 2, 3))
	w.report1("w1", ended(anns, 2, model.ExecutorExited, model.CauseClean, 0, 0), ended(anns, 3, model.ExecutorFailed, model.CauseApp, 1, 0))
	a := w.app(anns)
	if diff := cmp.Diff([]model.BatchIndex{{Index: 3}}, a.Batch.Waiting); diff != "" || a.Completed != 1 {
		t.Errorf("%d completed, want 1; waiting indexes (-want +got):\n%s", a.Completed, diff)
	}
}

func TestPreempt_HoldEnds(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(w *world, anns, bens model.JobID){
		"target lowered":  func(w *world, _, bens model.JobID) { w.must(targets(bens, 0, 0)) },
		"claimant killed": func(w *world, _, bens model.JobID) { w.must(killJob(bens)) },
		"worker drained":  func(w *world, _, _ model.JobID) { w.must(drain(model.Drain{}, "w1")) },
		"policy changed":  func(w *world, _, _ model.JobID) { w.must(setting(model.SettingPolicy, "fifo")) },
		"expired": func(w *world, _, bens model.JobID) {
			w.tick = w.app(bens).Holds[0].UntilTick + 1
			w.must(expireJobs(w.v().Due(w.tick)[0]))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, anns, bens := contended(t, serviceSpec(4))
			w.claimed(takes(bens, 1, anns, 3))
			if end(w, anns, bens); len(w.app(bens).Holds) > 0 {
				t.Errorf("holds = %+v, want none", w.app(bens).Holds)
			}
		})
	}
}

func TestPreempt_StuckVictimEndsOnlyHoldsThatNeedItsMemory(t *testing.T) {
	t.Parallel()
	for _, fillsMemory := range []bool{false, true} {
		spec := serviceSpec(4)
		if fillsMemory {
			spec.Profile.MemoryMiB = newWorld(t).withWorkers(1, 4).worker("w1").Offer.MemoryMiB / 4
		}
		w, anns, bens := contended(t, spec)
		w.claimed(takes(bens, 1, anns, 3))
		w.report1("w1", stateReport(anns, 3, model.ExecutorStuck))
		if ended := len(w.app(bens).Holds) == 0; ended != fillsMemory {
			t.Errorf("with the memory full: %t, got the holds %+v", fillsMemory, w.app(bens).Holds)
		}
	}
}

// A batch may have a report from every worker, so a command must not revisit what earlier ones edited.
func TestPreempt_CommandReviewsOnlyItsOwnRecords(t *testing.T) {
	w, anns, bens := contended(t, serviceSpec(4))
	w.claimed(takes(bens, 1, anns, 3))
	batch := begin(w.v().s, w.index+1, rollbackBatch)
	if err := batch.apply(report("w1", 1, 1000)).Err(); err != nil {
		t.Fatal(err)
	}
	if n := testing.AllocsPerRun(10, batch.dropStaleHolds); n > 0 {
		t.Errorf("reviewing the holds after a command that edits nothing made %v allocations, want 0", n)
	}
}

func TestPreempt_KeepingHoldsDoesNotCopyThem(t *testing.T) {
	w, anns, bens := contended(t, serviceSpec(4))
	allocations := func() float64 {
		batch := begin(w.v().s, w.index+1, rollbackBatch)
		return testing.AllocsPerRun(10, func() { batch.expireHolds(bens) })
	}
	without := allocations()
	w.claimed(takes(bens, 2, anns, 2, 3))
	if with := allocations(); with > without {
		t.Errorf("checking two holds made %v allocations, and checking none %v", with, without)
	}
}

func TestPreempt_DriverHoldCountsAndExpires(t *testing.T) {
	t.Parallel()
	w, anns, _ := contended(t, serviceSpec(4))
	w.must(setting(model.SettingMaxDrivers, "1"))
	first, second := w.must(fromUser("ben", submitDriver(driverOf(false)))).Job, w.must(fromUser("cy", submitDriver(driverOf(false)))).Job
	w.claimed(takes(first, 1, anns, 3))
	if got := w.must(claims(takes(second, 1, anns, 2))).Placements[0]; got.Rejection != model.RejectOverTarget {
		t.Errorf("a claim beyond max_drivers: got %q, want a rejection", got.Rejection)
	}
	w.mayPlace(second)
	w.tick = w.driver(first).Holds[0].UntilTick + 1
	w.must(expireJobs(w.v().Due(w.tick)...))
	w.mayPlace(first, second)
}

func TestPreemption_SingletonIsReplacedAfterItsExit(t *testing.T) {
	t.Parallel()
	spec := serviceSpec(8) // only its limit keeps it at four
	spec.Disconnect, spec.CoresMax = model.DisconnectSingleton, 4
	w, anns, bens := contended(t, spec)
	w.claimed(takes(bens, 1, anns, 3))
	w.must(regWorker("w2", 1, 4))
	if got := w.must(place(placement(anns, "w2", 1, 1))).Placements[0]; got.Rejection != model.RejectOverTarget {
		t.Errorf("a replacement while the victim stops: got %q, want a rejection", got.Rejection)
	}
	w.report1("w1", ended(anns, 3, model.ExecutorKilled, model.CauseKill, -1, 15))
	w.placed(anns, "w2", 1)
}

func gangOf(spec model.JobSpec) model.JobSpec {
	spec.MinExecutors = spec.Executors
	return spec
}

func TestPreempt_ElasticTargetCountsCores(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 16)
	w.must(setting(model.SettingPolicy, "fair"))
	spec := sparkSpec()
	spec.Profile, spec.Executors = model.Profile{Cores: 4, MinCores: 2, MemoryMiB: 512}, 1
	app := w.must(regApp(spec)).Job
	for i, tc := range []struct {
		cores int32
		want  model.Rejection
	}{{1, model.RejectInvalid}, {6, model.RejectInvalid}, {2, model.RejectNone}, {2, model.RejectNone}, {2, model.RejectOverTarget}} {
		p := placement(app, "w1", 1, 1)
		p.Cores, p.MemoryMib = tc.cores, 512
		if got := w.must(place(p)).Placements[0]; got.Rejection != tc.want {
			t.Errorf("placement %d, of %d cores: got %+v, want %q", i, tc.cores, got, tc.want)
		}
	}

	w.must(targets(app, 0, 3))
	for _, cores := range []int{4, 2} {
		w.claimed(model.Claim{Claimant: app, Holds: []model.Hold{{Worker: "w1", Incarnation: 1, Cores: cores}}})
	}
	w.must(targets(app, 0, 1))
	if j, _ := w.v().Job(app); len(j.Holds) != 0 {
		t.Errorf("holds after the target has fallen = %+v, want none", j.Holds)
	}
}
