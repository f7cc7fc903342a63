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
	// kept is what preemption cannot free: all drivers, and a firstCore for each slot that is taken.
	kept  model.Amount
	taken map[ownSlot]bool

	placed   map[model.JobID]bool
	reserved map[model.Tenant][]*model.Job // cache of reservedAhead
}

// ownSlot is one of the two Spark jobs that a tenant may run however low its level is: a notebook and one other job.
type ownSlot struct {
	tenant   model.Tenant
	notebook bool
}

func slotOf(j *model.Job) ownSlot { return ownSlot{j.Tenant(), j.IsNotebook()} }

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
	a := &Admission{
		view: v, levels: levels,
		started: map[model.Tenant]model.Amount{}, taken: map[ownSlot]bool{}, placed: map[model.JobID]bool{},
	}
	v.HoldingDrivers(func(d *model.Job) bool {
		a.Add(d)
		return true
	})
	return a
}

func coresAndMemoryOf(d *model.Job) model.Amount {
	return model.Amount{Cores: d.Spec.Profile.Cores, MemoryMiB: d.Spec.Profile.MemoryMiB}
}

// Add counts a driver of any kind as placed.
func (a *Admission) Add(d *model.Job) {
	a.placed[d.ID] = true
	a.kept = a.kept.Plus(1, coresAndMemoryOf(d))
	if !usesExecutors(d) {
		return
	}
	a.started[d.Tenant()] = a.started[d.Tenant()].Plus(1, coresAndMemoryOf(d)).Plus(1, firstCore(d))
	if !a.taken[slotOf(d)] {
		a.taken[slotOf(d)] = true
		a.kept = a.kept.Plus(1, firstCore(d))
	}
}

// Admits reports whether a waiting driver that NeedsAdmission may start. The user's level must have two cores left for
// it, however large the driver is, because a small job that never ends would otherwise keep a large one out for ever.
// For a user's notebook and first other job, it is enough that the cluster has those two cores.
func (a *Admission) Admits(d *model.Job) bool {
	if len(a.started) == 0 {
		return true // there is no Spark job to wait for
	}
	if !a.taken[slotOf(d)] && a.view.Offered().Covers(a.kept.Plus(2, firstCore(d))) {
		return true
	}
	level, need := a.Level(d.Tenant()), a.started[d.Tenant()].Plus(2, firstCore(d))
	ranBefore := d.Attempt > 0 || len(d.Replaces) > 0
	if ranBefore && d.Spec.LongRunning() {
		// A stream must not lose its place by restarting, even if the level has fallen by half since it began.
		return level.Plus(1, level).Covers(need)
	}
	return level.Covers(need) && level.Covers(need.Plus(1, a.reservedAhead(d)))
}

// reservedAhead returns what the user's older Spark drivers that have a reservation need. Later jobs would otherwise
// take each place that becomes free, and a large driver would never start. The first call visits all waiting drivers.
func (a *Admission) reservedAhead(d *model.Job) (need model.Amount) {
	if a.reserved == nil {
		a.reserved = make(map[model.Tenant][]*model.Job)
		a.view.WaitingDrivers(func(other *model.Job) bool {
			if other.ReservedTick > 0 && usesExecutors(other) {
				a.reserved[other.Tenant()] = append(a.reserved[other.Tenant()], other)
			}
			return true
		})
	}
	for _, other := range a.reserved[d.Tenant()] {
		if !a.placed[other.ID] && CompareSparkJobs(other, d) < 0 {
			need = need.Plus(1, coresAndMemoryOf(other)).Plus(1, firstCore(other))
		}
	}
	return need
}

// Level returns what the cluster-mode Spark jobs of a tenant that has a job may count on.
func (a *Admission) Level(t model.Tenant) model.Amount {
	if _, known := a.levels[t.Queue].Spark[t.User]; !known {
		a.levels = Divide(a.view).Levels
	}
	return a.levels[t.Queue].Spark[t.User].ForClusterMode
}
