package model

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// driverPrefix is the prefix of cluster-mode driver IDs.
const driverPrefix = "driver"

// MaxFetchMs limits how long artifact download progress can extend a driver's launch deadline.
const MaxFetchMs = 60 * 60 * 1000

// DriverID names a driver in cluster mode: "driver-20261130061500-0003". The
// last part is a counter held in the replicated state and never reused.
type DriverID string

// DriverIDFor builds the id of the driver with this number. wallMs is the
// proposer's wall clock in ms since 1970; it is shown in UTC.
func DriverIDFor(wallMs int64, number uint64) DriverID {
	return DriverID(stampedID(driverPrefix, wallMs, number))
}

// Number returns the counter part of the id.
func (d DriverID) Number() (uint64, error) {
	if !IsDriver(JobID(d)) {
		return 0, noDriverError(d)
	}
	return JobID(d).Number()
}

// noDriverError reports a malformed driver ID. It is formatted lazily because hot paths call Number
// on application IDs and discard the error.
type noDriverError string

func (e noDriverError) Error() string {
	return fmt.Sprintf("driver id %q: want driver-YYYYMMDDhhmmss-N", string(e))
}

// Owner returns the value of ExecutorRef.Job for the driver's attempts.
func (d DriverID) Owner() JobID { return JobID(d) }

// Ref returns the ID of an attempt's process.
func (d DriverID) Ref(attempt int) ExecutorRef {
	return ExecutorRef{Job: d.Owner(), Executor: ExecutorID(attempt)}
}

// DriverRefName returns the certificate name of an attempt, such as "driver-20261130061500-0003.2".
func DriverRefName(ref ExecutorRef) string {
	return string(ref.Job) + "." + strconv.Itoa(int(ref.Executor))
}

// ParseDriverRefName is the inverse of DriverRefName; errors wrap ErrInvalid.
func ParseDriverRefName(name string) (ExecutorRef, error) {
	id, number, _ := strings.Cut(name, ".")
	attempt, err := strconv.Atoi(number)
	ref := DriverID(id).Ref(attempt)
	if _, nerr := DriverID(id).Number(); err != nil || nerr != nil || attempt < 1 || DriverRefName(ref) != name {
		return ExecutorRef{}, fmt.Errorf("%q: want a driver attempt name, driver-YYYYMMDDhhmmss-N.ATTEMPT", name)
	}
	return ref, nil
}

// IsDriver reports whether an ID names a cluster-mode driver, and thereby the table that has its
// record. What differs in behavior belongs in Policy.
func IsDriver(owner JobID) bool { return strings.HasPrefix(string(owner), driverPrefix+"-") }

// DriverState is the state of a driver in cluster mode.
type DriverState string

// Driver states.
const (
	// DriverSubmitted means the driver is waiting for its first placement.
	DriverSubmitted DriverState = "SUBMITTED"
	// DriverRunning means the driver is placed. The attempt record has the process state.
	DriverRunning DriverState = "RUNNING"
	// DriverRelaunching means an attempt has terminated and the driver is queued again.
	DriverRelaunching DriverState = "RELAUNCHING"
	// DriverKilling means a kill was requested and the process may still be running.
	DriverKilling  DriverState = "KILLING"
	DriverFinished DriverState = "FINISHED" // exit code 0
	DriverFailed   DriverState = "FAILED"   // its process failed
	DriverKilled   DriverState = "KILLED"
	DriverError    DriverState = "ERROR" // failed to start, or lost with its worker
)

// driverNext maps each state to its legal successors.
var driverNext = map[DriverState][]DriverState{ //nolint:gochecknoglobals // a constant table
	DriverSubmitted:   {DriverRunning, DriverFailed, DriverKilled},
	DriverRunning:     {DriverRelaunching, DriverKilling, DriverFinished, DriverFailed, DriverKilled, DriverError},
	DriverRelaunching: {DriverRunning, DriverFailed, DriverKilled},
	DriverKilling:     {DriverFinished, DriverFailed, DriverKilled},
}

// DriverStates lists all driver states in lifecycle order.
func DriverStates() []DriverState {
	return []DriverState{
		DriverSubmitted, DriverRunning, DriverRelaunching, DriverKilling,
		DriverFinished, DriverFailed, DriverKilled, DriverError,
	}
}

// CanBecome reports whether next may follow s. A final state has no successor.
func (s DriverState) CanBecome(next DriverState) bool { return slices.Contains(driverNext[s], next) }

// Terminal reports whether s is a final state.
func (s DriverState) Terminal() bool {
	switch s {
	case DriverFinished, DriverFailed, DriverKilled, DriverError:
		return true
	case DriverSubmitted, DriverRunning, DriverRelaunching, DriverKilling:
	}
	return false
}

// JobState returns the state of the job that the driver leads. Jobs of all kinds have an application's states.
func (s DriverState) JobState() JobState {
	switch s {
	case DriverSubmitted, DriverRelaunching:
		return JobWaiting
	case DriverRunning, DriverKilling:
		return JobRunning
	case DriverFinished:
		return JobFinished
	case DriverKilled:
		return JobKilled
	case DriverFailed, DriverError:
		return JobFailed
	}
	return JobUnknown
}

// Queued reports whether the driver waits to be placed.
func (s DriverState) Queued() bool { return s == DriverSubmitted || s == DriverRelaunching }

// DriverSpec describes a cluster-mode driver. It is immutable after submission.
type DriverSpec struct {
	ProcessSpec
	Name string
	User string
	// Queue is the driver's queue, and the default for its applications. Empty means QueueDefault.
	Queue     string
	Cores     int   // at least 1
	MemoryMiB int64 // includes Overhead
	Overhead  Overhead
	Resources map[string]int // number of addresses by resource name
	// Supervise relaunches the driver if it fails or its worker is lost.
	Supervise bool
	// Spark marks a driver whose command is spark-submit. The worker takes that program from the
	// Spark installation that Require selects. MemoryMiB is then not a limit.
	Spark bool
	// ExecutorProfile and ExecutorRequire describe the executors that a Spark driver is expected to
	// request; see Settings.DriverHeadroom. A profile without memory means that it needs none.
	ExecutorProfile Profile
	ExecutorRequire map[string]string
}

// Clone returns a deep copy.
func (s DriverSpec) Clone() DriverSpec {
	s.Resources = maps.Clone(s.Resources)
	s.ExecutorProfile, s.ExecutorRequire = s.ExecutorProfile.Clone(), maps.Clone(s.ExecutorRequire)
	s.ProcessSpec = s.clone()
	return s
}

// Profile returns the resource request of the driver's process.
func (s DriverSpec) Profile() Profile {
	return Profile{Cores: s.Cores, MemoryMiB: s.MemoryMiB, Overhead: s.Overhead, Resources: s.Resources}
}

// Validate returns all validation errors, joined. Each wraps ErrInvalid or ErrTooLarge.
func (s DriverSpec) Validate() error {
	var errs []error
	bad := appendInvalid(&errs)
	checkName(bad, "name", s.Name, true)
	checkName(bad, "user", s.User, false)
	if s.Cores < 1 || s.Cores > MaxCores {
		bad("driver cores %d: must be between 1 and %d", s.Cores, MaxCores)
	}
	if s.MemoryMiB < 1 || s.MemoryMiB > MaxMemoryMiB {
		bad("driver memory_mib %d: must be between 1 and %d", s.MemoryMiB, MaxMemoryMiB)
	}
	if s.MaxFailures != 0 && !s.Supervise {
		bad("max_failures: a driver is restarted only if it is supervised; add supervise")
	}
	if s.RetryDelayMs != 0 && !s.Supervise {
		bad("retry delay: a driver is restarted only if it is supervised; " +
			"add --supervise, and --max-failures to limit its tries")
	}
	validateQueue(bad, s.Queue)
	validateLabels(bad, "executor_require", s.ExecutorRequire)
	if s.ExecutorProfile.MemoryMiB != 0 {
		errs = append(errs, s.ExecutorProfile.validate()...)
	}
	errs = append(errs, s.Overhead.validate(s.MemoryMiB)...)
	sized := Profile{MemoryMiB: 1, Resources: s.Resources} // the rest is validated above
	errs = append(errs, sized.validate()...)
	errs = append(errs, s.validate(s.Spark)...)
	if len(s.Command.Argv) == 0 {
		bad("command: must not be empty")
	}
	if n := len(s.Name) + len(s.User) + s.bytes(); n > MaxSpecBytes {
		errs = append(errs, fmt.Errorf("%w: driver spec is %d bytes including files; the limit is %d: "+
			"use artifacts for large files", ErrTooLarge, n, MaxSpecBytes))
	}
	return errors.Join(errs...)
}

// Driver is the replicated record of a driver in cluster mode. The process of
// an attempt is an Executor record under Ref.
type Driver struct {
	ID        DriverID
	Number    uint64 // queue order, preserved across relaunches
	RequestID string // deduplicates retried submissions while the record exists
	Principal string
	Spec      DriverSpec
	State     DriverState
	Reason    string `size:"0"` // human-readable reason for State
	ExitCode  int    // final exit code, returned by submit --wait
	// Key is the secret part of the SubmissionID. It is empty unless a Spark gateway submitted the
	// driver.
	Key Secret

	// Attempt is the number of the latest launch. It acts as a fencing token: reports about older
	// attempts are ignored.
	Attempt int
	// MinAttempt is a lower bound for the next attempt, set when the state is restored or recovered.
	MinAttempt int
	Worker     WorkerID // of the last attempt
	// Failures holds the ticks of the last MaxFailuresKept failed attempts, oldest first.
	Failures []int64
	// BackoffUntil is the earliest tick for a relaunch. Backoff is the last delay in ms.
	BackoffUntil int64
	Backoff      int64
	// Finished holds the most recently terminated attempts, oldest first.
	Finished []*Executor `size:"0"` // the FSM charges a fixed size for each
	// EvictedCoreMs and EvictedMemoryMiBMs sum what the evicted attempts used; see HistoryRecord.CoreMs.
	EvictedCoreMs      int64
	EvictedMemoryMiBMs int64
	Footprint          Footprint
	// Holds is the capacity that preemption is freeing for the driver. There is at most one.
	Holds []Hold
	// ReservedTick is as in App.
	ReservedTick int64
	// EventLogApp is the latest of the driver's applications with SparkSpec.EventLog, if any.
	EventLogApp JobID
	// HistoryOf is set if the driver is the History Server of that application. It then has no right to call
	// the masters, and gets no HistoryRecord.
	HistoryOf JobID
	// Connect is set if the driver is its owner's Spark Connect server, or has been.
	Connect bool

	SubmittedWall int64
	SubmittedTick int64
	StartedWall   int64 // first attempt placed
	EndedWall     int64
	EndedTick     int64
	ChangeIndex   uint64
	// Credential and Verified are as in App.
	Credential string
	Verified   bool

	// PythonLock pins the versions of Spec.Python. It is empty until a worker has resolved them.
	PythonLock string
	// Replaces, Replacing, ReplacedTick and UnconfirmedUntil are as in App.
	Replaces         []JobID
	Replacing        bool
	ReplacedTick     int64
	UnconfirmedUntil int64
}

// Ref returns the ID of the latest attempt's process.
func (d *Driver) Ref() ExecutorRef { return d.ID.Ref(d.Attempt) }

// IsUserServer reports whether Hearth runs the driver for its owner, as a Spark Connect or History Server.
func (d *Driver) IsUserServer() bool { return d.Connect || d.HistoryOf != "" }

// Blocked reports whether a queued driver may not be placed at tick, because it backs off or waits for the jobs
// that it replaces.
func (d *Driver) Blocked(tick int64) bool { return d.Replacing || tick < d.BackoffUntil }

// WaitingSince returns the tick at which the driver was last queued, or ceased to be Replacing.
func (d *Driver) WaitingSince() int64 {
	since := max(d.SubmittedTick, d.ReplacedTick)
	for _, e := range d.Finished {
		since = max(since, e.StateTick)
	}
	return since
}

// NextAttempt returns the number of the next launch.
func (d *Driver) NextAttempt() int { return max(d.Attempt+1, d.MinAttempt) }

// Clone returns a copy whose slices may be modified. The spec and the finished attempts are
// immutable and shared.
func (d *Driver) Clone() *Driver {
	c := *d
	c.Failures = slices.Clone(d.Failures)
	c.Holds = slices.Clone(d.Holds)
	c.Finished = slices.Clone(d.Finished)
	return &c
}

// Overtime reports whether the driver has exceeded its maximum runtime at tick.
func (d *Driver) Overtime(tick int64) bool {
	return d.Spec.MaxRuntimeMs > 0 && tick-d.SubmittedTick > d.Spec.MaxRuntimeMs
}

// DriverPlacement is a scheduling decision to launch a driver on a worker. The FSM assigns the
// attempt number.
type DriverPlacement struct {
	Driver      DriverID
	Worker      WorkerID
	Incarnation uint64
	Resources   Resources
	Secret      Secret
}
