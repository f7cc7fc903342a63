package stats

import (
	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// These limits bound the memory of the jobs' series. docs/resource-use.md states the result.
const (
	maxPoints = 240
	// Active jobs share activePoints equally, but each gets at least minPoints.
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
}

// add records b. If the wall clock was set back, it goes into the last bucket.
func (j *jobSeries) add(nowMs int64, b bucket, limit int) {
	// Records are due at the borders of the finest buckets, so the nearest border counts.
	elapsed := nowMs - j.StartMs + finestStepMs/2
	for elapsed/j.StepMs >= int64(limit) {
		j.halve()
	}
	j.fit(limit)
	n := max(int(elapsed/j.StepMs)+1, len(j.Buckets), 1)
	if n > cap(j.Buckets) {
		j.reallocate(min(n+n/2, limit))
	}
	j.Buckets = j.Buckets[:n]
	j.Buckets[n-1].merge(b)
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
func (s *Store) recordJobs(v *fsm.View, sums map[model.AppID]*jobSum, nowMs int64) {
	type update struct {
		series *jobSeries
		total  *jobSum
	}
	var updates []update
	s.seriesMu.Lock()
	defer s.seriesMu.Unlock()
	idle := &jobSum{}
	activeJobs(v, func(id model.AppID, submittedMs int64) {
		total, j := sums[id], s.jobs[id]
		if total == nil {
			total = idle
		}
		if j == nil || j.SubmittedMs != submittedMs {
			if total.measured == [resources]bool{} {
				return
			}
			j = &jobSeries{SubmittedMs: submittedMs, StartMs: nowMs, StepMs: finestStepMs}
			s.jobs[id] = j
		}
		updates = append(updates, update{j, total})
	})
	for _, u := range updates {
		b := bucketOf(&u.total.sum, u.total.cores, u.total.memoryMiB)
		b.BorrowedMiB = float32(u.total.borrowedMiB)
		u.series.add(nowMs, b, min(max(activePoints/len(updates), minPoints), maxPoints))
	}
}

// activeJobs visits the active cluster-mode drivers, and the active applications that have none.
func activeJobs(v *fsm.View, visit func(id model.AppID, submittedMs int64)) {
	v.ActiveDrivers(func(d *model.Driver) bool {
		visit(d.ID.Owner(), d.SubmittedWall)
		return true
	})
	v.ActiveApps(func(a *model.App) bool {
		if a.Spec.Driver == "" {
			visit(a.ID, a.SubmittedWall)
		}
		return true
	})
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
	kept := make(map[model.AppID]*jobSeries, len(s.jobs))
	activeJobs(v, func(id model.AppID, submittedMs int64) {
		if j := s.jobs[id]; j != nil && j.SubmittedMs == submittedMs {
			kept[id] = j
		}
	})
	ended := 0
	v.History("", func(rec *model.HistoryRecord) bool {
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
func (s *Store) JobSeries(id model.AppID) []api.Point {
	submittedMs := submittedAt(s.deps.View(), id)
	s.seriesMu.Lock()
	defer s.seriesMu.Unlock()
	j := s.jobs[id]
	if j == nil || j.SubmittedMs != submittedMs {
		return nil
	}
	points := make([]api.Point, len(j.Buckets))
	for i := range j.Buckets {
		points[i] = j.Buckets[i].point(j.StartMs + int64(i)*j.StepMs)
	}
	return joinGaps(points, j.StartMs+int64(len(points))*j.StepMs)
}

// submittedAt returns when a job was submitted, or -1 if it is unknown.
func submittedAt(v *fsm.View, id model.AppID) int64 {
	if a, ok := v.App(id); ok {
		return a.SubmittedWall
	}
	if d, ok := v.Driver(model.DriverID(id)); ok {
		return d.SubmittedWall
	}
	if rec, ok := v.HistoryRecord(id); ok {
		return rec.SubmittedWall
	}
	return -1
}
