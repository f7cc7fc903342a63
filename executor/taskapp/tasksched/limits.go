package tasksched

import (
	"time"

	"github.com/hearthd/hearth/model"
)

// Limits that callers can observe.
const (
	// MaxQueued is the number of waiting tasks at which Submit blocks.
	MaxQueued = 4096
	// MaxUndelivered is the number of unread results at which dispatch pauses.
	MaxUndelivered = 4096
	// MaxUndeliveredBytes is the total size of unread results at which dispatch pauses.
	MaxUndeliveredBytes = 64 << 20
	// MaxReruns is how often a task is rerun after executor loss before it is reported as NOT_RUN.
	// Preemption does not count.
	MaxReruns = 8
	// MaxCrashes is how often a task may crash an executor that it has to itself before it is
	// reported as FAILED.
	MaxCrashes = 3
	// MaxSlots limits the concurrent tasks on one executor, regardless of its cores.
	MaxSlots = 512
	// MaxFetching limits the finished tasks per executor, beyond its slots, whose spilled output
	// has not been fetched.
	MaxFetching = 16
	// MaxTaskFileBytes limits the total size of a task's files, which are sent in one message.
	MaxTaskFileBytes = 32 << 20
)

// Prefetching.
const (
	// maxPrefetch limits the tasks waiting on one executor. Together with MaxSlots, it must stay
	// well below executor.MaxHeldTasks.
	maxPrefetch = 2048
	// maxPrefetchBytes stops prefetching once an executor's tasks reach this size.
	maxPrefetchBytes = 16 << 20
	// prefetchMicros is the amount of work to prefetch per slot.
	prefetchMicros = 10_000
	// recallMicros is the backlog per slot at which tasks are recalled. The margin keeps one slow
	// task among many short ones from causing a recall.
	recallMicros = 10 * prefetchMicros
	// shortTaskMicros is the longest run time at which tasks are prefetched. It is many
	// round trips, even on a busy machine.
	shortTaskMicros = 100_000
	// recallAfter is how long an executor may complete nothing before its tasks are recalled.
	recallAfter = 500 * time.Millisecond
)

// Retries and exclusion.
const (
	// maxStrikes is the number of strikes at which a worker is excluded, for excludeFor.
	maxStrikes = 5
	excludeFor = model.ExclusionMs * time.Millisecond
	// moveAfter is how long a retry waits for a busy executor before an idle one is moved for it.
	moveAfter = time.Second
	// moveTimeout limits the wait for an executor on another worker.
	moveTimeout = 3 * time.Second
	// moveRest is how long the result of an unsuccessful move is remembered.
	moveRest = 30 * time.Second
)

// Batch and buffer sizes.
const (
	// maxBatch limits the tasks per message. Package rpc also splits by size.
	maxBatch = 512
	// maxPendingAcks limits the unsent acks of one stream. It is several times the number of
	// results that a well-behaved executor can hold.
	maxPendingAcks = 1 << 16
	// fullBatch is the number of tasks that justifies a message to a busy executor, and the number
	// of acks that justifies a message without tasks.
	fullBatch = 64
	// maxAckBytes is the size of unacknowledged results at which acks are no longer delayed.
	maxAckBytes = 1 << 20
	// pumpBatch is the number of results that pump takes at a time.
	pumpBatch = 64
	// maxParked limits both the parked streams and the unannounced IDs that are tracked.
	maxParked = 1024
	// maxGone limits the remembered IDs of terminated executors. Older ones are rejected as
	// unknown.
	maxGone = 1 << 16
	// fetchBytes is the chunk size for spilled output.
	fetchBytes = 256 << 10
	// maxChunks buffers the requested output chunk plus late responses to timed-out requests.
	maxChunks = 4
	// inboundBuffer is the capacity of the mailbox.
	inboundBuffer = 256
)

// Intervals and timeouts.
const (
	// announcePoll is how often Authenticate checks whether an executor has been announced.
	announcePoll = 50 * time.Millisecond
	// unreachableAfter is how long the leader may try other workers after the first one has failed
	// to connect to the driver.
	unreachableAfter = 10 * time.Second
	// heartbeatInterval is sent to executors in the welcome message.
	heartbeatInterval = time.Second
	// helloTimeout limits the wait for a stream's first message.
	helloTimeout = 5 * time.Second
	// fetchTimeout limits the wait for one output chunk.
	fetchTimeout = 30 * time.Second
	// killTimeout limits one kill request to the leader.
	killTimeout = 30 * time.Second
	// killRetry is the delay between kill requests.
	killRetry = time.Second
	// stopGrace is how long executors have to disconnect after Stop.
	stopGrace = time.Second
)
