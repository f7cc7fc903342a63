package model

// Kind is the kind of a job. Its Policy holds everything that the FSM, the leader and the worker
// do differently for it.
type Kind string

// Kinds of job. A job of any kind but KindDriver is an application.
const (
	// KindBatch runs a command once per index, until each has succeeded or has no retry left.
	KindBatch Kind = "batch"
	// KindService keeps a number of copies of a command running.
	KindService Kind = "service"
	// KindTasks is a task application, as started by `hearth run`. Its executors register with its
	// driver, which sends them tasks.
	KindTasks Kind = "tasks"
	// KindSpark is an Apache Spark application.
	KindSpark Kind = "spark"
	// KindDriver is a cluster-mode driver: a process on a worker that registers applications.
	KindDriver Kind = "driver"
	// kindGangBatch is a batch job whose gang covers all of its indexes. Its spec and views say KindBatch.
	kindGangBatch Kind = "gang batch"
)

// policies is explained in docs/internals/architecture.md.
var policies = map[Kind]Policy{ //nolint:gochecknoglobals // a constant table
	KindBatch: {
		Session: SessionNone, Ready: ReadyAfterSettling, Exit: ExitEndsIndex,
		Replace: ReplaceWithOtherIndex, Drain: DrainFinish, Stop: StopSignal,
		Failure: FailurePolicy{QuickExitMs: QuickExitMs},
	},
	kindGangBatch: {
		Session: SessionNone, Ready: ReadyAfterSettling, Exit: ExitEndsIndex,
		Replace: ReplaceWithOtherIndex, Drain: DrainFinish, Stop: StopAnnounce, Gang: true,
		Failure: FailurePolicy{QuickExitMs: QuickExitMs},
	},
	KindService: {
		Session: SessionNone, Ready: ReadyAfterSettling, Exit: ExitIsReplaced,
		Replace: ReplaceWhenStopping, Drain: DrainReplace, Stop: StopSignal,
		Failure: FailurePolicy{
			QuickExitMs: QuickExitMs, StableRunMs: StableRunMs, BackoffMaxMs: BackoffMaxMs,
			UnstartedLimit: FailuresLimit,
			CountsCrashes:  true,
		},
	},
	KindTasks: {
		Session: SessionDriver, Ready: ReadyOnRegistration, Exit: ExitIsReplaced,
		Replace: ReplaceWhenStopping, Drain: DrainRelease, Stop: StopSignal, MergesWithDriver: true,
		Failure: FailurePolicy{
			QuickExitMs: QuickExitMs, StableRunMs: StableRunMs, BackoffMaxMs: BackoffMaxMs, Limit: FailuresLimit,
			BlamesTasks: true,
		},
	},
	KindSpark: {
		Session: SessionGateway, Ready: ReadyAfterSettling, Exit: ExitIsReplaced,
		Replace: ReplaceWhenStopping, Drain: DrainDecommission, Stop: StopAnnounce, MergesWithDriver: true,
		Failure: FailurePolicy{
			QuickExitMs: SparkQuickExitMs, StableRunMs: SparkStableRunMs, BackoffMaxMs: SparkBackoffMaxMs,
			Limit:     FailuresLimit,
			Immediate: 1,
		},
	},
	KindDriver: { // if supervised; see JobSpec.Policy
		Session: SessionNone, Ready: ReadyAfterSettling, Exit: ExitIsRelaunched,
		Replace: ReplaceAfterExit, Drain: DrainRelaunch, Stop: StopFence,
		Failure: FailurePolicy{StableRunMs: DriverStableMs, BackoffMaxMs: DriverBackoffMaxMs},
	},
}

// Policy returns the policy of the kind, or the zero Policy if the kind is unknown. JobSpec.Policy
// adds the options of one job.
func (k Kind) Policy() Policy { return policies[k] }

// HasDriver reports whether jobs of this kind have a driver session.
func (k Kind) HasDriver() bool { return k.Policy().Session != SessionNone }

// MergedInto returns the cluster-mode driver whose job includes an application of this kind, or "" if the
// application is a job of its own. registeredBy is its JobSpec.Driver.
func (k Kind) MergedInto(registeredBy JobID) JobID {
	if registeredBy == "" || !k.Policy().MergesWithDriver {
		return ""
	}
	return registeredBy
}

// MergedInto is Kind.MergedInto for the application.
func (s *JobSpec) MergedInto() JobID { return s.Kind.MergedInto(s.Driver) }

// Policy returns the policy of the job.
func (s *JobSpec) Policy() Policy {
	p := s.Kind.Policy()
	allAtOnce := s.Executors >= s.Completions || s.Executors == TargetUnlimited
	if s.Kind == KindBatch && s.MinExecutors >= s.Completions && allAtOnce {
		p = kindGangBatch.Policy()
	}
	p.Singleton = s.Disconnect.Singleton()
	if p.Singleton {
		p.Replace = ReplaceAfterExit
	}
	p.StopsIfIsolated = s.hasSuccessor() && !p.Singleton
	if s.Kind == KindBatch || s.IsDriver() {
		p.Failure.DelayFirstMs, p.Failure.DelayMaxMs = s.retryDelays()
	}
	if s.IsDriver() && !s.Supervise { // it will end by itself, and another attempt would repeat its work
		p.Drain = DrainWait
	}
	if s.CommandsRunOnce() { // a drain must not kill a command that has only just started
		p.Drain = DrainWait
	}
	if s.AtMostOnce && s.Kind == KindService { // the exit fails the service before a replacement can start
		p.Replace, p.Drain = ReplaceAfterExit, DrainRelaunch
	}
	if s.IsDriver() && !s.Relaunched() {
		p.Exit, p.Stop = ExitEndsDriver, StopSignal
	}
	if s.MaxFailures > 0 {
		p.Failure.Limit = s.MaxFailures
	}
	if s.Spark != nil && s.Spark.MaxRetries != 0 {
		p.Failure.Limit = s.Spark.MaxRetries
	}
	return p
}

// PolicyUnder returns the policy of an application that the cluster-mode driver d has registered. If a worker that
// is cut off would kill d, it also kills the application's processes. A Spark executor that is cut off from its
// driver would otherwise go on with its tasks, and write beside the next version.
func (s *JobSpec) PolicyUnder(d *Job) Policy {
	p, driver := s.Policy(), d.Spec.Policy()
	driverIsFenced := driver.StopsIfIsolated || driver.Singleton
	if driverIsFenced && !d.IsUserServer() {
		p.StopsIfIsolated = !p.Singleton
	}
	return p
}

// hasSuccessor reports whether a later attempt, or a later job with the same name, must not overlap with this one.
func (s *JobSpec) hasSuccessor() bool { return s.Relaunched() || s.Replace || s.ScheduledTime != "" }

// retryDelays returns FailurePolicy.DelayFirstMs and DelayMaxMs.
func (s *ProcessSpec) retryDelays() (firstMs, maxMs int64) {
	if s.RetryDelayMs == 0 && s.ScheduledTime != "" {
		return ScheduledRetryFirstMs, ScheduledRetryMaxMs
	}
	return s.RetryDelayMs, s.RetryDelayMs
}

// Policy says how the processes of a job are treated. A process is an executor or a driver attempt.
type Policy struct {
	Session SessionRule
	Ready   ReadyRule
	Exit    ExitRule
	Replace ReplaceRule
	Drain   DrainRule
	Stop    StopRule
	Failure FailurePolicy
	// Singleton implies ReplaceAfterExit and overrides Drain, so that a process never overlaps with its
	// replacement. See DisconnectSingleton.
	Singleton bool
	// StopsIfIsolated means that a worker kills the process if its host is cut off from all others, within
	// DriverUnconfirmedExitMs of its loss. A singleton has its lease instead.
	StopsIfIsolated bool
	// Gang means that the indexes are the ranks of one program, and fail and restart together.
	Gang bool
	// MergesWithDriver means that an application is one job with the cluster-mode driver that registered it.
	// Without it, the application still ends with that driver's attempt, but is a job of its own.
	MergesWithDriver bool
}

// SessionRule says who holds the driver session with the leader.
type SessionRule uint8

// Session rules.
const (
	SessionNone    SessionRule = iota
	SessionDriver              // the driver itself
	SessionGateway             // a master's Spark gateway, on behalf of the driver
)

// ReadyRule says when a process becomes RUNNING.
type ReadyRule uint8

// Ready rules.
const (
	ReadyAfterSettling  ReadyRule = iota + 1 // it has run for CommandSettleMs
	ReadyOnRegistration                      // its driver confirms that it has registered
)

// ExitRule says what the exit of a process means.
type ExitRule uint8

// Exit rules. Except under ExitEndsDriver, a kill or the loss of a worker is not a failure.
const (
	// ExitIsReplaced means that any exit leaves the application below its target.
	ExitIsReplaced ExitRule = iota + 1
	// ExitEndsIndex means that exit code 0 completes an index, and that any other uses a retry.
	ExitEndsIndex
	// ExitIsRelaunched means that exit code 0 finishes the driver, and that any other starts a new attempt.
	ExitIsRelaunched
	// ExitEndsDriver means that the driver terminates with its process, even after the loss of a worker.
	ExitEndsDriver
)

// ReplaceRule says when the work of a process may be placed again. A LOST process counts as exited.
type ReplaceRule uint8

// Replace rules.
const (
	ReplaceWhenStopping   ReplaceRule = iota + 1 // as soon as the process is DECOMMISSIONING or KILLING
	ReplaceWithOtherIndex                        // the same, but its own index waits for the exit
	ReplaceAfterExit                             // only once the process has exited; for singletons and drivers
)

// DrainRule says what the drain of a worker does to a RUNNING process. At the drain's deadline, every
// process is killed.
type DrainRule uint8

// Drain rules. Except under DrainWait, a process that is not RUNNING yet is killed immediately.
const (
	// DrainWait leaves the process alone.
	DrainWait DrainRule = iota + 1
	// DrainFinish lets the process finish, because a replacement would repeat its work.
	DrainFinish
	// DrainRelaunch kills the process, so that it is relaunched on another worker unless its job is AtMostOnce.
	DrainRelaunch
	// DrainReplace decommissions the process. The leader kills it once its replacement is RUNNING.
	DrainReplace
	// DrainRelease decommissions the process. Its driver releases it once it is idle.
	DrainRelease
	// DrainDecommission decommissions the process, which exits after migrating its data. Cancelling the
	// drain does not undo that.
	DrainDecommission
)

// StopRule says how a process is stopped.
type StopRule uint8

// Stop rules.
const (
	// StopSignal is SIGTERM, then SIGKILL after the kill grace.
	StopSignal StopRule = iota + 1
	// StopAnnounce is like StopSignal, but the process becomes KILLING as soon as its worker begins to
	// shut down. Otherwise a Spark driver would blame its tasks, and a gang the first peer to fail.
	StopAnnounce
	// StopFence is like StopSignal, but a process whose successor may be about to start gets only
	// DriverFenceGraceMs.
	StopFence
)

// FailurePolicy holds the thresholds for processes that fail. Durations are on the cluster clock, and
// failures count for FailureWindowMs unless the spec has MaxFailures.
type FailurePolicy struct {
	QuickExitMs  int64 // a failure this soon after the launch counts against the worker
	StableRunMs  int64 // a run this long resets the backoff
	BackoffMaxMs int64
	Limit        int // failures that fail the job; 0 or less for no limit
	Immediate    int // failures that are retried without backoff
	// DelayFirstMs and DelayMaxMs are 0 unless the job has a retry delay, which replaces the backoff.
	DelayFirstMs, DelayMaxMs int64
	// UnstartedLimit applies without a Limit while no process has ever started, as with a mistyped command.
	UnstartedLimit int
	// CountsCrashes counts the loss of a process in a supervisor crash, which it may have caused.
	CountsCrashes bool
	// BlamesTasks counts only the failures of executors that have not registered. For the others, the
	// driver blames a task.
	BlamesTasks bool
}

// RetryDelay returns the pause in ms after a number of failures, or 0 if the job has no retry delay. It doubles
// with each failure from DelayFirstMs up to DelayMaxMs, which are equal if the user has chosen the delay.
func (p FailurePolicy) RetryDelay(failures int) int64 {
	const maxDoublings = 16
	return min(p.DelayFirstMs<<min(max(failures-1, 0), maxDoublings), p.DelayMaxMs)
}
