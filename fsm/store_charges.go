package fsm

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file charges each record's size to its owner. See docs/internals/adr/0041-record-sizes.md.
//
// Unfinished jobs, their named jobs and schedules are in the store tx.active. Nothing can be evicted from it, so
// checkSize refuses a command that would grow it too much. All other stores hold what is only remembered. They never
// refuse anything, and evict to make room.
//
// A command does not update the charges of jobs itself. It marks the records that it edits,
// and makeRoom measures them when the command ends. So a charge is always a function of the record alone.

// What a record costs in addition to model.SizeOf: its struct, its entries in a table and in the indexes, and its
// empty maps. TestCharges_CoverTheHeap compares the sums with the heap.
const (
	jobBaseBytes        = 1536
	namedJobBaseBytes   = 768
	historyBaseBytes    = 576
	submissionBaseBytes = 192
	// processBytes is the whole cost of a terminated executor or attempt, with the longest reason.
	processBytes = 512 + model.MaxReasonBytes
)

// activeCharge is what tx.active remembers of a job, so that an edit need not measure all of it again.
type activeCharge struct {
	specBytes int64
	finished  int // len(Job.Finished), which is part of its order key in tx.finished
}

// ownerOfJob returns the ownerPrefix that is charged for a job.
func ownerOfJob(j *model.Job) []byte { return ownerPrefix(j.Tenant().User, j.Verified) }

func ownerOfRecord(rec *model.HistoryRecord) []byte {
	return ownerPrefix(cmp.Or(rec.Principal, rec.User), rec.Verified)
}

// activeJobKey and activeNamedJobKey are the order keys in tx.active.
func activeJobKey(j *model.Job) []byte          { return append([]byte{'j'}, jobKey(j)...) }
func activeNamedJobKey(key model.JobKey) []byte { return append([]byte{'n'}, key.Name...) }

// finishedKey is the order key in tx.finished. The job with the most terminated processes loses one first.
func finishedKey(a *model.Job, finished int) []byte {
	return append(descendingKey(int64(finished)), jobKey(a)...)
}

// evictableExecutors counts the terminated processes that a job may lose while it is unfinished. The latest one always
// stays. So do a driver's few attempts, because its rules count them.
func evictableExecutors(j *model.Job) int {
	if j.IsDriver() {
		return 0
	}
	return max(len(j.Finished)-1, 0)
}

// jobStatusBytes measures a job without its spec and its evictableExecutors.
func jobStatusBytes(j *model.Job) int64 {
	return jobBaseBytes + model.SizeOf(j) + int64(len(j.Finished)-evictableExecutors(j))*processBytes
}

func jobBytes(a *model.Job) int64 { return jobStatusBytes(a) + model.SizeOf(&a.Spec) }

// olderExecutorsBytes measures the terminated executors that jobStatusBytes leaves out.
func olderExecutorsBytes(j *model.Job) int64 { return int64(evictableExecutors(j)) * processBytes }

// namedJobBytes includes the outline of the job's schedule, which is nil if it has none.
func namedJobBytes(j *model.NamedJob, outline *model.JobSpec) int64 {
	return namedJobBaseBytes + model.SizeOf(j) + model.SizeOf(&outline)
}

// historyBytes measures a history record without its submission, which has a limit of its own.
func historyBytes(rec *model.HistoryRecord) int64 {
	return historyBaseBytes + model.SizeOf(rec) - model.SizeOf(&rec.Submission)
}

// chargeJob brings the charges for a job up to date.
func (t *tx) chargeJob(a *model.Job) {
	owner, key := ownerOfJob(a), activeJobKey(a)
	old, known := t.active.get(owner, key)
	if t.stageOf(a) == stageFinished {
		t.active.remove(owner, key)
		t.finished.remove(owner, finishedKey(a, old.value.finished))
		t.pastJobs[classOf(a)].put(owner, endedKey(a), rowOf(a), jobBytes(a)+olderExecutorsBytes(a))
		return
	}
	now := activeCharge{specBytes: old.value.specBytes, finished: len(a.Finished)}
	if !known {
		now.specBytes = model.SizeOf(&a.Spec)
	}
	size := now.specBytes + jobStatusBytes(a)
	if size != old.bytes || now != old.value {
		t.active.put(owner, key, now, size)
	}
	if now.finished == old.value.finished {
		return
	}
	t.finished.remove(owner, finishedKey(a, old.value.finished))
	if older := olderExecutorsBytes(a); older > 0 {
		t.finished.put(owner, finishedKey(a, now.finished), rowOf(a), older)
	}
}

// chargeEdited updates the charges for the edited jobs, and returns those jobs in the order of their rows.
func (t *tx) chargeEdited() (jobs []*model.Job) {
	slices.Sort(t.editedJobs)
	for _, row := range slices.Compact(t.editedJobs) {
		if j, ok := t.jobs.get(numKey(row)); ok {
			t.chargeJob(j)
			jobs = append(jobs, j)
		}
	}
	t.editedJobs = t.editedJobs[:0]
	return jobs
}

// retention returns how many finished jobs of a class keep their full records, and the bytes of one owner's.
func (c class) retention() load {
	if c == classDrivers {
		return load{records: model.MaxEndedDrivers, bytes: model.MaxUserEndedDriverBytes}
	}
	return load{records: model.MaxEndedApps, bytes: model.MaxUserEndedAppBytes}
}

// makeRoom ends a command. It charges the jobs that the command has edited, and evicts the finished jobs and the
// terminated processes that exceed a limit. The history still has the evicted jobs.
func (t *tx) makeRoom() {
	for _, j := range t.chargeEdited() {
		if t.stageOf(j) == stageFinished && t.removedSince(j.Principal, j.ID) {
			t.evictJob(rowOf(j))
		}
		c := classOf(j)
		t.pastJobs[c].limitOwner(ownerOfJob(j), load{bytes: c.retention().bytes}, t.evictJob)
		t.finished.limitOwner(ownerOfJob(j), load{bytes: model.MaxUserFinishedBytes}, t.evictExecutor)
	}
	for c := range classes {
		for t.evictable[c].n > c.retention().records {
			t.evictJob(t.leastNeeded(c))
		}
	}
}

// leastNeeded chooses a finished job for eviction: the oldest of the owner who has the most. A record that is no
// longer recent goes before that, or the users of past months would leave no room for today's.
func (t *tx) leastNeeded(c class) (row uint64) {
	key, row, _ := t.evictable[c].first()
	endedTick := int64(numberIn(string(key[:8])))
	if t.tick-endedTick <= model.RecentlyEndedMs {
		row, _ = t.pastJobs[c].firstOfLargest()
	}
	return row
}

// evictExecutor removes one terminated executor from an unfinished application that has several.
func (t *tx) evictExecutor(row uint64) {
	j := t.writableJob(row)
	t.trimFinished(j, len(j.Finished)-1)
	t.chargeJob(j)
}

// checkCharges verifies the stores against a full scan.
func (c *checker) checkCharges() {
	want := begin(c.s, c.s.index, 0)
	want.storesTx = newStores().beginStores()
	c.s.jobs.walk(nil, func(a *model.Job) bool { want.chargeJob(a); return true })
	c.s.namedJobs.walk(nil, func(j *model.NamedJob) bool { want.chargeNamedJob(j, 1); return true })
	c.s.history.walk(nil, func(rec *model.HistoryRecord) bool { want.chargeHistoryRecord(rec, 1); return true })
	c.s.requests.walk(nil, func(r *cachedResult) bool { want.chargeResult(r); return true })
	for _, store := range []struct {
		name string
		same bool
	}{
		{"active work", sameShares(c.s.active, &want.active)},
		{"terminated executors", sameShares(c.s.finished, &want.finished)},
		{"terminated applications", sameShares(c.s.pastJobs[classApps], &want.pastJobs[classApps])},
		{"terminated drivers", sameShares(c.s.pastJobs[classDrivers], &want.pastJobs[classDrivers])},
		{"inactive named jobs", sameShares(c.s.inactiveNamedJobs, &want.inactiveNamedJobs)},
		{"the history", sameShares(c.s.pastRecords, &want.pastRecords)},
		{"submissions", sameShares(c.s.pastSubmissions, &want.pastSubmissions)},
		{"cached results", sameShares(c.s.results, &want.results)},
	} {
		if !store.same {
			c.bad("the charges for %s differ from the records", store.name)
		}
	}
}

// stores holds what each owner has in each store.
type stores struct {
	active            shares[activeCharge]
	finished          shares[uint64]          // the unfinished jobs with olderExecutorsBytes
	pastJobs          [classes]shares[uint64] // the jobs in state.evictable
	inactiveNamedJobs shares[model.JobKey]
	pastRecords       shares[*model.HistoryRecord] // the history
	pastSubmissions   shares[*model.HistoryRecord] // the history records that hold a submission
	results           shares[*cachedResult]
}

// storesTx changes stores within one batch.
type storesTx struct {
	active                       sharesTx[activeCharge]
	finished                     sharesTx[uint64]
	pastJobs                     [classes]sharesTx[uint64]
	inactiveNamedJobs            sharesTx[model.JobKey]
	pastRecords, pastSubmissions sharesTx[*model.HistoryRecord]
	results                      sharesTx[*cachedResult]
}

func newStores() stores {
	return stores{
		active:            newShares[activeCharge](unranked),
		finished:          newShares[uint64](unranked),
		pastJobs:          [classes]shares[uint64]{newShares[uint64](byRecords), newShares[uint64](byRecords)},
		inactiveNamedJobs: newShares[model.JobKey](byRecords),
		pastRecords:       newShares[*model.HistoryRecord](byRecords),
		pastSubmissions:   newShares[*model.HistoryRecord](byBytes),
		results:           newShares[*cachedResult](unranked),
	}
}

func (s stores) beginStores() storesTx {
	return storesTx{
		active: s.active.begin(), finished: s.finished.begin(),
		pastJobs:          [classes]sharesTx[uint64]{s.pastJobs[classApps].begin(), s.pastJobs[classDrivers].begin()},
		inactiveNamedJobs: s.inactiveNamedJobs.begin(),
		pastRecords:       s.pastRecords.begin(), pastSubmissions: s.pastSubmissions.begin(),
		results: s.results.begin(),
	}
}

func (s *storesTx) commitStores() stores {
	return stores{
		active: s.active.commit(), finished: s.finished.commit(),
		pastJobs:          [classes]shares[uint64]{s.pastJobs[classApps].commit(), s.pastJobs[classDrivers].commit()},
		inactiveNamedJobs: s.inactiveNamedJobs.commit(),
		pastRecords:       s.pastRecords.commit(), pastSubmissions: s.pastSubmissions.commit(),
		results: s.results.commit(),
	}
}
