package preempt_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
	"github.com/hearthd/hearth/scheduler/preempt"
	"github.com/hearthd/hearth/test/support/testtier"
)

var randomUsers = []string{"ann", "ben", "cy"}

// forSeeds runs a random test. Every hundredth seed has all checks, and the others are cluster.quick.
func forSeeds(t *testing.T, count int, fixed []uint64, run func(*cluster)) {
	t.Helper()
	for i := range uint64(testtier.Scale(count, 100_000)) {
		fixed = append(fixed, uint64(testtier.FirstSeed(t))+i)
	}
	for _, seed := range fixed {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newCluster(t)
			s.rnd, s.quick = rand.New(rand.NewPCG(seed, 26)), seed%100 != 0
			s.elastic = seed%3 != 2
			if s.quick {
				s.stepMs = 5000 // preempt_after
			}
			run(s)
		})
	}
}

func (s *cluster) configureAtRandom() {
	for i := range 1 + s.rnd.IntN(3) {
		register := regWorker(fmt.Sprint("w", i+1), 1, pickOf(s, 4, 8, 12))
		if i == 1 {
			register = inZoneB(register)
		}
		s.must(register)
	}
	s.must(setting(model.SettingPolicy, "fair"))
	s.must(setting("queue.x.weight", pickOf(s, "1", "1", "2", "3")))
	s.must(setting("queue.y.priority", pickOf(s, "0", "0", "0", "1", "-1")))
	for _, option := range [][2]string{
		{"queue.x.max_cores", "6"},
		{"queue.y.preemptible", "false"},
		{"queue.default.max_memory", "12g"},
		{model.SettingUserCores, "9"},
		{model.SettingMaxDrivers, "1"},
		{model.SettingDriverShare, "0.2"},
	} {
		if s.rnd.IntN(6) == 0 {
			s.must(setting(option[0], option[1]))
		}
	}
}

func (s *cluster) arrive() {
	user, queue := pickOf(s, randomUsers...), pickOf(s, "default", "default", "x", "y")
	size := model.Profile{Cores: pickOf(s, 0, 1, 1, 2, 4), MemoryMiB: pickOf[int64](s, 512, 512, 2048, 6144)}
	if s.rnd.IntN(6) == 0 {
		size.Resources = map[string]int{"gpu": 1}
	}
	if s.rnd.IntN(6) == 0 {
		d := driverOf(true)
		d.Queue, d.Profile.Cores, d.Profile.Resources = queue, pickOf(s, 1, 2), size.Resources
		d.SparkSubmit, d.ExecutorProfile = true, size
		s.drivers = append(s.drivers, s.must(fromUser(user, submitJob(d))).Job)
		return
	}
	n := 1 + s.rnd.IntN(10)
	spec := pickOf(s, sparkSpec(), sparkSpec(), serviceSpec(n), batchSpec(n, 20))
	spec.Queue, spec.Profile = queue, size
	if s.rnd.IntN(6) == 0 {
		spec = inZone(spec, pickOf(s, "a", "b"))
	}
	if spec.Spark != nil {
		spec.Spark.Identity, spec.CoresMax = fmt.Sprint(len(s.apps)), pickOf(s, 0, 0, 6)
		if s.elastic && size.Cores > 1 && size.Resources == nil {
			spec.Profile.MinCores, spec.Profile.FixedHeap = pickOf(s, 1, 1, size.Cores/2), s.rnd.IntN(4) == 0
		}
	} else if k := s.rnd.IntN(6); k == 0 {
		spec.Disconnect = model.DisconnectSingleton
	} else if k == 1 {
		spec.MinExecutors = min(n, 3)
	} else if k == 2 && spec.Kind == model.KindBatch {
		spec.MinExecutors, spec.Completions = min(n, 3), min(n, 3)
	}
	s.apps = append(s.apps, s.must(fromUser(user, submitJob(spec))).Job)
}

// disturb changes the demand, a worker or the leader.
func (s *cluster) disturb() {
	s.proof.disturbed = true
	switch k := s.rnd.IntN(11); {
	case k < 6 || len(s.apps) == 0:
		s.arrive()
	case k == 6, k == 10:
		s.do(killJob(pickOf(s, s.apps...)))
	case k == 7:
		s.do(targets(pickOf(s, s.apps...), 0, s.rnd.Int32N(6)))
	case k == 8:
		s.must(markDead(s.worker("w1")))
		s.must(regWorker("w1", s.worker("w1").Incarnation+1, pickOf(s, 4, 8)))
	case k == 9:
		s.failover() // compares the hashes, which cover holds
	}
}

func (s *cluster) holdsOf(id model.JobID) (model.Tenant, []model.Hold) {
	j := s.job(id)
	return j.Tenant(), j.Holds
}

// checkHoldsWait checks that a hold remains only while a victim on its worker, or on one of its gang, runs.
func (s *cluster) checkHoldsWait() {
	stopping := func(h model.Hold) bool {
		found := false
		s.v().WorkerExecutors(h.Worker, func(e *model.Executor) bool {
			found = e.PreemptTick > 0
			return !found
		})
		return found
	}
	for _, id := range s.v().At(s.tick).Holders() {
		_, holds := s.holdsOf(id)
		gang := model.GangNeeds(s.job(id)) > 0 && slices.ContainsFunc(holds, stopping)
		if !gang && slices.ContainsFunc(holds, func(h model.Hold) bool { return !stopping(h) }) {
			s.t.Fatalf("%s was not placed on its holds %+v", id, holds)
		}
	}
}

// checkClaim checks the victims of a claim that was just applied, without package fairshare.
func (s *cluster) checkClaim(c model.Claim, before *fsm.View) {
	if c.Kind == model.ClaimPause || c.Kind == model.ClaimResume {
		return
	}
	if c.Kind == model.ClaimResize {
		s.checkResize(c, before)
		return
	}
	v, set := s.v().At(s.tick), s.v().Settings()
	claimant, _ := s.holdsOf(c.Claimant)
	waiter, _ := before.Job(c.Claimant)
	reserved := waiter.ReservedTick
	for _, taken := range c.Victims {
		ref := taken.Ref
		e, _ := before.Executor(ref)
		victim, _ := s.holdsOf(ref.Job)
		from, to := set.Queue(victim.Queue), set.Queue(claimant.Queue)
		a := s.job(ref.Job)
		isApp := !a.IsDriver()
		whole := isApp && a.Spec.MinExecutors > 1 && len(a.Live) == 0
		limited := to.Limit() != model.Limit{} || set.UserCores > 0
		capped := from.Name == to.Name && to.Limit() != model.Limit{} || victim == claimant && limited
		if from.Protected || from.Priority > to.Priority ||
			!whole && !capped && !slices.ContainsFunc(c.Holds, func(h model.Hold) bool { return h.Worker == e.Worker }) {
			s.t.Fatalf("%+v: %s may not be a victim", c, ref)
		}
		if !whole && !limited && v.Room(e.Worker).Covers(e.Amount()) {
			s.t.Fatalf("%+v does not need %s", c, ref)
		}
		if !e.State.Live() {
			continue // it loses nothing
		}
		s.victims++
		s.victimCores += e.Cores
		if model.CoresWithHolds(waiter) == 0 {
			s.urgentVictims++
		}
		borrowed := reserved > 0 && cmp.Or(e.ReservedTick, e.PlacedTick) > reserved
		ownSpark := victim == claimant && a.IsSparkApp() && (waiter.IsSparkApp() || waiter.Spec.SparkSubmit)
		if victim == claimant && !borrowed && !ownSpark || !isApp && from.Priority == to.Priority || isApp && !whole && model.GangNeeds(a) > 0 {
			s.t.Fatalf("%+v: %s is its own work, a driver or part of a gang", c, ref)
		}
		waitedMs := s.tick - waiter.SubmittedTick
		if a.Spec.CommandsRunOnce() && from.Priority == to.Priority && waitedMs < set.TaskGraceMs() {
			s.t.Fatalf("%+v fails %s after a wait of only %d ms", c, ref, waitedMs)
		}
		if from.Priority != to.Priority || borrowed {
			continue
		}
		kept := model.CoresWithHolds(a)
		if kept == 0 && a.IsSparkApp() && scheduler.Divide(v).Guaranteed[a.ID] {
			s.t.Fatalf("%+v takes the last executor of %s, which is guaranteed one", c, a.ID)
		}
		owed := waiter.Spec.SparkSubmit || waiter.IsSparkApp() && model.CoresWithHolds(waiter) == 0 && scheduler.Divide(v).Guaranteed[waiter.ID]
		if owed && a.IsSparkApp() && len(c.Holds) == 1 && c.Holds[0].Cores == max(waiter.Spec.Profile.MinCores, 1) {
			continue // a Spark job's first core
		}
		if !ownSpark {
			s.checkRatios(c, before.At(s.tick), claimant, victim)
		} else if model.CoresWithHolds(waiter) > 0 && kept < model.CoresWithHolds(s.job(c.Claimant)) {
			s.t.Fatalf("%+v leaves %s with fewer cores than the claimant", c, a.ID)
		}
	}
}

// checkResize checks that a resize either merges executors, or lowers the overbooking of a worker.
func (s *cluster) checkResize(c model.Claim, before *fsm.View) {
	job, lostCores := s.job(c.Claimant), 0
	var worker model.WorkerID
	for _, victim := range c.Victims {
		e, _ := before.Executor(victim.Ref)
		worker, lostCores = e.Worker, lostCores+e.Cores
		s.victims++
		s.victimCores += e.Cores
		if len(c.Victims) > 1 && (!e.Idle || e.Keeps != model.KeepsNothing) {
			s.t.Fatalf("%+v merges %s, which has tasks or data", c, e.Ref())
		}
	}
	for _, hold := range c.Holds {
		lostCores -= hold.Cores
	}
	if lostCores > 0 && before.At(s.tick).Room(worker).Cores >= 0 {
		s.t.Fatalf("%+v shrinks a job on a worker that is not overbooked", c)
	}
	if job.IsSparkApp() && model.CoresWithHolds(job) == 0 && job.Targets[0] != 0 {
		s.t.Fatalf("%+v takes the job's last executor", c)
	}
}

func (s *cluster) checkRatios(c model.Claim, before *fsm.Scheduling, claimant, victim model.Tenant) {
	v, levels := s.v().At(s.tick), s.planner.Levels
	gainer, loser := model.MemberScope(claimant), model.MemberScope(victim)
	own := scheduler.Ratio(v.Allocated(gainer), levels[claimant.Queue].User)
	if had := before.Allocated(gainer); had.Cores == 0 || had.Equal(v.AllocatedToDrivers(gainer)) { // their first executor or driver
		own = scheduler.Ratio(model.Amount{Cores: v.Allocated(gainer).Cores - had.Cores}, levels[claimant.Queue].User)
		if claimant.Queue != victim.Queue {
			own = model.Share{Dominant: min(own.Dominant, 1)}
		}
	}
	other := scheduler.Ratio(v.Allocated(loser), levels[victim.Queue].User)
	lostLast := v.Allocated(loser).Equal(v.AllocatedToDrivers(loser))
	if own.Compare(other) > 0 || lostLast {
		s.t.Fatalf("%+v leaves the claimant at %v and %v at %v", c, own, victim, other)
	}
}

// checkQuiescent checks that preemption has penalized nobody, and that no claim with one victim remains.
func (s *cluster) checkQuiescent() {
	v := s.v().At(s.tick)
	trial := fairshare.NewTrial(v)
	v.ActiveApps(func(a *model.Job) bool {
		if len(a.Failures)+len(a.Excluded) > 0 || a.BackoffUntil > 0 || a.Batch != nil && a.Batch.Failed+len(a.Batch.Suspects) > 0 {
			s.t.Fatalf("%s was penalized: %+v", a.ID, a)
		}
		d := fairshare.DemandOf(a, model.ProfileDefault, v.Settings())
		v.HoldingExecutors(func(e *model.Executor) bool {
			if d.MaxProcesses == 0 || d.GangSize > 1 || len(s.planner.Closed) > 0 || !model.HasLabels(s.worker(e.Worker), d.Require) {
				return true
			}
			holds := []model.Hold{{Worker: e.Worker, Cores: d.MinCores()}}
			if f := trial.Weigh(&d, holds, []*model.Executor{e}); f.Problem == "" && len(f.UnneededVictims) == 0 {
				s.t.Fatalf("%s could still preempt %s", a.ID, e.Ref())
			}
			return true
		})
		return true
	})
}

func TestPreemption_InvariantsAndTermination(t *testing.T) {
	t.Parallel()
	victims, shielded := 0, 0
	fixed := []uint64{3872} // a smaller victim that was tried first hid the one that was enough
	forSeeds(t, testtier.Size(100, 600), fixed, func(s *cluster) {
		s.configureAtRandom()
		s.proof = &proof{disturbed: true}
		for range 12 {
			s.disturb()
			for until := s.tick + 5000; s.tick < until; {
				s.step()
			}
		}
		began := s.tick
		for lastActive := began; s.tick-lastActive < s.v().Settings().ShareAfterMs()+20_000; {
			if s.step() {
				lastActive = s.tick
			}
			if s.tick-began > 1800_000 {
				s.t.Fatalf("preemption has not stopped after %d victims", s.victims)
			}
		}
		s.checkQuiescent()
		victims += s.victims
		if slices.ContainsFunc(slices.Collect(s.v().AllExecutors), func(e *model.Executor) bool { return e.Shielded }) {
			shielded++
		}
	})
	if t.Logf("%d victims; %d clusters end with a shield", victims, shielded); victims == 0 || shielded == 0 {
		t.Error("one kind of claim never happened")
	}
}

func TestPreemption_WaitsAndNeedsTheFairPolicy(t *testing.T) {
	t.Parallel()
	w, _, _ := contended(t, serviceSpec(4))
	var p preempt.Planner
	plan := func(ms int64) (int, int64) {
		v := w.after(ms).v().At(w.tick)
		p.Pass(scheduler.NewIndex(), v, scheduler.Changes{All: true}, scheduler.Options{})
		wave, wakeAt := p.Plan(v, preempt.Options{})
		return len(wave), wakeAt
	}
	if n, wakeAt := plan(0); n != 0 || wakeAt != w.tick+5000 {
		t.Errorf("at first: %d claims, wake in %d ms; want none and 5000", n, wakeAt-w.tick)
	}
	if n, _ := plan(5000); n != 2 {
		t.Errorf("after preempt_after: %d claims, want 2", n)
	}
	w.must(setting(model.SettingPolicy, "fifo"))
	if n, wakeAt := plan(5000); n != 0 || wakeAt != 0 {
		t.Errorf("with policy fifo: %d claims, wake at %d; want neither", n, wakeAt)
	}
}

func TestPreemption_Claimants(t *testing.T) {
	t.Parallel()
	sparkDriver := func(executorCores int) *replogv1.Command {
		d := driverOf(false)
		d.SparkSubmit, d.ExecutorProfile = true, model.Profile{Cores: executorCores, MemoryMiB: 512}
		return submitJob(d)
	}
	gang := func(n int) *replogv1.Command {
		spec := serviceSpec(n)
		spec.MinExecutors = n
		return submitJob(spec)
	}
	for _, tc := range []struct {
		name   string
		submit []*replogv1.Command // by one user each
		want   []int               // victims of each claim
	}{
		{"one wave serves all users", []*replogv1.Command{submitJob(serviceSpec(4)), submitJob(serviceSpec(4))}, []int{1, 1}},
		{"gang within its share", []*replogv1.Command{gang(2)}, []int{2}},
		{"gang above its share", []*replogv1.Command{gang(3)}, nil},
		{"driver", []*replogv1.Command{sparkDriver(3)}, []int{0}}, // it overbooks the worker
		{"driver without headroom", []*replogv1.Command{sparkDriver(4)}, nil},
		{"second driver without headroom", []*replogv1.Command{sparkDriver(3), sparkDriver(3)}, []int{0}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w, _, bens := contended(t, serviceSpec(4))
			w.must(killJob(bens))
			for i, c := range tc.submit {
				w.must(fromUser(fmt.Sprint("user", i), c))
			}
			var p preempt.Planner
			p.Pass(scheduler.NewIndex(), w.v().At(w.tick), scheduler.Changes{}, scheduler.Options{})
			wave, _ := p.Plan(w.after(5000).v().At(w.tick), preempt.Options{})
			var got []int
			for _, c := range wave {
				if w.claimed(c); c.Kind != model.ClaimReserve {
					got = append(got, len(c.Victims))
				}
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("victims by claim = %v, want %v", got, tc.want)
			}
		})
	}
}

// BenchmarkPreemptionWave plans one wave in which 20 users claim 4096 of another's 16,000 executors.
func BenchmarkPreemptionWave(b *testing.B) {
	r := fairCluster(b, 1000, 16)
	r.must(submitJob(taskSpec()))
	for range 16 {
		r.must(place(r.index.Pass(r.v().At(r.tick), scheduler.Changes{All: true}, scheduler.Options{MaxPlacements: 1000})...))
	}
	for i := range 20 {
		r.must(fromUser(fmt.Sprint("user", i), submitJob(taskSpec())))
	}
	var p preempt.Planner
	p.Pass(r.index, r.v().At(r.tick), scheduler.Changes{All: true}, scheduler.Options{})
	for b.Loop() {
		if wave, _ := p.Plan(r.v().At(r.after(5000).tick), preempt.Options{MaxHolds: 4096}); len(wave) != 4096 {
			b.Fatalf("%d claims, want 4096", len(wave))
		}
	}
}
