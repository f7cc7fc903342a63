package driver

import "github.com/hearthd/hearth/driver/internal/tasksched"

// These types are defined by the task scheduler, so tasks and results reach it without conversion.
type (
	// Task is a unit of work for Driver.Submit: either a process (Argv, Env, Dir, Files, Return)
	// or a function call (Function, Argument). Its slices are not copied and must not be modified
	// until the result arrives.
	Task = tasksched.Task

	// Result is the outcome of a Task; each task has exactly one. The consumer must close
	// StdoutFile and StderrFile if they are set.
	Result = tasksched.Result

	// Spill identifies an output stream that is too long for a Result. See Config.Spill.
	Spill = tasksched.Spill

	// Locality lists the Executors, Workers and Hosts on which a task should preferably run. The
	// task waits up to Wait (by default DefaultLocalityWait) for a free slot on any of them and then
	// runs anywhere. It does not wait if no executor matches.
	Locality = tasksched.Locality

	// ExecutorInfo describes a live executor: its ID, Worker, Host, State, Slots and Running tasks.
	ExecutorInfo = tasksched.ExecutorInfo

	// ExecutorState is the driver's view of an executor.
	ExecutorState = tasksched.ExecutorState

	// Event is a state change reported to Config.Observer. Its Kind determines which fields are set.
	Event = tasksched.Event

	// EventKind is the type of an Event.
	EventKind = tasksched.EventKind

	// AppEndedError reports that the cluster or an operator terminated the application, with its
	// final State and Reason. It wraps model.ErrEnded.
	AppEndedError = tasksched.AppEndedError
)

// Event kinds.
const (
	// EventRegistered: the cluster has committed the application.
	EventRegistered = tasksched.EventRegistered
	// EventExecutorAdded: the leader has announced an executor.
	EventExecutorAdded = tasksched.EventExecutorAdded
	// EventExecutorReady: an executor has authenticated and can run tasks.
	EventExecutorReady = tasksched.EventExecutorReady
	// EventExecutorRecovered: an executor has reconnected or is no longer suspect.
	EventExecutorRecovered = tasksched.EventExecutorRecovered
	// EventExecutorSuspect: an executor is unresponsive and gets no new tasks.
	EventExecutorSuspect = tasksched.EventExecutorSuspect
	// EventExecutorEnded: an executor has exited or is lost; it held Event.Tasks tasks.
	EventExecutorEnded = tasksched.EventExecutorEnded
	// EventTaskRerun: a task was requeued after executor loss.
	EventTaskRerun = tasksched.EventTaskRerun
	// EventProfileStarved: tasks have waited 10 seconds for a profile with no executors.
	EventProfileStarved = tasksched.EventProfileStarved
	// EventStartFailed: a worker could not start an executor. It is reported once per worker.
	EventStartFailed = tasksched.EventStartFailed
	// EventTaskBlocked: tasks cannot start on any worker they have tried, and the others are busy.
	EventTaskBlocked = tasksched.EventTaskBlocked
	// EventWorkerExcluded: a worker gets no more tasks, because they fail there and succeed elsewhere.
	EventWorkerExcluded = tasksched.EventWorkerExcluded
)

// Executor states. Terminated executors are not listed and so have no state.
const (
	// ExecutorAnnounced: placed by the leader but not yet connected.
	ExecutorAnnounced = tasksched.ExecutorAnnounced
	// ExecutorReady: connected and accepting tasks.
	ExecutorReady = tasksched.ExecutorReady
	// ExecutorDisconnected: its stream has closed, but it may reconnect.
	ExecutorDisconnected = tasksched.ExecutorDisconnected
	// ExecutorSuspect: unresponsive; gets no new tasks.
	ExecutorSuspect = tasksched.ExecutorSuspect
	// ExecutorLeaving: being killed or decommissioned; gets no new tasks.
	ExecutorLeaving = tasksched.ExecutorLeaving
)
