package stats

import (
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// These limits bound the memory of the jobs' series.
const (
	maxPoints = 240
	// If active jobs need more than activePoints, they share them equally, but each gets at least minPoints.
	activePoints = 200_000
	minPoints    = 4
	// Of the jobs that have ended, the latest few keep all their points. The next keep coarsePoints, and the rest
	// oldPoints.
	detailedJobs = 100
	coarseJobs   = 5000
	coarsePoints = 32
	oldPoints    = 8
)

// jobSeries covers a job's life since its first sample. Its fields are exported for encoding/gob.
type jobSeries struct {
	// SubmittedMs tells the job from another one with the same ID, which a restored cluster could assign.
	SubmittedMs     int64
	StartMs, StepMs int64
	Buckets         []bucket

	started time.Time // StartMs on this master's monotonic clock; zero until timeAt sets it
}

// timeAt returns the time of a record. Only the first call for a new or copied series reads wallMs, so a later
// step of the wall clock has no effect. A series that reaches into the future continues from its end.
func (j *jobSeries) timeAt(now time.Time, wallMs int64) int64 {
	if j.started.IsZero() {
		ageMs := max(wallMs-j.StartMs, int64(len(j.Buckets)-1)*j.StepMs, 0)
		j.started = now.Add(-time.Duration(ageMs) * time.Millisecond)
	}
	return j.StartMs + now.Sub(j.started).Milliseconds()
}

// add records b in the bucket of nowMs, or in the last one if that is later.
func (j *jobSeries) add(nowMs int64, b bucket, limit int) {
	for j.lengthAt(nowMs) > limit {
		j.halve()
	}
	j.fit(limit)
	if capacity := j.capacityAt(nowMs, limit); capacity > cap(j.Buckets) {
		j.reallocate(capacity)
	}
	j.Buckets = j.Buckets[:j.lengthAt(nowMs)]
	j.Buckets[len(j.Buckets)-1].merge(b)
}

// lengthAt returns how many buckets the series needs for a record at nowMs.
func (j *jobSeries) lengthAt(nowMs int64) int {
	// Records are due at the borders of the finest buckets, so the nearest border counts.
	elapsed := nowMs - j.StartMs + finestStepMs/2
	return max(int(elapsed/j.StepMs)+1, len(j.Buckets), 1)
}

// capacityAt is like lengthAt, but includes the room to grow.
func (j *jobSeries) capacityAt(nowMs int64, limit int) int {
	if n := j.lengthAt(nowMs); n > cap(j.Buckets) {
		return min(n+n/2, limit)
	}
	return cap(j.Buckets)
}

// fit reduces the series to the memory of limit buckets.
func (j *jobSeries) fit(limit int) {
	for len(j.Buckets) > limit {
		j.halve()
	}
	if cap(j.Buckets) > limit {
		j.reallocate(len(j.Buckets))
	}
}

func (j *jobSeries) reallocate(capacity int) {
	j.Buckets = append(make([]bucket, 0, capacity), j.Buckets...)
}

// halve merges neighboring buckets, and leaves the spare capacity empty.
func (j *jobSeries) halve() {
	for i, b := range j.Buckets {
		j.Buckets[i] = bucket{}
		j.Buckets[i/2].merge(b)
	}
	j.Buckets = j.Buckets[:(len(j.Buckets)+1)/2]
	j.StepMs *= 2
}

func (j *jobSeries) weight() (total int64) {
	for i := range j.Buckets {
		total += j.Buckets[i].weight()
	}
	return total
}

// recordJobs extends the series of the active jobs. One that has no process now is allocated and uses nothing.
func (s *Store) recordJobs(v *fsm.View, sums map[model.JobID]*jobSum, now time.Time, wallMs int64) {
	type update struct {
		series *jobSeries
		total  *jobSum
		atMs   int64
	}
	var updates []update
	needed := 0
	s.seriesMu.Lock()
	defer s.seriesMu.Unlock()
	idle := &jobSum{}
	activeJobs(v, func(id model.JobID, submittedMs int64) {
		total, j := sums[id], s.jobs[id]
		if total == nil {
			total = idle
		}
		if j == nil || j.SubmittedMs != submittedMs {
			if total.measured == [resources]bool{} {
				return
			}
			j = &jobSeries{SubmittedMs: submittedMs, StartMs: wallMs, StepMs: finestStepMs}
			s.jobs[id] = j
		}
		atMs := j.timeAt(now, wallMs)
		needed += j.capacityAt(atMs, maxPoints)
		updates = append(updates, update{j, total, atMs})
	})
	limit := maxPoints
	if needed > activePoints {
		limit = max(activePoints/len(updates), minPoints)
	}
	for _, u := range updates {
		b := bucketOf(&u.total.sum, u.total.cores, u.total.memoryMiB)
		b.BorrowedMiB = float32(u.total.borrowedMiB)
		u.series.add(u.atMs, b, limit)
	}
}

// activeJobs visits the active jobs, except for the applications that are shown as part of their driver.
func activeJobs(v *fsm.View, visit func(id model.JobID, submittedMs int64)) {
	for j := range v.ActiveJobs {
		if j.Spec.MergedInto() == "" {
			visit(j.ID, j.SubmittedWall)
		}
	}
}

// sweep coarsens the series of jobs that have ended. It deletes those without a history record, and those of
// removed users.
func (s *Store) sweep() {
	if !s.upToDate.Load() {
		return
	}
	s.seriesMu.Lock()
	defer s.seriesMu.Unlock()
	v := s.deps.View() // under the lock, so that no series is newer
	kept := make(map[model.JobID]*jobSeries, len(s.jobs))
	activeJobs(v, func(id model.JobID, submittedMs int64) {
		if j := s.jobs[id]; j != nil && j.SubmittedMs == submittedMs {
			kept[id] = j
		}
	})
	ended := 0
	v.History(func(rec *model.HistoryRecord) bool {
		j := s.jobs[rec.ID]
		if j == nil || j.SubmittedMs != rec.SubmittedWall || v.RemovedSince(rec.Principal, rec.ID) {
			return true
		}
		ended++
		switch {
		case ended > coarseJobs:
			j.fit(oldPoints)
		case ended > detailedJobs:
			j.fit(coarsePoints)
		}
		kept[rec.ID] = j
		return true
	})
	s.jobs = kept
}

// JobSeries returns the life of a job in at most 240 points, oldest first. id is that of the cluster-mode driver,
// if there is one. It returns nil if the job has had no sample.
func (s *Store) JobSeries(id model.JobID) []api.Point {
	job, known := s.deps.View().JobOrEvicted(id)
	s.seriesMu.Lock()
	defer s.seriesMu.Unlock()
	j := s.jobs[id]
	if !known || j == nil || j.SubmittedMs != job.SubmittedWall {
		return nil
	}
	points := make([]api.Point, len(j.Buckets))
	for i := range j.Buckets {
		points[i] = j.Buckets[i].point(j.StartMs + int64(i)*j.StepMs)
	}
	return joinGaps(points, j.StartMs+int64(len(points))*j.StepMs)
}
