package tasksched

import (
	"errors"
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// EventKind is the type of an Event.
type EventKind string

// Event kinds.
const (
	EventRegistered        EventKind = "registered"         // the cluster has committed the application
	EventExecutorAdded     EventKind = "executor-added"     // the leader has announced an executor
	EventExecutorReady     EventKind = "executor-ready"     // it has authenticated and can run tasks
	EventExecutorRecovered EventKind = "executor-recovered" // it has reconnected or is no longer suspect
	EventExecutorSuspect   EventKind = "executor-suspect"   // it is unresponsive and gets no new tasks
	EventExecutorEnded     EventKind = "executor-ended"     // it has exited or is lost
	EventTaskRerun         EventKind = "task-rerun"         // a task was requeued after executor loss
	EventStartFailed       EventKind = "start-failed"       // an executor could not start; once per worker
	EventTaskBlocked       EventKind = "task-blocked"       // only busy workers can start some tasks
	EventWorkerExcluded    EventKind = "worker-excluded"    // tasks fail there and succeed elsewhere
)

// Event is a change in the state of the application, an executor or a task.
type Event struct {
	At       time.Time
	Kind     EventKind
	App      model.JobID
	Executor model.ExecutorID // executor and task events
	Worker   model.WorkerID
	Host     string
	Task     wire.TaskID // EventTaskRerun
	Attempt  int         // EventTaskRerun: the new attempt
	Tasks    int         // number of tasks lost with the executor, or waiting
	Ready    bool        // EventExecutorEnded: the executor had connected
	Reason   string
}

// AppEndedError reports that the cluster or an operator terminated the application.
type AppEndedError struct {
	App    model.JobID
	State  model.JobState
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

// Executor states. Terminated executors are not listed and so have no state.
const (
	ExecutorAnnounced    ExecutorState = "announced"    // placed by the leader but not yet connected
	ExecutorReady        ExecutorState = "ready"        // connected and accepting tasks
	ExecutorDisconnected ExecutorState = "disconnected" // its stream has closed, but it may reconnect
	ExecutorSuspect      ExecutorState = "suspect"      // unresponsive; gets no new tasks
	ExecutorLeaving      ExecutorState = "leaving"      // being killed or decommissioned; gets no new tasks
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
}
