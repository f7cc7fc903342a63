package preempt

import (
	"fmt"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// request is a demand, the workers that it must not use, and the notes of the search for one claim.
// The zero request may claim nothing.
type request struct {
	fairshare.Demand
	// barred has the workers that are excluded after failures, or closed for a reservation. Other
	// requests share the set, so it must not be modified.
	barred map[model.WorkerID]bool
	// noHeadroom has the few workers on which a driver would leave no room for executors.
	noHeadroom map[model.WorkerID]bool

	// earlier is the part of a gang's claim that is already chosen.
	earlier earlierMembers
	// limitSearchFailedAtCores is the cores of a hold for which no victims could bring the queue under its
	// limit, or 0. The limit is the same on every worker, so the search does not try that again.
	limitSearchFailedAtCores int
	// weighedMembers counts, for each gang, the members that were tried as victims; see maxWeighedMembers.
	weighedMembers map[model.JobID]int
}

// appRequest returns the request for one profile of an application.
func (s *Search) appRequest(app *model.Job, profile int) request {
	return request{Demand: fairshare.AppDemand(app, profile, s.settings), barred: s.v.Excluded(app)}
}

// driverRequest returns the request of a waiting driver. It is the zero request if max_drivers,
// driver_share or driver_headroom would keep the driver from starting, so that nothing is stopped in vain.
func (s *Search) driverRequest(driver *model.Driver) request {
	req := request{Demand: fairshare.DriverDemand(driver), barred: s.v.DriverExcluded(driver)}
	if s.exceedsDriverLimits(driver) {
		return request{}
	}
	if !s.settings.DriverHeadroom || !driver.Spec.Spark {
		return req
	}
	if !s.limitsLeaveRoomForExecutor(req.Tenant, driver) {
		return request{}
	}
	priority := s.settings.Queue(req.Tenant.Queue).Priority
	noHeadroom, onAllWorkers := s.headroomAt(priority).Barred(&driver.Spec)
	if onAllWorkers {
		return request{}
	}
	req.noHeadroom = noHeadroom
	return req
}

// avoids reports whether the request must not have a hold on a worker.
func (req *request) avoids(id model.WorkerID) bool { return req.barred[id] || req.noHeadroom[id] }

// shape is a map key for everything that decides where a request fits. A thousand waiting jobs usually
// have only a few shapes, so results are cached by shape.
type shape struct {
	cores, gang int
	memoryMiB   int64
	barred      scheduler.SetID
	// printedMaps has the named resources, the labels and noHeadroom as text, because a key cannot contain maps.
	printedMaps string
}

func (req *request) shape() shape {
	key := shape{
		cores:     req.Size.Cores,
		gang:      req.GangSize,
		memoryMiB: req.Size.MemoryMiB,
		barred:    scheduler.IDOf(req.barred),
	}
	if len(req.Size.Resources)+len(req.Require)+len(req.noHeadroom) > 0 { // printing is slow, and rarely needed
		key.printedMaps = fmt.Sprint(req.Size.Resources, req.Require, req.noHeadroom)
	}
	return key
}
