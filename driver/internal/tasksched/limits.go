package tasksched

import (
	"time"

	"github.com/hearthd/hearth/model"
)

// Limits that package driver exports and documents.
const (
	MaxQueued           = 4096
	MaxUndelivered      = 4096
	MaxUndeliveredBytes = 64 << 20
	MaxReruns           = 8
	MaxCrashes          = 3
	MaxSlots            = 512
	MaxFetching         = 16
	MaxTaskFileBytes    = 32 << 20
	MaxArgument         = model.MaxTaskBytes
	MaxProfile          = 1023
	MaxLocalityHints    = 256
	DefaultLocalityWait = 3 * time.Second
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
	// call among many short ones from causing a recall.
	recallMicros = 10 * prefetchMicros
	// shortProcessMicros is the longest run time at which processes are prefetched. It is many
	// round trips, even on a busy machine.
	shortProcessMicros = 100_000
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
	// submitBatch is the number of tasks that SubmitAll passes to the loop at a time.
	submitBatch = 256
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
	// noticeAfter is the delay before warning about a profile without executors.
	noticeAfter = 10 * time.Second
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
