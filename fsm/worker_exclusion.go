package fsm

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// excludeWorker stores the leader's decision. The policy is in masterd/outlier.
func (t *tx) excludeWorker(c *replogv1.Command, p *replogv1.ExcludeWorker) Result {
	x := codec.WorkerExclusionFromProto(p.GetExclusion())
	w, ok := t.findWorker(model.WorkerID(p.GetId()))
	if !ok {
		return reject(model.RejectUnknownWorker, "worker %q is not registered", p.GetId())
	}
	list, wasAside := slices.Clone(w.Exclusions), w.SetAside()
	i := slices.IndexFunc(list, func(y model.WorkerExclusion) bool { return y.ExclusionScope == x.ExclusionScope })
	switch {
	case p.GetLift() && i < 0, !p.GetLift() && i >= 0 && list[i] == x:
		return Result{Repeated: true}
	case p.GetLift():
		list = slices.Concat(list[:i], list[i+1:])
	case i >= 0:
		list[i] = x
	case len(list) > model.MaxWorkerExclusions: // one more is for all users
		return reject(model.RejectTooMany, "worker %s already has %d exclusions", w.ID, len(list))
	default:
		list = append(list, x)
	}
	w = t.editWorker(w.ID)
	w.Exclusions = list
	if w.SetAside() && !wasAside {
		t.auditLine(c, "set worker aside", string(w.ID))
	}
	return Result{}
}

func exclusionsKey(id model.WorkerID) []byte { return append([]byte{dueExclusions}, id...) }

// ExcludingWorkers visits the workers that have exclusions, in ID order, until visit returns false.
func (v *Scheduling) ExcludingWorkers(visit func(*model.Worker) bool) {
	v.s.deadlines.tree.walkPrefix([]byte{dueExclusions}, func(key string, _ struct{}) bool {
		w, ok := v.s.worker(model.WorkerID(key[1:]))
		return !ok || visit(w)
	})
}

// HasWorkerExclusions reports whether any worker has an exclusion.
func (v *Scheduling) HasWorkerExclusions() bool {
	for range v.ExcludingWorkers {
		return true
	}
	return false
}

// Excluded returns the workers that the job must not use for now. Work with the same exclusions
// gets the same set, which must not be modified.
func (v *Scheduling) Excluded(a *model.Job) map[model.WorkerID]bool {
	var own []byte
	for _, x := range a.Excluded {
		if v.tick < x.UntilTick {
			own = append(append(own, x.Worker...), 0)
		}
	}
	key := barredKey{own: string(own), user: a.Tenant().User, ofUser: true}
	if len(v.barredSet(barredKey{user: key.user, ofUser: true}, nil)) == 0 || !v.appCanSpare(key, a) {
		key = barredKey{own: key.own}
	}
	return v.barredSet(key, a)
}

// barredKey names a set of excluded workers.
type barredKey struct {
	own    string // lists an application's own exclusions
	ofUser bool   // the set includes the workers that exclude user
	user   string
}

// barredSet builds a set once, because thousands of waiting jobs may share it. a is the source of key.own.
func (v *Scheduling) barredSet(key barredKey, a *model.Job) map[model.WorkerID]bool {
	set, known := v.barred[key]
	if known || key == (barredKey{}) {
		return set
	}
	switch {
	case key.own == "":
		set = v.barring(key.user)
	case key.ofUser:
		set = maps.Clone(v.barredSet(barredKey{user: key.user, ofUser: true}, nil))
		maps.Copy(set, a.ExcludedAt(v.tick))
	default:
		set = a.ExcludedAt(v.tick)
	}
	if v.barred == nil {
		v.barred = make(map[barredKey]map[model.WorkerID]bool)
	}
	v.barred[key] = set
	return set
}

// appCanSpare reports whether every profile of an application could run without a set of workers.
func (v *Scheduling) appCanSpare(key barredKey, a *model.Job) bool {
	for id, p := range a.Profiles {
		need := 1
		if id == model.ProfileDefault {
			need = max(1, a.Spec.MinExecutors)
		}
		if !v.canSpare(key, v.barredSet(key, a), need, p.Smallest(), a.Spec.Require) {
			return false
		}
	}
	return true
}

// spareKey is what the result of canSpare depends on.
type spareKey struct {
	barredKey
	need, cores int
	memoryMiB   int64
	rest        string
}

// canSpare is FitsExcept with a cache. key names set.
func (v *Scheduling) canSpare(
	key barredKey, set map[model.WorkerID]bool, need int, p model.Profile, require map[string]string,
) bool {
	if v.tooLarge(p) {
		return false
	}
	request := spareKey{barredKey: key, need: need, cores: p.Cores, memoryMiB: p.MemoryMiB}
	if len(p.Resources)+len(require) > 0 {
		request.rest = fmt.Sprintf("%v%q", p.Resources, require)
	}
	fits, known := v.spares[request]
	if known {
		return fits
	}
	if v.spares == nil {
		v.spares = make(map[spareKey]bool)
	}
	v.spares[request] = v.FitsExcept(need, p, require, set)
	return v.spares[request]
}

// tooLarge reports whether no worker has the cores or the memory for p. It spares a backlog of different
// sizes one visit of all workers for each.
func (v *Scheduling) tooLarge(p model.Profile) bool {
	if v.largest == nil {
		v.largest = &model.Amount{}
		for w := range (&View{s: v.s}).Workers {
			v.largest.Cores = max(v.largest.Cores, w.Offer.Cores)
			v.largest.MemoryMiB = max(v.largest.MemoryMiB, w.Offer.MemoryMiB)
		}
	}
	return p.Cores > v.largest.Cores || p.MemoryMiB > v.largest.MemoryMiB
}

// barring returns the schedulable workers that exclude a user, or nil.
func (v *Scheduling) barring(user string) (set map[model.WorkerID]bool) {
	for w := range v.ExcludingWorkers {
		barsUser := func(x model.WorkerExclusion) bool { return x.Bars(user) }
		if w.Schedulable() && slices.ContainsFunc(w.Exclusions, barsUser) {
			if set == nil {
				set = make(map[model.WorkerID]bool)
			}
			set[w.ID] = true
		}
	}
	return set
}

// FitsExcept reports whether the workers that are not in skip could run need processes when idle.
func (v *Scheduling) FitsExcept(
	need int, p model.Profile, require map[string]string, skip map[model.WorkerID]bool,
) bool {
	return hasRoom((&View{s: v.s}).Workers, need, p, require, skip, noUsage)
}
