package fsm

import (
	"encoding/binary"
	"slices"

	"github.com/hearthd/hearth/model"
)

// Running totals and a deadline index avoid full scans during driver placement and deadline checks.
// A batch unindexes a record when it first modifies it and indexes it again on commit (see
// tableTx.reindex). This data is derived, so it is neither hashed nor written to snapshots.

// sums holds cluster-wide totals.
type sums struct {
	offered       model.Amount // by schedulable workers
	placedDrivers int          // drivers that have a process
	heldDrivers   int          // drivers that have a hold
	driverCores   int          // cores of both
}

// addDriver adds a job to the totals if it is a driver, or removes it if by is -1.
func (s *sums) addDriver(j *model.Job, by int) {
	switch {
	case !j.IsDriver():
		return
	case j.State == model.JobRunning:
		s.placedDrivers += by
	case len(j.Holds) > 0:
		s.heldDrivers += by
	default:
		return
	}
	s.driverCores += by * j.Spec.Profile.Cores
}

// Key prefixes in the deadline index.
const (
	dueJob        = 'j' // the tick of a deadline and the job's row follow
	dueFailures   = 'f' // a job that hasExpiringFailures; its row follows
	dueExclusions = 'w' // a worker with exclusions; its ID follows
)

func deadlineKey(at int64, row uint64) []byte {
	k := append(make([]byte, 0, 17), dueJob)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(k, uint64(at)), row)
}

// numberIn returns the record number at the end of a key.
func numberIn(key string) uint64 { return binary.BigEndian.Uint64([]byte(key[len(key)-8:])) }

func (t *tx) indexWorker(w *model.Worker, by int) {
	if len(w.Exclusions) > 0 {
		t.indexDeadline(exclusionsKey(w.ID), by)
	}
	if w.Schedulable() {
		t.sums.offered = t.sums.offered.Plus(by, w.Offer.Amount())
	}
}

func (t *tx) indexJobDeadlines(j *model.Job, by int) {
	t.sums.addDriver(j, by)
	due := func(tick int64) { t.indexDeadline(deadlineKey(tick, rowOf(j)), by) }
	if j.State.Terminal() && j.UnconfirmedUntil > 0 {
		due(j.UnconfirmedUntil)
	}
	if j.Stopped() {
		return
	}
	if j.Spec.MaxRuntimeMs > 0 {
		due(j.SubmittedTick + j.Spec.MaxRuntimeMs)
	}
	if len(j.Holds) > 0 {
		due(firstExpiry(j.Holds))
	}
	if tick := j.Batch.NextRetryTick(); tick > 0 {
		due(tick)
	}
	if hasExpiringFailures(j) {
		t.indexDeadline(append([]byte{dueFailures}, jobKey(j)...), by)
	}
}

func (t *tx) indexDeadline(key []byte, by int) {
	if by > 0 {
		t.deadlines.put(key, struct{}{})
	} else {
		t.deadlines.remove(key)
	}
}

// sumsNow returns the totals including the batch's uncommitted changes.
func (t *tx) sumsNow() sums {
	now := t.sums
	for _, e := range t.jobs.dirty {
		if !e.gone {
			now.addDriver(e.rec, 1)
		}
	}
	for _, e := range t.workers.dirty {
		if !e.gone && e.rec.Schedulable() {
			now.offered = now.offered.Plus(1, e.rec.Offer.Amount())
		}
	}
	return now
}

// overdue returns the rows of the jobs with a deadline before tick.
func (s *state) overdue(tick int64) []uint64 {
	var out []uint64
	s.deadlines.tree.walkPrefix([]byte{dueJob}, func(key string, _ struct{}) bool {
		if int64(binary.BigEndian.Uint64([]byte(key[1:9]))) >= tick {
			return false
		}
		out = append(out, numberIn(key))
		return true
	})
	return out
}

// HasDeadlines reports whether Due could return a result at some later tick
// without a state change.
func (v *View) HasDeadlines() bool { return v.s.deadlines.n > 0 }

// Due returns the jobs that ExpireJobs would change at tick, in the order of their rows: those
// with an expired runtime limit, exclusion, failure, hold, preemption grace or UnconfirmedUntil.
func (v *View) Due(tick int64) []model.JobID {
	due := v.s.overdue(tick)
	v.s.deadlines.tree.walkPrefix([]byte{dueFailures}, func(key string, _ struct{}) bool {
		n := numberIn(key)
		if a, ok := v.s.jobs.get(numKey(n)); ok && failuresDue(a, tick, stableSince(a, tick, v.s.executors.walk)) {
			due = append(due, n)
		}
		return true
	})
	slices.Sort(due)
	var out []model.JobID
	for _, n := range slices.Compact(due) {
		if a, ok := v.s.jobs.get(numKey(n)); ok {
			out = append(out, a.ID)
		}
	}
	return out
}

// checkDerived verifies the totals and the deadline index against a full scan.
func (c *checker) checkDerived() {
	want := begin(c.s, c.s.index, 0)
	want.sums, want.deadlines = sums{}, newIndex[struct{}]().begin()
	c.s.workers.walk(nil, func(w *model.Worker) bool { want.indexWorker(w, 1); return true })
	c.s.jobs.walk(nil, func(j *model.Job) bool { want.indexJobDeadlines(j, 1); return true })
	c.s.executors.walk(nil, func(e *model.Executor) bool { want.indexExecutor(e, 1); return true })
	got := c.s.sums
	sameDrivers := got.placedDrivers == want.sums.placedDrivers && got.heldDrivers == want.sums.heldDrivers
	if !sameDrivers || got.driverCores != want.sums.driverCores || !got.offered.Equal(want.sums.offered) {
		c.bad("totals are %+v, recomputed %+v", got, want.sums)
	}
	if !sameEntries(c.s.deadlines, &want.deadlines) {
		c.bad("the deadline index differs from the records")
	}
}
