package fairshare

import "github.com/hearthd/hearth/model"

// This file has the rules for overbooking a worker's cores, and for ending that. They count only cores, because memory
// is never overbooked.

// coresAboveLevel returns how many cores a tenant has above its level. It is negative below the level.
func (tr *Trial) coresAboveLevel(t model.Tenant) int {
	scope := model.MemberScope(t)
	return tr.Allocated(scope).Cores - tr.Allocated(stoppingPart(scope)).Cores - tr.Levels[t.Queue].User.Cores
}

// ignoredOverbooking returns the cores by which a worker is overbooked, if a claim may leave that as it is. Only a
// claim at equal priority may, because a higher priority does not share its cores.
func (tr *Trial) ignoredOverbooking(d *Demand, worker model.WorkerID) int {
	cores := -tr.Room(worker).Cores
	if cores <= 0 || d.EndsOverbooking {
		return 0
	}
	onlyPeers := true
	tr.state.WorkerExecutors(worker, func(process *model.Executor) bool {
		onlyPeers = !process.State.Live() || tr.priority(tr.Job(process.Job).Tenant()) == tr.priority(d.Tenant)
		return onlyPeers
	})
	if !onlyPeers {
		return 0
	}
	return cores
}

// Surplus returns how many cores a job can lose and still have its fair share. For a Spark application, that is its
// part of its user's level, and at least one executor. Its holds do not count, because the trial may have
// some whose claims are yet to be made. Other jobs have only their user's level.
func (tr *Trial) Surplus(job *model.Job) int {
	if !job.IsSparkApp() {
		return tr.coresAboveLevel(job.Tenant())
	}
	return job.LiveCores - max(tr.Levels.OfJob(job), job.Spec.Profile.FewestCores())
}

// Shortfall returns how many cores a Spark application lacks of its fair share, beside a job that is above its own.
// It is 0 or less if the other job is not.
//
// Suppose that Ann fills 24 cores. Bob's job has a driver and one core, so it lacks 10 beside hers. If Bob also runs
// a batch job of 8 cores, it lacks only 2.
func (tr *Trial) Shortfall(app, other *model.Job) int {
	belowOwnLevel := tr.Levels.OfJob(app) - model.CoresWithHolds(app)
	switch {
	case other.Tenant() != app.Tenant():
		if tr.coresAboveLevel(other.Tenant()) > 0 {
			return min(belowOwnLevel, -tr.coresAboveLevel(app.Tenant()))
		}
	case other.IsSparkApp() && tr.Surplus(other) > 0:
		return belowOwnLevel
	}
	return 0
}

// MayShrink reports whether nothing protects a live process from losing so many of its cores to end the overbooking
// of its worker. It loses all of them unless it Splits. The caller compares them with the job's share.
func (tr *Trial) MayShrink(process *model.Executor, cores int) bool {
	job := tr.Job(process.Job)
	queue := tr.settings.Queue(job.Spec.QueueName())
	if Exempt(job, queue, queue.Priority) || job.InBarrier || model.BreaksGang(job, process.Profile, 1) {
		return false
	}
	if tr.FailsCommand(process) { // no job waits for these cores
		return false
	}
	if tr.NeedsHandover(process, 1) {
		replacement := job.Profiles[process.Profile].Amount(process.Cores - cores)
		if replacement.Cores == 0 || replacement.MemoryMiB > tr.FreeMiB(process.Worker) {
			return false
		}
	}
	scope := model.MemberScope(job.Tenant())
	keptCores := tr.Allocated(scope).Cores - tr.AllocatedToDrivers(scope).Cores - cores
	return ProtectionOf(job, process, 1, keptCores) == Unprotected
}

// Resize records in the trial that holds replace some of a job's executors.
func (tr *Trial) Resize(job *model.Job, holds []model.Hold, victims []*model.Executor) {
	d := DemandOf(job, victims[0].Profile, tr.settings)
	effect := tr.newEffect(nil, &d)
	for _, hold := range holds {
		effect.charge(d.Tenant, hold.Worker, add, d.Size.Amount(hold.Cores))
	}
	effect.stop(victims)
	tr.record(effect, &d, holds, victims)
}

// KeepsRatio reports whether a tenant has the same ratio with less memory.
func (tr *Trial) KeepsRatio(t model.Tenant, lessMiB int64) bool {
	before := tr.Allocated(model.MemberScope(t)).Plus(-1, tr.Allocated(stoppingPart(model.MemberScope(t))))
	return tr.ratio(t, before) == tr.ratio(t, before.Plus(-1, model.Amount{MemoryMiB: lessMiB}))
}
