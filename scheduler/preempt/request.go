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

	// patient is set if the request waits for the tasks of its victims; see stage. isNew is set with it until
	// PatientUntil.
	patient, isNew bool
	// pauseFilter is set only in the searches of start.go.
	pauseFilter pauseFilter
	// failsCommands is set if the victims may include commands that do not run again; see find.
	failsCommands bool

	// earlier is the part of a gang's claim that is already chosen.
	earlier earlierMembers
	// spares, if set, reports the processes that must not be victims although the rules allow it; see widenHolds.
	spares func(*model.Executor) bool
	// limitSearchFailedAtCores is the cores of a hold for which no victims could bring the queue under its
	// limit, or 0. The limit is the same on every worker, so the search does not try that again.
	limitSearchFailedAtCores int
	// weighedMembers counts, for each gang, the members that were tried as victims; see maxWeighedMembers.
	weighedMembers map[model.JobID]int
}

// requestOf returns the request for one profile of a job, regardless of the limits on drivers.
func (s *Search) requestOf(job *model.Job, profile int) request {
	req := request{Demand: fairshare.DemandOf(job, profile, s.settings), barred: s.v.Excluded(job)}
	if s.trial.HasCommands() {
		until := s.AwaitsCommandsUntil(job)
		req.WaitedForCommands = s.v.Tick() >= until
		s.wakeAtTick(until)
	}
	return req
}

// claimableRequest is requestOf with the limits on drivers. It returns the zero request if max_drivers,
// driver_share or driver_headroom would keep a driver from starting, so that nothing is stopped in vain.
func (s *Search) claimableRequest(job *model.Job, profile int) request {
	req := s.requestOf(job, profile)
	if !job.IsDriver() {
		return req
	}
	if s.exceedsDriverLimits(job) || !s.admits(job) {
		return request{}
	}
	if !s.settings.DriverHeadroom || !job.Spec.SparkSubmit {
		return req
	}
	if !s.limitsLeaveRoomForExecutor(req.Tenant, job) {
		return request{}
	}
	priority := s.settings.Queue(req.Tenant.Queue).Priority
	noHeadroom, onAllWorkers := s.headroomAt(priority).Barred(&job.Spec)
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
	isDriver    bool
	barred      scheduler.SetID
	// printedMaps has the named resources, the labels and noHeadroom as text, because a key cannot contain maps.
	printedMaps string
}

func (req *request) shape() shape {
	key := shape{
		cores:     req.MinCores(),
		gang:      req.GangSize,
		memoryMiB: req.Size.Smallest().MemoryMiB,
		isDriver:  model.IsDriver(req.Claimant),
		barred:    scheduler.IDOf(req.barred),
	}
	if len(req.Size.Resources)+len(req.Require)+len(req.noHeadroom) > 0 { // printing is slow, and rarely needed
		key.printedMaps = fmt.Sprint(req.Size.Resources, req.Require, req.noHeadroom)
	}
	return key
}
