package fairshare

import "github.com/hearthd/hearth/model"

// Demand is what one profile of a job may claim.
type Demand struct {
	Claimant model.JobID
	Tenant   model.Tenant
	Profile  int
	// Spark is set for a Spark driver or application, which shares with the other Spark jobs of its tenant.
	Spark bool
	// Size is that of one process. If it is Resizable, the process takes what it can get.
	Size model.Profile
	// Require has the labels that a worker needs.
	Require map[string]string
	// MaxProcesses is the most processes that may be claimed. It is 0 if nothing may be.
	MaxProcesses int
	// MaxTotalCores is the most cores that those processes may have together.
	MaxTotalCores int
	// GangSize is the number of processes that must be claimed together. It is 1 without a gang.
	GangSize int
	// NotBefore is the tick before which recent failures rule out a claim.
	NotBefore int64
	// CannotRun is set if the claimant makes no progress without this demand: it has no process, or
	// its gang is incomplete. An application that runs 2 executors and wants 10 can run.
	CannotRun bool
	// IsStart is set if the claimant CannotRun, and is a driver, a notebook or a job that has not had an executor yet.
	IsStart bool
	// ReservedTick is when the claimant's reservation began, or 0. It is set only with CannotRun.
	ReservedTick int64
	// EndsOverbooking is set if the victims must also free the cores by which their worker is overbooked. DemandOf
	// does not set it.
	EndsOverbooking bool
	// MayStallStream is set if a stream's only executor may stop before its replacement has started. DemandOf does not
	// set it.
	MayStallStream bool
	// WaitedForCommands is set if the claimant has waited for TaskGraceMs; see Trial.AwaitsCommand. DemandOf does not
	// set it.
	WaitedForCommands bool
}

// MinCores returns the fewest cores with which one process can start.
func (d *Demand) MinCores() int { return d.Size.FewestCores() }

// MinProcess returns the smallest amount with which one process can start.
func (d *Demand) MinProcess() model.Amount { return d.Size.Amount(d.MinCores()) }

// MinClaim returns the smallest amount that can be claimed: 12 cores for a gang of three executors
// with 4 cores each.
func (d *Demand) MinClaim() model.Amount { return model.Amount{}.Plus(d.GangSize, d.MinProcess()) }

// cooldownMs returns how long after its last failure work may not claim, given its restart backoff.
// Work in a crash loop would otherwise stop other users' processes for nothing, again and again. The
// delay is bounded, because work that has recovered must not starve.
//
// The first backoff, of 1 s, causes no delay. One of 4 s causes 90 s, and the most is 10 minutes.
func cooldownMs(backoffMs int64) int64 {
	const factor = 30
	beyondFirstMs := max(backoffMs-model.BackoffFirstMs, 0)
	return min(factor*beyondFirstMs, model.FailureWindowMs)
}

// DemandOf returns what a job may claim for one of its profiles. Holds count like processes: an
// application that wants 10, runs 2 and has holds for 3 may claim 5. For a driver, the caller must also
// apply max_drivers, driver_share and driver_headroom.
func DemandOf(job *model.Job, profile int, settings model.Settings) Demand {
	d := Demand{
		Claimant:      job.ID,
		Tenant:        job.Tenant(),
		Profile:       profile,
		Spark:         job.IsSparkApp() || job.Spec.SparkSubmit,
		Size:          job.Profiles[profile],
		Require:       job.Spec.Require,
		MaxProcesses:  model.Unmet(job, profile),
		MaxTotalCores: min(model.UnheldCores(job, settings), model.UnmetCores(job, profile)),
		GangSize:      1,
	}
	gangIncomplete := false
	if profile == model.ProfileDefault { // other profiles have no gang
		missing := model.GangNeeds(job)
		gangIncomplete = missing > 0
		d.GangSize = max(missing-model.HoldCount(job, profile), 1)
	}
	if n := len(job.Failures); n > 0 {
		d.NotBefore = job.Failures[n-1].Tick + cooldownMs(job.Backoff)
	}
	atCoreLimit := d.MaxTotalCores < d.GangSize*d.MinCores()
	// A drain gives an idle Spark application a peer. Any size will do, so it is worth only one claim.
	hasPeer := job.Targets[profile] == 0 && job.Live[profile]+model.HoldCount(job, profile) > 0
	if job.Quarantined || hasPeer || d.MaxProcesses < 0 || atCoreLimit {
		d.MaxProcesses = 0
	}
	if d.MaxProcesses == 0 || len(job.Holds) > 0 {
		return d // it may not claim, or is about to start on its holds
	}
	if len(job.Live) == 0 || gangIncomplete {
		d.CannotRun = true
		d.IsStart = job.IsDriver() || job.IsNotebook() || job.NextExecutor == 0
		d.ReservedTick = job.ReservedTick
	}
	return d
}
