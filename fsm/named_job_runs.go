package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file maintains NamedJob.Runs, and reports the runs that fail, succeed or are skipped to named_job_events.go.

// run is what a named job needs to know of an application or a driver.
type run struct {
	id    model.JobID
	key   model.JobKey
	queue string
	spec  *model.ProcessSpec
	// ignored is set for work that is not a run, whatever its name:
	//   - an application that a cluster-mode driver registers, which must not affect the owner's other jobs
	//   - a Spark application in client mode, whose driver never reports whether it has succeeded
	//   - a Spark Connect or History Server
	ignored bool
	// longRunning is set for a supervised driver and a service.
	longRunning bool

	submittedWall, startedWall int64
}

func runOfApp(a *model.Job) run {
	return run{
		id: a.ID, key: a.JobKey(), queue: a.Spec.QueueName(), spec: &a.Spec.ProcessSpec,
		ignored: a.Spec.Driver != "" || a.Spec.Kind == model.KindSpark, longRunning: a.Spec.Kind == model.KindService,
		submittedWall: a.SubmittedWall, startedWall: a.StartedWall,
	}
}

func runOfDriver(d *model.Driver) run {
	return run{
		id: d.ID.Owner(), key: d.JobKey(), queue: d.Spec.QueueName(), spec: &d.Spec.ProcessSpec,
		ignored: d.IsUserServer(), longRunning: d.Spec.Supervise,
		submittedWall: d.SubmittedWall, startedWall: d.StartedWall,
	}
}

// activeRun looks up an application or driver that has not terminated.
func (s *state) activeRun(id model.JobID) (run, bool) {
	if a, ok := s.app(id); ok {
		return runOfApp(a), !a.State.Terminal()
	}
	if d, ok := s.driver(model.DriverID(id)); ok {
		return runOfDriver(d), !d.State.Terminal()
	}
	return run{}, false
}

func (r run) entry() model.Run {
	return model.Run{
		ID: r.id, State: model.RunActive, Queue: r.queue, SubmittedWall: r.submittedWall, StartedWall: r.startedWall,
		ScheduledTime: r.spec.ScheduledTime,
	}
}

// processPrefix is the prefix of the keys of r's processes.
func (r run) processPrefix() []byte { return processKey(model.ExecutorRef{Job: r.id})[:8] }

// entryIndex returns the position of a job in j.Runs, or -1.
func entryIndex(j *model.NamedJob, id model.JobID) int {
	return slices.IndexFunc(j.Runs, func(entry model.Run) bool { return entry.ID == id })
}

// editNamedJobOf returns the writable record that r belongs to. There is none if r is ignored or its owner was removed.
// A missing record is created if r is long-running or notifies a webhook. That can also happen after the submission:
// with more than MaxRuns active runs, some have no entry that would keep the record from expiring.
func (t *tx) editNamedJobOf(r run) (*model.NamedJob, bool) {
	_, exists := t.findNamedJob(r.key)
	wanted := exists || r.longRunning || r.spec.Notify != ""
	if r.ignored || !wanted {
		return nil, false
	}
	if t.removedSince(r.key.Owner, r.id) {
		return nil, false
	}
	j := t.editNamedJob(r.key)
	if !exists {
		j.Queue, j.Notify = r.queue, r.spec.Notify
	}
	return j, true
}

// beginRun appends the entry of a new job to Runs. It does nothing if editNamedJobOf finds no record for r.
func (t *tx) beginRun(r run) {
	j, ok := t.editNamedJobOf(r)
	if !ok {
		return
	}
	if j.Schedule == nil {
		j.Queue, j.Notify = r.queue, r.spec.Notify
	}
	appendRun(j, newEntry(j, r))
	if r.longRunning {
		t.awaitStability(j, model.CrashingStableMs)
		t.watchDowntime(r, true)
	}
}

// newEntry returns the entry for a run that j does not list. Under the name of a schedule, only a rerun of the latest
// due time is not extra. startRun corrects that for the runs that the schedule starts itself.
func newEntry(j *model.NamedJob, r run) model.Run {
	entry, latest := r.entry(), j.LatestRunIndex()
	redoesLatest := entry.ScheduledTime != "" && latest >= 0 && j.Runs[latest].ScheduledTime == entry.ScheduledTime
	entry.Extra = j.Schedule != nil && !redoesLatest
	return entry
}

// runStarted records the first placement of a job.
func (t *tx) runStarted(r run) {
	if j, ok := t.findNamedJob(r.key); ok && entryIndex(j, r.id) >= 0 {
		t.editNamedJob(r.key).Runs[entryIndex(j, r.id)].StartedWall = r.startedWall
	}
}

// endAppRun records the outcome of an application that has just terminated.
func (t *tx) endAppRun(a *model.Job) {
	t.endRun(runOfApp(a), a.State, a.Reason)
	if isFailure(a.State) {
		t.noteAppFailure(a)
	}
}

func isFailure(s model.JobState) bool { return s == model.JobFailed || s == model.JobUnknown }

// endDriverRun is like endAppRun. was is the driver's previous state.
func (t *tx) endDriverRun(d *model.Driver, was model.DriverState) {
	if t.hasOutcome(runOfDriver(d)) {
		return
	}
	state := d.State.JobState()
	// A user's kill passes through KILLING. Any other, such as that at the deadline of a drain, fails the run.
	if d.State == model.DriverKilled && was == model.DriverRunning {
		state = model.JobFailed
	}
	t.endRun(runOfDriver(d), state, JobReason(d, t.latestAppOf(d)))
}

// hasOutcome reports whether a run's entry is final. That precedes the job's termination only after a restore.
func (t *tx) hasOutcome(r run) bool {
	j, ok := t.findNamedJob(r.key)
	return ok && isFinalIn(j, r.id)
}

func isFinalIn(j *model.NamedJob, id model.JobID) bool {
	i := entryIndex(j, id)
	return i >= 0 && j.Runs[i].State != model.RunActive
}

func (t *tx) endRun(r run, state model.JobState, reason string) {
	old, exists := t.findNamedJob(r.key)
	listed := exists && entryIndex(old, r.id) >= 0
	succeeded := exists && state == model.JobFinished
	if !listed && !succeeded && !isFailure(state) {
		return // there is no entry to complete, and nothing to report
	}
	j, ok := t.editNamedJobOf(r)
	if !ok {
		return
	}
	if !listed {
		appendRun(j, newEntry(j, r))
	}
	i := entryIndex(j, r.id)
	entry := &j.Runs[i]
	entry.State, entry.EndedWall = model.RunState(state), t.wall
	entry.Reason = model.TrimText(reason, model.MaxHistoryReasonBytes)
	if !r.longRunning && len(t.longRunningRuns(j)) > 0 {
		entry.Extra = true
	}
	if isFailure(state) {
		t.reportFailure(j, r, model.EventFailed, reason)
	}
	if state != model.JobFinished || entry.Extra {
		return
	}
	j.LastSuccessWall = t.wall
	if !t.successRecovers(j, r, j.Runs[i+1:]) {
		return
	}
	if r.longRunning && j.Schedule == nil {
		t.recoverNamedJob(j, r.entry(), "it has exited with code 0, and is not restarted")
	} else {
		t.recoverNamedJob(j, r.entry(), "the run succeeded")
	}
}

// successRecovers reports whether the success of r, which is not extra, ends the trouble of its job. later holds the
// entries that were made while r was active.
func (t *tx) successRecovers(j *model.NamedJob, r run, later []model.Run) bool {
	outdated := slices.ContainsFunc(later, func(entry model.Run) bool {
		noRun := entry.State == model.RunSkipped || entry.State == model.RunMissed
		failed := isFailure(model.JobState(entry.State)) && !entry.Extra
		return noRun || failed
	})
	standsIn := j.Schedule == nil && j.LongRunningTrouble && !r.longRunning
	// A long-running run that is still active recovers by being stable.
	return !outdated && !standsIn && len(t.longRunningRuns(j)) == 0
}

// recordNoRun records why due times have no run. entry needs its State, Due, DueCount, Reason and Cause. It is merged
// into the last entry if that has the same State, Cause and Queue. Unless the schedule was paused, it raises an event.
func (t *tx) recordNoRun(j *model.NamedJob, entry model.Run) {
	entry.SubmittedWall, entry.Queue = t.wall, j.Queue
	entry.Reason = model.TrimText(model.TrimReason(entry.Reason), model.MaxHistoryReasonBytes)
	if n := len(j.Runs); n > 0 && continues(j.Runs[n-1], entry) {
		last := &j.Runs[n-1]
		last.Due.LastWall, last.Reason = entry.Due.LastWall, entry.Reason
		last.DueCount += entry.DueCount
	} else {
		appendRun(j, entry)
	}
	if entry.State == model.RunPaused {
		return
	}
	reason := entry.Reason
	if entry.DueCount > 1 {
		reason = fmt.Sprintf("%d due times in a row had no run: %s", entry.DueCount, reason)
	}
	t.reportTrouble(j, model.JobEvent{
		Kind: model.EventSkipped, Webhook: j.Notify, Reason: reason, ScheduledTime: model.RFC3339(entry.Due.FirstWall),
	})
}

// continues reports whether next can be merged into last. It does not compare the reasons, because their wording may
// differ between the masters' versions.
func continues(last, next model.Run) bool {
	alike := last.State == next.State && last.Cause == next.Cause && last.Queue == next.Queue
	return alike && last.Due.LastWall < next.Due.FirstWall
}

// appendRun makes room by dropping the oldest entry that is not active. If all are, it drops one that a user has
// started, which endRun adds again. An extra run does not displace the entry that tells how the job is doing.
func appendRun(j *model.NamedJob, entry model.Run) {
	if len(j.Runs) >= model.MaxRuns {
		ended := func(old model.Run) bool { return old.State != model.RunActive }
		i := slices.IndexFunc(j.Runs, ended)
		if entry.Extra && i >= 0 && i == j.LatestRunIndex() {
			i += 1 + slices.IndexFunc(j.Runs[i+1:], ended) // unchanged if there is no other
		}
		if i < 0 {
			i = max(0, slices.IndexFunc(j.Runs, func(old model.Run) bool { return old.DueCount == 0 }))
		}
		j.Runs = slices.Delete(j.Runs, i, i+1)
	}
	j.Runs = append(j.Runs, entry)
}
