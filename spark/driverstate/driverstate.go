package driverstate

import (
	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// State is the state of a driver as Spark's clients know it.
type State string

// Driver states.
const (
	// Submitted means that the driver waits for its first placement.
	Submitted State = "SUBMITTED"
	// Running means that the driver is placed. The attempt record has the process state.
	Running State = "RUNNING"
	// Relaunching means that an attempt has terminated and the driver is queued again.
	Relaunching State = "RELAUNCHING"
	// Killing means that a kill was requested and the process may still run. Standalone has no such state.
	Killing  State = "KILLING"
	Finished State = "FINISHED" // exit code 0
	Failed   State = "FAILED"   // its process failed
	Killed   State = "KILLED"
	Error    State = "ERROR" // failed to start, or lost with its worker
)

// All lists the states in lifecycle order.
func All() []State {
	return []State{Submitted, Running, Relaunching, Killing, Finished, Failed, Killed, Error}
}

// Of returns the state of a driver, whose record may have been rebuilt from the history.
func Of(d *model.Job) State {
	switch {
	case d.Queued() && d.Attempt == 0:
		return Submitted
	case d.Queued():
		return Relaunching
	case d.Killing:
		return Killing
	case d.Errored:
		return Error
	}
	return State(d.State) // the others have the names of job states
}

// OfView is Of for the view of a job in cluster mode.
func OfView(job *api.JobView) State {
	return Of(&model.Job{
		Spec:  model.JobSpec{Kind: model.KindDriver},
		State: job.State, Attempt: job.Attempt, Killing: job.Killing, Errored: job.Errored,
	})
}

// Queued reports whether the driver waits to be placed.
func (s State) Queued() bool { return s == Submitted || s == Relaunching }
