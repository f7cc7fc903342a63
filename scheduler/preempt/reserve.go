package preempt

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// Reservation is a demand that may preempt the processes that started after its ReservedTick.
type Reservation struct {
	fairshare.Demand
	shape shape
}

// Reserved returns the jobs that have a reservation. It visits all active applications and waiting drivers.
func Reserved(v View) (ids []model.JobID) {
	visitContenders(v, func(job *model.Job) {
		if job.ReservedTick > 0 {
			ids = append(ids, job.ID)
		}
	})
	return ids
}

// Review checks the reservations of the given jobs, and closes workers for those that
// need it. It returns the reservations that go on, oldest first, and claims that release the others: their
// work runs, has no demand, or can no longer fit.
//
// Call it once, before any search. It sorts ids.
func (s *Search) Review(ids []model.JobID) (waiting []Reservation, releases []model.Claim) {
	reservedTick := func(id model.JobID) int64 { return s.trial.Job(id).ReservedTick }
	slices.SortFunc(ids, func(a, b model.JobID) int {
		return cmp.Or(cmp.Compare(reservedTick(a), reservedTick(b)), cmp.Compare(a, b))
	})
	for _, id := range ids {
		if reservedTick(id) == 0 {
			continue // the last pass has placed it
		}
		req, ok := s.reservableRequest(id)
		if ok && req.CannotRun {
			waiting = append(waiting, Reservation{Demand: req.Demand, shape: req.shape()})
			s.closeWorkersFor(req)
			continue
		}
		// An application with holds keeps its reservation until it is placed, so that its executors inherit it.
		if job := s.trial.Job(id); !job.IsDriver() && len(job.Holds) > 0 {
			continue
		}
		releases = append(releases, model.Claim{Kind: model.ClaimRelease, Claimant: id})
	}
	return waiting, releases
}

// maxReservations bounds the reservations of one tenant, each of which visits all workers in each wave.
const maxReservations = 8

// grantReservations returns the claims that start new reservations, for due work that found no claim in this wave.
// A tenant gets at most one in a wave, so that its older job has the older reservation. current has the existing
// reservations, and overdueAt is the tick at which the next of them becomes overdue, or 0.
func (s *Search) grantReservations(
	due map[model.Tenant][]*wait, current []Reservation,
) (grants []model.Claim, overdueAt int64) {
	reserved := make(map[model.Tenant][]Reservation)
	for _, r := range current {
		if s.hasClaim[r.Claimant] {
			continue // it has just succeeded
		}
		reserved[r.Tenant] = append(reserved[r.Tenant], r)
		if at := r.ReservedTick + fairshare.OverdueMs; at > s.v.Tick() {
			overdueAt = sooner(overdueAt, at)
		}
	}
	for tenant, waits := range due {
		if id, ok := s.nextToReserve(waits, reserved[tenant]); ok {
			grants = append(grants, model.Claim{Kind: model.ClaimReserve, Claimant: id})
		}
	}
	slices.SortFunc(grants, func(a, b model.Claim) int { return cmp.Compare(a.Claimant, b.Claimant) })
	return grants, overdueAt
}

// nextToReserve returns a tenant's first waiting job that cannot run, and differs in shape or kind from each of the
// tenant's own reservations.
//
// If Ann's job for the whole cluster waits for her driver to end, her next job of that size would wait just as long.
// But the driver's application has another shape, and so gets a reservation too.
func (s *Search) nextToReserve(waits []*wait, own []Reservation) (model.JobID, bool) {
	if len(own) >= maxReservations {
		return "", false
	}
	slices.SortFunc(waits, compareWaits)
	for _, w := range waits {
		if s.hasClaim[w.id] || w.reservedTick > 0 || !w.cannotRun {
			continue
		}
		req, ok := s.reservableRequest(w.id)
		// The kind counts, because shielded work restrains only reservations of its own kind.
		waitsAlike := func(r Reservation) bool {
			return r.shape == req.shape() && s.trial.Job(r.Claimant).Spec.Kind == s.trial.Job(w.id).Spec.Kind
		}
		if ok && req.CannotRun && !slices.ContainsFunc(own, waitsAlike) {
			return w.id, true
		}
	}
	return "", false
}

// reservableRequest returns the request of a job's first profile that lacks processes, and for which a
// reservation could succeed. It returns false if there is none.
func (s *Search) reservableRequest(id model.JobID) (*request, bool) {
	job, ok := findContender(s.v, id)
	if !ok {
		return nil, false
	}
	for _, profile := range slices.Sorted(maps.Keys(job.Profiles)) {
		// Not claimableRequest: a driver keeps its place in line while max_drivers or the like holds it back.
		req := s.requestOf(job, profile)
		if req.MaxProcesses > 0 && s.fitsEmptyCluster(&req) {
			return &req, true
		}
	}
	return nil, false
}

// borrowersOf returns the processes that started after the reservation of a request began, newest first.
// A request without a reservation has none.
func (s *Search) borrowersOf(req *request) []*model.Executor {
	if req.ReservedTick == 0 {
		return nil
	}
	if s.newestFirst == nil {
		s.v.HoldingExecutors(func(process *model.Executor) bool {
			s.newestFirst = append(s.newestFirst, process)
			return true
		})
		slices.SortFunc(s.newestFirst, func(a, b *model.Executor) int {
			return cmp.Compare(fairshare.EffectiveStart(b), fairshare.EffectiveStart(a))
		})
	}
	firstOlder := sort.Search(len(s.newestFirst), func(i int) bool {
		return fairshare.EffectiveStart(s.newestFirst[i]) <= req.ReservedTick
	})
	return s.newestFirst[:firstOlder]
}

// canPreempt reports whether a reservation with the given priority can count on preempting a process:
// it has a lower priority or is a borrower, and is not exempt. A driver cannot count on the live
// processes of its own user in its queue.
func (s *Search) canPreempt(req *request, priority int, p *jobProcess) bool {
	// Eligible accepts an exempt driver that is already being killed, but a reservation does not count on that.
	stoppingExempt := !p.State.Live() && fairshare.Exempt(p.job, p.queue, priority)
	if stoppingExempt || !s.trial.Eligible(&req.Demand, p.Executor) {
		return false
	}
	return p.queue.Priority < priority || s.trial.MayRecall(&req.Demand, p.Executor)
}

// blockedByLimit reports whether a limit would keep a reservation from starting even if all of its borrowers
// were gone. An example is a reservation of 8 cores by Ann, who is limited to 10 and has 4 in older work.
// A fairshare.Restraint counts as a limit, and so do max_drivers, driver_share and driver_headroom for a driver.
func (s *Search) blockedByLimit(req *request) bool {
	driver, isDriver := s.v.WaitingDriver(req.Claimant)
	if isDriver && s.claimableRequest(driver, req.Profile).MaxProcesses == 0 {
		return true
	}
	olderWork := func(scope model.Scope) model.Amount { return s.trial.OlderWork(&req.Demand, scope) }
	const inOtherQueues = false
	return !s.fitsLimits(req, olderWork) || s.trial.Restrain(&req.Demand, inOtherQueues) != fairshare.Unrestrained
}
