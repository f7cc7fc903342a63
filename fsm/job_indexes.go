package fsm

import (
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file has the indexes that follow from the state of a job. Unlike the deadline index, they are up to date
// within a batch. indexJob is the only function that adds to them.

// jobIndexes maps keys to rows, unless its comment says otherwise.
type jobIndexes struct {
	// queued has the drivers that wait for a worker, by jobKey.
	queued index[struct{}]
	// unfinished has the IDs of the jobs that are active or may still have a process. Its keys are (model.JobKey,
	// stage, job), so that no exit has to visit the thousands of jobs that may share a name. It leaves out user
	// servers and the applications of drivers.
	unfinished index[model.JobID]
	// activeChildren and stoppingChildren have the applications of drivers, by childKey: the active ones, and those
	// in stageStopping.
	activeChildren, stoppingChildren index[uint64]
	// ended has the terminated jobs by endedKey, and evictable has those of them that are in stageFinished.
	ended, evictable [classes]index[uint64]
}

// jobIndexesTx changes jobIndexes within one batch.
type jobIndexesTx struct {
	queued                           indexTx[struct{}]
	unfinished                       indexTx[model.JobID]
	activeChildren, stoppingChildren indexTx[uint64]
	ended, evictable                 [classes]indexTx[uint64]
}

func newJobIndexes() jobIndexes {
	x := jobIndexes{
		queued: newIndex[struct{}](), unfinished: newIndex[model.JobID](),
		activeChildren: newIndex[uint64](), stoppingChildren: newIndex[uint64](),
	}
	for c := range classes {
		x.ended[c], x.evictable[c] = newIndex[uint64](), newIndex[uint64]()
	}
	return x
}

func (x jobIndexes) beginJobIndexes() jobIndexesTx {
	t := jobIndexesTx{
		queued: x.queued.begin(), unfinished: x.unfinished.begin(),
		activeChildren: x.activeChildren.begin(), stoppingChildren: x.stoppingChildren.begin(),
	}
	for c := range classes {
		t.ended[c], t.evictable[c] = x.ended[c].begin(), x.evictable[c].begin()
	}
	return t
}

func (t *jobIndexesTx) commitJobIndexes() jobIndexes {
	x := jobIndexes{
		queued: t.queued.commit(), unfinished: t.unfinished.commit(),
		activeChildren: t.activeChildren.commit(), stoppingChildren: t.stoppingChildren.commit(),
	}
	for c := range classes {
		x.ended[c], x.evictable[c] = t.ended[c].commit(), t.evictable[c].commit()
	}
	return x
}

func endedKey(j *model.Job) []byte { return append(numKey(uint64(j.EndedTick)), jobKey(j)...) }

// childKey is the key of an application of a driver. It begins with the jobKey of that driver.
func childKey(a *model.Job) []byte { return append(rowKey(a.Spec.Driver), jobKey(a)...) }

// stage says how far a job is from being finished.
type stage byte

const (
	stageFinished  stage = iota // terminal, and no process can still run; only then may the record be evicted
	stageActive                 // and in neither of the next two stages
	stageReplacing              // waits for the jobs in stageStopping
	stageStopping               // terminal or being killed, and a process may still run
)

// stageOf counts the executors of a driver's applications as processes of the driver.
func (t *tx) stageOf(j *model.Job) stage {
	switch {
	case j.Replacing:
		return stageReplacing
	case !j.Stopped():
		return stageActive
	case j.Unfinished():
		return stageStopping
	case j.IsDriver() && len(firstValues(t.stoppingChildren.now(), jobKey(j), 1)) > 0:
		return stageStopping
	}
	return stageFinished
}

func unfinishedPrefix(key model.JobKey) []byte { return append(namedJobKey(key), 0) }

func stagePrefix(key model.JobKey, s stage) []byte { return append(unfinishedPrefix(key), byte(s)) }

// indexJob makes jobIndexes agree with the state and the stage of a job. It is idempotent.
func (t *tx) indexJob(j *model.Job) {
	row, now := rowOf(j), t.stageOf(j)
	if j.IsDriver() {
		t.queued.setIf(j.Queued(), jobKey(j), struct{}{})
	}
	if j.Spec.Driver != "" {
		t.activeChildren.setIf(!j.State.Terminal(), childKey(j), row)
		t.stoppingChildren.setIf(now == stageStopping, childKey(j), row)
	} else if !j.IsUserServer() {
		t.indexStage(j, now)
	}
	if j.State.Terminal() {
		t.ended[classOf(j)].setIf(true, endedKey(j), row)
		t.evictable[classOf(j)].setIf(now == stageFinished, endedKey(j), row)
	}
}

func (t *tx) indexStage(j *model.Job, now stage) {
	key := stagePrefix(j.JobKey(), now)
	at := len(key) - 1
	key = append(key, jobKey(j)...)
	for s := stageActive; s <= stageStopping; s++ {
		key[at] = byte(s)
		t.unfinished.setIf(s == now, key, j.ID)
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

// StoppingProcesses counts the processes of a job that were told to stop and may still run. For a driver, it
// includes the executors of its applications. Processes whose exit is unconfirmed count as one. A terminal job has
// none exactly if it is no longer unfinished.
func (v *View) StoppingProcesses(id model.JobID) int {
	j, ok := v.s.job(id)
	if !ok {
		return 0
	}
	n := j.Stopping
	if j.State.Terminal() && j.UnconfirmedUntil > 0 {
		n++
	}
	for _, children := range []index[uint64]{v.s.activeChildren, v.s.stoppingChildren} {
		for _, row := range firstValues(children.tree.m, jobKey(j), noLimit) {
			if a, ok := v.s.jobs.get(numKey(row)); ok {
				n += v.StoppingProcesses(a.ID)
			}
		}
	}
	return n
}

// checkJobIndexes verifies jobIndexes against a full scan. The scan visits applications before their drivers.
func (c *checker) checkJobIndexes() {
	want := begin(c.s, c.s.index, 0)
	want.jobIndexesTx = newJobIndexes().beginJobIndexes()
	c.s.jobs.walk(nil, func(j *model.Job) bool { want.indexJob(j); return true })
	check := func(name string, same bool) {
		if !same {
			c.bad("the index of %s differs from the records", name)
		}
	}
	check("queued drivers", sameEntries(c.s.queued, &want.queued))
	check("unfinished jobs", sameEntries(c.s.unfinished, &want.unfinished))
	check("the active applications of drivers", sameEntries(c.s.activeChildren, &want.activeChildren))
	check("the stopping applications of drivers", sameEntries(c.s.stoppingChildren, &want.stoppingChildren))
	for class := range classes {
		check("ended jobs", sameEntries(c.s.ended[class], &want.ended[class]))
		check("evictable jobs", sameEntries(c.s.evictable[class], &want.evictable[class]))
		if n, limit := c.s.evictable[class].n, class.retention().records; n > limit {
			c.bad("%d ended jobs without processes, the limit is %d", n, limit)
		}
	}
}

func sameEntries[V comparable](got index[V], want *indexTx[V]) bool {
	a, b := got.tree.m, want.now()
	return got.n == want.n && slices.Equal(a.Keys(), b.Keys()) && slices.Equal(a.Values(), b.Values())
}
