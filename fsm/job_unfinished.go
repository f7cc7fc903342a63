package fsm

import (
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file implements the index of unfinished jobs: those that are active or may still have a process. Its keys
// are (model.JobKey, stage, job), so that no exit has to visit the thousands of jobs that may share a name. Unlike
// the deadline index, it is up to date within a batch. The record of an unfinished job is never evicted.

// stage divides the unfinished jobs of one name.
type stage byte

const (
	stageFinished  stage = iota // not in the index
	stageActive                 // and in neither of the next two stages
	stageReplacing              // waits for the jobs in stageStopping
	stageStopping               // terminal or KILLING, and a process may still run
)

func unfinishedPrefix(key model.JobKey) []byte { return append(namedJobKey(key), 0) }

func stagePrefix(key model.JobKey, s stage) []byte { return append(unfinishedPrefix(key), byte(s)) }

func appStage(a *model.Job) stage {
	switch {
	case !a.Unfinished():
		return stageFinished
	case a.State.Terminal():
		return stageStopping
	case a.Replacing:
		return stageReplacing
	}
	return stageActive
}

func (t *tx) driverStage(d *model.Driver) stage {
	switch {
	case d.Replacing:
		return stageReplacing
	case d.State == model.DriverKilling:
		return stageStopping
	case !d.State.Terminal():
		return stageActive
	case d.UnconfirmedUntil > 0 || len(firstValues(t.lingering.now(), numKey(d.Number), 1)) > 0:
		return stageStopping
	}
	return stageFinished
}

// trackApp must be called after an application was added, or its stage may have changed.
func (t *tx) trackApp(a *model.Job) {
	now := appStage(a)
	if a.Spec.Driver == "" {
		t.setStage(a.JobKey(), a.ID, now)
	}
	driver, err := a.Spec.Driver.Number()
	if err != nil {
		return
	}
	if now == stageStopping {
		t.lingering.put(byDriverKey(driver, a.Number), a.Number)
	}
	if now == stageFinished {
		t.lingering.remove(byDriverKey(driver, a.Number))
	}
}

// trackDriver is like trackApp. Spark Connect and History Servers are not indexed.
func (t *tx) trackDriver(d *model.Driver) {
	if d.IsUserServer() {
		t.setStage(d.JobKey(), d.ID.Owner(), stageFinished)
	} else {
		t.setStage(d.JobKey(), d.ID.Owner(), t.driverStage(d))
	}
}

// trackDrivers indexes the drivers of a snapshot, after its applications.
func (t *tx) trackDrivers() {
	t.drivers.walk(nil, func(d *model.Driver) bool {
		t.trackDriver(d)
		if t.driverStage(d) == stageFinished {
			t.idleDrivers.put(endedDriverKey(d), d.Number)
		}
		return true
	})
}

func (t *tx) setStage(key model.JobKey, id model.JobID, now stage) {
	entry := stagePrefix(key, now)
	at := len(entry) - 1
	entry = append(entry, historyKey(id)...)
	for s := stageActive; s <= stageStopping; s++ {
		entry[at] = byte(s)
		_, indexed := t.unfinished.get(entry) // a write would copy nodes even if it changed nothing
		if s == now && !indexed {
			t.unfinished.put(entry, id)
		} else if s != now && indexed {
			t.unfinished.remove(entry)
		}
	}
}

// markUnconfirmed keeps an application or driver unfinished until a tick, because a process without an active
// record may run until then.
func (t *tx) markUnconfirmed(id model.JobID, until int64) {
	if a, ok := t.findApp(id); ok {
		t.editApp(a.Number).UnconfirmedUntil = max(a.UnconfirmedUntil, until)
	} else if d, ok := t.findDriver(model.DriverID(id)); ok {
		t.editDriver(d.Number).UnconfirmedUntil = max(d.UnconfirmedUntil, until)
	}
}

// noLimit makes firstValues return all values.
const noLimit = -1

// firstValues returns the first limit values whose keys begin with prefix.
func firstValues[V any](m *ordered[V], prefix []byte, limit int) (values []V) {
	walkPrefix(m, prefix, func(_ string, v V) bool {
		values = append(values, v)
		return len(values) != limit
	})
	return values
}

// unfinishedJobs is like View.UnfinishedJobs.
func (t *tx) unfinishedJobs(key model.JobKey) []model.JobID {
	return firstValues(t.unfinished.now(), unfinishedPrefix(key), noLimit)
}

// UnfinishedJobs lists the jobs with a key that are active or may still have a process, the active ones first. The
// executors of a driver's applications count as its processes. Those applications are left out, even batch jobs, and
// so are Spark Connect and History Servers.
func (v *View) UnfinishedJobs(key model.JobKey) []model.JobID {
	return firstValues(v.s.unfinished.tree.m, unfinishedPrefix(key), noLimit)
}

// StoppingProcesses counts the processes of an application or driver that were told to stop and may still run. For
// a driver, it includes the executors of its applications. Processes whose exit is unconfirmed count as one. A
// terminal job has none exactly if it is no longer unfinished.
func (v *View) StoppingProcesses(id model.JobID) (n int) {
	if a, ok := v.s.app(id); ok {
		return stoppingExecutors(a)
	}
	d, ok := v.s.driver(model.DriverID(id))
	if !ok {
		return 0
	}
	e, placed := v.Attempt(d)
	stopping := placed && !e.State.Live()
	unconfirmed := d.State.Terminal() && d.UnconfirmedUntil > 0
	if stopping || unconfirmed {
		n++
	}
	for _, apps := range []index[uint64]{v.s.byDriver, v.s.lingering} {
		apps.tree.walkPrefix(numKey(d.Number), func(_ string, number uint64) bool {
			if a, ok := v.s.apps.get(numKey(number)); ok {
				n += stoppingExecutors(a)
			}
			return true
		})
	}
	return n
}

func stoppingExecutors(a *model.Job) int {
	if a.State.Terminal() && a.UnconfirmedUntil > 0 {
		return a.Stopping + 1
	}
	return a.Stopping
}

// checkUnfinished verifies the index of unfinished jobs and those that it rests on, and the jobs that wait for it.
func (c *checker) checkUnfinished() {
	want := begin(c.s, c.s.index, 0)
	want.unfinished = newIndex[model.JobID]().begin()
	want.lingering, want.idleDrivers = newIndex[uint64]().begin(), newIndex[uint64]().begin()
	c.s.apps.walk(nil, func(a *model.Job) bool {
		want.trackApp(a)
		if a.Replacing {
			c.checkReplacing(a.ID, a.JobKey(), a.State == model.JobWaiting && len(a.Holds) == 0 && a.ReservedTick == 0)
		}
		return true
	})
	want.trackDrivers()
	c.s.drivers.walk(nil, func(d *model.Driver) bool {
		if d.Replacing {
			holdsNothing := d.State == model.DriverSubmitted && len(d.Holds) == 0 && d.ReservedTick == 0
			c.checkReplacing(d.ID.Owner(), d.JobKey(), holdsNothing)
		}
		return true
	})
	if !sameEntries(c.s.unfinished.tree.m, want.unfinished.now()) {
		c.bad("the index of unfinished jobs has %v, want %v",
			c.s.unfinished.tree.m.Values(), want.unfinished.now().Values())
	}
	if !sameEntries(c.s.lingering.tree.m, want.lingering.now()) {
		c.bad("the index of terminal applications with executors differs from the records")
	}
	if !sameEntries(c.s.idleDrivers.tree.m, want.idleDrivers.now()) {
		c.bad("the index of terminal drivers without processes differs from the records")
	}
}

func sameEntries[V comparable](a, b *ordered[V]) bool {
	return slices.Equal(a.Keys(), b.Keys()) && slices.Equal(a.Values(), b.Values())
}
