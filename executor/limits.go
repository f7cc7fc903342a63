package executor

import "time"

// Size limits.
const (
	// MaxHeldTasks limits the tasks that are queued, running or unacknowledged. Further tasks get a
	// NOT_RUN result. Exceeding twice the limit is a protocol violation and stops the executor.
	MaxHeldTasks = 8192
	// MaxChunkBytes limits one chunk of fetched output.
	MaxChunkBytes = 256 << 10
	// MaxSpillBytes limits each spill file. Further output is counted and discarded.
	MaxSpillBytes = 4 << 30
	// MaxSecretBytes limits the secret file.
	MaxSecretBytes = 4 << 10
	// maxBatchBytes is the payload size at which a batch of results is cut, so that
	// large results do not delay heartbeats.
	maxBatchBytes = 256 << 10
	// copyBytes is the read buffer size for process output.
	copyBytes = 32 << 10
	// maxPendingFetches limits queued output fetches. At the limit, the executor stops reading from
	// the driver.
	maxPendingFetches = 64
	// flushResults is the batch size at which results are sent without further delay.
	flushResults = 256
	// maxCleanupRounds limits the passes made to kill a task's orphans.
	maxCleanupRounds = 200
)

// Timeouts and intervals.
const (
	// DriverTimeout is how long an executor runs without hearing from its driver.
	DriverTimeout = 30 * time.Second
	// StreamIdleTimeout is how long the executor waits for any message, including Welcome, before it
	// reconnects.
	StreamIdleTimeout = 10 * time.Second
	// BackoffFirst and BackoffMax bound the delay between connection attempts.
	BackoffFirst = 20 * time.Millisecond
	BackoffMax   = time.Second
	// DefaultHeartbeat applies if Welcome sets no interval. Otherwise the interval is clamped to
	// MinHeartbeat and MaxHeartbeat.
	DefaultHeartbeat = time.Second
	MinHeartbeat     = 50 * time.Millisecond
	MaxHeartbeat     = 5 * time.Second
	// flushAfter is the batching delay for results. It is less than half the duration of the work
	// that the driver prefetches.
	flushAfter = 3 * time.Millisecond
	// DefaultKillGrace is the default of Config.KillGrace.
	DefaultKillGrace = 2 * time.Second
	// StopTimeout limits the wait for tasks to exit at shutdown, after their kill grace.
	StopTimeout = 8 * time.Second
	// groupPoll is the poll interval for a process group that outlives its leader during the grace
	// period.
	groupPoll = 10 * time.Millisecond
	// outputGrace limits the wait for EOF when an escaped process holds a finished task's pipe
	// open.
	outputGrace = time.Second
	// sweepInterval is the time between scans for orphans.
	sweepInterval = time.Second
)

// timing holds the durations that tests override.
type timing struct {
	driver, silence, stop, sweep time.Duration
}

func defaultTiming() timing {
	return timing{
		driver: DriverTimeout, silence: StreamIdleTimeout, stop: StopTimeout, sweep: sweepInterval,
	}
}
