package fairshare

import "github.com/hearthd/hearth/model"

// Exempt reports whether the live processes of a job are safe from a claimant of the given priority,
// whatever the ratios are. queue is the job's queue.
func Exempt(job *model.Job, queue model.Queue, priority int) bool {
	if queue.Protected || queue.Priority > priority {
		return true
	}
	// A driver loses all of its work when it stops, so only a higher priority may preempt it.
	return job.IsDriver() && queue.Priority == priority
}

// FailsCommand reports whether preempting a process would fail a command that does not run again.
func (tr *Trial) FailsCommand(process *model.Executor) bool {
	return process.Batch != nil && process.State.Live() && tr.Job(process.Job).Spec.CommandsRunOnce()
}

// HasCommands reports whether FailsCommand is true for any process.
func (tr *Trial) HasCommands() bool { return tr.hasCommands }

// AwaitsCommand reports whether a demand must still wait for a process to end by itself: the process is a command of
// the same priority that would fail, and the claimant has not waited for TaskGraceMs yet.
func (tr *Trial) AwaitsCommand(d *Demand, process *model.Executor) bool {
	if d.WaitedForCommands || !tr.FailsCommand(process) {
		return false
	}
	return tr.priority(tr.Job(process.Job).Tenant()) == tr.priority(d.Tenant)
}

// Eligible reports whether a process could be a victim of the demand if the ratios allowed it. It is
// a cheap first filter; Weigh applies the other rules.
func (tr *Trial) Eligible(d *Demand, process *model.Executor) bool {
	job := tr.Job(process.Job)
	queue := tr.settings.Queue(job.Spec.QueueName())
	priority := tr.settings.Queue(d.Tenant.Queue).Priority
	switch {
	case !process.State.Live():
		// It exits anyway, so even a driver or the claimant's own user may give up the capacity.
		queuePreemptible := !queue.Protected && queue.Priority <= priority
		return queuePreemptible && process.Claimable() && process.Job != d.Claimant
	case Exempt(job, queue, priority), tr.AwaitsCommand(d, process):
		return false
	case job.Tenant() != d.Tenant, d.sharesWith(job):
		return true
	}
	// A tenant preempts its other work only for a reservation. It never does so for a driver, which
	// would take the executors that the tenant's running drivers need in order to finish.
	return d.LendsTo(process) && !model.IsDriver(d.Claimant)
}
