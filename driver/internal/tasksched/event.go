package tasksched

import (
	"errors"
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
)

// EventKind is the type of an Event.
type EventKind string

// Event kinds, documented in package driver.
const (
	EventRegistered        EventKind = "registered"
	EventExecutorAdded     EventKind = "executor-added"
	EventExecutorReady     EventKind = "executor-ready"
	EventExecutorRecovered EventKind = "executor-recovered"
	EventExecutorSuspect   EventKind = "executor-suspect"
	EventExecutorEnded     EventKind = "executor-ended"
	EventTaskRerun         EventKind = "task-rerun"
	EventProfileStarved    EventKind = "profile-starved"
	EventStartFailed       EventKind = "start-failed"
	EventTaskBlocked       EventKind = "task-blocked"
	EventWorkerExcluded    EventKind = "worker-excluded"
)

// Event is a change in the state of the application, an executor or a task.
type Event struct {
	At       time.Time
	Kind     EventKind
	App      model.AppID
	Executor model.ExecutorID // executor and task events
	Worker   model.WorkerID
	Host     string
	Task     model.TaskID // EventTaskRerun
	Attempt  int          // EventTaskRerun: the new attempt
	Tasks    int          // number of tasks lost with the executor, or waiting
	Profile  int          // EventProfileStarved
	Ready    bool         // EventExecutorEnded: the executor had connected
	Reason   string
}

// AppEndedError reports that the cluster or an operator terminated the application.
type AppEndedError struct {
	App    model.AppID
	State  model.AppState
	Reason string
}

// Error describes the application's final state.
func (e *AppEndedError) Error() string {
	if e.Reason == "" {
		return fmt.Sprintf("application %s is %s", e.App, e.State)
	}
	return fmt.Sprintf("application %s is %s: %s", e.App, e.State, e.Reason)
}

// Unwrap returns model.ErrEnded.
func (e *AppEndedError) Unwrap() error { return model.ErrEnded }

// ErrStopped is returned by calls made after a clean shutdown.
var ErrStopped = errors.New("driver stopped")

// ExecutorState is the driver's view of an executor.
type ExecutorState string

// Executor states, documented in package driver.
const (
	ExecutorAnnounced    ExecutorState = "announced"
	ExecutorReady        ExecutorState = "ready"
	ExecutorDisconnected ExecutorState = "disconnected"
	ExecutorSuspect      ExecutorState = "suspect"
	ExecutorLeaving      ExecutorState = "leaving"
)

// ExecutorInfo describes a live executor.
type ExecutorInfo struct {
	ID      model.ExecutorID
	Worker  model.WorkerID
	Host    string
	PID     int
	Cores   int
	State   ExecutorState
	Slots   int // maximum concurrent tasks
	Running int // tasks assigned, including prefetched ones
	Profile int // profile number; 0 is the default profile
}
