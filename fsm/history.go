package fsm

import (
	"fmt"
	"maps"

	"github.com/hearthd/hearth/model"
)

// This file implements the job history. See docs/adr/0024-job-history.md.

// maxExpiredJobs bounds the jobs that expire in one step, so that lowering a limit does not stall
// the FSM. Later commands continue the work.
const maxExpiredJobs = 1024

// jobKey is the kind and number of an application or driver. It is nil for a malformed ID.
func jobKey(id model.AppID) []byte {
	n, err := id.Number()
	if err != nil {
		return nil
	}
	return append(numKey(n), id[0])
}

func jobOrderKey(j *model.JobRecord) []byte {
	return append(numKey(uint64(j.EndedTick)), jobKey(j.ID)...)
}

// usageOf returns the resources that terminated processes held, multiplied by time.
func usageOf(finished []*model.Executor) (coreMs, memoryMiBMs int64) {
	for _, e := range finished {
		held := e.StateTick - e.PlacedTick
		coreMs += int64(e.Cores) * held
		memoryMiBMs += e.MemoryMiB * held
	}
	return coreMs, memoryMiBMs
}

// addEvicted adds the usage of processes whose records are being evicted to their owner's totals.
func addEvicted(coreMs, memoryMiBMs *int64, evicted []*model.Executor) {
	cores, memory := usageOf(evicted)
	*coreMs += cores
	*memoryMiBMs += memory
}

// recordApp adds a terminated application to the history, or updates it after a late executor exit.
func (t *tx) recordApp(a *model.App) {
	others := maps.Clone(a.FinishedCount)
	for _, e := range a.Finished[:max(0, len(a.Finished)-1)] {
		others[e.Cause]++
	}
	t.recordJob(a.Finished, model.JobRecord{
		ID: a.ID, Name: a.Spec.Name, User: a.Spec.User, Principal: a.Principal,
		Kind: a.Spec.Kind, Queue: a.Spec.QueueName(), Driver: a.Spec.Driver,
		State: string(a.State), Reason: a.Reason, ExitCode: a.ExitCode,
		Cores: a.Spec.Profile.Cores, MemoryMiB: a.Spec.Profile.MemoryMiB, Completed: a.Completed, Completions: a.Spec.Completions,
		CoreMs: a.EvictedCoreMs, MemoryMiBMs: a.EvictedMemoryMiBMs, FinishedCount: others, NextExecutor: a.NextExecutor,
		SubmittedWall: a.SubmittedWall, StartedWall: a.StartedWall, EndedWall: a.EndedWall, EndedTick: a.EndedTick,
	})
}

func (t *tx) recordDriver(d *model.Driver) {
	t.recordJob(d.Finished, model.JobRecord{
		ID: d.ID.Owner(), Name: d.Spec.Name, User: d.Spec.User, Principal: d.Principal, Key: d.Key,
		Kind: model.KindDriver, Queue: d.Spec.QueueName(),
		State: string(d.State), Reason: d.Reason, ExitCode: d.ExitCode,
		Cores: d.Spec.Cores, MemoryMiB: d.Spec.MemoryMiB,
		CoreMs: d.EvictedCoreMs, MemoryMiBMs: d.EvictedMemoryMiBMs,
		SubmittedWall: d.SubmittedWall, StartedWall: d.StartedWall, EndedWall: d.EndedWall, EndedTick: d.EndedTick,
	})
}

// recordJob completes j from the retained processes and stores it.
func (t *tx) recordJob(finished []*model.Executor, j model.JobRecord) {
	cores, memory := usageOf(finished)
	j.CoreMs += cores
	j.MemoryMiBMs += memory
	j.Reason, j.ChangeIndex = model.TrimText(j.Reason, model.MaxJobReasonBytes), t.index
	if len(finished) > 0 {
		j.Last = finished[len(finished)-1].Clone()
		j.Last.Reason, j.Last.Secret, j.Last.Resources = "", "", nil
	}
	t.jobs.remove(jobKey(j.ID))
	t.addJob(&j)
	t.expireJobs()
}

func (t *tx) addJob(j *model.JobRecord) {
	t.jobs.insert(jobKey(j.ID), j)
	t.jobOrder.put(jobOrderKey(j), j)
}

// expireJobs removes the oldest jobs while they exceed the retention or the size limit.
func (t *tx) expireJobs() {
	for range maxExpiredJobs {
		key, j, ok := t.jobOrder.now().Min()
		if !ok || t.jobs.n <= t.meta.settings.HistoryMaxJobs && t.tick-j.EndedTick <= t.meta.settings.HistoryRetentionMs {
			return
		}
		t.jobOrder.remove([]byte(key))
		t.jobs.remove(jobKey(j.ID))
	}
}

// findAppOrJob is like findApp, but falls back to the history. The result is read-only.
func (t *tx) findAppOrJob(id model.AppID) (*model.App, bool) {
	if a, ok := t.findApp(id); ok || model.IsDriver(id) {
		return a, ok
	}
	if j, ok := t.jobs.get(jobKey(id)); ok && j.ID == id {
		return j.AsApp(), true
	}
	return nil, false
}

// findDriverOrJob is like findDriver, but falls back to the history. The result is read-only.
func (t *tx) findDriverOrJob(id model.DriverID) (*model.Driver, bool) {
	if d, ok := t.findDriver(id); ok || !model.IsDriver(id.Owner()) {
		return d, ok
	}
	if j, ok := t.jobs.get(jobKey(id.Owner())); ok && j.ID == id.Owner() {
		return j.AsDriver(), true
	}
	return nil, false
}

// Job looks up a terminated application or driver in the history.
func (v *View) Job(id model.AppID) (*model.JobRecord, bool) {
	if j, ok := v.s.jobs.get(jobKey(id)); ok && j.ID == id {
		return j, true
	}
	return nil, false
}

// Jobs visits the history, the latest termination first, until visit returns false. If before is not
// empty, it starts after that job, and visits nothing if that job has expired.
func (v *View) Jobs(before model.AppID, visit func(*model.JobRecord) bool) {
	rest := func(_ string, j *model.JobRecord) bool { return j.ID == before || visit(j) }
	if before == "" {
		v.s.jobOrder.tree.reverse(rest)
	} else if j, ok := v.Job(before); ok {
		v.s.jobOrder.tree.m.Descend(string(jobOrderKey(j)), rest)
	}
}

// CountJobs counts the jobs in the history.
func (v *View) CountJobs() int { return v.s.jobs.n }

// OldestJob returns the job that expires next.
func (v *View) OldestJob() (*model.JobRecord, bool) {
	_, j, ok := v.s.jobOrder.tree.m.Min()
	return j, ok
}

// Expired reports whether id has a number that the cluster has assigned and no longer has a record
// of. Numbers that a restore has skipped count as assigned.
func (v *View) Expired(id model.AppID) bool {
	n, err := id.Number()
	if _, kept := v.s.jobs.get(jobKey(id)); kept || err != nil || n == 0 {
		return false
	}
	if model.IsDriver(id) {
		_, kept := v.s.drivers.get(numKey(n))
		return !kept && n <= v.s.meta.lastDriver
	}
	_, kept := v.s.apps.get(numKey(n))
	return !kept && n < v.s.meta.nextApp
}

func (b *builder) addJob(j *model.JobRecord) error {
	if _, ok := b.t.jobs.get(jobKey(j.ID)); ok {
		return fmt.Errorf("job %q %w", j.ID, errTwice)
	}
	b.t.addJob(j)
	return nil
}

func (c *checker) checkHistory() {
	if c.s.jobs.n != c.s.jobOrder.n {
		c.bad("%d jobs, %d of them indexed", c.s.jobs.n, c.s.jobOrder.n)
	}
	c.s.jobs.walk(nil, func(j *model.JobRecord) bool {
		terminal := model.AppState(j.State).Terminal() || j.Kind == model.KindDriver && model.DriverState(j.State).Terminal()
		if indexed, _ := c.s.jobOrder.tree.get(jobOrderKey(j)); indexed != j || jobKey(j.ID) == nil || !terminal || j.EndedTick < 0 {
			c.bad("job %q: id, state %q, tick or index entry is not valid", j.ID, j.State)
		}
		return true
	})
}
