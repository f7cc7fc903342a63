package endpoint

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// This file ranks jobs by what they waste. It visits each record and each unfinished process once.

// defaultGiBPerCore weighs memory against cores while the cluster has no workers.
const defaultGiBPerCore = 4

// jobUsage sums the processes of one job.
type jobUsage struct {
	id                model.JobID
	name              string
	tenant            model.Tenant // as in the ledger
	state             model.JobState
	driver, executors usagePart

	// waste is in core-ms, or model.Unmeasured. wastes is the resource that it stems from.
	waste  float64
	wastes string
}

// usagePart sums either the attempts of a job's driver or its executors.
type usagePart struct {
	model.UsageSums
	peakMiB, peakAllocatedMiB int64
}

func (j *jobUsage) add(id model.JobID, u model.UsageSums, peakMiB, allocatedMiB int64) {
	part := &j.executors
	if model.IsDriver(id) {
		part = &j.driver
	}
	part.Add(u)
	if peakMiB > part.peakMiB {
		part.peakMiB, part.peakAllocatedMiB = peakMiB, allocatedMiB
	}
}

func (j *jobUsage) sums() model.UsageSums {
	sums := j.driver.UsageSums
	sums.Add(j.executors.UsageSums)
	return sums
}

// weigh sets waste to the larger of the idle cores and the idle memory, as dominant resource fairness compares
// resources. What was not measured wastes nothing.
func (j *jobUsage) weigh(gibPerCore float64) {
	u := j.sums()
	cores := float64(u.MeasuredCoreMs - u.CPUMs)
	memory := float64(u.MeasuredMemoryMiBMs-u.UsedMemoryMiBMs) / 1024 / gibPerCore
	switch {
	case u.MeasuredCoreMs == 0 && u.MeasuredMemoryMiBMs == 0:
		j.waste = model.Unmeasured
	case memory > max(0, cores):
		j.waste, j.wastes = memory, api.ResourceMemory
	case cores > 0:
		j.waste, j.wastes = cores, api.ResourceCores
	}
}

func (j *jobUsage) row() api.UsageRow {
	job := &api.UsageJob{ID: j.id, Name: j.name, State: string(j.state), Wastes: j.wastes}
	if j.waste != model.Unmeasured {
		const hourMs = 3600 * 1000
		job.WasteCoreHours = new(j.waste / hourMs)
	}
	// A small driver that fills its memory must not hide large executors that do not.
	larger := j.executors
	if j.driver.MemoryMiBMs > larger.MemoryMiBMs {
		larger = j.driver
	}
	if larger.peakMiB > 0 {
		job.PeakMemoryMiB, job.PeakAllocatedMiB = &larger.peakMiB, &larger.peakAllocatedMiB
	}
	row := api.UsageRow{User: j.tenant.User, Queue: j.tenant.Queue, Job: job}
	row.CoreHours, row.GiBHours = api.UsageHoursOf(j.sums())
	return row
}

// rankJobs returns the jobs that waste the most after the time since, and the sum of all jobs.
func (q usageQuery) rankJobs(since int64) (rows []api.UsageRow, total model.UsageSums, _ *api.UsageRanking) {
	ranking := &api.UsageRanking{GiBPerCore: defaultGiBPerCore}
	if offered := q.v.At(q.tick).Offered(); offered.Cores > 0 && offered.MemoryMiB > 0 {
		ranking.GiBPerCore = float64(offered.MemoryMiB) / 1024 / float64(offered.Cores)
	}
	historySince := q.wall - q.v.Settings().HistoryRetentionMs
	if oldest, ok := q.v.OldestInHistory(); ok {
		historySince = oldest.EndedWall
	}
	if historySince > since && q.mayHaveExpired() {
		ranking.HistorySince = model.RFC3339(historySince)
	}

	tally := jobTally{usageQuery: q, since: since, byID: map[model.JobID]*jobUsage{}}
	tally.addTerminated()
	tally.addUnfinished()
	if q.cancelled() {
		return nil, total, ranking
	}
	var jobs []*jobUsage
	for _, j := range tally.byID {
		if sums := j.sums(); sums.CoreMs > 0 && !q.excludes(j.tenant.User) {
			j.weigh(ranking.GiBPerCore)
			total.Add(sums)
			jobs = append(jobs, j)
		}
	}
	slices.SortFunc(jobs, func(a, b *jobUsage) int {
		if a.waste != b.waste {
			return cmp.Compare(b.waste, a.waste)
		}
		return cmp.Or(cmp.Compare(b.executors.CoreMs, a.executors.CoreMs), cmp.Compare(a.id, b.id))
	})
	ranking.Jobs = len(jobs)
	rows = make([]api.UsageRow, min(len(jobs), api.MaxUsageJobs))
	for i := range rows {
		rows[i] = jobs[i].row()
	}
	return rows, total, ranking
}

// mayHaveExpired reports whether the history can have lost a record. The absence of the cluster's first application
// or driver reveals limits that were lower in the past.
func (q usageQuery) mayHaveExpired() bool {
	atLimit := q.tick > q.v.Settings().HistoryRetentionMs || q.v.HistoryFull()
	return atLimit || q.v.Expired(model.AppIDFor(q.wall, 1)) || q.v.Expired(model.DriverIDFor(q.wall, 1))
}

// jobTally collects the usage of all jobs after the time since.
type jobTally struct {
	usageQuery
	since int64
	byID  map[model.JobID]*jobUsage
}

// addTerminated adds the processes that have terminated. Only the sums of each record remain, so those are spread
// evenly from the record's first placement to its latest exit.
func (t jobTally) addTerminated() {
	add := func(id model.JobID, f *model.Footprint, coreMs, memoryMiBMs, from, to int64) {
		if to > t.since {
			u := t.cut(f.Sums(coreMs, memoryMiBMs), from, to)
			t.jobOf(id).add(id, u, f.MaxRSSMiB, f.MaxRSSAllocatedMiB)
		}
	}
	t.v.History(func(rec *model.HistoryRecord) bool {
		if rec.Last != nil {
			add(rec.ID, &rec.Footprint, rec.CoreMs, rec.MemoryMiBMs, rec.StartedWall, rec.Last.EndedWall)
		}
		return !t.cancelled()
	})
	for j := range t.v.ActiveJobs {
		u := model.UsageSums{CoreMs: j.EvictedCoreMs, MemoryMiBMs: j.EvictedMemoryMiBMs}
		for _, e := range j.Finished {
			u.Add(e.FinalUsage())
		}
		if n := len(j.Finished); n > 0 {
			add(j.ID, &j.Footprint, u.CoreMs, u.MemoryMiBMs, j.StartedWall, j.Finished[n-1].EndedWall)
		}
	}
}

// addUnfinished adds the processes that still run. Their peak memory is not known, so the latest sample stands in.
func (t jobTally) addUnfinished() {
	t.v.AllExecutors(func(e *model.Executor) bool {
		sample := t.sample(e)
		u := e.UsageUntil(t.tick, sample.CPUMs, sample.UsedMemoryMiBMs)
		u = t.cut(u, t.wall-(t.tick-e.PlacedTick), t.wall)
		t.jobOf(e.Job).add(e.Job, u, sample.Used.MemoryMiB, e.MemoryMiB)
		return !t.cancelled()
	})
}

// cut returns the part of u that falls into the period, if u is spread evenly between two times.
func (t jobTally) cut(u model.UsageSums, from, to int64) model.UsageSums {
	switch {
	case to <= t.since:
		return model.UsageSums{}
	case from >= t.since:
		return u
	}
	return u.Between(t.since-from, to-from, to-from)
}

// jobOf returns the entry of the job that a record belongs to, and creates it if there is none.
// An application whose driver's record has expired is a job of its own.
func (t jobTally) jobOf(id model.JobID) *jobUsage {
	if j := t.byID[id]; j != nil {
		return j
	}
	j, driver := t.describe(id)
	if driver != "" {
		if known := t.byID[driver]; known != nil {
			return known
		}
		if d, _ := t.describe(driver); d != nil {
			j = d
		}
	}
	t.byID[j.id] = j
	return j
}

// describe returns an entry without usage, and the MergedInto of an application. It returns nil for an unknown ID.
func (t jobTally) describe(id model.JobID) (*jobUsage, model.JobID) {
	if rec, ok := t.v.HistoryRecord(id); ok {
		tenant := model.Tenant{Queue: rec.Queue, User: cmp.Or(rec.Principal, rec.User)}
		return &jobUsage{id: id, name: rec.Name, tenant: tenant, state: rec.Outcome()}, rec.MergedInto()
	}
	if j, ok := t.v.Job(id); ok {
		return &jobUsage{id: id, name: j.Spec.Name, tenant: j.Tenant(), state: j.Outcome()}, j.Spec.MergedInto()
	}
	return nil, ""
}
