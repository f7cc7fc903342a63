package fsm

import "github.com/hearthd/hearth/model"

// TerminationKind says what terminated.
type TerminationKind string

// Kinds of termination.
const (
	TerminatedExecutor TerminationKind = "executor"
	TerminatedAttempt  TerminationKind = "driver attempt"
	TerminatedDriver   TerminationKind = "driver"
	TerminatedApp      TerminationKind = "application"
)

// Termination describes a record that reached a final state. It is a copy, because the same entry
// can evict the record. Fields that do not apply to Kind are zero.
type Termination struct {
	Kind     TerminationKind
	App      model.JobID
	Driver   model.JobID      // also set for the applications and executors of a cluster-mode driver
	Executor model.ExecutorID // or the attempt number
	Worker   model.WorkerID
	State    string
	Cause    model.Cause
	ExitCode int
	Signal   int
	Reason   string

	ReasonCode model.ReasonCode
	PlacedTick int64
	RanMs      int64 // from RUNNING to the exit
}

// termination begins the report about a job, or about one of its processes.
func termination(j *model.Job, ofApp, ofDriver TerminationKind) Termination {
	if j.IsDriver() {
		return Termination{Kind: ofDriver, Driver: j.ID}
	}
	return Termination{Kind: ofApp, App: j.ID, Driver: j.Spec.Driver}
}

func (t *tx) processTerminated(j *model.Job, e *model.Executor) {
	out := termination(j, TerminatedExecutor, TerminatedAttempt)
	out.Executor, out.Worker, out.PlacedTick, out.RanMs = e.ID, e.Worker, e.PlacedTick, ranMs(e)
	out.State, out.ExitCode, out.Signal = string(e.State), e.ExitCode, e.Signal
	out.Cause, out.Reason, out.ReasonCode = e.Cause, e.Reason, e.ReasonCode
	t.terminations = append(t.terminations, out)
}

func (t *tx) jobTerminated(j *model.Job) {
	out := termination(j, TerminatedApp, TerminatedDriver)
	out.Worker, out.State, out.ExitCode, out.Reason = j.Worker, string(j.State), j.ExitCode, j.Reason
	t.terminations = append(t.terminations, out)
}

// ranMs leaves out downloads and a slow launch. A process that was never RUNNING has failed at its start.
func ranMs(e *model.Executor) int64 {
	if e.RunningTick == 0 {
		return 0
	}
	return e.StateTick - e.RunningTick
}
