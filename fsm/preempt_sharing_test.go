package fsm

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

// pausableSpec returns a Spark application whose driver can pause executors.
func pausableSpec() model.JobSpec {
	spec := sparkSpec()
	spec.Spark.JavaOpts = []string{model.PausesOption}
	return spec
}

func pauses(claimant, owner model.JobID, victims ...model.ExecutorID) model.Claim {
	c := takes(claimant, 0, owner, victims...)
	c.Kind = model.ClaimPause
	return c
}

func resumes(owner model.JobID, victims ...model.ExecutorID) model.Claim {
	c := takes(owner, 0, owner, victims...)
	c.Kind = model.ClaimResume
	return c
}

// overbooks returns a claim for one busy core of w1.
func overbooks(claimant model.JobID) model.Claim {
	c := takes(claimant, 1, "")
	c.Kind = model.ClaimOverbook
	return c
}

// resizes returns a claim that replaces executors with one on w1 for each number of cores.
func resizes(app model.JobID, victims []model.ExecutorID, cores ...int) model.Claim {
	c := takes(app, len(cores), app, victims...)
	c.Kind = model.ClaimResize
	for i, n := range cores {
		c.Holds[i].Cores = n
	}
	return c
}

func activity(app model.JobID, executor int32, idle bool, keeps model.Keeps) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_SetTargets{SetTargets: &replogv1.SetTargets{
		App: string(app), Token: token,
		Activities: []*replogv1.Activity{{Executor: executor, Idle: idle, Keeps: string(keeps)}},
	}}}
}

// claimRejected asserts that a claim is rejected and changes nothing.
func (w *world) claimRejected(c model.Claim, want model.Rejection) {
	w.t.Helper()
	before := w.v().Hash()
	got := w.must(claims(c)).Placements[0]
	if got.Rejection != want || w.v().Hash() != before {
		w.t.Errorf("claim %+v: got %q (%s), want %q and no change", c, got.Rejection, got.Text, want)
	}
}

// pauseState has the fields of an executor that pauses and activities set.
type pauseState struct {
	Tick  int64
	For   model.JobID
	Idle  bool
	Keeps model.Keeps
}

func (w *world) wantPause(app model.JobID, id model.ExecutorID, want pauseState) {
	w.t.Helper()
	e := w.executor(app, id)
	if diff := cmp.Diff(want, pauseState{e.PausedTick, e.PausedFor, e.Idle, e.Keeps}); diff != "" {
		w.t.Errorf("executor %d (-want +got):\n%s", id, diff)
	}
}

func TestPause_KeepsExecutorAllocatedUntilResumed(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, pausableSpec())
	w.claimed(pauses(bens, anns, 3))
	w.wantPause(anns, 3, pauseState{Tick: w.tick, For: bens})
	if a := w.app(anns); a.LiveCores != 4 || len(w.app(bens).Holds) > 0 {
		t.Errorf("ann has %d cores and ben holds %+v, want 4 and nothing", a.LiveCores, w.app(bens).Holds)
	}
	w.must(activity(anns, 3, true, model.KeepsData))
	w.claimed(resumes(anns, 3))
	w.wantPause(anns, 3, pauseState{Keeps: model.KeepsData})
}

// The leader preempts a busy executor at PausedTick + TaskGraceMs.
func TestPause_OnlyResumingRestartsTheGrace(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, pausableSpec())
	cys := w.must(fromUser("cy", regApp(serviceSpec(1)))).Job
	w.claimed(pauses(bens, anns, 3))
	began := w.tick
	w.after(5000).claimed(pauses(cys, anns, 3))
	w.wantPause(anns, 3, pauseState{Tick: began, For: cys})

	w.after(w.v().Settings().TaskGraceMs() + 1).must(expireJobs(anns))
	if !w.executor(anns, 3).Paused() {
		t.Error("the FSM ended a pause by itself, but only the leader knows whether the claimant still waits")
	}
	w.claimed(resumes(anns, 3))
	w.claimed(pauses(bens, anns, 3))
	w.wantPause(anns, 3, pauseState{Tick: w.tick, For: bens})
}

func TestPause_SkipsWhatCannotPause(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, sparkSpec())
	w.claimed(pauses(bens, anns, 3))
	w.must(activity(anns, 3, true, model.KeepsStream))
	w.wantPause(anns, 3, pauseState{})

	w, anns, bens = contended(t, pausableSpec())
	w.claimed(takes(bens, 1, anns, 3))
	w.claimed(pauses(bens, anns, 99, 3, 2))
	w.wantPause(anns, 3, pauseState{})
	w.wantPause(anns, 2, pauseState{Tick: w.tick, For: bens})
	w.claimRejected(pauses("unknown", anns, 1), model.RejectUnknownJob)
}

func TestPause_EndsWhenPreemptionIsDisabled(t *testing.T) {
	t.Parallel()
	for name, value := range map[string]string{model.SettingPolicy: "fifo", model.SettingPreemptAfter: "0s"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, anns, bens := contended(t, pausableSpec())
			w.claimed(pauses(bens, anns, 3))
			w.must(activity(anns, 3, true, model.KeepsNothing))
			w.must(setting(name, value))
			w.wantPause(anns, 3, pauseState{})
			for _, c := range []model.Claim{pauses(bens, anns, 3), overbooks(bens), resizes(anns, []model.ExecutorID{3})} {
				w.claimRejected(c, model.RejectBlocked)
			}
		})
	}
}

func TestPause_ExecutorCanBePreempted(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, pausableSpec())
	w.claimed(pauses(bens, anns, 3))
	w.claimed(takes(bens, 1, anns, 3))
	w.claimed(resumes(anns, 3))
	if e := w.executor(anns, 3); e.Paused() || e.State != model.ExecutorDecommissioning {
		t.Errorf("the victim is %s with paused=%t, want DECOMMISSIONING and not paused", e.State, e.Paused())
	}
}

func TestActivity_IdleCountsOnlyWhileExecutorGetsNoTasks(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, pausableSpec())
	w.must(activity(anns, 3, true, model.KeepsStream))
	w.wantPause(anns, 3, pauseState{Keeps: model.KeepsStream})

	w.claimed(pauses(bens, anns, 3))
	w.must(activity(anns, 3, true, model.KeepsNothing))
	w.wantPause(anns, 3, pauseState{Tick: w.tick, For: bens, Idle: true})

	w.must(drain(model.Drain{}, "w1"))
	w.must(activity(anns, 2, true, model.KeepsNothing))
	w.wantPause(anns, 2, pauseState{Idle: true})
}

func TestActivity_IgnoresInvalidReports(t *testing.T) {
	t.Parallel()
	w, anns, _ := contended(t, pausableSpec())
	w.must(activity(anns, 3, false, "everything"))
	w.must(activity(anns, 99, false, model.KeepsData))
	w.must(activity(anns, -1, false, model.KeepsData))
	forged := activity(anns, 3, false, model.KeepsData)
	forged.GetSetTargets().Token = "another token"
	w.rejected(forged, model.RejectBadToken)
	w.wantPause(anns, 3, pauseState{})
}

func TestOverbook_StopsAtTwiceTheCores(t *testing.T) {
	t.Parallel()
	w, _, bens := contended(t, pausableSpec())
	w.must(targets(bens, 0, 8))
	w.claimRejected(takes(bens, 1, ""), model.RejectDoesNotFit)
	for range 4 {
		w.claimed(overbooks(bens))
	}
	w.claimRejected(overbooks(bens), model.RejectDoesNotFit)
	for range 4 {
		w.placed(bens, "w1", 1)
	}
	w.claimRejected(overbooks(bens), model.RejectDoesNotFit)
	if got := w.v().Usage("w1").Cores; got != 8 || w.worker("w1").Overcommitted {
		t.Errorf("%d cores are used with overcommitted=%t, want 8 and false", got, w.worker("w1").Overcommitted)
	}
}

func TestOverbook_NeedsAHold(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, pausableSpec())
	w.claimed(overbooks(bens))
	if got := w.must(place(placement(anns, "w1", 1, 1))).Placements[0]; got.Rejection != model.RejectDoesNotFit {
		t.Errorf("a placement without a hold: got %q, want a rejection", got.Rejection)
	}
}

func TestOverbook_NeverExceedsMemory(t *testing.T) {
	t.Parallel()
	w, anns, _ := contended(t, pausableSpec())
	large := serviceSpec(2)
	large.Profile.MemoryMiB = w.worker("w1").Offer.MemoryMiB - w.v().Usage("w1").MemoryMiB
	cys := w.must(fromUser("cy", regApp(large))).Job
	w.claimed(overbooks(cys))
	w.claimRejected(overbooks(cys), model.RejectDoesNotFit)
	w.claimRejected(overbooks(anns), model.RejectDoesNotFit)
}

func TestPreempt_ClaimantWaitsForVictimsMemory(t *testing.T) {
	t.Parallel()
	w, anns, _ := contended(t, pausableSpec())
	large := serviceSpec(1)
	large.Profile.MemoryMiB = w.worker("w1").Offer.MemoryMiB - w.v().Usage("w1").MemoryMiB + 1
	cys := w.must(fromUser("cy", regApp(large))).Job
	w.claimed(takes(cys, 1, anns, 3))
	p := placement(cys, "w1", 1, 1)
	p.MemoryMib = large.Profile.MemoryMiB
	if got := w.must(place(p)).Placements[0]; got.Rejection != model.RejectDoesNotFit {
		t.Errorf("before the victim's exit: got %q, want a rejection", got.Rejection)
	}
	w.report1("w1", ended(anns, 3, model.ExecutorKilled, model.CauseKill, -1, 15))
	if err := w.must(place(p)).Placements[0].Err(); err != nil {
		t.Errorf("after the victim's exit: %v", err)
	}
}

func TestOverbook_Rejections(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, pausableSpec())
	for _, c := range []model.Claim{takes(bens, 0, anns), takes(bens, 2, anns), takes(bens, 1, anns, 3)} {
		c.Kind = model.ClaimOverbook
		w.claimRejected(c, model.RejectInvalid)
	}
	w.must(setting(model.SettingUserCores, "4"))
	if got := w.must(claims(overbooks(anns))).Placements[0]; got.Err() == nil {
		t.Error("a claim beyond the user's limit was applied")
	}
}

func TestOverbook_OrdinaryClaimMayKeepItButNotAddToIt(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, pausableSpec())
	w.must(targets(bens, 0, 4))
	w.claimed(overbooks(bens))
	w.placed(bens, "w1", 1)
	w.claimRejected(takes(bens, 2, anns, 3), model.RejectDoesNotFit)
	w.claimRejected(takes(bens, 1, anns, 1, 2, 3), model.RejectDoesNotFit)
	w.claimed(takes(bens, 1, anns, 3))
	w.claimed(takes(bens, 1, anns, 1, 2))
	if got := w.v().At(w.tick).Room("w1").Cores; got != 0 {
		t.Errorf("the worker has room for %d cores, want 0", got)
	}
}

func TestOverbook_OnlySmallerOfferOvercommitsWorker(t *testing.T) {
	t.Parallel()
	for cores, want := range map[int]bool{3: true, 4: false} {
		w, anns, bens := contended(t, pausableSpec())
		w.claimed(overbooks(bens))
		inventory := []*replogv1.ExecutorReport{stateReport(bens, w.placed(bens, "w1", 1), model.ExecutorRunning)}
		for id := range 4 {
			inventory = append(inventory, stateReport(anns, id, model.ExecutorRunning))
		}
		w.must(regWorker("w1", 1, cores, inventory...))
		if got := w.worker("w1").Overcommitted; got != want {
			t.Errorf("with an offer of %d cores: overcommitted=%t, want %t", cores, got, want)
		}
	}
}

// fragmented returns a fair cluster whose w1 runs executors of 2, 1 and 1 cores of an application, and whose w2
// runs one of 4 cores, which is the full size.
func fragmented(t *testing.T) (*world, model.JobID) {
	t.Helper()
	w := newWorld(t).withWorkers(2, 4)
	w.must(setting(model.SettingPolicy, "fair"))
	spec := pausableSpec()
	spec.Profile = model.Profile{Cores: 4, MinCores: 1, MemoryMiB: 512}
	app := w.must(regApp(spec)).Job
	w.must(place(placement(app, "w1", 1, 2), placement(app, "w1", 1, 1), placement(app, "w1", 1, 1), placement(app, "w2", 1, 4)))
	for id, worker := range []string{"w1", "w1", "w1", "w2"} {
		w.report1(worker, stateReport(app, id, model.ExecutorRunning))
	}
	return w, app
}

func TestResize_ReplacesExecutors(t *testing.T) {
	t.Parallel()
	const merged, shrunk = "replaced by a larger executor", "preempted because its worker is overbooked"
	for _, tc := range []struct {
		name    string
		victims []model.ExecutorID
		cores   []int
		reason  string
	}{
		{"merge", []model.ExecutorID{0, 1, 2}, []int{4}, merged},
		{"shrink", []model.ExecutorID{0}, []int{1}, shrunk},
		{"remove", []model.ExecutorID{1}, nil, shrunk},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w, app := fragmented(t)
			w.claimed(resizes(app, tc.victims, tc.cores...))
			for _, id := range tc.victims {
				if e := w.executor(app, id); e.State != model.ExecutorDecommissioning || e.Reason != tc.reason {
					t.Errorf("executor %d is %s (%s), want DECOMMISSIONING (%s)", id, e.State, e.Reason, tc.reason)
				}
			}
			for _, cores := range tc.cores {
				if err := w.must(place(placement(app, "w1", 1, cores))).Placements[0].Err(); err != nil {
					t.Errorf("the replacement cannot start beside its victims: %v", err)
				}
			}
			if holds := w.app(app).Holds; len(holds) > 0 {
				t.Errorf("holds = %+v, want none", holds)
			}
		})
	}
}

func TestResize_Rejections(t *testing.T) {
	t.Parallel()
	both := []model.ExecutorID{1, 2}
	for name, tc := range map[string]struct {
		edit func(*model.Claim)
		want model.Rejection
	}{
		"no victims":        {func(c *model.Claim) { c.Victims = nil }, model.RejectInvalid},
		"unknown victim":    {func(c *model.Claim) { c.Victims[1].Ref.Executor = 99 }, model.RejectUnknownExecutor},
		"one victim twice":  {func(c *model.Claim) { c.Victims[1] = c.Victims[0] }, model.RejectUnknownExecutor},
		"two workers":       {func(c *model.Claim) { c.Victims[1].Ref.Executor = 3 }, model.RejectInvalid},
		"another claimant":  {func(c *model.Claim) { c.Claimant = "other" }, model.RejectInvalid},
		"hold elsewhere":    {func(c *model.Claim) { c.Holds[0].Worker = "w2" }, model.RejectInvalid},
		"unknown profile":   {func(c *model.Claim) { c.Holds[0].Profile = 7 }, model.RejectInvalid},
		"other incarnation": {func(c *model.Claim) { c.Holds[0].Incarnation = 2 }, model.RejectInvalid},
		"shielded hold":     {func(c *model.Claim) { c.Holds[0].ReservedTick = 1 }, model.RejectInvalid},
		"negative cores":    {func(c *model.Claim) { c.Holds[0].Cores = -1 }, model.RejectInvalid},
		"more cores":        {func(c *model.Claim) { c.Holds[0].Cores = 3 }, model.RejectDoesNotFit},
		"more memory":       {func(c *model.Claim) { *c = resizes(c.Claimant, []model.ExecutorID{0}, 1, 1) }, model.RejectDoesNotFit},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, app := fragmented(t)
			c := resizes(app, both, 2)
			tc.edit(&c)
			w.claimRejected(c, tc.want)
		})
	}
}

func TestResize_DropsUnwantedReplacement(t *testing.T) {
	t.Parallel()
	w, app := fragmented(t)
	w.must(targets(app, 0, 1))
	if w.claimed(resizes(app, []model.ExecutorID{1, 2}, 2)); len(w.app(app).Holds) > 0 {
		t.Errorf("holds = %+v, want none", w.app(app).Holds)
	}
}

func TestHandover_ExtendsTheGrace(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, pausableSpec())
	c := takes(bens, 1, anns, 3)
	c.Victims[0].Handover = true
	w.claimed(c)
	w.after(w.v().Settings().PreemptGraceMs + model.HandoverMs - 1).must(expireJobs(anns))
	if got := w.executor(anns, 3).State; got != model.ExecutorDecommissioning {
		t.Fatalf("the victim is %s during its handover, want DECOMMISSIONING", got)
	}
	w.after(1).must(expireJobs(w.v().Due(w.tick)...))
	if got := w.executor(anns, 3).State; got != model.ExecutorKilling {
		t.Errorf("the victim is %s after its handover, want KILLING", got)
	}
}

func TestSnapshot_KeepsPausesAndOverbooking(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, pausableSpec())
	w.must(targets(bens, 0, 4))
	w.claimed(overbooks(bens))
	w.placed(bens, "w1", 1)
	w.claimed(overbooks(bens))
	handover := takes(bens, 1, anns, 2)
	handover.Victims[0].Handover = true
	w.claimed(handover)
	w.claimed(pauses(bens, anns, 3))
	reported := activity(anns, 3, true, model.KeepsStream)
	reported.GetSetTargets().SetInBarrier, reported.GetSetTargets().AwaitsBarrier = true, true
	w.must(reported)

	restored := &world{t: t, f: newChecked(), index: w.index, tick: w.tick}
	if err := restored.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		t.Fatal(err)
	}
	sameState(t, w.v(), restored.v())
	restored.wantPause(anns, 3, pauseState{Tick: w.tick, For: bens, Idle: true, Keeps: model.KeepsStream})
	if !restored.app(anns).AwaitsBarrier {
		t.Error("the snapshot lost AwaitsBarrier")
	}
	// These commands depend on the derived indexes of holds, victims and deadlines.
	for _, replica := range []*world{w, restored} {
		replica.placed(bens, "w1", 1)
		replica.claimed(resumes(anns, 3))
		replica.after(replica.v().Settings().PreemptGraceMs + model.HandoverMs)
		replica.must(expireJobs(replica.v().Due(replica.tick)...))
	}
	sameState(t, w.v(), restored.v())
}

// claimOutcome is what a stored claim does to one fixed state.
type claimOutcome struct {
	Rejection  model.Rejection
	Text, Hash string
}

// No leader sets several flags of a claim, but the log can store them, and every release must apply them alike.
func TestPreempt_ClaimWithSeveralFlagsActsAsTheFirst(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	flags := []protoreflect.Name{"release", "reserve", "resume", "pause", "resize", "overbook"}
	for name, build := range map[string]func(anns, bens model.JobID) model.Claim{
		"one hold":            func(_, bens model.JobID) model.Claim { return takes(bens, 1, "") },
		"another's executors": func(anns, bens model.JobID) model.Claim { return takes(bens, 2, anns, 2, 3) },
		"its own executors":   func(anns, _ model.JobID) model.Claim { return takes(anns, 1, anns, 2, 3) },
		"an unknown claimant": func(anns, _ model.JobID) model.Claim { return takes("unknown", 0, anns, 2, 3) },
	} {
		apply := func(set ...protoreflect.Name) claimOutcome {
			w, anns, bens := contended(t, pausableSpec())
			w.claimed(pauses(bens, anns, 3)) // so that both a pause and a resumption change something
			command := claims(build(anns, bens))
			stored := command.GetPreempt().GetClaims()[0].ProtoReflect()
			for _, flag := range set {
				stored.Set(stored.Descriptor().Fields().ByName(flag), protoreflect.ValueOfBool(true))
			}
			result := w.must(command).Placements[0]
			return claimOutcome{result.Rejection, result.Text, w.v().HashString()}
		}
		alone := make(map[protoreflect.Name]claimOutcome)
		for _, flag := range flags {
			alone[flag] = apply(flag)
		}
		for bits := 1; bits < 1<<len(flags); bits++ {
			var set []protoreflect.Name
			for i, flag := range flags {
				if bits>>i&1 == 1 {
					set = append(set, flag)
				}
			}
			want := alone[set[0]]
			if set[0] == "resume" && slices.Contains(set, "pause") && name == "an unknown claimant" {
				want = alone["pause"] // a rejection, although a resumption alone needs no claimant
			}
			if diff := cmp.Diff(want, apply(set...)); diff != "" {
				t.Errorf("%s with %v (-want +got):\n%s", name, set, diff)
			}
		}
	}
}
