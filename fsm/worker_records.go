package fsm

import (
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file changes worker records, and keeps their usage, their indexes and the change list consistent.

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

// holdsOverbooked is holds with up to Offer.MaxBookedCores.
func holdsOverbooked(o model.Offer, u model.Usage) bool {
	o.Cores = o.MaxBookedCores()
	return holds(o, u)
}
