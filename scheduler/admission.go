package scheduler

import "github.com/hearthd/hearth/model"

// Admission decides how many Spark jobs a user may have started under model.PolicyFair, like maxAMShare in YARN's Fair
// Scheduler. A job needs a core for its driver and one for an executor, so at a level of 12 cores, Ann's seventh job
// waits without a driver. Drivers are not preempted, so a backfill would otherwise fill her level with them.
//
// It is part of model.Settings.DriverHeadroom, and is not safe for concurrent use.
type Admission struct {
	view   View
	levels Levels
	// started has each tenant's Spark drivers, with a firstCore for each.
	started map[model.Tenant]model.Amount
	// kept is what preemption cannot free: all drivers, and a firstCore for each tenant in started.
	kept model.Amount
}

// NeedsAdmission reports whether Admission applies to a driver. It does not to one that uses no executors.
func NeedsAdmission(s *model.Settings, d *model.Job) bool {
	return s.Policy == model.PolicyFair && s.DriverHeadroom && usesExecutors(d)
}

func usesExecutors(d *model.Job) bool {
	return d.Spec.SparkSubmit && d.Spec.ExecutorProfile.MemoryMiB > 0
}

// firstCore returns what is set aside for the executors of a Spark driver: one core, with at most the driver's memory.
// Their real size does not count, or a job whose executors never fit would keep all other jobs of its user waiting.
func firstCore(d *model.Job) model.Amount {
	return model.Amount{Cores: 1, MemoryMiB: min(d.Spec.ExecutorProfile.Smallest().MemoryMiB, d.Spec.Profile.MemoryMiB)}
}

// NewAdmission counts the placed drivers of v. If levels is nil or lacks a user, Admits calls Divide when it has to.
func NewAdmission(v View, levels Levels) *Admission {
	a := &Admission{view: v, levels: levels, started: make(map[model.Tenant]model.Amount)}
	v.HoldingDrivers(func(d *model.Job) bool {
		a.Add(d)
		return true
	})
	return a
}

// Add counts a driver of any kind as placed.
func (a *Admission) Add(d *model.Job) {
	driver := model.Amount{Cores: d.Spec.Profile.Cores, MemoryMiB: d.Spec.Profile.MemoryMiB}
	a.kept = a.kept.Plus(1, driver)
	if !usesExecutors(d) {
		return
	}
	started, hasJob := a.started[d.Tenant()]
	if !hasJob {
		a.kept = a.kept.Plus(1, firstCore(d))
	}
	a.started[d.Tenant()] = started.Plus(1, driver).Plus(1, firstCore(d))
}

// Admits reports whether a waiting driver that NeedsAdmission may start. The user's level must have two cores left for
// it, however large the driver is, because a small job that never ends would otherwise keep a large one out for ever.
// For a user's first job, it is enough that the cluster has those two cores.
func (a *Admission) Admits(d *model.Job) bool {
	tenant := d.Tenant()
	started, hasJob := a.started[tenant]
	if len(a.started) == 0 {
		return true // there is no Spark job to wait for
	}
	if !hasJob && a.view.Offered().Covers(a.kept.Plus(2, firstCore(d))) {
		return true
	}
	return a.Level(tenant).Covers(started.Plus(2, firstCore(d)))
}

// Level returns what the cluster-mode Spark jobs of a tenant that has a job may count on.
func (a *Admission) Level(t model.Tenant) model.Amount {
	if _, known := a.levels[t.Queue].Spark[t.User]; !known {
		a.levels = Divide(a.view).Levels
	}
	return a.levels[t.Queue].Spark[t.User].ForClusterMode
}
