package fairshare

import "github.com/hearthd/hearth/model"

// Demand is what a waiting driver, or one profile of an application, may claim.
type Demand struct {
	// Claimant is the ID of the application, or DriverID.Owner of the driver.
	Claimant model.JobID
	Tenant   model.Tenant
	Profile  int
	// Size is that of one process. Its Cores are 0 if unset: the process then takes what it can get.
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
	// ReservedTick is when the claimant's reservation began, or 0. It is set only with CannotRun.
	ReservedTick int64
}

// MinCores returns the fewest cores with which one process can start: 1 if its cores are unset.
func (d *Demand) MinCores() int { return max(d.Size.Cores, 1) }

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

// AppDemand returns what an application may claim for one of its profiles. Holds count like
// executors: an application that wants 10, runs 2 and has holds for 3 may claim 5.
func AppDemand(app *model.Job, profile int, settings model.Settings) Demand {
	d := Demand{
		Claimant:      app.ID,
		Tenant:        app.Tenant(),
		Profile:       profile,
		Size:          app.Profiles[profile],
		Require:       app.Spec.Require,
		MaxProcesses:  model.Unmet(app, profile),
		MaxTotalCores: model.UnheldCores(app, settings),
		GangSize:      1,
	}
	gangIncomplete := false
	if profile == model.ProfileDefault { // other profiles have no gang
		missing := model.GangNeeds(app)
		gangIncomplete = missing > 0
		d.GangSize = max(missing-model.HoldCount(app, profile), 1)
	}
	if n := len(app.Failures); n > 0 {
		d.NotBefore = app.Failures[n-1].Tick + cooldownMs(app.Backoff)
	}
	atCoreLimit := d.MaxTotalCores < d.GangSize*d.MinCores()
	if app.Quarantined || d.MaxProcesses < 0 || atCoreLimit {
		d.MaxProcesses = 0
	}
	if d.MaxProcesses == 0 || len(app.Holds) > 0 {
		return d // it may not claim, or is about to start on its holds
	}
	if len(app.Live) == 0 || gangIncomplete {
		d.CannotRun = true
		d.ReservedTick = app.ReservedTick
	}
	return d
}

// DriverDemand returns what a driver may claim: one process while it is queued and has no hold, and
// otherwise nothing. The caller must apply max_drivers, driver_share and driver_headroom.
func DriverDemand(driver *model.Driver) Demand {
	d := Demand{
		Claimant:      driver.ID.Owner(),
		Tenant:        driver.Tenant(),
		Size:          driver.Spec.Profile(),
		Require:       driver.Spec.Require,
		MaxTotalCores: driver.Spec.Cores,
		GangSize:      1,
	}
	if n := len(driver.Failures); n > 0 {
		d.NotBefore = driver.Failures[n-1] + cooldownMs(driver.Backoff)
	}
	if driver.State.Queued() && len(driver.Holds) == 0 {
		d.MaxProcesses = 1
		d.CannotRun = true
		d.ReservedTick = driver.ReservedTick
	}
	return d
}
