package model

import (
	"cmp"
	"slices"
	"time"
)

// A pipeline, or chain, is a set of schedules that run after each other. A first step has a cron expression, and a
// later step has predecessors. See docs/internals/adr/0051-chains.md.

// Limits of chains and backfills.
const (
	// MaxQueuedRuns bounds Schedule.Queued.
	MaxQueuedRuns = 30
	// MaxBackfillRuns bounds Backfill.Count.
	MaxBackfillRuns = 10_000
	// MaxStoppedBackfills bounds Schedule.Stopped.
	MaxStoppedBackfills = 10
	// MaxPredecessors bounds the predecessors of one step.
	MaxPredecessors = 100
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
	// Period is as in Run.
	Period Period
	// BackfillIndex is the Index of the backfill that alone has asked for the run, or 0. Only is as in Run.
	BackfillIndex uint64
	Only          bool
}

// Key is as for Run.
func (q QueuedRun) Key() DueKey { return cmp.Or(q.Period.Key, DueKey(q.Wall)) }

// Backfill runs a schedule for each of its due times in a range. The next time starts only after all later steps have
// finished the current one, so that a failure of any step stops the backfill.
type Backfill struct {
	// Index is the log index of the request.
	Index uint64
	// State is RunActive, RunFinished, RunStopped, or the state of the entry that has stopped the backfill.
	State RunState
	// Current is the due time that the backfill is at, and Next the earliest that it has yet to look at. Each is 0 if
	// there is none. They are equal while the backfill waits for other runs of that time. End is the key after Last.
	Current, Next    DueKey
	First, Last, End DueKey
	// Missing is set if only what has not succeeded is to run, also in the earlier steps.
	Missing bool
	// Below feature level 4, these take the place of Current, Next and Last.
	CurrentWall int64
	NextWall    int64
	LastWall    int64
	// Count is the number of due times to run at the time of the request, and Started the number that have begun.
	Count   int
	Started int
	// Only is as in Run.
	Only bool
	// StoppedBy and StoppedByRun are as in Run. StoppedBy may be the schedule itself. See also Repaired.
	StoppedBy    string
	StoppedByRun JobID
}

// Active reports whether there is a backfill, and it has neither finished nor stopped.
func (b *Backfill) Active() bool { return b != nil && b.State == RunActive }

// Repaired reports whether the due time at which the backfill has stopped has been completed since.
func (b *Backfill) Repaired() bool {
	return b.State != RunActive && b.State != RunFinished && b.StoppedBy == ""
}

// Remainder returns the due times that the backfill has not completed.
func (b *Backfill) Remainder() Period {
	if b.Repaired() {
		return Period{Key: cmp.Or(b.Next, b.Current), End: b.End}
	}
	return Period{Key: cmp.Or(b.Current, b.Next), End: b.End}
}

// TakesOver reports whether b was asked for all that a stopped backfill of the same step has left.
func (b *Backfill) TakesOver(stopped Backfill) bool {
	lacksLater, lacksEarlier := b.Only && !stopped.Only, stopped.Missing && !b.Missing
	return b.First <= stopped.Remainder().Key && stopped.Last <= b.Last && !lacksLater && !lacksEarlier
}

// StoppedBackfills returns Stopped without those that the active backfill is continuing. Such a one shows again if the
// continuation leaves something out.
func (s *Schedule) StoppedBackfills() []Backfill {
	if !s.Backfill.Active() {
		return s.Stopped
	}
	return slices.DeleteFunc(slices.Clone(s.Stopped), s.Backfill.TakesOver)
}

// Key identifies the entry's first due time. Below feature level 4, it is DueWall.
func (r Run) Key() DueKey {
	if r.Period.Key != 0 {
		return r.Period.Key
	}
	return DueKey(r.DueWall())
}

// StandsFor reports whether key is one of the entry's due times.
func (r *Run) StandsFor(key DueKey) bool {
	switch {
	case r.Period.Key != 0 && r.DueCount <= 1:
		return r.Period.Key == key
	case r.Period.Key != 0:
		return r.Period.Contains(key)
	case r.DueCount > 0:
		return r.Due.Contains(int64(key))
	}
	return DueKey(r.DueWall()) == key
}

// MayHaveWritten is false for an entry without a job, and for a job that was killed while it waited.
func (r *Run) MayHaveWritten() bool {
	cancelled := r.State == RunState(JobKilled) && r.StartedWall == 0
	return r.ID != "" && !cancelled
}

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
func (j *NamedJob) RunFor(key DueKey) (Run, bool) {
	var series Run
	for _, r := range slices.Backward(j.Runs) {
		switch {
		case !r.StandsFor(key):
		case r.ID != "" || r.DueCount == 0:
			return r, true
		case series.State == "":
			series = r
		}
	}
	return series, series.State != ""
}

// Predecessors returns After and AlsoAfter.
func (s *Schedule) Predecessors() []string {
	if s.After == "" {
		return nil
	}
	return append([]string{s.After}, s.AlsoAfter...)
}

// Holds reports whether a pause keeps the schedule from running for a due time. Its own backfill runs all the same.
func (s *Schedule) Holds(key DueKey) bool {
	asked := s.Backfill.Active() && s.Backfill.Current == key
	return s.Paused && !asked
}

// IsQueued reports whether a due time waits in Queued.
func (s *Schedule) IsQueued(key DueKey) bool { return s.QueuedIndex(key) >= 0 }

// QueuedIndex returns the position of a due time in Queued, or -1.
func (s *Schedule) QueuedIndex(key DueKey) int {
	return slices.IndexFunc(s.Queued, func(q QueuedRun) bool { return q.Key() == key })
}

// DriverTokenFix ends the refusal of a request that a cluster-mode driver has made with its own credential. Such a
// driver is often a script that starts other jobs and waits for them, which holds cores that they may need.
const DriverTokenFix = "to run one job after another, submit it with --after; otherwise pass an access token with " +
	"--token-file"
