package fsm

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
	"github.com/hearthd/hearth/scheduler/preempt"
	"github.com/hearthd/hearth/test/testtier"
)

// sharing drives the FSM with the scheduler and the planner, as a leader does. Processes exit only
// after runMs, or if they are stopped: then after a random delay and in a random way.
type sharing struct {
	*rig
	rnd     *rand.Rand
	planner preempt.Planner
	wakeAt  int64 // of the next full pass, or 0
	victims int
	apps    []model.JobID
	runMs   map[model.JobID]int64 // after which the processes of a job or driver succeed
}

func pickOf[T any](s *sharing, list ...T) T { return list[s.rnd.IntN(len(list))] }

func newSharing(t *testing.T, seed uint64) *sharing {
	s := &sharing{rig: newRig(t, 0, 0, nil), rnd: rand.New(rand.NewPCG(seed, 26))}
	s.f.check, s.changes = false, &scheduler.Changes{} // second checks the invariants
	for i := range 1 + s.rnd.IntN(4) {
		s.must(regWorker(fmt.Sprintf("w%d", i+1), 1, pickOf(s, 4, 8, 12)))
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
	return s
}

func (s *sharing) arrive() {
	user, queue := pickOf(s, "ann", "ben", "cy"), pickOf(s, "default", "default", "x", "y")
	size := model.Profile{Cores: pickOf(s, 0, 1, 1, 2, 4), MemoryMiB: pickOf[int64](s, 512, 512, 2048, 6144)}
	if s.rnd.IntN(6) == 0 {
		size.Resources = map[string]int{"gpu": 1}
	}
	if s.rnd.IntN(6) == 0 {
		d := driverOf(true)
		d.Queue, d.Profile.Cores, d.Profile.Resources = queue, pickOf(s, 1, 2), size.Resources
		d.SparkSubmit, d.ExecutorProfile = true, size
		s.must(fromUser(user, submitDriver(d)))
		return
	}
	n := 1 + s.rnd.IntN(10)
	spec := pickOf(s, sparkSpec(), sparkSpec(), serviceSpec(n), batchSpec(n, 20))
	spec.Queue, spec.Profile = queue, size
	if spec.Spark != nil {
		spec.Spark.Identity, spec.CoresMax = fmt.Sprint(len(s.apps)), pickOf(s, 0, 0, 6)
	} else if k := s.rnd.IntN(6); k == 0 {
		spec.Disconnect = model.DisconnectSingleton
	} else if k == 1 {
		spec.MinExecutors = min(n, 3)
	} else if k == 2 && spec.Kind == model.KindBatch {
		spec.MinExecutors, spec.Completions = min(n, 3), min(n, 3)
	}
	s.apps = append(s.apps, s.must(fromUser(user, regApp(spec))).Job)
}

// disturb changes the demand, a worker or the leader.
func (s *sharing) disturb() {
	switch k := s.rnd.IntN(12); {
	case k < 6 || len(s.apps) == 0:
		s.arrive()
	case k == 6:
		s.do(killJob(pickOf(s, s.apps...)))
	case k == 7:
		s.do(targets(pickOf(s, s.apps...), 0, s.rnd.Int32N(6)))
	case k == 8:
		s.powerOff("w1")
		s.powerOn("w1", pickOf(s, 4, 8))
	case k == 9:
		s.failover() // compares the hashes, which cover holds
		s.f.check, s.planner = false, preempt.Planner{}
	}
}

// second runs one second of the cluster and reports whether a claim or a hold was in progress.
func (s *sharing) second() (active bool) {
	s.tick += 1000
	s.v().AllExecutors(func(e *model.Executor) bool {
		app, id := e.Job, int(e.ID)
		switch {
		case e.State == model.ExecutorPlaced:
			s.report1(string(e.Worker), stateReport(app, id, model.ExecutorRunning))
		case e.State.Live() && s.runMs[app] > 0 && s.tick-e.PlacedTick >= s.runMs[app]:
			s.report1(string(e.Worker), ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0))
		case !e.State.Live() && (s.rnd.IntN(4) == 0 || s.tick-e.StateTick > 10_000):
			rep := ended(app, id, model.ExecutorKilled, model.CauseKill, -1, 15)
			if e.PreemptTick > 0 && e.Cause == model.CauseNone && !model.IsDriver(app) {
				rep = pickOf(s, rep, ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0), ended(app, id, model.ExecutorFailed, model.CauseApp, 1, 0))
			}
			s.report1(string(e.Worker), rep)
		}
		return true
	})
	for _, id := range s.v().Due(s.tick) {
		s.must(expireJobs(id))
	}
	out := s.pass()
	for len(out) > 0 {
		out = s.pass()
	}
	s.checkHoldsWait()
	wave, _ := s.planner.Plan(s.v().At(s.tick), preempt.Options{})
	for _, c := range wave {
		before := s.v().At(s.tick)
		s.claimed(c)
		s.checkClaim(c, before)
	}
	if active = len(s.v().At(s.tick).Holders()) > 0; active {
		if err := s.v().CheckInvariants(); err != nil { // includes used - victims + holds <= offer
			s.t.Fatal(err)
		}
	}
	return active
}

// pass commits one incremental pass, which must equal a full one and be accepted.
func (s *sharing) pass() []model.Placement {
	v, changed := s.v().At(s.tick), *s.changes
	changed.All = s.wakeAt > 0 && s.wakeAt <= s.tick
	*s.changes, s.wakeAt = scheduler.Changes{}, v.NextWake()
	out := s.planner.Pass(s.index, v, changed, scheduler.Options{})
	full := preempt.Planner{Closed: s.planner.Closed, Uncontested: s.planner.Uncontested}
	if want := full.Pass(scheduler.NewIndex(), v, changed, scheduler.Options{}); !reflect.DeepEqual(out, want) {
		s.t.Fatalf("the incremental pass gave %+v, a full one %+v", out, want)
	}
	cmds := placePlan(out)
	if len(cmds) == 0 {
		return out
	}
	for _, res := range s.do(cmds...) {
		for _, p := range res.Placements {
			if p.Err() != nil {
				s.t.Fatalf("a placement of %+v was rejected: %v", out, p.Err())
			}
		}
	}
	return out
}

func (s *sharing) holdsOf(id model.JobID) (model.Tenant, []model.Hold) {
	j := s.job(id)
	return j.Tenant(), j.Holds
}

// checkHoldsWait checks that a hold remains only while a victim on its worker, or on one of its gang, runs.
func (s *sharing) checkHoldsWait() {
	stopping := func(h model.Hold) bool {
		_, ok := s.v().s.victims.tree.get([]byte(h.Worker))
		return ok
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
func (s *sharing) checkClaim(c model.Claim, before *Scheduling) {
	v, set := s.v().At(s.tick), s.v().Settings()
	claimant, _ := s.holdsOf(c.Claimant)
	waiter, _ := before.Job(c.Claimant)
	reserved := waiter.ReservedTick
	for _, taken := range c.Victims {
		ref := taken.Ref
		e, _ := (&View{s: before.s}).Executor(ref)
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
		borrowed := reserved > 0 && cmp.Or(e.ReservedTick, e.PlacedTick) > reserved
		if victim == claimant && !borrowed || !isApp && from.Priority == to.Priority || isApp && !whole && model.GangNeeds(a) > 0 {
			s.t.Fatalf("%+v: %s is its own work, a driver or part of a gang", c, ref)
		}
		if from.Priority == to.Priority && !borrowed {
			s.checkShares(c, before, claimant, victim)
		}
	}
}

func (s *sharing) checkShares(c model.Claim, before *Scheduling, claimant, victim model.Tenant) {
	v, set := s.v().At(s.tick), s.v().Settings()
	from, to := set.Queue(victim.Queue), set.Queue(claimant.Queue)
	gainer, loser := model.QueueScope(to.Name), model.QueueScope(from.Name)
	ignored := s.planner.Uncontested.Queues
	if from.Name == to.Name {
		gainer, loser, ignored = model.MemberScope(claimant), model.MemberScope(victim), s.planner.Uncontested.Users
	}
	counted := v.Allocated(gainer)
	if drivers := v.AllocatedToDrivers(gainer); drivers.Equal(before.Allocated(gainer)) { // their first executor
		counted = idleFor(c, before, v).Strip(counted.Plus(-1, drivers))
	} else if before.Allocated(gainer).Cores == 0 { // their first driver
		counted = idleFor(c, before, v).Strip(counted)
	}
	own := ignored.Strip(counted).Share(v.Offered(), to.Weight)
	other := ignored.Strip(v.Allocated(loser)).Share(v.Offered(), from.Weight)
	if own.Compare(other) > 0 || v.Allocated(loser).Equal(v.AllocatedToDrivers(loser)) {
		s.t.Fatalf("%+v leaves the claimant at %v and %v at %v", c, own, victim, other)
	}
}

// idleFor returns the resources for which a claim needed no victim.
func idleFor(c model.Claim, before, after *Scheduling) scheduler.Ignored {
	var size model.Profile
	if j, ok := after.Job(c.Claimant); ok {
		size = j.Profiles[model.ProfileDefault]
	}
	idle, held := scheduler.Ignored{Memory: true, Named: []string{"gpu"}}, map[model.WorkerID]int{}
	for _, h := range c.Holds {
		held[h.Worker]++
		room := before.Room(h.Worker).Plus(-held[h.Worker], size.Amount(0))
		idle.Memory = idle.Memory && room.MemoryMiB >= 0
		if room.Resources["gpu"] < 0 {
			idle.Named = nil
		}
	}
	return idle
}

// checkQuiescent checks that preemption has penalized nobody, and that no claim with one victim remains.
func (s *sharing) checkQuiescent() {
	v := s.v().At(s.tick)
	trial := fairshare.NewTrial(v)
	v.ActiveApps(func(a *model.Job) bool {
		if len(a.Failures)+len(a.Excluded) > 0 || a.BackoffUntil > 0 || a.Batch != nil && a.Batch.Failed+len(a.Batch.Suspects) > 0 {
			s.t.Fatalf("%s was penalized: %+v", a.ID, a)
		}
		d := fairshare.DemandOf(a, model.ProfileDefault, v.Settings())
		v.HoldingExecutors(func(e *model.Executor) bool {
			holds := []model.Hold{{Worker: e.Worker, Cores: max(d.Size.Cores, 1)}}
			if f := trial.Weigh(&d, holds, []*model.Executor{e}); d.MaxProcesses > 0 && d.GangSize == 1 && f.Problem == "" && len(f.UnneededVictims) == 0 {
				s.t.Fatalf("%s could still preempt %s", a.ID, e.Ref())
			}
			return true
		})
		return true
	})
}

func TestPreemption_InvariantsAndTermination(t *testing.T) {
	t.Parallel()
	victims := 0
	seeds := []uint64{8528, 19470} // two users of one queue and another queue preempted in a circle
	for i := range uint64(testtier.Scale(testtier.Size(20, 500), 20_000)) {
		seeds = append(seeds, uint64(testtier.FirstSeed(t))+i)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newSharing(t, seed)
			for range 40 {
				if s.rnd.IntN(2) == 0 {
					s.disturb()
				}
				s.second()
			}
			for quiet, left := 0, 600; quiet < 20; quiet++ {
				if s.second() {
					quiet = 0
				}
				if left--; left == 0 {
					t.Fatalf("preemption has not stopped after %d victims", s.victims)
				}
			}
			s.checkQuiescent()
			victims += s.victims
		})
	}
	if t.Logf("%d victims", victims); victims == 0 {
		t.Error("nothing was preempted")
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
		return submitDriver(d)
	}
	gang := func(n int) *replogv1.Command {
		spec := serviceSpec(n)
		spec.MinExecutors = n
		return regApp(spec)
	}
	for _, tc := range []struct {
		name   string
		submit []*replogv1.Command // by one user each
		want   []int               // victims of each claim
	}{
		{"one wave serves all users", []*replogv1.Command{regApp(serviceSpec(4)), regApp(serviceSpec(4))}, []int{1, 1}},
		{"gang within its share", []*replogv1.Command{gang(2)}, []int{2}},
		{"gang above its share", []*replogv1.Command{gang(3)}, nil},
		{"driver", []*replogv1.Command{sparkDriver(3)}, []int{1}},
		{"driver without headroom", []*replogv1.Command{sparkDriver(4)}, nil},
		{"second driver without headroom", []*replogv1.Command{sparkDriver(3), sparkDriver(3)}, []int{1}},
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
				if w.claimed(c); !c.Reserve {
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
	r := newRig(b, 0, 0, forever)
	r.f.check = false
	r.withWorkers(1000, 16).must(setting(model.SettingPolicy, "fair"))
	r.must(regApp(taskSpec()))
	for range 16 {
		var ps []*replogv1.Placement
		for _, p := range r.index.Pass(r.v().At(r.tick), scheduler.Changes{All: true}, scheduler.Options{MaxPlacements: 1000}) {
			p.Secret = secret
			ps = append(ps, codec.PlacementToProto(p))
		}
		r.must(place(ps...))
	}
	for i := range 20 {
		r.must(fromUser(fmt.Sprint("user", i), regApp(taskSpec())))
	}
	var p preempt.Planner
	p.Pass(r.index, r.v().At(r.tick), scheduler.Changes{All: true}, scheduler.Options{})
	for b.Loop() {
		p.NotBefore = 0
		if wave, _ := p.Plan(r.v().At(r.tick+5000), preempt.Options{MaxHolds: 4096}); len(wave) != 4096 {
			b.Fatalf("%d claims, want 4096", len(wave))
		}
	}
}
