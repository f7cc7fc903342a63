package preempt

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// maxSteps bounds the CPU time of a wave, because the leader places nothing meanwhile. A step is the
// weighing of one hold or victim; see fairshare.Trial.Steps. The bound is checked between claims.
const maxSteps = 1 << 17

// visitsPerStep is how many workers or processes a search can look at in the time of one step.
const visitsPerStep = 8

func (s *Search) resetSteps() { s.trial.Steps, s.visits = 0, 0 }

func (s *Search) outOfSteps() bool { return s.trial.Steps+s.visits/visitsPerStep > maxSteps }

// backlog is the work of one tenant for which a wave has yet to search. The first wait is next.
type backlog struct {
	tenant   model.Tenant
	standing fairshare.Standing
	waits    []*wait
	// oldestSparkApp is the lowest number of a Spark application in waits.
	oldestSparkApp uint64
}

// planClaims returns the claims for the waits that are due. It plans one claim at a time, and chooses the
// tenant anew for each. If Ann runs all 9 cores and Ben and Cy both wait, they claim a core in turns
// until each has 3.
//
// finished is false if it ran out of steps. The next wave then continues with the waits that are not
// marked as searched.
func (s *Search) planClaims(due map[model.Tenant][]*wait) (claims []model.Claim, finished bool) {
	backlogs := s.backlogsOf(due)
	holds := 0
	for len(backlogs) > 0 {
		if s.opt.MaxHolds != 0 && holds >= s.opt.MaxHolds {
			break
		}
		if s.outOfSteps() {
			return claims, false
		}
		for _, b := range backlogs {
			b.standing = s.trial.Standing(b.tenant) // the last claim may have changed it
		}
		next := slices.MinFunc(backlogs, s.compareBacklogs)
		if claim, ok := s.claimFromBacklog(next); ok {
			claims = append(claims, claim)
			holds += len(claim.Holds)
		}
		backlogs = slices.DeleteFunc(backlogs, func(b *backlog) bool { return len(b.waits) == 0 })
	}
	return claims, true
}

// backlogsOf sorts each tenant's waits, reservations first. It leaves out the waits that an unfinished
// wave has searched, and the tenants that cannot get a single core.
func (s *Search) backlogsOf(due map[model.Tenant][]*wait) (backlogs []*backlog) {
	for tenant, waits := range due {
		waits = slices.DeleteFunc(slices.Clone(waits), func(w *wait) bool { return w.searched })
		if len(waits) == 0 {
			continue
		}
		b := &backlog{tenant: tenant, waits: waits, oldestSparkApp: math.MaxUint64}
		beyondRatios := false // some wait may preempt where the ratios of tenants would not allow it
		for _, w := range waits {
			beyondRatios = beyondRatios || w.reservedTick > 0 || w.spark
			if w.sparkApp {
				b.oldestSparkApp = min(b.oldestSparkApp, w.number)
			}
		}
		victims := s.tenantsToPreempt(&request{Demand: fairshare.Demand{Tenant: tenant}}, model.Amount{Cores: 1})
		if beyondRatios || len(s.withRoom) > 0 || len(victims) > 0 {
			slices.SortFunc(waits, func(x, y *wait) int { return s.compareInBacklog(b, x, y) })
			backlogs = append(backlogs, b)
		}
	}
	return backlogs
}

// compareInBacklog orders the waits of one tenant. As in a scheduling pass, its Spark applications all have the place
// of the oldest, and the one with the fewest cores is first.
func (s *Search) compareInBacklog(b *backlog, x, y *wait) int {
	first := cmp.Or(
		trueFirst(x.notebook && model.IsDriver(x.id), y.notebook && model.IsDriver(y.id)),
		s.compareReservations(x, y),
		driversFirst(x.id, y.id),
		cmp.Compare(b.placeOf(x), b.placeOf(y)),
	)
	if first != 0 {
		return first
	}
	xApp, yApp := s.trial.Job(x.id), s.trial.Job(y.id)
	return cmp.Or(
		cmp.Compare(model.CoresWithHolds(xApp), model.CoresWithHolds(yApp)),
		scheduler.CompareSparkJobs(xApp, yApp),
	)
}

func (b *backlog) placeOf(w *wait) uint64 {
	if w.sparkApp {
		return b.oldestSparkApp
	}
	return w.number
}

// requeueFirst moves the first wait of a backlog, which has just gained cores, to its new position.
func (s *Search) requeueFirst(b *backlog) {
	first, rest := b.waits[0], b.waits[1:]
	ahead, _ := slices.BinarySearchFunc(rest, first, func(x, y *wait) int { return s.compareInBacklog(b, x, y) })
	copy(b.waits, rest[:ahead])
	b.waits[ahead] = first
}

// compareBacklogs orders tenants by who claims next: the highest priority, then the oldest reservation,
// then the lowest ratio, then the work that a scheduling pass would place first.
func (s *Search) compareBacklogs(a, b *backlog) int {
	return cmp.Or(
		cmp.Compare(b.standing.Priority, a.standing.Priority),
		s.compareReservations(a.waits[0], b.waits[0]),
		a.standing.Compare(b.standing),
		compareWaits(a.waits[0], b.waits[0]),
	)
}

// compareReservations orders the older reservation first, and work without one last. A reservation is
// good for one claim, so work that has claimed in this wave counts as having none.
func (s *Search) compareReservations(a, b *wait) int {
	reservedTick := func(w *wait) int64 {
		if w.reservedTick == 0 || s.hasClaim[w.id] {
			return math.MaxInt64
		}
		return w.reservedTick
	}
	return cmp.Compare(reservedTick(a), reservedTick(b))
}

// claimFromBacklog plans a claim for the first wait that can make one, and removes those before it. That
// wait stays in the backlog, because it may want more.
func (s *Search) claimFromBacklog(b *backlog) (model.Claim, bool) {
	for len(b.waits) > 0 && !s.outOfSteps() {
		w := b.waits[0]
		if claim, ok := s.claimFor(w); ok {
			if w.sparkApp {
				s.requeueFirst(b)
			}
			return claim, true
		}
		w.searched = true
		b.waits = b.waits[1:]
		if w.reservedTick > 0 {
			break // the reservation put this tenant first, but the tenant's other work must wait its turn
		}
	}
	return model.Claim{}, false
}

// claimFor finds the next claim of a job, and adds it to the wave.
func (s *Search) claimFor(w *wait) (model.Claim, bool) {
	id := w.id
	if job, ok := findContender(s.v, id); !ok || job.BackoffUntil > s.v.Tick() {
		return model.Claim{}, false
	}
	job := s.trial.Job(id) // with the holds that it has gained in this wave
	for _, profile := range slices.Sorted(maps.Keys(job.Profiles)) {
		if s.firstExecutorMayDo(job, profile) {
			continue
		}
		req := s.claimableRequest(job, profile)
		req.patient = req.MaxProcesses > 0 && IsPatient(job, profile)
		if req.patient {
			until := PatientUntil(s.v, id)
			req.isNew = s.v.Tick() < until
			s.wakeAtTick(until)
		} else if s.stage != readyVictims {
			continue
		}
		found, ok := s.findEndingOverbooking(&req)
		if !ok {
			continue
		}
		if s.AwaitsPaused(job, profile, w.since, found.victims) {
			s.hasClaim[id] = true // it could claim, so it needs no reservation
			s.wakeAtTick(w.since + s.settings.StartWaitMs())
			continue
		}
		return s.accept(&req, found), true
	}
	return model.Claim{}, false
}

// findEndingOverbooking is find. For a patient request, it prefers victims that also end the overbooking of their
// worker, because another executor would otherwise be restarted for that. Other claims take only what they need, since
// their victims lose tasks.
func (s *Search) findEndingOverbooking(req *request) (draft, bool) {
	if req.patient && s.hasOverbooking {
		ending := *req
		ending.EndsOverbooking = true
		if found, ok := s.find(&ending); ok {
			*req = ending
			return found, true
		}
	}
	return s.find(req)
}

// accept makes a draft part of the wave, so that later claims see its holds and cannot choose its victims
// again. It returns the claim for the FSM.
func (s *Search) accept(req *request, found draft) model.Claim {
	if job := s.trial.Job(req.Claimant); job.IsDriver() {
		s.countAsPlaced(job, found.holds[0].Worker)
	}
	claim := model.Claim{Claimant: req.Claimant, Holds: found.holds}
	victimsOfJob := make(map[model.JobID]int)
	for _, victim := range found.victims {
		victimsOfJob[victim.Job]++
	}
	for _, victim := range found.victims {
		isStream := s.trial.NeedsHandover(victim, victimsOfJob[victim.Job])
		handover := s.isPeer(req, victim) && isStream && s.trial.HasMemoryForHandover(victim)
		claim.Victims = append(claim.Victims, model.Victim{Ref: victim.Ref(), Handover: handover})
		s.isVictim[victim], s.isStopped[victim] = true, s.stage == readyVictims
		s.withRoom = append(s.withRoom, victim.Worker) // the victim may free more than the claim needs
		if s.stage != readyVictims && victim.State.Live() {
			s.wantPaused(victim, req.Claimant)
		}
	}
	effect := s.trial.Apply(&req.Demand, found.holds, found.victims)
	s.hasClaim[req.Claimant] = true
	for _, replacement := range effect.Replacements {
		i := slices.Index(found.victims, replacement.Victim)
		claim.Victims[i].ReturnedCores = replacement.Hold.Cores
	}
	return claim
}
