//go:build linux

package supervisor

import (
	"runtime"
	"time"
)

// Protocol and resource limits.
const (
	// MaxFrameBytes bounds the payload of one frame in either direction.
	MaxFrameBytes = 1 << 20
	// MaxEntries bounds the entries, including exited ones that await Forget.
	MaxEntries = 16_384
	// MaxKeyBytes bounds a key.
	MaxKeyBytes = 200
	// MaxArgs bounds the number of arguments.
	MaxArgs = 16_384
	// MaxEnv bounds the number of environment variables.
	MaxEnv = 16_384
	// MaxHeaderBytes bounds StartRequest.Header.
	MaxHeaderBytes = 64 << 10
	// MaxKeep bounds how long children may run without an agent.
	MaxKeep = 24 * time.Hour
	// MaxGrace bounds the time between SIGTERM and SIGKILL.
	MaxGrace = time.Hour

	// DefaultLogBytes is the size at which the supervisor's own log is rotated; one older file is kept.
	DefaultLogBytes = 8 << 20

	listPageEntries      = 1_000    // keeps a List response well below MaxFrameBytes
	maxQueuedResponses   = 64       // unsent responses before the server stops reading
	maxConnsWithoutHello = 8        // connections that have not sent a hello
	maxExitBytes         = 64 << 10 // size of one exit record
	compactMinRecords    = 4096     // minimum exit log length for compaction
	compactMinRatio      = 4        // minimum ratio of records to live exits for compaction
	maxQueuedCalls       = 256      // unsent client requests
	maxExtraGroups       = 65_536   // NGROUPS_MAX
	smallFrameBytes      = 16 << 10 // larger frames are not preallocated
	readBufferBytes      = 16 << 10 // per connection
	emptyScansForExit    = 2        // consecutive empty scans that confirm an exit
)

// Output rotation defaults and limits.
const (
	// DefaultRotateBytes is the size at which an output file is rotated.
	DefaultRotateBytes = 64 << 20
	// DefaultRotateFiles counts the files kept per stream, the current one included.
	DefaultRotateFiles = 4
	// MinRotateBytes is the smallest size accepted for rotation.
	MinRotateBytes = 1 << 10
	// MaxRotateFiles bounds the files kept per stream.
	MaxRotateFiles = 100
)

// Timeouts and intervals. Config can override the exported ones.
const (
	// DefaultStuckAfter is how long a process may survive SIGKILL before it is reported as stuck.
	DefaultStuckAfter = 5 * time.Second
	// DefaultOutputWait bounds the wait for output pipes that another process holds open.
	DefaultOutputWait = 2 * time.Second
	// DefaultFirstContact is how long a new supervisor waits for its agent.
	DefaultFirstContact = 10 * time.Second
	// DefaultStopGrace is the grace period for children when a signal stops the supervisor.
	DefaultStopGrace = 5 * time.Second

	helloTimeout     = 5 * time.Second
	launchTimeout    = 20 * time.Second
	lockWait         = 15 * time.Second // long enough for a previous supervisor to shut down
	flushTimeout     = 2 * time.Second
	sweepInterval    = 5 * time.Second
	retryInterval    = 10 * time.Millisecond
	firstMemberPoll  = 5 * time.Millisecond
	lastMemberPoll   = time.Second
	orphanPoll       = 20 * time.Millisecond
	acceptBackoff    = 50 * time.Millisecond
	finalKillTimeout = 5 * time.Second
	slowStart        = 100 * time.Millisecond // after this, a start no longer counts against parallelStarts
	scanWait         = 500 * time.Millisecond // maximum delay of a signal by a scan
	leasePoll        = 100 * time.Millisecond // maximum delay of a lease expiry after a suspend
	leaseIdlePoll    = time.Hour              // check interval when no lease action is pending
)

// parallelStarts returns the limit on concurrent starts. More than one per core only adds latency.
func parallelStarts() int { return max(2, runtime.GOMAXPROCS(0)) }

// maxWalkedThreads is how many threads a sweep or a sample reads before it scans all processes instead.
// A walk reads a file per thread, and a JVM has hundreds.
const maxWalkedThreads = 512
