package fairshare

import "github.com/hearthd/hearth/model"

// Owner describes the application or driver (not the user) to which a process or a demand belongs. It
// lets the rules treat the two alike.
type Owner struct {
	Tenant model.Tenant
	Queue  model.Queue
	Kind   model.Kind
	// KillGraceMs is the time between SIGTERM and SIGKILL that its submitter asked for.
	KillGraceMs   int64
	SubmittedTick int64
	// ReservedTick is when its reservation began, or 0 if it has none.
	ReservedTick int64
	// Driver is the cluster-mode driver of an application, if any.
	Driver model.DriverID
}

// OwnerOf looks up an application or driver. It returns the zero Owner if there is none.
func OwnerOf(s State, id model.JobID) Owner {
	settings := s.Settings()
	if app, ok := s.App(id); ok {
		return Owner{
			Tenant:        app.Tenant(),
			Queue:         settings.Queue(app.Spec.QueueName()),
			Kind:          app.Spec.Kind,
			KillGraceMs:   app.Spec.KillGraceMs,
			SubmittedTick: app.SubmittedTick,
			ReservedTick:  app.ReservedTick,
			Driver:        app.Spec.Driver,
		}
	}
	if driver, ok := s.Driver(model.DriverID(id)); ok {
		return Owner{
			Tenant:        driver.Tenant(),
			Queue:         settings.Queue(driver.Spec.QueueName()),
			Kind:          model.KindDriver,
			KillGraceMs:   driver.Spec.KillGraceMs,
			SubmittedTick: driver.SubmittedTick,
			ReservedTick:  driver.ReservedTick,
		}
	}
	return Owner{}
}

// Owner is OwnerOf with a cache, because a search asks about each process of an application.
func (tr *Trial) Owner(id model.JobID) Owner {
	owner, ok := tr.owners[id]
	if !ok {
		owner = OwnerOf(tr.state, id)
		tr.owners[id] = owner
	}
	return owner
}

// Exempt reports whether the owner's live processes are safe from a claimant of the given priority,
// whatever the shares are.
func (o Owner) Exempt(priority int) bool {
	if o.Queue.Protected || o.Queue.Priority > priority {
		return true
	}
	// A driver loses all of its work when it stops, so only a higher priority may preempt it.
	return o.Kind == model.KindDriver && o.Queue.Priority == priority
}

// Eligible reports whether a process could be a victim of the demand if the shares allowed it. It is
// a cheap first filter; Weigh applies the other rules.
func (tr *Trial) Eligible(d *Demand, process *model.Executor) bool {
	owner := tr.Owner(process.Job)
	priority := tr.settings.Queue(d.Tenant.Queue).Priority
	switch {
	case !process.State.Live():
		// It exits anyway, so even a driver or the claimant's own user may give up the capacity.
		queuePreemptible := !owner.Queue.Protected && owner.Queue.Priority <= priority
		return queuePreemptible && process.Claimable() && process.Job != d.Claimant
	case owner.Exempt(priority):
		return false
	case owner.Tenant != d.Tenant:
		return true
	}
	// A tenant preempts its own work only for a reservation. It never does so for a driver, which
	// would take the executors that the tenant's running drivers need in order to finish.
	return d.LendsTo(process) && !model.IsDriver(d.Claimant)
}
