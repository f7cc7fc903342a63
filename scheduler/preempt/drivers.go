package preempt

import (
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// claimedDrivers is the drivers that have a claim in this wave. The view does not show them as placed,
// but they count towards max_drivers, driver_share and driver_headroom.
type claimedDrivers struct {
	list    []*model.Job // copies, with the worker of their hold
	cores   int
	coresOn map[model.WorkerID]int
}

// exceedsDriverLimits reports whether starting a driver would exceed max_drivers or driver_share.
func (s *Search) exceedsDriverLimits(driver *model.Job) bool {
	maxDrivers := s.settings.MaxDrivers
	if maxDrivers > 0 && s.v.PlacedDrivers()+len(s.claimedDrivers.list) >= maxDrivers {
		return true
	}
	if s.settings.DriverShareMilli > 0 {
		placedCores, maxCores := s.v.DriverCores()
		return placedCores+s.claimedDrivers.cores+driver.Spec.Profile.Cores > maxCores
	}
	return false
}

// admits reports whether scheduler.Admission lets a driver start, or does not apply to it.
func (s *Search) admits(job *model.Job) bool {
	return !scheduler.NeedsAdmission(&s.settings, job) || s.admission.Admits(job)
}

// limitsLeaveRoomForExecutor reports whether the limits of a Spark driver's queue and user allow one of
// its executors beside all of their drivers. If Ann is limited to 4 cores and her drivers run on 3, a
// fourth driver would leave none for an executor, and all four would wait for ever.
func (s *Search) limitsLeaveRoomForExecutor(tenant model.Tenant, driver *model.Job) bool {
	// The limits are in the order of Tenant.Scopes. The third scope, the user in the queue, has none.
	limits := [3]model.Limit{s.settings.Queue(tenant.Queue).Limit(), s.settings.UserLimit(tenant.User)}
	for i, scope := range tenant.Scopes() {
		if !scheduler.LeavesRoom(limits[i], s.trial.AllocatedToDrivers(scope), &driver.Spec) {
			return false
		}
	}
	return true
}

// headroomAt returns the room that drivers leave for the executors of a claimant with the given priority.
// It is built on first use, and countAsPlaced keeps it up to date.
func (s *Search) headroomAt(priority int) *scheduler.Headroom {
	if s.headrooms[priority] != nil {
		return s.headrooms[priority]
	}
	workers := make([]*model.Worker, len(s.workers))
	for i := range s.workers {
		workers[i] = s.workers[i].Worker
	}
	s.headrooms[priority] = scheduler.NewHeadroom(workers)
	s.v.HoldingDrivers(func(driver *model.Job) bool {
		s.addToHeadroom(priority, driver)
		return true
	})
	for _, driver := range s.claimedDrivers.list {
		s.addToHeadroom(priority, driver)
	}
	return s.headrooms[priority]
}

// addToHeadroom counts a placed driver as being in the way of executors with the given priority, unless
// they could preempt it.
func (s *Search) addToHeadroom(priority int, driver *model.Job) {
	if fairshare.Exempt(driver, s.queueOf(driver), priority) {
		s.headrooms[priority].Add(&driver.Spec, driver.Worker)
	}
}

// countAsPlaced records that a driver has claimed a hold on a worker. With max_drivers=1, a second
// waiting driver then makes no claim in the same wave.
func (s *Search) countAsPlaced(driver *model.Job, worker model.WorkerID) {
	placed := *driver
	placed.Worker = worker
	s.claimedDrivers.list = append(s.claimedDrivers.list, &placed)
	s.admission.Add(driver)
	s.claimedDrivers.cores += driver.Spec.Profile.Cores
	s.claimedDrivers.coresOn[worker] += driver.Spec.Profile.Cores
	for priority := range s.headrooms {
		s.addToHeadroom(priority, &placed)
	}
}
