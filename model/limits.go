package model

// Limits on the replicated state and on client requests, enforced on input.
const (
	// MaxRequestIDBytes bounds a request id.
	MaxRequestIDBytes = 128
	// MaxNameBytes bounds names of applications, users, profiles, resources.
	MaxNameBytes = 256
	// MaxSpecBytes bounds an application spec, including files.
	MaxSpecBytes = 256 << 10
	// MaxArgs bounds the number of arguments. It is below the supervisor's limit, because workers may add some.
	MaxArgs = 16_000
	// MaxEnv bounds the number of environment entries.
	MaxEnv = 4096
	// MaxCores bounds cores in any request or offer.
	MaxCores = 1 << 20
	// MaxMemoryMiB bounds memory in any request or offer (64 TiB).
	MaxMemoryMiB = 64 << 20
	// MaxExecutors bounds a target and a number of completions.
	MaxExecutors = 1 << 20
	// MaxResourceNames bounds the resource names of one worker or profile.
	MaxResourceNames = 64
	// MaxAddresses bounds the addresses of one resource on one worker.
	MaxAddresses = 4096
	// MaxLabels bounds the labels of a worker, and those that an application
	// requires or prefers.
	MaxLabels = 64
	// MaxTotalCores bounds per-queue and per-user core limits.
	MaxTotalCores = 1 << 31
	// MaxProfiles bounds the profiles for which an application wants executors at the same time.
	MaxProfiles = 256
	// MaxProfilesBytes bounds the size of all profiles of an application; see SizeOf. Every log entry that changes
	// the application hashes them.
	MaxProfilesBytes = 256 << 10
	// MaxGang bounds the gang size. A gang must fit in one log entry.
	MaxGang = 1024
	// MaxDriversLimit bounds the max_drivers setting.
	MaxDriversLimit = 1 << 20
	// MaxPreemptMs bounds the settings preempt_after and preempt_grace (one day).
	MaxPreemptMs = 24 * 3600 * 1000
	// MaxArtifacts bounds the artifacts of a job.
	MaxArtifacts = 512
	// MaxReasonBytes bounds a reason text kept in the state.
	MaxReasonBytes = 1024

	// MaxFailuresKept bounds the failure window of one application.
	MaxFailuresKept = 64
	// MaxFinishedExecutors is the number of terminated executors retained per active application.
	MaxFinishedExecutors = 1000
	// MaxFinishedExecutorsEnded is the number retained per terminated application.
	MaxFinishedExecutorsEnded = 200
	// MaxEndedApps is the number of terminated applications retained in full. See also HistoryRecord.
	MaxEndedApps = 200
	// MaxEndedDrivers is the number of terminated drivers retained in full.
	MaxEndedDrivers = 200
	// RecentlyEndedMs is how long the full record of a terminated job is safe from the jobs of
	// users who have more such records.
	RecentlyEndedMs = 24 * 3600 * 1000
	// MaxUserEndedAppBytes and MaxUserEndedDriverBytes bound the size of one user's full records of terminated
	// applications and drivers; see SizeOf.
	MaxUserEndedAppBytes    = 8 << 20
	MaxUserEndedDriverBytes = 4 << 20
	// MaxUserFinishedBytes bounds the size of the terminated executors of all of one user's active applications.
	MaxUserFinishedBytes = 8 << 20
	// MaxDriverAttempts is the number of terminated attempts retained per driver.
	MaxDriverAttempts = 10
	// MaxCachedResults is the number of results retained to deduplicate retried requests.
	MaxCachedResults = 65536
	// MaxUserCachedResults is the part of them that one user may have. The user's drivers together have as many.
	MaxUserCachedResults = MaxCachedResults / 4
	// MaxCachedResultBytes bounds one cached result.
	MaxCachedResultBytes = 256
	// MaxAuditChanges is the number of audit lines retained for each AuditLine.Owner about changes to the
	// cluster, such as tokens, secrets and settings.
	MaxAuditChanges = 2000
	// MaxAuditWork is the same for lines about jobs.
	MaxAuditWork = 1000
	// MaxAuditDenials is the same for denied calls.
	MaxAuditDenials = 500
	// AuditRetentionMs is the age at which lines about jobs and denied calls expire.
	AuditRetentionMs int64 = 90 * 24 * 60 * 60 * 1000
	// MaxAuditLines bounds the lines in one RecordAudit command.
	MaxAuditLines = 64
	// MaxTokens bounds the stored access tokens, including expired ones.
	MaxTokens = 4096
	// MaxTokenNameBytes bounds the name of a token.
	MaxTokenNameBytes = 64
	// MaxGoneWorkers is the number of DEAD or LEFT workers retained for display.
	MaxGoneWorkers = 200
)

// Executor failure policy. Durations are measured on the cluster clock.
const (
	FailureWindowMs    = 10 * 60 * 1000
	StableRunMs        = 10 * 1000 // a run this long resets the count
	QuickExitMs        = 10 * 1000 // an exit sooner than this after launch is quick
	QuickFailuresLimit = 3         // quick failures on a worker before the application excludes it
	StartFailuresLimit = 2         // start failures on a worker before the application excludes it
	ExclusionMs        = 10 * 60 * 1000
	FailuresLimit      = 10 // failures in the window that fail an application with no running executor
	BackoffFirstMs     = 1000
	BackoffMaxMs       = 30 * 1000
)

// Failure policy for Spark executors. They are RUNNING before they register with the driver, which
// can take a JVM 20 s.
const (
	SparkStableRunMs  = 60 * 1000
	SparkQuickExitMs  = 60 * 1000
	SparkBackoffMaxMs = 8 * 1000
)

// Driver supervision policy. Durations are measured on the cluster clock.
const (
	DriverBackoffMaxMs = 60 * 1000
	// DriverStableMs is the run time that resets the backoff, as in Spark's DriverRunner.
	DriverStableMs = 5 * 1000
	// DriverUnconfirmedExitMs delays the relaunch of a driver whose worker became
	// unresponsive. If that worker is cut off, it kills the old attempt in this time.
	DriverUnconfirmedExitMs = 6 * 1000
	// DriverFenceGraceMs is the delay between SIGTERM and SIGKILL for an attempt whose successor may
	// be about to start.
	DriverFenceGraceMs = 2 * 1000
)

// Bounds on a token's lifetime.
const (
	MinTokenMs = 1000
	MaxTokenMs = 5 * 366 * 24 * 3600 * 1000
)

// Time between SIGTERM and SIGKILL. See Settings.KillGraceMs.
const (
	DefaultKillGraceMs = 10 * 1000
	MaxKillGraceMs     = 10 * 60 * 1000
)

// MaxRestartMs bounds the grace period of a planned worker restart.
const MaxRestartMs = 10 * 60 * 1000

// MaxDrainMs bounds the deadline of a drain, in ms of cluster clock.
const MaxDrainMs = 366 * 24 * 3600 * 1000

// Limits on a drain request.
const (
	// MaxDrainWorkers bounds the workers of one command.
	MaxDrainWorkers = 4096
	// MaxWorkerChoices bounds the IDs and hostnames used to select workers.
	MaxWorkerChoices = 4096
)

// Executor state timeouts.
const (
	PlacedResendMs  = 5 * 1000
	PlacedLostMs    = 30 * 1000
	LaunchingMs     = 60 * 1000
	CommandSettleMs = 1000 // uptime after which a process is RUNNING; see ReadyAfterSettling
)
