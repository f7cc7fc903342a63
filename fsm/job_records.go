package fsm

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// The helpers in this file modify worker, application and executor records while keeping usage,
// indexes and the change list consistent.

func (t *tx) changed(c Change) {
	c.Index = t.index
	t.changes = append(t.changes, c)
}

// expect preallocates the change list.
func (t *tx) expect(changes int) { t.changes = slices.Grow(t.changes, changes) }

// changedOnce records a change to a singleton record, at most once per batch.
func (t *tx) changedOnce(kind ChangeKind) {
	if !slices.ContainsFunc(t.changes, func(c Change) bool { return c.Kind == kind }) {
		t.changed(Change{Kind: kind})
	}
}

func (t *tx) findApp(id model.JobID) (*model.Job, bool) {
	n, err := id.Number()
	if err != nil {
		return nil, false
	}
	a, ok := t.apps.get(numKey(n))
	if !ok || a.ID != id {
		return nil, false
	}
	return a, true
}

// editApp returns a writable application record. The application must exist.
func (t *tx) editApp(number uint64) *model.Job {
	if t.holds.n > 0 {
		t.holdEdits.apps = append(t.holdEdits.apps, number)
	}
	t.edited.apps = append(t.edited.apps, number)
	return t.writableApp(number)
}

// writableApp is editApp for a change that affects no hold. The caller must update the charges.
func (t *tx) writableApp(number uint64) *model.Job {
	a, first := t.apps.edit(numKey(number))
	if first {
		t.changed(Change{Kind: ChangeJob, Job: a.ID})
	}
	a.ChangeIndex = t.index
	return a
}

func (t *tx) findWorker(id model.WorkerID) (*model.Worker, bool) { return t.workers.get([]byte(id)) }

func (t *tx) addWorker(w *model.Worker) {
	t.workers.insert([]byte(w.ID), w)
	t.hash.add(t.hasher.offer(w))
	t.changed(Change{Kind: ChangeWorker, Worker: w.ID})
}

// setOffer replaces a worker's offer and updates the state hash.
func (t *tx) setOffer(w *model.Worker, offer model.Offer) {
	t.hash.sub(t.hasher.offer(w))
	w.Offer = offer
	t.hash.add(t.hasher.offer(w))
}

// editWorker returns a writable worker record. The worker must exist.
func (t *tx) editWorker(id model.WorkerID) *model.Worker {
	w, first := t.workers.edit([]byte(id))
	if first {
		t.changed(Change{Kind: ChangeWorker, Worker: id})
	}
	if t.holds.n > 0 {
		t.holdEdits.workers = append(t.holdEdits.workers, id)
	}
	w.ChangeIndex = t.index
	return w
}

// setWorkerState changes a worker's state and evicts the oldest DEAD or LEFT workers beyond the
// limit.
func (t *tx) setWorkerState(w *model.Worker, state model.WorkerState, reason string) {
	if w.State.Gone() {
		t.gone.remove(goneKey(w))
	}
	w.State, w.StateReason = state, model.TrimReason(reason)
	w.StateWall, w.StateTick = t.wall, t.tick
	if !state.Gone() {
		return
	}
	t.gone.put(goneKey(w), string(w.ID))
	for t.gone.n > model.MaxGoneWorkers {
		key, id, ok := t.gone.first()
		if !ok {
			return
		}
		t.gone.remove(key)
		if old, found := t.findWorker(model.WorkerID(id)); found {
			t.hash.sub(t.hasher.offer(old))
			t.workers.remove([]byte(id))
		}
		t.changed(Change{Kind: ChangeWorker, Worker: model.WorkerID(id)})
	}
}

func (t *tx) usedOn(id model.WorkerID) model.Usage {
	if u, ok := t.usage.get([]byte(id)); ok {
		return *u
	}
	return model.Usage{}
}

// editUsage returns the worker's writable usage.
func (t *tx) editUsage(id model.WorkerID) *model.Usage {
	if u, ok := t.ownUsage[id]; ok {
		return u
	}
	own := t.usedOn(id).Clone()
	if t.ownUsage == nil {
		t.ownUsage = make(map[model.WorkerID]*model.Usage)
	}
	t.ownUsage[id] = &own
	t.usage.put([]byte(id), &own)
	return &own
}

// charge adds an executor's resources to u.
func charge(u *model.Usage, e *model.Executor) {
	u.Executors++
	u.Cores += e.Cores
	u.MemoryMiB += e.MemoryMiB
	for name, addrs := range e.Resources {
		if u.Resources == nil {
			u.Resources = model.Resources{}
		}
		u.Resources[name] = append(u.Resources[name], addrs...)
	}
}

// release subtracts an executor's resources from its worker's usage and clears Overcommitted once
// the rest fits.
func (t *tx) release(e *model.Executor) {
	u := t.editUsage(e.Worker)
	u.Executors--
	u.Cores -= e.Cores
	u.MemoryMiB -= e.MemoryMiB
	for name, addrs := range e.Resources {
		left := slices.DeleteFunc(u.Resources[name], func(a string) bool { return slices.Contains(addrs, a) })
		if len(left) == 0 {
			delete(u.Resources, name)
		} else {
			u.Resources[name] = left
		}
	}
	if w, ok := t.findWorker(e.Worker); ok && w.Overcommitted && holds(w.Offer, *u) {
		t.editWorker(e.Worker).Overcommitted = false
	}
	if u.Executors == 0 {
		delete(t.ownUsage, e.Worker)
		t.usage.remove([]byte(e.Worker))
		t.updateDrainState(e.Worker)
	}
}

// holds reports whether an offer covers a usage.
func holds(o model.Offer, u model.Usage) bool {
	if u.Cores > o.Cores || u.MemoryMiB > o.MemoryMiB {
		return false
	}
	for name, addrs := range u.Resources {
		offered := make(map[string]bool, len(o.Resources[name]))
		for _, a := range o.Resources[name] {
			offered[a] = true
		}
		for _, a := range addrs {
			if !offered[a] {
				return false
			}
		}
	}
	return true
}

// executorMoved updates a's counts after its writable executor e has left the state before.
func (t *tx) executorMoved(a *model.Job, e *model.Executor, before model.ExecutorState) {
	if live := e.State.Live(); live != before.Live() {
		by := -1
		if live {
			by = 1
		}
		a = t.editApp(a.Number)
		t.countLive(a, e.Profile, by)
		a.Stopping -= by
		if a.Gang() != nil { // a job's executor never becomes live again
			t.abortGang(a, e)
		}
	} else if e.State == model.ExecutorStuck && a.Gang() != nil {
		t.abortedGangs = append(t.abortedGangs, a.ID)
	}
	switch e.State { //nolint:exhaustive // other states do not affect Leaving
	case model.ExecutorDecommissioning:
		t.leave(e)
	case model.ExecutorRunning:
		t.stay(e)
	}
}

func (t *tx) countLive(a *model.Job, profile, by int) {
	a.Live[profile] += by
	if a.Live[profile] == 0 {
		delete(a.Live, profile)
	}
}

// executorEnded moves e to the history of its writable application and applies the failure policy.
// before is e's last non-terminal state.
func (t *tx) executorEnded(app *model.Job, e *model.Executor, before model.ExecutorState) {
	if before.Live() {
		t.countLive(app, e.Profile, -1)
	} else {
		app.Stopping--
	}
	app.CoresGranted -= e.Cores
	app.MemoryGrantedMiB -= e.MemoryMiB
	if app.Gang() != nil && app.CoresGranted == 0 {
		t.gangPorts.remove(gangPortKey(app))
	}
	t.countWaitingApp(app, 1)
	if e.Leaving {
		app.CoresLeaving -= e.Cores
	} else {
		t.allocate(app.Tenant(), -1, e.Amount())
	}
	e.Secret = "" // revoke the credential
	app.Footprint.AddProcess(e)
	t.processTerminated(TerminatedExecutor, app.ID, app.Spec.Driver, e)
	app.Finished = append(app.Finished, e)
	t.hash.add(t.hasher.finished(e))
	if app.State.Terminal() {
		t.trimFinished(app, model.MaxFinishedExecutorsEnded)
		t.recordApp(app)
		t.idleEnded(app)
		return
	}
	t.trimFinished(app, model.MaxFinishedExecutors)
	if !app.ContextStopped {
		t.handleExit(app, e, before)
		t.noteServiceExit(app, e)
	}
}

// trimFinished evicts the oldest terminated executors beyond limit and counts them by cause. Those of
// a job's failed indexes go last, because users look for their logs. So does a gang's culprit.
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

func (t *tx) addApp(a *model.Job) {
	t.apps.fix(t.apps.insert(numKey(a.Number), a), t.hasher.spec(a))
	t.edited.apps = append(t.edited.apps, a.Number)
	t.linkApp(a)
	t.trackApp(a)
	t.indexDriverApp(a.Spec.MergedInto(), a.ID)
	t.countWaitingApp(a, 1)
	if inSparkIndex(a) {
		t.spark.put(sparkKey(a.Principal, a.Credential, a.Spec.Spark), a.Number)
	}
	t.changed(Change{Kind: ChangeJob, Job: a.ID})
}

// endApp terminates an active application and moves its executors to KILLING.
func (t *tx) endApp(a *model.Job, state model.JobState, exitCode int, reason string) {
	app := t.editApp(a.Number)
	t.releaseApp(app, "application terminated")
	t.countWaitingApp(app, -1)
	app.State, app.ExitCode, app.Reason = state, exitCode, model.TrimReason(reason)
	app.ContextStopped, app.EndedWall, app.EndedTick = false, t.wall, t.tick
	app.Replacing = false
	t.appTerminated(app)
	t.ended.put(endedKey(app), app.Number)
	t.unlinkApp(app)
	t.trimFinished(app, model.MaxFinishedExecutorsEnded)
	t.recordApp(app)
	t.endAppRun(app)
	t.idleEnded(app)
}

// releaseApp kills the executors of a writable application that will get no others.
func (t *tx) releaseApp(a *model.Job, reason string) {
	if inSparkIndex(a) {
		t.spark.remove(sparkKey(a.Principal, a.Credential, a.Spec.Spark))
	}
	t.dropHolds(a.ID, everyHold)
	a.Quarantined, a.Excluded, a.BackoffUntil, a.Backoff = false, nil, 0, 0
	for _, e := range t.executors.collect(numKey(a.Number)) {
		t.killProcess(e.Ref(), reason)
	}
}

// idleEnded makes a writable, terminated application eligible for eviction once all its executors have
// exited.
func (t *tx) idleEnded(a *model.Job) {
	if a.UnconfirmedUntil < t.tick {
		a.UnconfirmedUntil = 0
	}
	t.trackApp(a)
	if a.Unfinished() {
		return
	}
	t.startReplacement(a.JobKey())
	if d, ok := t.findDriver(a.Spec.Driver); ok && d.State.Terminal() {
		t.idleEndedDriver(t.editDriver(d.Number))
	}
	t.idle.put(endedKey(a), a.Number)
	// Views need only the profiles of the executors that they show.
	keep := map[int]bool{model.ProfileDefault: true}
	for _, e := range a.Finished {
		keep[e.Profile] = true
	}
	keepProfiles(a, keep)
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
