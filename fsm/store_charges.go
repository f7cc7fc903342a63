package fsm

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file charges each record's size to its owner. See docs/adr/0041-record-sizes.md.
//
// Unfinished jobs, their named jobs and schedules are in the store tx.active. Nothing can be evicted from it, so
// checkSize refuses a command that would grow it too much. All other stores hold what is only remembered. They never
// refuse anything, and evict to make room.
//
// A command does not update the charges of applications and drivers itself. It marks the records that it edits,
// and makeRoom measures them when the command ends. So a charge is always a function of the record alone.

// What a record costs in addition to model.SizeOf: its struct, its entries in a table and in the indexes, and its
// empty maps. TestCharges_CoverTheHeap compares the sums with the heap.
const (
	appBaseBytes        = 1536
	driverBaseBytes     = 1536
	namedJobBaseBytes   = 768
	historyBaseBytes    = 576
	submissionBaseBytes = 192
	// processBytes is the whole cost of a terminated executor or attempt, with the longest reason.
	processBytes = 512 + model.MaxReasonBytes
)

// activeCharge is what tx.active remembers of an application, so that an edit need not measure all of it again.
type activeCharge struct {
	specBytes int64
	finished  int // len(Job.Finished), which is part of its order key in tx.finished
}

// ownerOfApp returns the ownerPrefix that is charged for an application.
func ownerOfApp(a *model.Job) []byte { return ownerPrefix(model.AppUser(a), a.Verified) }

func ownerOfDriver(d *model.Driver) []byte { return ownerPrefix(d.Tenant().User, d.Verified) }

func ownerOfRecord(rec *model.HistoryRecord) []byte {
	return ownerPrefix(cmp.Or(rec.Principal, rec.User), rec.Verified)
}

// The order keys in tx.active.
func activeAppKey(a *model.Job) []byte          { return append([]byte{'a'}, numKey(a.Number)...) }
func activeDriverKey(d *model.Driver) []byte    { return append([]byte{'d'}, numKey(d.Number)...) }
func activeNamedJobKey(key model.JobKey) []byte { return append([]byte{'j'}, key.Name...) }

// finishedKey is the order key in tx.finished. The application with the most terminated executors loses one first.
func finishedKey(a *model.Job, finished int) []byte {
	return append(descendingKey(int64(finished)), numKey(a.Number)...)
}

// appStatusBytes measures an application without its spec. Of its terminated executors it counts only the latest,
// which is never evicted.
func appStatusBytes(a *model.Job) int64 {
	return appBaseBytes + model.SizeOf(a) + int64(min(len(a.Finished), 1))*processBytes
}

func appBytes(a *model.Job) int64 { return appStatusBytes(a) + model.SizeOf(&a.Spec) }

// olderExecutorsBytes measures the terminated executors that appStatusBytes leaves out.
func olderExecutorsBytes(a *model.Job) int64 { return int64(max(len(a.Finished)-1, 0)) * processBytes }

func driverBytes(d *model.Driver) int64 {
	return driverBaseBytes + model.SizeOf(d) + int64(len(d.Finished))*processBytes
}

// namedJobBytes includes the outline of the job's schedule, which is zero if it has none.
func namedJobBytes(j *model.NamedJob, outline model.Submission) int64 {
	return namedJobBaseBytes + model.SizeOf(j) + model.SizeOf(&outline)
}

// historyBytes measures a history record without its submission, which has a limit of its own.
func historyBytes(rec *model.HistoryRecord) int64 {
	return historyBaseBytes + model.SizeOf(rec) - model.SizeOf(&rec.Submission)
}

// chargeApp brings the charges for an application up to date.
func (t *tx) chargeApp(a *model.Job) {
	owner, key := ownerOfApp(a), activeAppKey(a)
	old, known := t.active.get(owner, key)
	if !a.Unfinished() {
		t.active.remove(owner, key)
		t.finished.remove(owner, finishedKey(a, old.value.finished))
		t.pastApps.put(owner, endedKey(a), a.Number, appBytes(a)+olderExecutorsBytes(a))
		return
	}
	now := activeCharge{specBytes: old.value.specBytes, finished: len(a.Finished)}
	if !known {
		now.specBytes = model.SizeOf(&a.Spec)
	}
	size := now.specBytes + appStatusBytes(a)
	if size != old.bytes || now != old.value {
		t.active.put(owner, key, now, size)
	}
	if now.finished == old.value.finished {
		return
	}
	t.finished.remove(owner, finishedKey(a, old.value.finished))
	if older := olderExecutorsBytes(a); older > 0 {
		t.finished.put(owner, finishedKey(a, now.finished), a.Number, older)
	}
}

// chargeDriver brings the charges for a driver up to date.
func (t *tx) chargeDriver(d *model.Driver) {
	owner, key := ownerOfDriver(d), activeDriverKey(d)
	if t.driverStage(d) != stageFinished {
		t.active.put(owner, key, activeCharge{}, driverBytes(d))
		return
	}
	t.active.remove(owner, key)
	t.pastDrivers.put(owner, endedDriverKey(d), d.Number, driverBytes(d))
}

// edited lists the numbers of the records whose charges may be out of date. It may have duplicates.
type edited struct {
	apps, drivers []uint64
}

// chargeEdited updates the charges for the edited records, and returns those records in order.
func (t *tx) chargeEdited() (apps []*model.Job, drivers []*model.Driver) {
	slices.Sort(t.edited.apps)
	for _, n := range slices.Compact(t.edited.apps) {
		if a, ok := t.apps.get(numKey(n)); ok {
			t.chargeApp(a)
			apps = append(apps, a)
		}
	}
	slices.Sort(t.edited.drivers)
	for _, n := range slices.Compact(t.edited.drivers) {
		if d, ok := t.drivers.get(numKey(n)); ok {
			t.chargeDriver(d)
			drivers = append(drivers, d)
		}
	}
	t.edited = edited{apps: t.edited.apps[:0], drivers: t.edited.drivers[:0]}
	return apps, drivers
}

// makeRoom ends a command. It charges the applications and drivers that the command has edited, and evicts the
// terminated applications, drivers and executors that exceed a limit. The history still has the evicted jobs.
func (t *tx) makeRoom() {
	apps, drivers := t.chargeEdited()
	for _, a := range apps {
		if !a.Unfinished() && t.removedSince(a.Principal, a.ID) {
			t.evictApp(a.Number)
		}
		t.pastApps.limitOwner(ownerOfApp(a), load{bytes: model.MaxUserEndedAppBytes}, t.evictApp)
		t.finished.limitOwner(ownerOfApp(a), load{bytes: model.MaxUserFinishedBytes}, t.evictExecutor)
	}
	for _, d := range drivers {
		if t.driverStage(d) == stageFinished && t.removedSince(d.Principal, d.ID.Owner()) {
			t.evictDriver(d.Number)
		}
		t.pastDrivers.limitOwner(ownerOfDriver(d), load{bytes: model.MaxUserEndedDriverBytes}, t.evictDriver)
	}
	for t.idle.n > model.MaxEndedApps {
		t.evictApp(t.leastNeeded(&t.idle, &t.pastApps))
	}
	for t.idleDrivers.n > model.MaxEndedDrivers {
		t.evictDriver(t.leastNeeded(&t.idleDrivers, &t.pastDrivers))
	}
}

// leastNeeded chooses a terminated application or driver for eviction: the oldest of the owner who has the most. A
// record that is no longer recent goes before that, or the users of past months would leave no room for today's.
// byAge has the same records as past, and its keys begin with the tick of their termination.
func (t *tx) leastNeeded(byAge *indexTx[uint64], past *sharesTx[uint64]) (number uint64) {
	key, number, _ := byAge.first()
	endedTick := int64(numberIn(string(key[:8])))
	if t.tick-endedTick <= model.RecentlyEndedMs {
		number, _ = past.firstOfLargest()
	}
	return number
}

// evictApp removes the full record of a terminated application that has no process, if it is still there.
func (t *tx) evictApp(number uint64) {
	a, ok := t.apps.get(numKey(number))
	if !ok {
		return
	}
	if a.RequestID != "" {
		t.byReq.remove([]byte(appRequest(a)))
	}
	for _, e := range a.Finished {
		t.hash.sub(t.hasher.finished(e))
	}
	t.idle.remove(endedKey(a))
	t.ended.remove(endedKey(a))
	t.pastApps.remove(ownerOfApp(a), endedKey(a))
	t.apps.remove(numKey(a.Number))
	t.indexDriverApp(a.Spec.MergedInto(), a.ID)
	t.changed(Change{Kind: ChangeJob, Job: a.ID})
}

// evictDriver is like evictApp.
func (t *tx) evictDriver(number uint64) {
	d, ok := t.drivers.get(numKey(number))
	if !ok {
		return
	}
	t.idleDrivers.remove(endedDriverKey(d))
	t.endedDrivers.remove(endedDriverKey(d))
	t.pastDrivers.remove(ownerOfDriver(d), endedDriverKey(d))
	t.driverReq.remove([]byte(driverRequest(d)))
	t.drivers.remove(numKey(number))
	t.changed(Change{Kind: ChangeDriver, Job: d.ID.Owner()})
}

// evictExecutor removes one terminated executor from an unfinished application that has several.
func (t *tx) evictExecutor(app uint64) {
	a := t.writableApp(app)
	t.trimFinished(a, len(a.Finished)-1)
	t.chargeApp(a)
}

// checkCharges verifies the stores against a full scan.
func (c *checker) checkCharges() {
	want := begin(c.s, c.s.index, 0)
	want.storesTx = newStores().beginStores()
	c.s.apps.walk(nil, func(a *model.Job) bool { want.chargeApp(a); return true })
	c.s.drivers.walk(nil, func(d *model.Driver) bool { want.chargeDriver(d); return true })
	c.s.namedJobs.walk(nil, func(j *model.NamedJob) bool { want.chargeNamedJob(j, 1); return true })
	c.s.history.walk(nil, func(rec *model.HistoryRecord) bool { want.chargeHistoryRecord(rec, 1); return true })
	c.s.requests.walk(nil, func(r *cachedResult) bool { want.chargeResult(r); return true })
	for _, store := range []struct {
		name string
		same bool
	}{
		{"active work", sameShares(c.s.active, &want.active)},
		{"terminated executors", sameShares(c.s.finished, &want.finished)},
		{"terminated applications", sameShares(c.s.pastApps, &want.pastApps)},
		{"terminated drivers", sameShares(c.s.pastDrivers, &want.pastDrivers)},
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
	finished          shares[uint64] // the unfinished applications with olderExecutorsBytes
	pastApps          shares[uint64] // the applications in state.idle
	pastDrivers       shares[uint64] // the drivers in state.idleDrivers
	inactiveNamedJobs shares[model.JobKey]
	pastRecords       shares[*model.HistoryRecord] // the history
	pastSubmissions   shares[*model.HistoryRecord] // the history records that hold a submission
	results           shares[*cachedResult]
}

// storesTx changes stores within one batch.
type storesTx struct {
	active                          sharesTx[activeCharge]
	finished, pastApps, pastDrivers sharesTx[uint64]
	inactiveNamedJobs               sharesTx[model.JobKey]
	pastRecords, pastSubmissions    sharesTx[*model.HistoryRecord]
	results                         sharesTx[*cachedResult]
}

func newStores() stores {
	return stores{
		active:            newShares[activeCharge](unranked),
		finished:          newShares[uint64](unranked),
		pastApps:          newShares[uint64](byRecords),
		pastDrivers:       newShares[uint64](byRecords),
		inactiveNamedJobs: newShares[model.JobKey](byRecords),
		pastRecords:       newShares[*model.HistoryRecord](byRecords),
		pastSubmissions:   newShares[*model.HistoryRecord](byBytes),
		results:           newShares[*cachedResult](unranked),
	}
}

func (s stores) beginStores() storesTx {
	return storesTx{
		active: s.active.begin(), finished: s.finished.begin(),
		pastApps: s.pastApps.begin(), pastDrivers: s.pastDrivers.begin(), inactiveNamedJobs: s.inactiveNamedJobs.begin(),
		pastRecords: s.pastRecords.begin(), pastSubmissions: s.pastSubmissions.begin(), results: s.results.begin(),
	}
}

func (s *storesTx) commitStores() stores {
	return stores{
		active: s.active.commit(), finished: s.finished.commit(),
		pastApps: s.pastApps.commit(), pastDrivers: s.pastDrivers.commit(), inactiveNamedJobs: s.inactiveNamedJobs.commit(),
		pastRecords: s.pastRecords.commit(), pastSubmissions: s.pastSubmissions.commit(), results: s.results.commit(),
	}
}
