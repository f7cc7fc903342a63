package preempt

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// line is the work of one tenant that is due, in the order of service.
type line struct {
	tenant   model.Tenant
	standing fairshare.Standing
	waits    []*wait
}

func compareWaits(a, b *wait) int {
	return cmp.Or(firstIf(model.IsDriver(a.id), model.IsDriver(b.id)), cmp.Compare(a.number, b.number))
}

// firstIf orders true before false.
func firstIf(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// maxSteps bounds the work of a wave, in fairshare.Trial.Steps. It is checked between claims.
const maxSteps = 1 << 17

// visitsPerStep is how many workers or processes a search passes over in the time of one step.
const visitsPerStep = 8

func (s *Search) outOfSteps() bool { return s.trial.Steps+s.visits/visitsPerStep > maxSteps }

// serve plans one claim at a time: within a priority for the oldest reservation, and then for the tenant that
// a scheduling pass would serve next. It marks the waits that it is done with. complete is false if it ran
// out of steps.
func (s *Search) serve(due map[model.Tenant][]*wait) (wave []model.Claim, complete bool) {
	s.visits = 0 // Review cannot resume, so it must not use up the budget
	var lines []*line
	for t, waits := range due {
		waits = slices.DeleteFunc(slices.Clone(waits), func(w *wait) bool { return w.searched })
		slices.SortFunc(waits, func(a, b *wait) int { return cmp.Or(cmp.Compare(s.turn(a), s.turn(b)), compareWaits(a, b)) })
		if len(waits) > 0 && (waits[0].reserved > 0 || len(s.roomy) > 0 || len(s.takeable(t, model.Amount{Cores: 1})) > 0) {
			lines = append(lines, &line{tenant: t, waits: waits})
		}
	}
	for holds := 0; len(lines) > 0 && (s.opt.MaxHolds == 0 || holds < s.opt.MaxHolds); {
		if s.outOfSteps() {
			return wave, false
		}
		for _, l := range lines {
			l.standing = s.trial.Standing(l.tenant)
		}
		l := slices.MinFunc(lines, func(a, b *line) int {
			return cmp.Or(cmp.Compare(b.standing.Priority, a.standing.Priority), cmp.Compare(s.turn(a.waits[0]), s.turn(b.waits[0])),
				a.standing.Compare(b.standing), compareWaits(a.waits[0], b.waits[0]))
		})
		if c, ok := s.serveLine(l); ok {
			wave, holds = append(wave, c), holds+len(c.Holds)
		}
		lines = slices.DeleteFunc(lines, func(l *line) bool { return len(l.waits) == 0 })
	}
	return wave, true
}

// turn returns the tick of a reservation that has no claim yet, or math.MaxInt64.
func (s *Search) turn(w *wait) int64 {
	if w.reserved == 0 || s.served[w.id] {
		return math.MaxInt64
	}
	return w.reserved
}

// serveLine applies the next claim of a line. It stops after a reservation, which was served out of order.
func (s *Search) serveLine(l *line) (model.Claim, bool) {
	for len(l.waits) > 0 && !s.outOfSteps() {
		w := l.waits[0]
		if c, ok := s.claim(w.id); ok {
			return c, true
		}
		if w.searched, l.waits = true, l.waits[1:]; w.reserved > 0 {
			break
		}
	}
	return model.Claim{}, false
}

// claim finds and applies the next claim of an application or driver.
func (s *Search) claim(id model.AppID) (model.Claim, bool) {
	if driver, ok := s.v.WaitingDriver(model.DriverID(id)); ok && !s.served[id] {
		r := s.driverRequest(driver)
		c, found := s.find(&r)
		if !found {
			return model.Claim{}, false
		}
		s.admit(driver, c.holds[0].Worker)
		return s.apply(&r, c), true
	}
	if _, active := s.v.ActiveApp(id); !active || s.v.AppBlocked(id) {
		return model.Claim{}, false
	}
	a, _ := s.trial.App(id)
	for _, profile := range slices.Sorted(maps.Keys(a.Profiles)) {
		r := s.appRequest(a, profile)
		if c, found := s.find(&r); found {
			return s.apply(&r, c), true
		}
	}
	return model.Claim{}, false
}

func (s *Search) apply(r *request, c draft) model.Claim {
	effect := s.trial.Apply(&r.Demand, c.holds, c.victims)
	out := model.Claim{Claimant: r.Claimant, Holds: c.holds}
	s.served[r.Claimant] = true
	for _, e := range c.victims {
		out.Victims = append(out.Victims, model.Victim{Ref: e.Ref()})
		s.taken[e] = true
		s.roomy = append(s.roomy, e.Worker)
	}
	for _, back := range effect.Replacements {
		out.Victims[slices.Index(c.victims, back.Victim)].ReturnedCores = back.Hold.Cores
	}
	return out
}

// ForApp returns the victims of the next claim for a profile of an application, regardless of how long
// it has waited. ok is false if no claim is allowed.
func (s *Search) ForApp(a *model.App, profile int) (victims []*model.Executor, ok bool) {
	r := s.appRequest(a, profile)
	c, ok := s.find(&r)
	return c.victims, ok
}

// ForDriver is like ForApp for a waiting driver.
func (s *Search) ForDriver(d *model.Driver) (victims []*model.Executor, ok bool) {
	r := s.driverRequest(d)
	c, ok := s.find(&r)
	return c.victims, ok
}

// request is a demand and the workers that it must not use.
type request struct {
	fairshare.Demand
	barred map[model.WorkerID]bool // shared with other requests
	// crowded has the few workers on which a driver would leave no room for executors.
	crowded map[model.WorkerID]bool
	// capped is the size in cores for which no victims relieved the queue's limit, or 0. The search does
	// not try them again for each worker.
	capped  int
	sealed  sealed
	weighed map[model.AppID]int // see maxWeighedMembers
}

func (r *request) bars(id model.WorkerID) bool { return r.barred[id] || r.crowded[id] }

// shape is what decides where a request fits.
type shape struct {
	cores, gang int
	memoryMiB   int64
	barred      scheduler.SetID
	rest        string
}

func (r *request) shape() shape {
	out := shape{cores: r.Size.Cores, gang: r.Gang, memoryMiB: r.Size.MemoryMiB, barred: scheduler.IDOf(r.barred)}
	if len(r.Size.Resources)+len(r.Require)+len(r.crowded) > 0 {
		out.rest = fmt.Sprint(r.Size.Resources, r.Require, r.crowded)
	}
	return out
}

func (s *Search) appRequest(a *model.App, profile int) request {
	return request{Demand: fairshare.AppDemand(a, profile, s.settings), barred: s.v.Excluded(a)}
}

// drivers is what the claims of this wave have added to the placed drivers.
type drivers struct {
	count, cores int
	admitted     []*model.Driver             // as if they were placed
	headroom     map[int]*scheduler.Headroom // by the priority of the claimant; built on first use
}

// driverRequest applies max_drivers, driver_share and driver_headroom to a driver's demand.
func (s *Search) driverRequest(d *model.Driver) request {
	r := request{Demand: fairshare.DriverDemand(d), barred: s.v.DriverExcluded(d)}
	if most := s.settings.MaxDrivers; most > 0 && s.v.PlacedDrivers()+s.count >= most {
		return request{}
	}
	if s.settings.DriverShareMilli > 0 {
		if cores, most := s.v.DriverCores(); cores+s.cores+d.Spec.Cores > most {
			return request{}
		}
	}
	if !s.settings.DriverHeadroom || !d.Spec.Spark {
		return r
	}
	limits := [3]model.Limit{s.settings.Queue(r.Tenant.Queue).Limit(), s.settings.UserLimit(r.Tenant.User)}
	for i, scope := range r.Tenant.Scopes() {
		if !scheduler.LeavesRoom(limits[i], s.trial.AllocatedToDrivers(scope), &d.Spec) {
			return request{}
		}
	}
	crowded, all := s.room(s.settings.Queue(r.Tenant.Queue).Priority).Barred(&d.Spec)
	if all {
		return request{}
	}
	r.crowded = crowded
	return r
}

// room returns the headroom for a priority. It leaves out the drivers that its executors could preempt.
func (s *Search) room(priority int) *scheduler.Headroom {
	if s.headroom[priority] == nil {
		workers := make([]*model.Worker, len(s.sites))
		for i := range s.sites {
			workers[i] = s.sites[i].Worker
		}
		s.headroom[priority] = scheduler.NewHeadroom(workers)
		s.v.HoldingDrivers(func(d *model.Driver) bool {
			s.occupy(priority, d)
			return true
		})
		for _, d := range s.admitted {
			s.occupy(priority, d)
		}
	}
	return s.headroom[priority]
}

func (s *Search) occupy(priority int, d *model.Driver) {
	if s.trial.Owner(d.ID.Owner()).Exempt(priority) {
		s.headroom[priority].Add(&d.Spec, d.Worker)
	}
}

func (s *Search) admit(d *model.Driver, worker model.WorkerID) {
	placed := *d
	placed.Worker = worker
	s.count, s.cores, s.admitted = s.count+1, s.cores+d.Spec.Cores, append(s.admitted, &placed)
	for priority := range s.headroom {
		s.occupy(priority, &placed)
	}
}
