package model

import (
	"fmt"
	"slices"
	"sort"
	"time"
)

// This file has the record of what has become of each due time of a step. The FSM calls it, so a change to a result
// here is a changed rule. See docs/internals/adr/0051-chains.md.

// MaxDueRanges bounds DueRecord.Ranges.
const MaxDueRanges = 200

// DueKey identifies a due time. It has three forms:
//   - For a schedule that is due at most once a day, it is the local date, such as 20270104. It therefore survives a
//     change of the hour or the zone.
//   - For another schedule, it is the time in ms since 1970.
//   - For a run by hand, which belongs to no due time, it is the negated time in ms since 1970.
type DueKey int64

// MaxDateKey separates dates from times. As a time, it is on 2 January 1970.
const MaxDateKey DueKey = 9999_12_32

// DateKey returns the key of the date that t has in its location.
func DateKey(t time.Time) DueKey {
	year, month, day := t.Date()
	return DueKey(year*10_000 + int(month)*100 + day)
}

// DateKeyInUTC returns the key of the date that a time in ms since 1970 has in UTC.
func DateKeyInUTC(wall int64) DueKey { return DateKey(time.UnixMilli(wall).UTC()) }

// KeyOfScheduledTime returns the key for a job's ScheduledTime, or 0 if it has none. Due times are whole minutes, and
// the leader never gives a run by hand a whole minute.
func KeyOfScheduledTime(text string, daily bool) DueKey {
	at, err := time.Parse(time.RFC3339, text)
	switch {
	case err != nil:
		return 0
	case at.Second() != 0:
		return DueKey(-at.UnixMilli())
	case daily:
		return DateKey(at)
	}
	return DueKey(at.UnixMilli())
}

// OffsetOfScheduledTime returns the offset from UTC that a job's ScheduledTime has, in ms.
func OffsetOfScheduledTime(text string) int64 {
	at, _ := time.Parse(time.RFC3339, text)
	_, seconds := at.Zone()
	return int64(seconds) * 1000
}

// IsDate reports whether the key is a date.
func (k DueKey) IsDate() bool { return k > 0 && k <= MaxDateKey }

// ByHand reports whether the key is that of a run by hand.
func (k DueKey) ByHand() bool { return k < 0 }

// Time returns the time of a key in UTC. For a date, that is its midnight.
func (k DueKey) Time() time.Time {
	if k.IsDate() {
		return time.Date(int(k/10_000), time.Month(k/100%100), int(k%100), 0, 0, 0, 0, time.UTC)
	}
	return time.UnixMilli(int64(max(k, -k))).UTC()
}

// String returns the date, or the time in UTC.
func (k DueKey) String() string {
	if k.IsDate() {
		return k.Time().Format(time.DateOnly)
	}
	return k.Time().Format(time.RFC3339)
}

// Alone returns the period that holds no other key.
func (k DueKey) Alone() Period { return Period{Key: k, End: k + 1} }

// Period stands for the due times from Key up to, but not including, End. The FSM knows no cron expressions, so the
// leader sets End to the key of the following due time. The periods of Friday and Monday then touch if the schedule is
// not due at weekends, and a DueRecord can merge them.
type Period struct{ Key, End DueKey }

// Contains reports whether key lies in the period.
func (p Period) Contains(key DueKey) bool { return p.Key <= key && key < p.End }

// Overlaps reports whether the periods have a key in common.
func (p Period) Overlaps(other Period) bool { return p.Key < other.End && other.Key < p.End }

// DueStatus is what has become of a step for a due time.
type DueStatus string

// The values of DueStatus.
const (
	DueSucceeded DueStatus = "SUCCEEDED"
	DueFailed    DueStatus = "FAILED" // also if the run was killed or lost
	DueRunning   DueStatus = "RUNNING"
	DueWaiting   DueStatus = "WAITING"
	DueNotRun    DueStatus = "NOT_RUN"
	// DueUnknown means that the step may have succeeded. Only a user who names such a time runs it.
	DueUnknown DueStatus = "UNKNOWN"
)

// Outcome is what has become of a step for the due times of a period.
type Outcome struct {
	Period Period
	// State is empty if the step has neither a run nor a reason. Cause and StoppedBy are as in Run.
	State     RunState
	Cause     Rejection
	StoppedBy string
	// Job is the run that is active or has failed. A success has none, so that successes merge.
	Job JobID
	// Owed is set from when a backfill asks for the due time until a run for it ends. If the backfill stops first, its
	// continuation therefore runs the due time, even if that has succeeded before.
	Owed bool
}

// Status classifies the outcome.
func (o Outcome) Status() DueStatus {
	switch {
	case o.State == RunActive:
		return DueRunning
	case o.State == RunQueued:
		return DueWaiting
	case o.Job != "":
		return DueFailed
	case o.Owed:
		return DueNotRun
	case o.State == RunFinished:
		return DueSucceeded
	case o.unknown():
		return DueUnknown
	}
	return DueNotRun
}

func (o Outcome) unknown() bool { return o.State == RunForgotten || o.Cause == CauseRestore }

// HasRun reports whether a job has started for the due time, or may have, or is about to.
func (o Outcome) HasRun() bool {
	started := o.Job != "" || o.State == RunFinished || o.State == RunOutdated
	return started || o.State == RunQueued || o.Cause == CauseRestore
}

// Decided reports whether the outcome tells how the schedule was doing at that time.
func (o Outcome) Decided() bool {
	return o.State != "" && o.State != RunPaused && o.State != RunForgotten
}

// Troubled reports whether the outcome needs attention. A kill and a pause do not, because somebody has asked for them.
func (o Outcome) Troubled() bool {
	return slices.Contains([]RunState{RunState(JobFailed), RunState(JobUnknown), RunSkipped, RunMissed}, o.State)
}

// After returns the outcome once an entry for the same due times has ended. A failure lasts until a success, and an
// entry that has written nothing replaces neither.
func (o Outcome) After(r *Run) Outcome {
	next := Outcome{Period: o.Period, State: r.State, Cause: r.Cause, StoppedBy: r.StoppedBy, Job: r.ID}
	// A due time that has only just come cannot have run before. The entry of a pause comes later, when it ends.
	isNew := r.DueCount > 0 && r.State != RunPaused
	switch {
	case r.State == RunFinished:
		next.Job = ""
	case r.State == RunState(JobKilled) && o.Job != "":
		o.Owed = o.Owed && !r.MayHaveWritten()
		return o
	case r.MayHaveWritten():
	case r.Cause == CauseRestore && o.State != RunFinished: // it may have succeeded
	case o.Job != "", o.State == RunFinished, o.Cause == CauseRestore, o.State == RunForgotten && !isNew:
		return o
	default:
		next.Owed = o.Owed
	}
	return next
}

// DueRecord says what has become of each due time of a step, apart from its active and queued runs. Read it through
// NamedJob.OutcomeOf.
type DueRecord struct {
	// Daily is set if the keys are dates.
	Daily bool
	// Ranges is ordered, and its periods do not overlap. A due time between two of them has never run. Neighbors that
	// touch are merged if they are equal. Beyond MaxDueRanges, the earliest become one range of RunForgotten.
	Ranges []Outcome
}

// Covers reports whether the record can hold a key. It cannot hold runs by hand, nor the runs that were in flight when
// the schedule changed from dates to times or back. r may be nil.
func (r *DueRecord) Covers(key DueKey) bool { return r != nil && key > 0 && key.IsDate() == r.Daily }

// At returns the range that holds a key, or the zero Outcome.
func (r *DueRecord) At(key DueKey) Outcome {
	i := sort.Search(len(r.Ranges), func(i int) bool { return r.Ranges[i].Period.End > key })
	if i < len(r.Ranges) && r.Ranges[i].Period.Contains(key) {
		return r.Ranges[i]
	}
	return Outcome{}
}

// Has reports whether a range that overlaps a period matches.
func (r *DueRecord) Has(p Period, match func(Outcome) bool) bool {
	return slices.ContainsFunc(r.Ranges, func(o Outcome) bool { return o.Period.Overlaps(p) && match(o) })
}

// Update replaces each outcome in a period, including the zero ones between the ranges, with the result of change. It
// ignores a period that the record does not cover.
func (r *DueRecord) Update(p Period, change func(Outcome) Outcome) {
	if !r.Covers(p.Key) {
		return
	}
	ranges := make([]Outcome, 0, len(r.Ranges)+2)
	add := func(o Outcome, key, end DueKey) {
		o.Period = Period{}
		if key >= end || o == (Outcome{}) {
			return
		}
		if n := len(ranges); n > 0 && ranges[n-1].Period.End == key {
			o.Period = ranges[n-1].Period
			if o == ranges[n-1] {
				ranges[n-1].Period.End = end
				return
			}
		}
		o.Period = Period{Key: key, End: end}
		ranges = append(ranges, o)
	}
	done := p.Key // the part of p before it has been added
	for _, o := range r.Ranges {
		add(change(Outcome{}), done, min(o.Period.Key, p.End))
		add(o, o.Period.Key, min(o.Period.End, p.Key))
		add(change(o), max(o.Period.Key, p.Key), min(o.Period.End, p.End))
		add(o, max(o.Period.Key, p.End, p.Key), o.Period.End)
		done = max(done, o.Period.End)
	}
	add(change(Outcome{}), done, p.End)
	if excess := len(ranges) - MaxDueRanges; excess > 0 {
		ranges = ranges[excess:]
		ranges[0] = Outcome{Period: Period{Key: 1, End: ranges[0].Period.End}, State: RunForgotten}
	}
	r.Ranges = ranges
}

// NewDueRecord returns a record to which everything before a key is unknown, or nothing if the key is 0.
func NewDueRecord(daily bool, knownFrom DueKey) *DueRecord {
	r := &DueRecord{Daily: daily}
	if knownFrom > 1 {
		r.Ranges = []Outcome{{Period: Period{Key: 1, End: knownFrom}, State: RunForgotten}}
	}
	return r
}

// OutcomeOf says what has become of a schedule for a due time. Every check and every view asks this function, or
// LastOutcomeOf if runs in flight do not matter to it.
func (j *NamedJob) OutcomeOf(key DueKey) Outcome {
	for i := range j.Runs {
		if r := &j.Runs[i]; r.State == RunActive && r.StandsFor(key) {
			return Outcome{Period: key.Alone(), State: RunActive, Job: r.ID}
		}
	}
	if j.Schedule.IsQueued(key) {
		return Outcome{Period: key.Alone(), State: RunQueued}
	}
	return j.LastOutcomeOf(key)
}

// LastOutcomeOf is OutcomeOf without the active and queued runs. For a key that the record does not cover or has
// forgotten, it reads the latest entries, so that a backfill of forgotten days can still join its steps.
func (j *NamedJob) LastOutcomeOf(key DueKey) (o Outcome) {
	if record := j.Schedule.Record; record.Covers(key) {
		o = record.At(key)
		o.Period = key.Alone()
		if o.State != RunForgotten {
			return o
		}
	} else if len(j.Runs) >= MaxRuns && !key.ByHand() {
		o.State = RunForgotten
	}
	owed := o.Owed
	for i := range j.Runs {
		if r := &j.Runs[i]; r.State != RunActive && r.StandsFor(key) {
			o = o.After(r)
		}
	}
	o.Period, o.Owed = key.Alone(), owed
	return o
}

// EntryOf returns the entry of Runs that has led to an outcome for the last of its due times, if that is still listed.
func (j *NamedJob) EntryOf(o Outcome) (entry Run, ok bool) {
	state := o.State
	if state == RunOutdated {
		state = RunFinished
	}
	for i := range j.Runs {
		r := &j.Runs[i]
		sameJob := o.Job == "" || o.Job == r.ID
		isEarlier := ok && r.Period.Key < entry.Period.Key
		if r.State != state || !sameJob || isEarlier {
			continue
		}
		if r.StandsFor(o.Period.Key) || o.Period.Contains(r.Period.Key) {
			entry, ok = *r, true
		}
	}
	return entry, ok
}

// Standing says how a schedule is doing. latest is the outcome of its latest due time, or of a run by hand since then.
// trouble is the last failure or skip that no success of that or a later due time has followed. A run by hand belongs
// to no due time, so its success does not end the trouble of one. Each result is zero if there is none.
func (j *NamedJob) Standing() (latest, trouble Outcome) {
	var byHand, due []Outcome // the newest first
	record := j.Schedule.Record
	for _, r := range slices.Backward(j.Runs) {
		switch {
		case r.Extra || r.State == RunPaused:
			continue
		case r.State == RunActive:
			latest = Outcome{Period: r.Key().Alone(), State: RunActive, Job: r.ID}
			continue
		case !record.Covers(r.Key()):
			byHand = append(byHand, Outcome{Period: r.Key().Alone()}.After(&r))
			continue
		}
		break
	}
	if record != nil {
		for _, o := range slices.Backward(record.Ranges) {
			if o.Decided() {
				due = append(due, o)
			}
			if endsSearch(o) {
				break
			}
		}
	}
	trouble = firstTrouble(due)
	if trouble.State == "" {
		due = append(byHand, due...)
		trouble = firstTrouble(byHand)
	}
	if latest.State == "" && len(due) > 0 {
		latest = due[0]
	}
	return latest, trouble
}

func endsSearch(o Outcome) bool {
	return o.Troubled() || o.State == RunFinished || o.State == RunOutdated
}

// firstTrouble returns the first outcome that is Troubled, unless a success comes before it.
func firstTrouble(outcomes []Outcome) Outcome {
	if i := slices.IndexFunc(outcomes, endsSearch); i >= 0 && outcomes[i].Troubled() {
		return outcomes[i]
	}
	return Outcome{}
}

// FailedTimes returns the due times whose status is DueFailed, apart from runs in flight. The oldest is first.
func (r *DueRecord) FailedTimes() (keys []DueKey) {
	if r == nil {
		return nil
	}
	for i := range r.Ranges {
		if o := &r.Ranges[i]; o.Job != "" {
			keys = append(keys, o.Period.Key)
		}
	}
	return keys
}

// LacksInput reports whether a successor must not run on this outcome of its predecessor. It may run on an unknown
// one, because a user has asked for that time, and could otherwise never repeat a forgotten day.
func (o Outcome) LacksInput() bool { return o.State != RunFinished && !o.unknown() }

// Describe says in a clause why the status is not DueSucceeded. It quotes nothing that needs read access.
func (o Outcome) Describe() string {
	switch {
	case o.State == RunActive:
		return "it is running"
	case o.State == RunQueued:
		return "it waits for the step's present job, or for another step that runs for the same due time"
	case o.State == RunState(JobKilled):
		return "it was killed"
	case o.Job != "":
		return "it has failed"
	case o.State == RunOutdated:
		return "an earlier step has run again since its success"
	case o.State == RunPaused:
		return "the schedule was paused"
	case o.Cause == CauseRestore:
		return "it " + TextRestore
	case o.StoppedBy != "":
		return fmt.Sprintf("the earlier step %s has not succeeded", o.StoppedBy)
	case o.State == RunSkipped:
		return "it was skipped"
	case o.State == RunMissed:
		return "it was missed"
	case o.Owed:
		return "a backfill has not reached it"
	case o.State == RunForgotten:
		return "the record does not reach back to it"
	case o.State == RunFinished:
		return ""
	}
	return "it has never run"
}
