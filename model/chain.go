package model

import (
	"slices"
	"time"
)

// A chain is a schedule with a cron expression, which is its first step, and the schedules that run after it. Each
// later step has one predecessor, so a chain is a tree. See docs/internals/adr/0051-chains.md.

// Limits of chains and backfills.
const (
	// MaxQueuedRuns bounds Schedule.Queued.
	MaxQueuedRuns = 30
	// MaxBackfillRuns bounds Backfill.Count.
	MaxBackfillRuns = 10_000
)

// NeverWall is the next due time of a schedule that has none: the last ms of the year 9999.
const NeverWall = 253402300799999

// QueuedRun is a due time for which a schedule is to run as soon as it has no other job.
type QueuedRun struct {
	Wall int64
	// TimeZone is the zone in which the predecessor has run for that time.
	TimeZone string
	// Scheduled is set if the clock has started the chain for that time, and not a user.
	Scheduled bool
}

// Backfill runs a schedule for each of its due times in a range. The next time starts only after all later steps have
// finished the current one, so that a failure of any step stops the backfill.
type Backfill struct {
	// Index is the log index of the request.
	Index uint64
	// State is RunActive, JobFinished, or the state of the entry that has stopped the backfill.
	State RunState
	// CurrentWall is the latest due time that has started, and NextWall the one to follow. Each is 0 if there is none.
	CurrentWall int64
	NextWall    int64
	LastWall    int64
	// Count is the number of due times at the time of the request, and Started the number that have begun.
	Count   int
	Started int
	// Only is as in Run.
	Only bool
	// StoppedBy and StoppedByRun are as in Run. StoppedBy may be the schedule itself.
	StoppedBy    string
	StoppedByRun JobID
}

// Active reports whether there is a backfill, and it has neither finished nor stopped.
func (b *Backfill) Active() bool { return b != nil && b.State == RunActive }

// DueWall returns the last time that an entry stands for, or 0 for a one-off job.
func (r Run) DueWall() int64 {
	if r.DueCount > 0 {
		return r.Due.LastWall
	}
	at, err := time.Parse(time.RFC3339, r.ScheduledTime)
	if err != nil {
		return 0
	}
	return at.UnixMilli()
}

// RunFor returns the latest entry for a due time. An entry for a series of due times counts only if there is no other,
// because a pause gets its entry when it ends, and so after any backfill of its times.
func (j *NamedJob) RunFor(wall int64) (Run, bool) {
	var series Run
	for _, r := range slices.Backward(j.Runs) {
		isSeries := r.ID == "" && r.DueCount > 0
		switch {
		case !isSeries && r.DueWall() == wall:
			return r, true
		case isSeries && series.State == "" && r.Due.Contains(wall):
			series = r
		}
	}
	return series, series.State != ""
}

// IsQueued reports whether a due time waits in Queued.
func (s *Schedule) IsQueued(wall int64) bool { return s.QueuedIndex(wall) >= 0 }

// QueuedIndex returns the position of a due time in Queued, or -1.
func (s *Schedule) QueuedIndex(wall int64) int {
	return slices.IndexFunc(s.Queued, func(q QueuedRun) bool { return q.Wall == wall })
}

// DriverTokenFix ends the refusal of a request that a cluster-mode driver has made with its own credential. Such a
// driver is often a script that starts other jobs and waits for them, which holds cores that they may need.
const DriverTokenFix = "to run one job after another, submit it with --after; otherwise pass an access token with " +
	"--token-file"
