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
	offered     model.Amount // by schedulable workers
	driverCores int          // cores of the drivers that are placed or have a hold
	heldDrivers int          // drivers that have a hold
}

// Key prefixes in the deadline index. Runtime limit keys continue with the deadline tick. Most keys
// end with the record number.
const (
	dueApp        = 'a'
	dueDriver     = 'd'
	dueFailures   = 'f' // application with failures or exclusions that will expire
	dueExclusions = 'w' // worker with exclusions; its ID follows
)

func limitKey(kind byte, at int64, number uint64) []byte {
	k := append(make([]byte, 0, 17), kind)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(k, uint64(at)), number)
}

func failuresKey(number uint64) []byte { return append([]byte{dueFailures}, numKey(number)...) }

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

func (t *tx) indexDriver(d *model.Driver, by int) {
	t.sums.driverCores += by * driverCores(d)
	if len(d.Holds) > 0 {
		t.sums.heldDrivers += by
		t.indexDeadline(holdKey(dueDriver, d.Holds, d.Number), by)
	}
	if d.Spec.MaxRuntimeMs > 0 && !d.State.Terminal() && d.State != model.DriverKilling {
		t.indexDeadline(limitKey(dueDriver, d.SubmittedTick+d.Spec.MaxRuntimeMs, d.Number), by)
	}
	if d.State.Terminal() && d.UnconfirmedUntil > 0 {
		t.indexDeadline(limitKey(dueDriver, d.UnconfirmedUntil, d.Number), by)
	}
}

func (t *tx) indexApp(a *model.Job, by int) {
	if a.State.Terminal() {
		if a.UnconfirmedUntil > 0 {
			t.indexDeadline(limitKey(dueApp, a.UnconfirmedUntil, a.Number), by)
		}
		return
	}
	if a.Spec.MaxRuntimeMs > 0 {
		t.indexDeadline(limitKey(dueApp, a.SubmittedTick+a.Spec.MaxRuntimeMs, a.Number), by)
	}
	if len(a.Holds) > 0 {
		t.indexDeadline(holdKey(dueApp, a.Holds, a.Number), by)
	}
	if tick := a.Batch.NextRetryTick(); tick > 0 {
		t.indexDeadline(limitKey(dueApp, tick, a.Number), by)
	}
	if len(a.Excluded) > 0 || len(a.Failures) > 0 {
		t.indexDeadline(failuresKey(a.Number), by)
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
	for _, e := range t.drivers.dirty {
		if !e.gone {
			now.driverCores += driverCores(e.rec)
			now.heldDrivers += len(e.rec.Holds)
		}
	}
	for _, e := range t.workers.dirty {
		if !e.gone && e.rec.Schedulable() {
			now.offered = now.offered.Plus(1, e.rec.Offer.Amount())
		}
	}
	return now
}

// overdue returns the sorted numbers of the records of one kind whose deadline is before tick.
func (s *state) overdue(kind byte, tick int64) []uint64 {
	var out []uint64
	s.deadlines.tree.walkPrefix([]byte{kind}, func(key string, _ struct{}) bool {
		if int64(binary.BigEndian.Uint64([]byte(key[1:9]))) >= tick {
			return false
		}
		out = append(out, numberIn(key))
		return true
	})
	slices.Sort(out)
	return out
}

// HasDeadlines reports whether Due or TimedOutDrivers could return a result at some later tick
// without a state change.
func (v *View) HasDeadlines() bool { return v.s.deadlines.n > 0 }

// Due returns the applications that ExpireJobs would change at tick, in registration order: those
// with an expired runtime limit, exclusion, failure, hold, preemption grace or UnconfirmedUntil.
func (v *View) Due(tick int64) []model.JobID {
	due := v.s.overdue(dueApp, tick)
	v.s.deadlines.tree.walkPrefix([]byte{dueFailures}, func(key string, _ struct{}) bool {
		n := numberIn(key)
		if a, ok := v.s.apps.get(numKey(n)); ok && appDue(a, tick, stableSince(a, tick, v.s.executors.walk)) {
			due = append(due, n)
		}
		return true
	})
	slices.Sort(due)
	var out []model.JobID
	for _, n := range slices.Compact(due) {
		if a, ok := v.s.apps.get(numKey(n)); ok {
			out = append(out, a.ID)
		}
	}
	return out
}

// TimedOutDrivers returns the drivers that have exceeded their maximum runtime at tick and are not
// yet being killed, and those whose hold or UnconfirmedUntil has expired.
func (v *View) TimedOutDrivers(tick int64) []model.DriverID {
	var out []model.DriverID
	for _, n := range v.s.overdue(dueDriver, tick) {
		if d, ok := v.s.drivers.get(numKey(n)); ok {
			out = append(out, d.ID)
		}
	}
	return out
}

// checkDerived verifies the totals and the deadline index against a full scan.
func (c *checker) checkDerived() {
	want, due := sums{}, map[string]bool{}
	c.s.workers.walk(nil, func(w *model.Worker) bool {
		if len(w.Exclusions) > 0 {
			due[string(exclusionsKey(w.ID))] = true
		}
		if w.Schedulable() {
			want.offered = want.offered.Plus(1, w.Offer.Amount())
		}
		return true
	})
	c.s.drivers.walk(nil, func(d *model.Driver) bool {
		want.driverCores += driverCores(d)
		if len(d.Holds) > 0 {
			want.heldDrivers++
			due[string(holdKey(dueDriver, d.Holds, d.Number))] = true
		}
		if d.Spec.MaxRuntimeMs > 0 && !d.State.Terminal() && d.State != model.DriverKilling {
			due[string(limitKey(dueDriver, d.SubmittedTick+d.Spec.MaxRuntimeMs, d.Number))] = true
		}
		if d.State.Terminal() && d.UnconfirmedUntil > 0 {
			due[string(limitKey(dueDriver, d.UnconfirmedUntil, d.Number))] = true
		}
		return true
	})
	c.s.apps.walk(nil, func(a *model.Job) bool {
		if a.State.Terminal() {
			if a.UnconfirmedUntil > 0 {
				due[string(limitKey(dueApp, a.UnconfirmedUntil, a.Number))] = true
			}
			return true
		}
		if a.Spec.MaxRuntimeMs > 0 {
			due[string(limitKey(dueApp, a.SubmittedTick+a.Spec.MaxRuntimeMs, a.Number))] = true
		}
		if len(a.Holds) > 0 {
			due[string(holdKey(dueApp, a.Holds, a.Number))] = true
		}
		if tick := a.Batch.NextRetryTick(); tick > 0 {
			due[string(limitKey(dueApp, tick, a.Number))] = true
		}
		if len(a.Excluded)+len(a.Failures) > 0 {
			due[string(failuresKey(a.Number))] = true
		}
		return true
	})
	c.s.executors.walk(nil, func(e *model.Executor) bool {
		if inGrace(e) {
			due[string(graceKey(e))] = true
		}
		return true
	})
	driversDiffer := c.s.sums.driverCores != want.driverCores || c.s.sums.heldDrivers != want.heldDrivers
	if driversDiffer || !c.s.sums.offered.Equal(want.offered) {
		c.bad("totals are %+v, recomputed %+v", c.s.sums, want)
	}
	if c.s.deadlines.n != len(due) {
		c.bad("deadline index has %d entries, want %d", c.s.deadlines.n, len(due))
	}
	c.s.deadlines.tree.walk(func(key string, _ struct{}) bool {
		if !due[key] {
			c.bad("deadline index has stale entry %x", key)
		}
		return true
	})
}

// driverCores returns the driver's cores if it is placed or has a hold, and 0 otherwise.
func driverCores(d *model.Driver) int {
	waitsWithoutHold := d.State.Queued() && len(d.Holds) == 0
	if d.State.Terminal() || waitsWithoutHold {
		return 0
	}
	return d.Spec.Cores
}

// maxDriverCores returns driver_share of the offered cores, rounded down, possibly to zero. The
// caller must handle an unset share.
func maxDriverCores(s *model.Settings, offered int) int {
	return int(int64(offered) * int64(s.DriverShareMilli) / 1000)
}

// admittedDrivers counts the drivers that max_drivers limits: those that are placed or have a hold.
func (t *tx) admittedDrivers() int {
	n := t.drivers.n - t.endedDrivers.n - t.waiting.n
	if t.holds.n > 0 {
		n += t.sumsNow().heldDrivers
	}
	return n
}

// overDriverShare reports whether placing d would exceed driver_share. It also returns the current
// usage and the limit.
func (t *tx) overDriverShare(d *model.Driver) (over bool, cores, most int) {
	if t.meta.settings.DriverShareMilli == 0 {
		return false, 0, 0
	}
	now := t.sumsNow()
	cores, most = now.driverCores, maxDriverCores(t.meta.settings, now.offered.Cores)
	return cores+d.Spec.Cores > most, cores, most
}
