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
	// Stalled is set if it may wait for ever, because a limit or work that need not end is in its way.
	// It then does not keep other work from getting a reservation.
	Stalled bool
}

// Reserved returns the applications and drivers that have a reservation. It visits all active
// applications and waiting drivers.
func Reserved(v View) (ids []model.JobID) {
	v.ActiveApps(func(app *model.Job) bool {
		if app.ReservedTick > 0 {
			ids = append(ids, app.ID)
		}
		return true
	})
	v.WaitingDrivers(func(driver *model.Driver) bool {
		if driver.ReservedTick > 0 {
			ids = append(ids, driver.ID.Owner())
		}
		return true
	})
	return ids
}

// Review checks the reservations of the given applications and drivers, and closes workers for those that
// need it. It returns the reservations that go on, oldest first, and claims that release the others: their
// work runs, has no demand, can no longer fit, or has been blocked by its own user for too long.
//
// Call it once, before any search. It sorts ids.
func (s *Search) Review(ids []model.JobID) (waiting []Reservation, releases []model.Claim) {
	reservedTick := func(id model.JobID) int64 { return s.trial.Owner(id).ReservedTick }
	slices.SortFunc(ids, func(a, b model.JobID) int {
		return cmp.Or(cmp.Compare(reservedTick(a), reservedTick(b)), cmp.Compare(a, b))
	})
	for _, id := range ids {
		if reservedTick(id) == 0 {
			continue // the last pass has placed it
		}
		req, ok := s.reservableRequest(id)
		if ok && req.CannotRun && !s.blockedByOwnUserTooLong(req) {
			waiting = append(waiting, Reservation{Demand: req.Demand, Stalled: s.isStalled(req)})
			s.closeWorkersFor(req)
			continue
		}
		// An application with holds keeps its reservation until it is placed, so that its executors inherit it.
		if app, isApp := s.v.App(id); isApp && len(app.Holds) > 0 {
			continue
		}
		releases = append(releases, model.Claim{Claimant: id, Release: true})
	}
	return waiting, releases
}

// reservableRequest returns the request of a driver, or of an application's first profile that lacks
// executors, for which a reservation could succeed and is allowed. It returns false if there is none.
func (s *Search) reservableRequest(id model.JobID) (*request, bool) {
	if driver, ok := s.v.WaitingDriver(model.DriverID(id)); ok {
		// Not driverRequest: a driver keeps its place in line while max_drivers or the like holds it back.
		req := &request{Demand: fairshare.DriverDemand(driver), barred: s.v.DriverExcluded(driver)}
		return req, s.fitsEmptyCluster(req)
	}
	app, ok := s.v.ActiveApp(id)
	if !ok {
		return nil, false
	}
	for _, profile := range slices.Sorted(maps.Keys(app.Profiles)) {
		req := s.appRequest(app, profile)
		if req.MaxProcesses == 0 {
			continue
		}
		if app.Spec.Kind == model.KindService && s.exceedsHalfOfCluster(req.MinClaim()) {
			continue // a service never ends, so it would keep more than its share for ever
		}
		if s.fitsEmptyCluster(&req) {
			return &req, true
		}
	}
	return nil, false
}

// exceedsHalfOfCluster reports whether an amount is more than half of the cluster's cores or memory.
func (s *Search) exceedsHalfOfCluster(amount model.Amount) bool {
	cluster := s.v.Offered()
	return 2*amount.Cores > cluster.Cores || 2*amount.MemoryMiB > cluster.MemoryMiB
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

// preemptibleBy reports whether a reservation with the given priority can count on preempting the process:
// it has a lower priority or is a borrower, and is not exempt.
func (p *ownedProcess) preemptibleBy(req *request, priority int) bool {
	if !p.Claimable() || p.owner.Exempt(priority) {
		return false
	}
	return p.owner.Queue.Priority < priority || req.LendsTo(p.Executor)
}

// blockedByLimit reports whether a limit would keep a reservation from starting even if all of its borrowers
// were gone. An example is a reservation of 8 cores by Ann, who is limited to 10 and has 4 in older work.
// For a driver, max_drivers, driver_share and driver_headroom count as limits too.
func (s *Search) blockedByLimit(req *request) bool {
	driver, isDriver := s.v.WaitingDriver(model.DriverID(req.Claimant))
	if isDriver && s.driverRequest(driver).MaxProcesses == 0 {
		return true
	}
	olderWork := func(scope model.Scope) model.Amount { return s.trial.OlderWork(&req.Demand, scope) }
	return !s.fitsLimits(req, olderWork)
}

// isStalled reports whether a reservation may wait for ever, in which case the next one need not wait for
// its turn. Only jobs are expected to end by themselves. If Ben reserves a whole worker on which Ann runs
// an older job, he just has to wait. If she runs a service or a Spark shell there, he is stalled.
func (s *Search) isStalled(req *request) bool {
	if s.blockedByLimit(req) {
		return true
	}
	priority := s.settings.Queue(req.Tenant.Queue).Priority
	mayStayForEver := func(p *ownedProcess) bool {
		return p.owner.Kind != model.KindBatch && !p.preemptibleBy(req, priority)
	}
	return s.workersThatWouldFit(req, mayStayForEver) == nil
}

// blockedByOwnUserTooLong reports whether a reservation has had its turn, and its own user's executors are
// still in its way. It is then released, and the work must apply for a new one.
//
// Otherwise Ann could run 1 core of a worker with 8, and reserve all 8. After a week, all other work there
// would be her borrower, and she could preempt it at any time by killing her own process.
func (s *Search) blockedByOwnUserTooLong(req *request) bool {
	if s.v.Tick() < req.ReservedTick+turnMs {
		return false
	}
	priority := s.settings.Queue(req.Tenant.Queue).Priority
	ownOlderExecutor := func(p *ownedProcess) bool {
		isOwnExecutor := p.owner.Tenant.User == req.Tenant.User && p.owner.Kind != model.KindDriver
		return isOwnExecutor && !p.preemptibleBy(req, priority)
	}
	return s.workersThatWouldFit(req, ownOlderExecutor) == nil
}
