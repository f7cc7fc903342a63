package fsm

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// A hold is stored in its job's record. Two derived indexes give each worker's totals: holds by
// (worker, job), and victims by worker. On every worker, used - victims + holds <= offer, except that cores
// may be overbooked up to Offer.MaxBookedCores.

func heldAmount(j *model.Job, h model.Hold) model.Amount {
	return j.Profiles[h.Profile].Amount(h.Cores)
}

func addAmount(x *indexTx[model.Amount], key []byte, n int, amount model.Amount) {
	sum, _ := x.get(key)
	sum = sum.Plus(n, amount)
	if sum.Cores == 0 {
		x.remove(key)
	} else {
		x.put(key, sum)
	}
}

func (t *tx) indexHold(j *model.Job, h model.Hold, n int) {
	addAmount(&t.holds, byWorkerKey(h.Worker, []byte(j.ID)), n, heldAmount(j, h))
}

// countVictim adds e to its worker's victims, or removes it. A STUCK victim may never exit, so nobody
// may wait for it.
func (t *tx) countVictim(e *model.Executor, n int) {
	if e.PreemptTick > 0 && e.State != model.ExecutorStuck {
		addAmount(&t.victims, []byte(e.Worker), n, e.Amount())
	}
}

// recountHolds rebuilds both indexes from the records.
func (t *tx) recountHolds() {
	t.holds, t.victims = newIndex[model.Amount]().begin(), newIndex[model.Amount]().begin()
	t.jobs.walk(nil, func(j *model.Job) bool {
		for _, h := range j.Holds {
			t.indexHold(j, h, 1)
		}
		return true
	})
	t.executors.walk(nil, func(e *model.Executor) bool { t.countVictim(e, 1); return true })
}

func (t *tx) chargeHold(j *model.Job, h model.Hold, n int) {
	t.allocate(j, n, heldAmount(j, h))
	t.indexHold(j, h, n)
	if _, ok := t.findWorker(h.Worker); ok {
		t.editWorker(h.Worker) // the scheduler must read its free capacity again
	}
}

// addHolds gives a job holds that outlast victims which are marked now. Job.Holds is replaced, never modified.
func (t *tx) addHolds(j *model.Job, holds ...model.Hold) {
	j = t.editJob(j)
	j.Holds = slices.Clip(j.Holds)
	for _, h := range holds {
		h.UntilTick = t.tick + t.holdLifetimeMs()
		t.chargeHold(j, h, 1)
		j.Holds = append(j.Holds, h)
	}
}

func (t *tx) holdLifetimeMs() int64 {
	return t.meta.settings.PreemptGraceMs + t.meta.settings.KillGraceMs + t.holdSlackMs()
}

// claimTick returns when a hold was claimed. It is approximate if a grace has been changed since.
func (t *tx) claimTick(h model.Hold) int64 {
	return min(max(h.UntilTick-t.holdLifetimeMs(), 1), t.tick)
}

// dropHolds ends the holds that drop selects. It is called for each hold, newest first.
func (t *tx) dropHolds(id model.JobID, drop func(i int, h model.Hold) bool) {
	j, _ := t.findJob(id)
	kept := j.Holds
	for i, h := range slices.Backward(j.Holds) {
		if !drop(i, h) {
			continue
		}
		if len(kept) == len(j.Holds) { // a job may have thousands, and most calls drop none
			kept = slices.Clone(kept)
		}
		kept = slices.Delete(kept, i, i+1)
		t.chargeHold(j, h, -1)
	}
	if len(kept) == 0 {
		kept = nil
	}
	if len(kept) < len(j.Holds) {
		t.editJob(j).Holds = kept
	}
}

func everyHold(int, model.Hold) bool { return true }

func (t *tx) expireHolds(id model.JobID) {
	t.dropHolds(id, func(_ int, h model.Hold) bool { return h.UntilTick < t.tick })
}

// holdFor returns the position of the hold that a placement uses, or -1.
func holdFor(holds []model.Hold, p model.Placement) int {
	return slices.IndexFunc(holds, func(h model.Hold) bool {
		return h.Worker == p.Worker && h.Profile == p.Profile && h.Cores == p.Cores
	})
}

func holdable(w *model.Worker, h model.Hold, require map[string]string) bool {
	return w.Schedulable() && w.Incarnation == h.Incarnation && model.HasLabels(w, require)
}

// holdEdits lists the records that a command has edited while holds existed. It may have duplicates.
type holdEdits struct {
	workers []model.WorkerID
	jobs    []uint64 // rows
}

// dropStaleHolds ends the holds that a command has made useless or impossible. It looks only at the records
// that this command has edited: those of the whole batch would make a batch quadratic.
func (t *tx) dropStaleHolds() {
	if t.holds.n == 0 {
		return
	}
	if !t.meta.settings.Preempts() {
		for _, id := range holdersOn(t.holds.now(), nil) {
			t.dropHolds(id, everyHold)
		}
	}
	slices.Sort(t.holdEdits.workers)
	for _, worker := range slices.Compact(t.holdEdits.workers) {
		w, known := t.findWorker(worker)
		for _, id := range holdersOn(t.holds.now(), workerPrefix(worker)) {
			j, _ := t.findJob(id)
			t.dropHolds(id, func(_ int, h model.Hold) bool {
				if h.Worker != worker {
					return false
				}
				return !known || !holdable(w, h, j.Spec.Require) || t.cannotHonorHolds(worker)
			})
		}
	}
	slices.Sort(t.holdEdits.jobs)
	for _, row := range slices.Compact(t.holdEdits.jobs) {
		if a, ok := t.jobs.get(numKey(row)); ok && len(a.Holds) > 0 {
			t.trimHolds(a)
		}
	}
	t.holdEdits = holdEdits{}
}

// trimHolds ends the holds that a writable job no longer wants or may not use.
func (t *tx) trimHolds(a *model.Job) {
	t.dropHolds(a.ID, func(_ int, h model.Hold) bool { return a.Quarantined || excluded(a, h.Worker, t.tick) })
	// Dropping a hold that is smaller than its profile need not lower the excess, hence the loop.
	for dropped := true; dropped; {
		unmet := make(map[int]int, len(a.Profiles))
		for id := range a.Profiles {
			unmet[id] = model.Unmet(a, id)
		}
		before := len(a.Holds)
		t.dropHolds(a.ID, func(_ int, h model.Hold) bool {
			unmet[h.Profile]++
			return unmet[h.Profile] <= 0
		})
		dropped = len(a.Holds) < before
	}
	if model.HoldCount(a, model.ProfileDefault) < model.GangNeeds(a) {
		t.dropHolds(a.ID, func(_ int, h model.Hold) bool { return h.Profile == model.ProfileDefault })
	}
}

type amounts = *ordered[model.Amount]

// holdersOn returns the jobs with holds whose keys have a prefix, sorted by ID.
func holdersOn(holds amounts, prefix []byte) []model.JobID {
	var ids []model.JobID
	walkPrefix(holds, prefix, func(key string, _ model.Amount) bool {
		ids = append(ids, model.JobID(key[strings.IndexByte(key, 0)+1:]))
		return true
	})
	slices.Sort(ids)
	return slices.Compact(ids)
}

// promised returns a worker's holds minus its victims.
func promised(holds, victims amounts, id model.WorkerID) model.Amount {
	leaving, _ := victims.Get(string(id))
	sum := model.Amount{}.Plus(-1, leaving)
	walkPrefix(holds, workerPrefix(id), func(_ string, held model.Amount) bool {
		sum = sum.Plus(1, held)
		return true
	})
	return sum
}

func roomOf(w *model.Worker, used model.Usage, promised model.Amount) model.Amount {
	inUse := model.Executor{Cores: used.Cores, MemoryMiB: used.MemoryMiB, Resources: used.Resources}
	return w.Offer.Amount().Plus(-1, inUse.Amount()).Plus(-1, promised)
}

// room is like Scheduling.Room. The worker must exist.
func (t *tx) room(id model.WorkerID) model.Amount {
	w, _ := t.findWorker(id)
	return roomOf(w, t.usedOn(id), promised(t.holds.now(), t.victims.now(), id))
}

// roomToOverbook is room, with the cores by which the worker may be overbooked.
func (t *tx) roomToOverbook(id model.WorkerID) model.Amount {
	w, _ := t.findWorker(id)
	room := t.room(id)
	room.Cores += t.overbookableCores(w)
	return room
}

// cannotHonorHolds reports whether a worker will lack the capacity for its holds even after its victims have exited.
// A lack of cores counts only beyond the bound on overbooking, so a claimant starts beside a STUCK victim if it has the
// memory, instead of preempting again.
func (t *tx) cannotHonorHolds(id model.WorkerID) bool { return t.roomToOverbook(id).Overdrawn() }

// withHolds returns the usage as work without a hold sees it: free capacity counts as used as far as the
// victims do not cover the holds. It sets aside the last free addresses.
func withHolds(holds, victims amounts, w *model.Worker, used model.Usage) model.Usage {
	if holds.Len() == 0 {
		return used
	}
	more := promised(holds, victims, w.ID)
	used.Cores += max(more.Cores, 0)
	used.MemoryMiB += max(more.MemoryMiB, 0)
	for name, n := range more.Resources {
		if n <= 0 {
			continue
		}
		inUse := func(a string) bool { return slices.Contains(used.Resources[name], a) }
		free := slices.DeleteFunc(slices.Clone(w.Offer.Resources[name]), inUse)
		used.Resources = used.Resources.Clone()
		if used.Resources == nil {
			used.Resources = model.Resources{}
		}
		used.Resources[name] = append(used.Resources[name], free[max(len(free)-n, 0):]...)
	}
	return used
}

// usedFor returns the usage against which a placement is checked. One on a hold may overbook the worker's cores.
func (t *tx) usedFor(w *model.Worker, hasHold bool) model.Usage {
	if hasHold {
		used := t.usedOn(w.ID)
		used.Cores -= t.overbookableCores(w)
		return used
	}
	return withHolds(t.holds.now(), t.victims.now(), w, t.usedOn(w.ID))
}

func (s *state) usedOrHeld(w *model.Worker) model.Usage {
	return withHolds(s.holds.tree.m, s.victims.tree.m, w, s.used(w.ID))
}

// firstExpiry returns the tick at which the first of the holds expires.
func firstExpiry(holds []model.Hold) int64 {
	first := holds[0].UntilTick
	for _, h := range holds {
		first = min(first, h.UntilTick)
	}
	return first
}

// graceKey returns the deadline key of a victim, which makes its application due at PreemptTick.
func graceKey(e *model.Executor) []byte {
	return binary.BigEndian.AppendUint64(deadlineKey(e.PreemptTick-1, uint64(e.ID)), rowOfID(e.Job))
}

func (t *tx) indexExecutor(e *model.Executor, by int) {
	if inGrace(e) {
		t.indexDeadline(graceKey(e), by)
	}
}

// Holders returns the jobs that have holds, sorted by ID.
func (v *Scheduling) Holders() []model.JobID { return holdersOn(v.s.holds.tree.m, nil) }

// Room returns the capacity of a worker that is free or being freed by preemption, and is not held.
func (v *Scheduling) Room(id model.WorkerID) model.Amount {
	w, ok := v.s.worker(id)
	if !ok {
		return model.Amount{}
	}
	return roomOf(w, v.s.used(id), promised(v.s.holds.tree.m, v.s.victims.tree.m, id))
}

// Usage returns what the processes on a worker use. Unlike SchedulableWorker, it leaves out holds.
func (v *Scheduling) Usage(id model.WorkerID) model.Usage { return v.s.used(id) }

// WorkerExecutors visits the unfinished processes on a worker until visit returns false.
func (v *Scheduling) WorkerExecutors(id model.WorkerID, visit func(*model.Executor) bool) {
	v.s.walkWorker(id, visit)
}

// checkHolds verifies the holds, the victims and their indexes.
func (c *checker) checkHolds() {
	want := begin(c.s, c.s.index, 0)
	want.recountHolds()
	if !sameAmounts(c.s.holds.tree.m, want.holds.now()) || !sameAmounts(c.s.victims.tree.m, want.victims.now()) {
		c.bad("the index of holds or of victims differs from the records")
	}
	for _, id := range holdersOn(want.holds.now(), nil) {
		j, ok := c.s.job(id)
		if !ok {
			c.bad("%s: has holds, but its number or kind does not match its ID", id)
			continue
		}
		for _, h := range j.Holds {
			switch w, ok := c.s.worker(h.Worker); {
			case !c.s.meta.settings.Preempts(), !ok, !holdable(w, h, j.Spec.Require), want.cannotHonorHolds(w.ID):
				c.bad("%s: hold %+v is disabled, or its worker cannot honor it", id, h)
			case model.Unmet(j, h.Profile) < 0:
				c.bad("%s: hold %+v exceeds its demand", id, h)
			}
		}
	}
	c.s.executors.walk(nil, func(e *model.Executor) bool {
		leaving := e.Leaving || model.IsDriver(e.Job)
		stopping := leaving && !e.State.Live()
		if e.PreemptTick != 0 && !stopping {
			c.bad("process %s: is preempted, but is not leaving", e.Ref())
		}
		return true
	})
}

func sameAmounts(a, b amounts) bool {
	return slices.Equal(a.Keys(), b.Keys()) && slices.EqualFunc(a.Values(), b.Values(), model.Amount.Equal)
}
