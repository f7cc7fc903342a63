package model

import (
	"fmt"
	"strings"
)

// Executor is the replicated record of a process: an executor, or an attempt of a cluster-mode driver.
type Executor struct {
	Job         JobID
	ID          ExecutorID
	Profile     int
	Worker      WorkerID
	Incarnation uint64 // of the worker when the executor was placed
	Cores       int
	MemoryMiB   int64
	Resources   Resources
	State       ExecutorState
	Reason      string `size:"0"` // the FSM charges for the longest, where it keeps one
	ReasonCode  ReasonCode
	Cause       Cause // set on exit, or earlier if the executor is killed for failing to start
	ExitCode    int   // of the process; -1 while unknown
	Signal      int   // terminating signal, or 0
	PID         int
	Progress    uint64 // see ExecutorReport.Progress
	// Secret authenticates the executor to its driver.
	Secret Secret
	// Leaving is set when a drain or preemption displaces the executor. It no longer counts against
	// limits, and its exit does not count as a failure.
	Leaving bool
	// PreemptTick is the end of a preempted executor's grace, on the cluster clock. It is 0 for others.
	PreemptTick int64
	// PausedTick is when the leader paused the executor, on the cluster clock, or 0. PausedFor is the job that waits
	// for its capacity. That is its own job if the executor is to be replaced by one of another size.
	PausedTick int64
	PausedFor  JobID `size:"0"`
	// Idle and Keeps are from the driver's latest Activity.
	Idle  bool
	Keeps Keeps `size:"0"`
	// ReservedTick is when the process got its place in line, on the cluster clock: the start of its job's
	// reservation, or else the time of the claim that made its hold. It is 0 if there was neither. Preemption
	// treats the process as started at that time.
	ReservedTick int64
	// Shielded is set if the process was placed on a hold with a ReservedTick. It then yields only to a higher
	// priority or an older reservation.
	Shielded bool
	// CPUMs, MaxRSSMiB and UsedMemoryMiBMs are what the process and its children used. They are 0 until it has
	// exited, and if they were not measured.
	CPUMs           int64
	MaxRSSMiB       int64
	UsedMemoryMiBMs int64
	// Batch is the index that the executor runs, or nil unless its job is a batch job.
	Batch *BatchIndex

	PlacedTick  int64
	LaunchTick  int64 // process started; 0 = not yet
	RunningTick int64
	StateTick   int64
	PlacedWall  int64
	EndedWall   int64
	ChangeIndex uint64
}

// Ref returns the executor's cluster-wide ID.
func (e *Executor) Ref() ExecutorRef { return ExecutorRef{Job: e.Job, Executor: e.ID} }

// Failure returns a human-readable description of how the executor failed.
func (e *Executor) Failure() string {
	switch {
	case e.ReasonCode == ReasonSupervisorCrashed:
		return e.Reason
	case e.Cause == CauseStart:
		return describeExit("process", "could not be started", e.Reason)
	case e.Signal > 0:
		return describeExit("", fmt.Sprintf("signal %d", e.Signal), e.Reason)
	}
	return describeExit("", fmt.Sprintf("exit code %d", e.ExitCode), e.Reason)
}

// describeExit combines an exit status with its reason. It omits the status if the reason already
// includes it.
func describeExit(subject, how, reason string) string {
	if strings.Contains(reason, how) {
		return reason
	}
	if subject != "" {
		how = subject + " " + how
	}
	if reason != "" {
		how += " (" + reason + ")"
	}
	return how
}

// Clone returns a copy; Resources are shared because they never change.
func (e *Executor) Clone() *Executor { c := *e; return &c }
