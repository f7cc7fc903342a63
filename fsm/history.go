package fsm

import (
	"fmt"
	"maps"
	"math/bits"
	"strings"

	"github.com/hearthd/hearth/model"
)

// This file implements the history. See docs/internals/adr/0024-job-history.md.

// maxExpiredRecords bounds the records that expire in one step, so that lowering a limit does not stall
// the FSM. Later commands continue the work.
const maxExpiredRecords = 1024

// historyOrderKey orders the records by their end, and then by number. The rotation moves driverBit to the lowest
// place, so that the drivers which end in one tick do not all sort after the applications.
func historyOrderKey(rec *model.HistoryRecord) []byte {
	return append(numKey(uint64(rec.EndedTick)), numKey(bits.RotateLeft64(rowOfID(rec.ID), 1))...)
}

// addAllocated adds what terminated processes were allocated, multiplied by time, to their job's totals.
func addAllocated(coreMs, memoryMiBMs *int64, finished []*model.Executor) {
	sum := model.UsageSums{CoreMs: *coreMs, MemoryMiBMs: *memoryMiBMs}
	for _, e := range finished {
		sum.Add(e.FinalUsage())
	}
	*coreMs, *memoryMiBMs = sum.CoreMs, sum.MemoryMiBMs
}

// raisePeaks updates the footprint of a writable job after a placement.
func raisePeaks(j *model.Job) {
	f := &j.Footprint
	f.PeakCores, f.PeakMemoryMiB = max(f.PeakCores, j.CoresGranted), max(f.PeakMemoryMiB, j.MemoryGrantedMiB)
	if j.IsDriver() {
		return // an attempt is no executor
	}
	executors := j.Stopping
	for _, n := range j.Live {
		executors += n
	}
	f.PeakExecutors = max(f.PeakExecutors, executors)
}

// recordJob adds a terminated job to the history, or updates its record after a late exit of a process.
func (t *tx) recordJob(j *model.Job) {
	if j.HistoryOf != "" {
		return
	}
	rec := t.historyRecordOf(j)
	if old, ok := t.history.get(rowKey(rec.ID)); ok {
		rec.SubmissionDigest, rec.Submission = old.SubmissionDigest, old.Submission
		rec.ScheduledTime = old.ScheduledTime
		t.replaceHistoryRecord(old, rec)
		return
	}
	if rerunnable(j) {
		t.attachSubmission(rec, submissionOf(j))
	}
	t.addHistoryRecord(rec)
	t.expireHistory()
	t.limitSubmissions(ownerOfRecord(rec))
}

// historyRecordOf returns the record of a terminated job, without its submission.
func (t *tx) historyRecordOf(j *model.Job) *model.HistoryRecord {
	rec := &model.HistoryRecord{
		ID: j.ID, Name: j.Spec.Name, User: j.Spec.User, Principal: j.Principal, Verified: j.Verified,
		Kind: j.Spec.Kind, Queue: j.Spec.QueueName(), Driver: j.Spec.Driver, Key: j.Key,
		State: j.State, Errored: j.Errored, ExitCode: j.ExitCode,
		Reason: model.TrimText(t.reasonOf(j), model.MaxHistoryReasonBytes),
		Cores:  j.Spec.Profile.Cores, MemoryMiB: j.Spec.Profile.MemoryMiB,
		Completed: j.Completed, Completions: j.Spec.Completions, Restarts: j.Restarts,
		CoreMs: j.EvictedCoreMs, MemoryMiBMs: j.EvictedMemoryMiBMs,
		FinishedCount: maps.Clone(j.FinishedCount), NextExecutor: j.NextExecutor,
		Footprint: j.Footprint, EventLogApp: j.EventLogApp(), EventLog: eventLogOf(j),
		SubmittedWall: j.SubmittedWall, StartedWall: j.StartedWall, EndedWall: j.EndedWall,
		SubmittedTick: j.SubmittedTick, EndedTick: j.EndedTick, ChangeIndex: t.index,
	}
	addAllocated(&rec.CoreMs, &rec.MemoryMiBMs, j.Finished)
	if n := len(j.Finished); n > 0 {
		for _, e := range j.Finished[:n-1] {
			rec.FinishedCount[e.Cause]++
		}
		rec.Last = j.Finished[n-1].Clone()
		rec.Last.Reason, rec.Last.Secret, rec.Last.Resources = "", "", nil
	}
	return rec
}

// eventLogOf returns nil unless the job is an application with an event log.
func eventLogOf(a *model.Job) *model.EventLog {
	if a.EventLogApp() != a.ID {
		return nil
	}
	log := &model.EventLog{Attempt: a.Spec.Attempt}
	for label := range a.Spec.Require {
		if version, ok := model.SparkRelease(label); ok {
			log.Release = max(log.Release, version)
		}
	}
	dir := strings.TrimSuffix(a.Spec.Spark.EventLogDir, "/") + "/"
	ownDir := fmt.Sprintf("/%s/%s/", a.Spec.Driver.Ref(a.Spec.Attempt), model.EventLogDir)
	if a.Spec.Driver == "" || !strings.HasSuffix(dir, ownDir) {
		log.Dir = model.TrimText(dir, model.MaxEventLogDirBytes)
	}
	return log
}

// replaceHistoryRecord requires that both records have the same historyOrderKey.
func (t *tx) replaceHistoryRecord(old, rec *model.HistoryRecord) {
	t.history.remove(rowKey(old.ID))
	t.indexSubmission(old, -1)
	t.chargeHistoryRecord(old, -1)
	t.addHistoryRecord(rec)
}

func (t *tx) addHistoryRecord(rec *model.HistoryRecord) {
	t.history.insert(rowKey(rec.ID), rec)
	t.historyOrder.put(historyOrderKey(rec), rec)
	t.indexSubmission(rec, 1)
	t.chargeHistoryRecord(rec, 1)
	t.indexDriverApp(rec.MergedInto(), rec.ID)
}

// chargeHistoryRecord charges a record and its submission to their owner if by is 1, and removes those charges if by
// is -1.
func (t *tx) chargeHistoryRecord(rec *model.HistoryRecord, by int) {
	owner, order := ownerOfRecord(rec), historyOrderKey(rec)
	if by < 0 {
		t.pastRecords.remove(owner, order)
		t.pastSubmissions.remove(owner, order)
		return
	}
	t.pastRecords.put(owner, order, rec, historyBytes(rec))
	if len(rec.Submission) > 0 {
		t.pastSubmissions.put(owner, order, rec, submissionBaseBytes+model.SizeOf(&rec.Submission))
	}
}

// expireHistory removes the records that exceed the retention. While there are too many, it then removes the oldest
// of the owner who has the most.
func (t *tx) expireHistory() {
	for range maxExpiredRecords {
		_, rec, ok := t.historyOrder.now().Min()
		if !ok {
			return
		}
		tooOld := t.tick-rec.EndedTick > t.meta.settings.HistoryRetentionMs
		tooMany := t.history.n > t.meta.settings.HistoryMaxRecords
		if !tooOld && !tooMany {
			return
		}
		if !tooOld {
			rec, _ = t.pastRecords.firstOfLargest()
		}
		t.evictHistoryRecord(rec)
	}
}

func (t *tx) evictHistoryRecord(rec *model.HistoryRecord) {
	t.historyOrder.remove(historyOrderKey(rec))
	t.history.remove(rowKey(rec.ID))
	t.indexSubmission(rec, -1)
	t.chargeHistoryRecord(rec, -1)
	t.indexDriverApp(rec.MergedInto(), rec.ID)
}

// findJobOrEvicted is like findJob, but falls back to the history. The result is read-only.
func (t *tx) findJobOrEvicted(id model.JobID) (*model.Job, bool) {
	if j, ok := t.findJob(id); ok {
		return j, true
	}
	if rec, ok := t.history.get(rowKey(id)); ok && rec.ID == id {
		return rec.AsJob(), true
	}
	return nil, false
}

// HistoryRecord looks up a terminated job in the history.
func (v *View) HistoryRecord(id model.JobID) (*model.HistoryRecord, bool) {
	if rec, ok := v.s.history.get(rowKey(id)); ok && rec.ID == id {
		return rec, true
	}
	return nil, false
}

// AllocatedTime returns HistoryRecord.CoreMs and MemoryMiBMs of a terminated job, even if only its full record is left.
// Both are 0 for any other job.
func (v *View) AllocatedTime(id model.JobID) (coreMs, memoryMiBMs int64) {
	if rec, ok := v.HistoryRecord(id); ok {
		return rec.CoreMs, rec.MemoryMiBMs
	}
	if j, ok := v.Job(id); ok && j.State.Terminal() {
		coreMs, memoryMiBMs = j.EvictedCoreMs, j.EvictedMemoryMiBMs
		addAllocated(&coreMs, &memoryMiBMs, j.Finished)
	}
	return coreMs, memoryMiBMs
}

// History visits the history, the latest termination first, until visit returns false.
func (v *View) History(visit func(*model.HistoryRecord) bool) {
	v.s.historyOrder.tree.reverse(func(_ string, rec *model.HistoryRecord) bool { return visit(rec) })
}

// CountHistory counts the records in the history.
func (v *View) CountHistory() int { return v.s.history.n }

// HistoryFull reports whether the history has history_max_records, so that records expire before the retention is over.
func (v *View) HistoryFull() bool { return v.CountHistory() >= v.s.meta.settings.HistoryMaxRecords }

// UserHistory returns a user's oldest record, or nil. The history has all of the user's later jobs.
//
// full reports whether earlier ones may have expired early. That takes a full history, and a user who has at least an
// equal share of it, because only the owner who has the most loses records.
func (v *View) UserHistory(user string) (oldest *model.HistoryRecord, full bool) {
	records := v.s.pastRecords.begin()
	owner := ownerPrefix(user, true)
	if records.held(owner).records == 0 {
		owner = ownerPrefix(user, false)
	}
	_, oldest, _ = records.first(owner)
	beforeEviction := records.held(owner).records + 1
	return oldest, v.HistoryFull() && beforeEviction*v.s.pastRecords.owners.n >= v.CountHistory()
}

// OldestInHistory returns the record that expires next. In a full history, that is the oldest of the owner who has
// the most: that owner's earlier jobs are missing, although other owners may have older records.
func (v *View) OldestInHistory() (*model.HistoryRecord, bool) {
	if v.HistoryFull() {
		records := v.s.pastRecords.begin()
		return records.firstOfLargest()
	}
	_, rec, ok := v.s.historyOrder.tree.m.Min()
	return rec, ok
}

// Expired reports whether id has a number that the cluster has assigned and no longer has a record
// of. Numbers that a restore has skipped count as assigned.
func (v *View) Expired(id model.JobID) bool {
	n, err := id.Number()
	if _, kept := v.s.history.get(rowKey(id)); kept || err != nil || n == 0 {
		return false
	}
	if _, kept := v.s.jobs.get(rowKey(id)); kept {
		return false
	}
	if model.IsDriver(id) {
		return n <= v.s.meta.lastDriver
	}
	return n < v.s.meta.nextApp
}

func (b *builder) addHistoryRecord(rec *model.HistoryRecord) error {
	if _, ok := b.t.history.get(rowKey(rec.ID)); ok {
		return fmt.Errorf("record %q %w", rec.ID, errTwice)
	}
	b.t.addHistoryRecord(rec)
	return nil
}

func (c *checker) checkHistory() {
	c.checkSubmissions()
	if c.s.history.n != c.s.historyOrder.n {
		c.bad("%d records, %d of them indexed", c.s.history.n, c.s.historyOrder.n)
	}
	c.s.history.walk(nil, func(rec *model.HistoryRecord) bool {
		indexed, _ := c.s.historyOrder.tree.get(historyOrderKey(rec))
		_, err := rec.ID.Number()
		if indexed != rec || err != nil || !rec.State.Terminal() || rec.EndedTick < 0 {
			c.bad("record %q: id, state %q, tick or index entry is not valid", rec.ID, rec.State)
		}
		if u := rec.Footprint.Sums(rec.CoreMs, rec.MemoryMiBMs); !validUsage(u) {
			c.bad("record %q: usage is not valid: %+v", rec.ID, u)
		}
		return true
	})
}
