package scheduler

import "github.com/hearthd/hearth/model"

// View is the cluster state that a pass reads. It must not change during a pass. An Index retains
// the returned records and maps, so they must be immutable.
type View interface {
	Settings() model.Settings
	// SchedulableWorkers visits the ALIVE workers that are not overcommitted, in ID order, until f
	// returns false. Every address in used must be in the worker's offer, because free addresses
	// are counted by subtraction.
	SchedulableWorkers(f func(w *model.Worker, used model.Usage) bool)
	// SchedulableWorker looks up a schedulable worker.
	SchedulableWorker(id model.WorkerID) (w *model.Worker, used model.Usage, ok bool)
	// ActiveApps visits the active applications by ascending model.Job.Number until f returns
	// false. f may call the other methods.
	ActiveApps(f func(a *model.Job) bool)
	// ActiveApp looks up an active application.
	ActiveApp(id model.JobID) (*model.Job, bool)
	// BacksOff reports whether the application is in backoff.
	BacksOff(app model.JobID) bool
	// Excluded returns the workers that the job must not use for now. The set may be nil.
	// Work with the same exclusions should get the same set; see SetID.
	Excluded(j *model.Job) map[model.WorkerID]bool
	// HasWorkerExclusions reports whether Excluded may return workers that exclude a whole user.
	HasWorkerExclusions() bool
	// Allocated returns the total of a scope. It may be zero if the settings have no queue, no user
	// limit and not model.PolicyFair.
	Allocated(a model.Scope) model.Amount
	// AllocatedToDrivers returns the part of Allocated that belongs to drivers.
	AllocatedToDrivers(a model.Scope) model.Amount
	// Offered returns the capacity of the schedulable workers, of which a model.Share is a fraction.
	Offered() model.Amount

	// WaitingDrivers visits the drivers that may be placed now, in the order of
	// their queue, until f returns false.
	WaitingDrivers(f func(d *model.Job) bool)
	// WaitingDriver looks up a driver that may be placed now.
	WaitingDriver(id model.JobID) (d *model.Job, ok bool)
	// PlacedDrivers counts the drivers that are placed.
	PlacedDrivers() int
	// HoldingDrivers visits the drivers that are placed until f returns false.
	HoldingDrivers(f func(d *model.Job) bool)
	// DriverCursor returns the worker of the latest driver placement. The worker may no longer
	// exist.
	DriverCursor() model.WorkerID
	// DriverCores returns the cores of placed drivers and their limit, which may be zero
	// cores. It is called only if Settings.DriverShareMilli is non-zero.
	DriverCores() (cores, most int)
}

// Options configures one pass.
type Options struct {
	// MaxPlacements is a soft limit on the size of a plan; 0 means no limit. The plan stops before
	// the first profile that would exceed it, so that a later pass places that profile whole. A
	// profile that exceeds the limit on its own is split at a round boundary, or at a worker
	// boundary when consolidating. The first round, the first worker and profiles with unset cores
	// are never split.
	MaxPlacements int
	// WorkerBlocked, if set, reports ALIVE workers to skip, such as those the leader cannot reach.
	WorkerBlocked func(model.WorkerID) bool
	// SkipApp, if set, is called before a pass processes an application and reports whether to skip
	// it.
	SkipApp func(model.JobID) bool
	// Withhold, if set, returns barred plus the workers that reservations withhold from a job.
	// It must not modify barred.
	Withhold func(id model.JobID, barred map[model.WorkerID]bool) map[model.WorkerID]bool
	// Levels orders queues and users under model.PolicyFair. It may be nil; see Levels.Ratios.
	Levels Levels
}

func (o *Options) barred(id model.JobID, barred map[model.WorkerID]bool) map[model.WorkerID]bool {
	if o.Withhold == nil {
		return barred
	}
	return o.Withhold(id, barred)
}

// Changes lists the records that may have changed since the last pass. Listing unchanged records is
// harmless.
type Changes struct {
	// All forces a full read.
	All     bool
	Workers []model.WorkerID
	// Jobs lists the jobs whose record or processes changed, or whose backoff has ended.
	Jobs []model.JobID
}
