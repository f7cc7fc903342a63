package model

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// ProfileDefault is the profile every application has.
const ProfileDefault = 0

// TargetUnlimited requests as many executors as fit.
const TargetUnlimited = -1

// Profile is the resource request of one kind of executor, like Spark's ResourceProfile.
type Profile struct {
	Cores     int   // 0 = unset: one executor per worker holding all assigned cores
	MemoryMiB int64 // includes Overhead
	Overhead  Overhead
	Resources map[string]int // number of addresses by resource name
}

// Clone returns a deep copy.
func (p Profile) Clone() Profile {
	p.Resources = maps.Clone(p.Resources)
	return p
}

// ExitDriverLost is the exit code of an application that lost its driver, and of a cluster-mode driver
// that was lost with its worker. It denotes an infrastructure failure.
const ExitDriverLost = 255

// ExitUnknown is the exit code of a Spark application whose driver did not run on a worker, or was not
// seen to exit. A driver stops its SparkContext even if its program has failed.
const ExitUnknown = -1

// Outcome returns the state that Hearth shows for an application. It differs from State if the SparkContext was
// stopped and the exit code is unknown. Standalone calls that FINISHED, and so do the records and Spark's endpoints,
// but the program may have crashed.
func (a *Job) Outcome() JobState { return a.State.outcome(a.ExitCode) }

func (s JobState) outcome(exitCode int) JobState {
	if s == JobFinished && exitCode == ExitUnknown {
		return JobUnknown
	}
	return s
}

// FormatExitCode returns an exit code for display.
func FormatExitCode(code int) string {
	if code == ExitUnknown {
		return "unknown"
	}
	return strconv.Itoa(code)
}

// JobSpec describes an application. It is immutable after registration.
type JobSpec struct {
	ProcessSpec
	Name string
	User string
	Kind Kind // never KindDriver
	// CoresMax limits the total cores of all executors. Zero uses the cluster default.
	CoresMax int
	Profile  Profile
	// Executors is the initial target of the default profile, or
	// TargetUnlimited.
	Executors int
	// Completions is the number of indexes of a job.
	Completions int
	// Retries is how often a job runs a failed index again.
	Retries int
	// DriverAddr is the host:port where executors reach the driver, if there is one.
	DriverAddr string
	// DriverCert is the SHA-256 fingerprint, in lower-case hex, of the certificate that the driver
	// presents to its executors. Empty means no TLS.
	DriverCert string
	// Queue is the scheduling queue. Empty means QueueDefault.
	Queue string
	// MinExecutors is the gang size for the default profile, capped at the current target. The
	// executors needed to reach it are placed atomically. Values below 2 disable gang scheduling.
	// See also Policy.Gang.
	MinExecutors int
	// Prefer lists labels that break ties in the worker selection policy. Workers with more matches
	// come first.
	Prefer map[string]string
	// Driver and Attempt identify the cluster-mode driver attempt that registered the application,
	// which terminates with that attempt. Driver is empty in client mode.
	Driver  DriverID
	Attempt int
	// Spark is set for KindSpark.
	Spark *SparkSpec
}

// Clone returns a deep copy.
func (s JobSpec) Clone() JobSpec {
	s.Profile = s.Profile.Clone()
	s.ProcessSpec = s.clone()
	s.Prefer = maps.Clone(s.Prefer)
	s.Spark = s.Spark.Clone()
	return s
}

// Exclusion bars an application from a worker until a given tick.
type Exclusion struct {
	Worker    WorkerID
	UntilTick int64
}

// Failure is an executor failure within the application's failure window.
type Failure struct {
	Worker WorkerID
	Tick   int64
	Cause  Cause // CauseApp or CauseStart
	Quick  bool  // exited within QuickExitMs of launch
}

// Job is the replicated record of an application.
type Job struct {
	ID        JobID
	Number    uint64
	RequestID string // deduplicates retried registrations while the record exists
	Principal string
	Token     Secret  // authenticates the driver session
	Spec      JobSpec `size:"0"` // immutable, so the FSM measures it only once
	State     JobState
	Reason    string `size:"0"` // human-readable reason for termination or quarantine
	// Quarantined is set while the leader skips the application because handling it panicked.
	Quarantined bool
	// ContextStopped is set for the application of a cluster-mode Spark driver whose SparkContext is
	// gone. It gets no more executors, and stays active until the driver's exit decides its outcome.
	ContextStopped bool
	ExitCode       int // overall exit code, returned by submit --wait; may be ExitUnknown

	Profiles map[int]Profile
	Targets  map[int]int

	NextExecutor ExecutorID
	Completed    int            // indexes that have succeeded
	Batch        *BatchProgress // nil unless the application is a job
	// CoresGranted is the sum over executors that still hold cores.
	CoresGranted int
	// MemoryGrantedMiB is the memory of the same executors.
	MemoryGrantedMiB int64
	// CoresLeaving is the part of CoresGranted held by executors marked Leaving.
	CoresLeaving int
	// Live counts executors per profile that count against the target.
	Live map[int]int
	// Stopping counts the executors that are no longer live but may still run.
	Stopping int
	// Draining counts those of them that are DECOMMISSIONING because of a drain, and not preempted.
	Draining int
	// Holds is the capacity that preemption is freeing for the application.
	Holds []Hold
	// ReservedTick is when the application got its reservation, or 0. Its next placement ends that.
	ReservedTick int64

	Failures []Failure // in the window, oldest first, at most MaxFailuresKept
	Excluded []Exclusion
	// BackoffUntil is the tick before which no executors are placed. Backoff is the last delay in
	// ms; a stable run resets it to 0.
	BackoffUntil int64
	Backoff      int64

	// Finished holds the retained terminated executors, oldest first. FinishedCount counts the
	// evicted ones by cause.
	Finished      []*Executor `size:"0"` // the FSM charges a fixed size for each
	FinishedCount map[Cause]int
	// EvictedCoreMs and EvictedMemoryMiBMs sum what the evicted executors used; see HistoryRecord.CoreMs.
	EvictedCoreMs      int64
	EvictedMemoryMiBMs int64
	Footprint          Footprint

	SubmittedWall int64
	SubmittedTick int64
	StartedWall   int64 // first executor placed
	EndedWall     int64
	EndedTick     int64
	ChangeIndex   uint64
	// Credential authenticated the registration; see AuditLine.
	Credential string
	// Verified is set if Principal is an authenticated name, and not one that the client declared. An
	// application inherits it from the cluster-mode driver whose credential registered it.
	Verified bool

	// PythonLock pins the versions of Spec.Python. It is empty until a worker has resolved them.
	PythonLock string
	// Replaces lists the jobs that Spec.Replace has stopped or waited for, at most MaxListedReplaced. Replacing is
	// set while they still have processes, and nothing is placed until then. ReplacedTick is when that wait ended.
	Replaces     []JobID
	Replacing    bool
	ReplacedTick int64
	// UnconfirmedUntil is the tick until which a process may still run although it has no active record, or 0. By
	// then, a worker that is cut off has killed it. The leader clears it once the application has terminated.
	UnconfirmedUntil int64
}

// Unfinished reports whether the application is active, or may still have a process.
func (a *Job) Unfinished() bool {
	return !a.State.Terminal() || a.CoresGranted > 0 || a.UnconfirmedUntil > 0
}

// Clone returns a copy whose maps and slices may be changed. Finished
// executors are shared: they never change again.
func (a *Job) Clone() *Job {
	c := *a
	c.Profiles = maps.Clone(a.Profiles)
	c.Targets = maps.Clone(a.Targets)
	c.Live = maps.Clone(a.Live)
	c.Failures = slices.Clone(a.Failures)
	c.Excluded = slices.Clone(a.Excluded)
	c.Holds = slices.Clone(a.Holds)
	c.Batch = a.Batch.Clone()
	c.Finished = slices.Clone(a.Finished)
	c.FinishedCount = maps.Clone(a.FinishedCount)
	return &c
}

// NeedsSession reports whether a driver must hold a session for the application.
func (a *Job) NeedsSession() bool {
	return a.Spec.Kind.HasDriver() && !a.State.Terminal() && !a.ContextStopped
}

// Executor is the replicated record of an executor.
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
	// ReservedTick is that of its owner when the process was placed.
	ReservedTick int64
	// Claimed is set if the executor had a reservation, and was placed on a hold with CrossQueue.
	Claimed bool
	// CPUMs, MaxRSSMiB and UsedMemoryMiBMs are what the process and its children used. They are 0 until it has
	// exited, and if they were not measured.
	CPUMs           int64
	MaxRSSMiB       int64
	UsedMemoryMiBMs int64
	// Batch is the index that the executor runs, or nil if its application is not a job.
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

// SelectionPolicy orders candidate workers, like spark.deploy.workerSelectionPolicy.
type SelectionPolicy string

// Selection policies, named as in Spark. Ties are broken by worker ID, in the policy's direction.
const (
	CoresFreeDesc  SelectionPolicy = "CORES_FREE_DESC"
	CoresFreeAsc   SelectionPolicy = "CORES_FREE_ASC"
	MemoryFreeDesc SelectionPolicy = "MEMORY_FREE_DESC"
	MemoryFreeAsc  SelectionPolicy = "MEMORY_FREE_ASC"
	ByWorkerID     SelectionPolicy = "WORKER_ID"
)

// SelectionPolicies lists all selection policies.
func SelectionPolicies() []SelectionPolicy {
	return []SelectionPolicy{CoresFreeDesc, CoresFreeAsc, MemoryFreeDesc, MemoryFreeAsc, ByWorkerID}
}

// Placement is a scheduling decision to start one executor on a worker. The FSM assigns the
// executor ID.
type Placement struct {
	Job         JobID
	Profile     int
	Worker      WorkerID
	Incarnation uint64
	Cores       int
	MemoryMiB   int64
	Resources   Resources
	Secret      Secret
	// Gang groups adjacent placements. Those with the same non-zero value are applied atomically.
	Gang uint32
}

// Overtime reports whether the application has exceeded its maximum runtime at the given cluster
// time. Runtime is measured from registration.
func (a *Job) Overtime(tick int64) bool {
	return a.Spec.MaxRuntimeMs > 0 && tick-a.SubmittedTick > a.Spec.MaxRuntimeMs
}
