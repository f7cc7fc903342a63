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
	Driver   model.DriverID   // also set for the applications and executors of a cluster-mode driver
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

// processTerminated reports an executor or a driver attempt. app is empty for an attempt.
func (t *tx) processTerminated(kind TerminationKind, app model.JobID, driver model.DriverID, e *model.Executor) {
	t.terminations = append(t.terminations, Termination{
		Kind: kind, App: app, Driver: driver, Executor: e.ID, Worker: e.Worker,
		State: string(e.State), Cause: e.Cause, ExitCode: e.ExitCode, Signal: e.Signal, Reason: e.Reason,
		ReasonCode: e.ReasonCode, PlacedTick: e.PlacedTick, RanMs: ranMs(e),
	})
}

func (t *tx) appTerminated(a *model.Job) {
	t.terminations = append(t.terminations, Termination{
		Kind: TerminatedApp, App: a.ID, Driver: a.Spec.Driver,
		State: string(a.State), ExitCode: a.ExitCode, Reason: a.Reason,
	})
}

func (t *tx) driverTerminated(d *model.Driver) {
	t.terminations = append(t.terminations, Termination{
		Kind: TerminatedDriver, Driver: d.ID, Worker: d.Worker,
		State: string(d.State), ExitCode: d.ExitCode, Reason: d.Reason,
	})
}

// ranMs leaves out downloads and a slow launch. A process that was never RUNNING has failed at its start.
func ranMs(e *model.Executor) int64 {
	if e.RunningTick == 0 {
		return 0
	}
	return e.StateTick - e.RunningTick
}
