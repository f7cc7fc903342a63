package fsm

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file has the table of jobs. A job's row is its number, with driverBit set for a cluster-mode driver. So the
// table holds all applications in submission order, and then all drivers in submission order.

// driverBit separates the rows of drivers from those of applications, because each have their own counter.
const driverBit = 1 << 63

// A class is either the applications or the drivers. Each has its own limits on the terminated records that are kept.
type class int

const (
	classApps class = iota
	classDrivers
	classes
)

func classOf(j *model.Job) class {
	if j.IsDriver() {
		return classDrivers
	}
	return classApps
}

// prefix returns the prefix of the keys of the class's jobs, and of their processes.
func (c class) prefix() []byte { return numKey(uint64(c) * driverBit)[:1] }

func rowOf(j *model.Job) uint64 { return j.Number | uint64(classOf(j))*driverBit }

// rowOfID returns a row that no job has if id is malformed, because numbers start at 1.
func rowOfID(id model.JobID) uint64 {
	if id == "" { // hot path: most jobs have no Spec.Driver, and Number would allocate an error
		return 0
	}
	number, _ := id.Number()
	if model.IsDriver(id) {
		return number | driverBit
	}
	return number
}

// rowKey is the key of an ID in the table of jobs and in the history.
func rowKey(id model.JobID) []byte { return numKey(rowOfID(id)) }

// jobKey is the key of a job in its table, and the prefix of the keys of its processes.
func jobKey(j *model.Job) []byte { return numKey(rowOf(j)) }

func (s *state) job(id model.JobID) (*model.Job, bool) {
	if j, ok := s.jobs.get(rowKey(id)); ok && j.ID == id {
		return j, true
	}
	return nil, false
}

func (t *tx) findJob(id model.JobID) (*model.Job, bool) {
	if j, ok := t.jobs.get(rowKey(id)); ok && j.ID == id {
		return j, true
	}
	return nil, false
}

// findApp is findJob for the commands that only an application takes.
func (t *tx) findApp(id model.JobID) (*model.Job, bool) {
	if model.IsDriver(id) {
		return nil, false
	}
	return t.findJob(id)
}

// jobOf returns the job of an unfinished process. A job's record outlives its processes.
func (t *tx) jobOf(e *model.Executor) *model.Job {
	j, _ := t.findJob(e.Job)
	return j
}

func unknownJob(id model.JobID) error {
	return reject(model.RejectUnknownJob, "%s %q not found", id.Noun(), id)
}

func unknownApp(id string) error {
	return reject(model.RejectUnknownJob, "application %q not found", id)
}

func jobEnded(j *model.Job) error {
	return reject(model.RejectJobEnded, "%s %s is already %s: %s", j.ID.Noun(), j.ID, j.State, j.Reason)
}

// editJob returns the writable record of a job. j may be an older version of it.
func (t *tx) editJob(j *model.Job) *model.Job {
	row := rowOf(j)
	if t.holds.n > 0 {
		t.holdEdits.jobs = append(t.holdEdits.jobs, row)
	}
	t.editedJobs = append(t.editedJobs, row)
	return t.writableJob(row)
}

// writableJob is editJob for a change that affects no hold. The caller must update the charges.
func (t *tx) writableJob(row uint64) *model.Job {
	j, first := t.jobs.edit(numKey(row))
	if first {
		t.changed(Change{Kind: ChangeJob, Job: j.ID})
	}
	j.ChangeIndex = t.index
	return j
}

// replaceSpec is for converters. No command changes the spec of a job, so no index may depend on what differs.
func (t *tx) replaceSpec(j *model.Job, spec model.JobSpec) {
	changeIndex := j.ChangeIndex // a conversion is not an event in the job's life
	j = t.editJob(j)
	j.Spec, j.ChangeIndex = spec, changeIndex
	own, _ := t.jobs.now().Get(string(jobKey(j)))
	t.jobs.fix(own, t.hasher.spec(j))
	if charge, active := t.active.get(ownerOfJob(j), activeJobKey(j)); active {
		charge.value.specBytes = model.SizeOf(&j.Spec)
		t.active.put(ownerOfJob(j), activeJobKey(j), charge.value, charge.bytes) // chargeJob updates the total
	}
}

// addJob inserts a new job, or one from a snapshot.
func (t *tx) addJob(j *model.Job) {
	t.jobs.fix(t.jobs.insert(jobKey(j), j), t.hasher.spec(j))
	t.editedJobs = append(t.editedJobs, rowOf(j))
	t.indexJob(j)
	t.indexDriverApp(j.Spec.MergedInto(), j.ID)
	t.countWaitingJob(j, 1)
	if inSparkIndex(j) {
		t.spark.put(sparkKey(j.Principal, j.Credential, j.Spec.Spark), rowOf(j))
	}
	t.changed(Change{Kind: ChangeJob, Job: j.ID})
}

// evictJob removes the full record of a finished job, if it is still there.
func (t *tx) evictJob(row uint64) {
	j, ok := t.jobs.get(numKey(row))
	if !ok {
		return
	}
	if j.RequestID != "" {
		t.byReq.remove([]byte(jobRequest(j)))
	}
	for _, e := range j.Finished {
		t.hash.sub(t.hasher.finished(e))
	}
	c := classOf(j)
	t.evictable[c].remove(endedKey(j))
	t.ended[c].remove(endedKey(j))
	t.pastJobs[c].remove(ownerOfJob(j), endedKey(j))
	t.jobs.remove(jobKey(j))
	t.indexDriverApp(j.Spec.MergedInto(), j.ID)
	t.changed(Change{Kind: ChangeJob, Job: j.ID})
}

// maxFinished returns how many terminated processes a job retains.
func maxFinished(j *model.Job) int {
	switch {
	case j.IsDriver():
		return model.MaxDriverAttempts
	case j.State.Terminal():
		return model.MaxFinishedExecutorsEnded
	}
	return model.MaxFinishedExecutors
}

// trimFinished evicts the oldest terminated processes beyond limit and counts them by cause. Those of
// a batch job's failed indexes go last, because users look for their logs. So does a gang's culprit.
func (t *tx) trimFinished(a *model.Job, limit int) {
	drop := len(a.Finished) - limit
	if drop <= 0 {
		return
	}
	failed := func(e *model.Executor) bool {
		if e.Batch == nil {
			return false
		}
		_, found := slices.BinarySearch(a.Batch.FailedIndexes, e.Batch.Index)
		g := a.Gang()
		abortedGang := g != nil && g.Aborted && g.Culprit == e.ID
		return found || abortedGang
	}
	evicted, kept := make([]*model.Executor, 0, drop), make([]*model.Executor, 0, limit)
	for i, e := range a.Finished {
		// The latest executor always stays, because the history records it.
		if len(evicted) < drop && i < len(a.Finished)-1 && !failed(e) {
			evicted = append(evicted, e)
		} else {
			kept = append(kept, e)
		}
	}
	excess := len(kept) - limit // the failures alone may exceed the limit
	evicted = append(evicted, kept[:excess]...)
	a.Finished = kept[excess:]
	a.FinishedCount = maps.Clone(a.FinishedCount)
	for _, e := range evicted {
		t.hash.sub(t.hasher.finished(e))
		a.FinishedCount[e.Cause]++
	}
	addAllocated(&a.EvictedCoreMs, &a.EvictedMemoryMiBMs, evicted)
}

// keepProfiles replaces the profiles and targets of a writable application with those that are in keep. It builds
// new maps, because a map does not shrink.
func keepProfiles(a *model.Job, keep map[int]bool) {
	profiles, targets := map[int]model.Profile{}, map[int]int{}
	for id := range keep {
		if profile, ok := a.Profiles[id]; ok {
			profiles[id] = profile
		}
		if target, ok := a.Targets[id]; ok {
			targets[id] = target
		}
	}
	a.Profiles, a.Targets = profiles, targets
}
