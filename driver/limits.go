package driver

import (
	"time"

	"github.com/hearthd/hearth/driver/internal/blob"
	"github.com/hearthd/hearth/driver/internal/tasksched"
)

// Task scheduling limits.
const (
	// MaxQueued is the number of waiting tasks per profile at which Submit blocks.
	MaxQueued = tasksched.MaxQueued
	// MaxUndelivered is the number of unread results at which dispatch pauses.
	MaxUndelivered = tasksched.MaxUndelivered
	// MaxUndeliveredBytes is the total size of unread results at which dispatch pauses.
	MaxUndeliveredBytes = tasksched.MaxUndeliveredBytes
	// MaxReruns is how often a task is rerun after executor loss before it is reported as NOT_RUN.
	MaxReruns = tasksched.MaxReruns
	// MaxCrashes is how often a task may crash an executor that it has to itself before it is
	// reported as FAILED.
	MaxCrashes = tasksched.MaxCrashes
	// MaxSlots limits the concurrent tasks on one executor, regardless of its cores.
	MaxSlots = tasksched.MaxSlots
	// MaxFetching limits the finished tasks per executor, beyond its slots, whose spilled output
	// has not been fetched.
	MaxFetching = tasksched.MaxFetching
	// MaxTaskFileBytes limits the total size of a task's files, which are sent in one message.
	MaxTaskFileBytes = tasksched.MaxTaskFileBytes
	// MaxArgument limits an encoded function argument, in bytes. Broadcast larger values.
	MaxArgument = tasksched.MaxArgument
	// MaxProfile is the highest valid profile number. An application can have 256 profiles,
	// including the default.
	MaxProfile = tasksched.MaxProfile
	// MaxLocalityHints limits the total entries in a Locality.
	MaxLocalityHints = tasksched.MaxLocalityHints
	// DefaultLocalityWait is the default Locality.Wait, the same as spark.locality.wait.
	DefaultLocalityWait = tasksched.DefaultLocalityWait
)

// Program limits.
const (
	// MaxFunctions limits the registered functions.
	MaxFunctions = 4096
	// MaxErrors limits the registered sentinel errors.
	MaxErrors = 256
	// DefaultPrefetch is the default number of calls in flight per Stream or Map.
	DefaultPrefetch = 4096
	// MaxPrefetch is the largest value that WithPrefetch accepts.
	MaxPrefetch = 1 << 20
	// MaxBroadcastBytes limits the encoded size of a broadcast value.
	MaxBroadcastBytes = blob.MaxValueBytes
	// routeBatch is the number of results that App.route takes at a time.
	routeBatch = 256
)

// Default timeouts.
const (
	// DefaultSuspectAfter is the time without a message after which an executor gets no new tasks.
	DefaultSuspectAfter = 10 * time.Second
	// DefaultExecutorTimeout is the time without a message after which an executor is lost.
	DefaultExecutorTimeout = 60 * time.Second
	// DefaultAnnounceWait is how long a connecting executor may wait for the leader to announce it.
	// Only time with a leader session counts, so a master outage does not cause a rejection.
	DefaultAnnounceWait = 15 * time.Second
	// DefaultRegisterTimeout limits the registration of the application.
	DefaultRegisterTimeout = 60 * time.Second
	// DefaultBackoff is the default Retry.Backoff.
	DefaultBackoff = 100 * time.Millisecond
	// DefaultMaxBackoff is the default Retry.MaxBackoff.
	DefaultMaxBackoff = 10 * time.Second
)
