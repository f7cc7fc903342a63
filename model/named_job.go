package model

import (
	"fmt"
	"slices"
)

// EnvScheduledTime is the variable that holds ProcessSpec.ScheduledTime.
const EnvScheduledTime = "HEARTH_SCHEDULED_TIME"

// Limits of named jobs.
const (
	// MaxRuns is the number of runs that a NamedJob lists.
	MaxRuns = 30
	// MaxHandledSpans bounds Schedule.Handled. Each outage or pause starts a new span.
	MaxHandledSpans = 32
	// MaxListedReplaced is the number of jobs that App.Replaces and Driver.Replaces list.
	MaxListedReplaced = 10
)

// JobKey identifies a job across its runs.
type JobKey struct {
	// Owner is the principal that submitted the job. Verified is as in App.
	Owner    string
	Verified bool
	Name     string
}

// QualifiedOwner returns the owner's QualifiedName, under which the masters keep secrets and uploads.
func (k JobKey) QualifiedOwner() string { return QualifiedName(k.Owner, k.Verified) }

// JobKey returns the application's owner and name.
func (a *App) JobKey() JobKey { return JobKey{a.Principal, a.Verified, a.Spec.Name} }

// JobKey returns the driver's owner and name.
func (d *Driver) JobKey() JobKey { return JobKey{d.Principal, d.Verified, d.Spec.Name} }

// JobKey returns the owner and name of the recorded application or driver.
func (rec *HistoryRecord) JobKey() JobKey { return JobKey{rec.Principal, rec.Verified, rec.Name} }

// ReplacingReason says what a job that is Replacing waits for. stopping must not be empty.
func ReplacingReason(stopping []AppID) string {
	if len(stopping) > 1 {
		return fmt.Sprintf("waits for %s and other jobs to exit, which it replaces", stopping[0])
	}
	return fmt.Sprintf("waits for %s to exit, which it replaces", stopping[0])
}

// NamedJob is the replicated record of what outlives the single runs of a job. It exists for a job that has a
// schedule, notifies a webhook, or is meant to run for ever: a supervised driver or a service.
type NamedJob struct {
	Key JobKey
	// Queue and Notify are those of the schedule, or else of the latest run.
	Queue  string
	Notify string
	// Schedule is nil unless the job has one.
	Schedule *Schedule
	// Runs holds the latest MaxRuns runs, oldest first.
	Runs []Run
	// LastSuccessWall and LastFailureWall are in ms since 1970, or 0 if there was none.
	LastSuccessWall int64
	LastFailureWall int64
	// Trouble is the kind of the latest event that no recovery has followed, or empty.
	Trouble EventKind
	// Events holds the events that the leader has yet to deliver, oldest first.
	Events []JobEvent

	ChangeTick  int64
	ChangeIndex uint64
}

// Clone returns a copy whose slices and Schedule may be modified.
func (j *NamedJob) Clone() *NamedJob {
	c := *j
	c.Runs, c.Events = slices.Clone(j.Runs), slices.Clone(j.Events)
	if j.Schedule != nil {
		c.Schedule = new(*j.Schedule)
		c.Schedule.Handled = slices.Clone(j.Schedule.Handled)
	}
	return &c
}

// Schedule starts a job at the due times of a cron expression. The leader computes the times, because masters may
// have different time zone data. The FSM only compares them. Times are in ms since 1970.
type Schedule struct {
	Cron     string
	TimeZone string // an IANA name
	Paused   bool
	Kind     Kind // of Submission
	// Submission has the executor size that the owner asked for. The leader adds the defaults for each run.
	Submission EncodedSubmission
	// SubmitIndex is the log index of the latest submission.
	SubmitIndex   uint64
	SubmittedWall int64
	// NextDueWall is the earliest due time that has neither a run nor a reason.
	NextDueWall int64
	// Handled holds the spans in which every due time has run, may have run, or was skipped. No time in them runs
	// again, even if the clock is set back. They are sorted and disjoint, and at most MaxHandledSpans.
	Handled []Span
	// RestoredWall is the time of a restore that may have lost runs, until the leader has recorded the due times
	// before it. Otherwise it is 0.
	RestoredWall int64
}

// HandledAt returns the span of Handled that contains a time.
func (s *Schedule) HandledAt(wall int64) (Span, bool) {
	for _, span := range s.Handled {
		if span.FirstWall <= wall && wall <= span.LastWall {
			return span, true
		}
	}
	return Span{}, false
}

// Span is a closed interval, in ms since 1970.
type Span struct{ FirstWall, LastWall int64 }

// RunState is the outcome of a run: RunActive, a final AppState, or the reason why a due time has no run.
type RunState string

// States of a run, apart from the final states of an application.
const (
	RunActive RunState = "ACTIVE"
	// RunSkipped means that the leader saw the due time and could not start the job.
	RunSkipped RunState = "SKIPPED"
	// RunMissed means that the due time passed while there was no leader, and that a later one has superseded it.
	RunMissed RunState = "MISSED"
	// RunPaused means that the due time passed while the schedule was paused.
	RunPaused RunState = "PAUSED"
)

// Run is one run of a named job, or consecutive due times that have no run for the same reason.
type Run struct {
	ID     AppID // or a DriverID; empty if nothing was started
	State  RunState
	Reason string // at most MaxHistoryReasonBytes
	// Due spans the entry's due times, and DueCount counts them. Both are zero for a run that a user has started.
	Due      Span
	DueCount int
	// SubmittedWall is when the entry was made. The others are as in App.
	SubmittedWall int64
	StartedWall   int64
	EndedWall     int64
}

// EventKind says what a notification reports.
type EventKind string

// Kinds of event.
const (
	EventFailed    EventKind = "failed"
	EventCrashing  EventKind = "crashing" // see Crashing
	EventSkipped   EventKind = "skipped"  // a due time has no run
	EventRecovered EventKind = "recovered"
)

// JobEvent is a notification that waits for delivery.
type JobEvent struct {
	// Number is unique in the cluster, and grows.
	Number  uint64
	Kind    EventKind
	Webhook string
	Run     AppID // or a DriverID; may be empty
	Reason  string
	Wall    int64
	// Dropped counts the earlier events that were removed from a full queue.
	Dropped int
}

// ScheduleAction changes an existing schedule.
type ScheduleAction string

// Actions on a schedule.
const (
	SchedulePause  ScheduleAction = "pause"
	ScheduleResume ScheduleAction = "resume"
	ScheduleDelete ScheduleAction = "delete"
)
