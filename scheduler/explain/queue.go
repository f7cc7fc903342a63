package explain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// waitQueue holds waiting applications or drivers in scheduling order.
type waitQueue struct {
	// before maps each ID to the number of schedulable entries ahead of it. Entries in backoff or
	// quarantine do not count.
	before map[string]int
	first  []api.WhyHolder // first few schedulable entries
	n      int
}

func newWaitQueue() *waitQueue { return &waitQueue{before: make(map[string]int)} }

// add appends an entry. ready is whether it is schedulable.
func (l *waitQueue) add(h api.WhyHolder, ready bool) {
	l.before[h.ID] = l.n
	if !ready {
		return
	}
	l.n++
	if len(l.first) < maxNamed {
		l.first = append(l.first, h)
	}
}

// ahead reports the entries ahead of id. kind is "application" or "driver".
func (l *waitQueue) ahead(id, kind string) []api.WhyReason {
	n := l.before[id]
	if n == 0 {
		return nil
	}
	r := api.WhyReason{Code: api.WhyAhead, Have: int64(n), Holders: l.first[:min(n, len(l.first))]}
	ids := make([]string, 0, len(r.Holders))
	for _, h := range r.Holders {
		ids = append(ids, h.ID)
	}
	more := ""
	if n > len(ids) {
		more = fmt.Sprintf(" and %d more", n-len(ids))
	}
	r.Text = fmt.Sprintf("%s ahead in the queue (%s%s)", isAre(n, kind), joinIDs(ids), more)
	return []api.WhyReason{r}
}

// waiting returns the application queue, building it on first use.
func (x *Explainer) waiting() *waitQueue {
	if x.queue != nil {
		return x.queue
	}
	x.queue = newWaitQueue()
	x.v.ActiveApps(func(a *model.App) bool {
		if x.waits(a) {
			x.apps = append(x.apps, a)
		}
		return true
	})
	if len(x.settings.Queues) > 0 {
		x.sortByQueue()
	}
	for _, a := range x.apps {
		h := api.WhyHolder{ID: string(a.ID), Name: a.Spec.Name, User: a.Spec.User}
		for _, w := range wants(a) {
			h.Amount += int64(w.wanted - w.live)
		}
		x.queue.add(h, !a.Quarantined && !x.v.AppBlocked(a.ID))
	}
	return x.queue
}

// sortByQueue sorts applications by current queue order, then by registration.
func (x *Explainer) sortByQueue() {
	used := make(map[string]int)
	for _, a := range x.apps {
		name := a.Spec.QueueName()
		if _, known := used[name]; !known {
			used[name] = x.v.Held(model.QueueAccount(name)).Cores
		}
	}
	slices.SortStableFunc(x.apps, func(a, b *model.App) int {
		qa, qb := x.settings.Queue(a.Spec.QueueName()), x.settings.Queue(b.Spec.QueueName())
		return cmp.Or(qa.Compare(used[qa.Name], qb, used[qb.Name]), cmp.Compare(a.Number, b.Number))
	})
}

// Waiting explains all waiting drivers and then all waiting applications, in scheduling order.
func (x *Explainer) Waiting() []api.Why {
	out := []api.Why{}
	x.waitingDrivers()
	for _, d := range x.drivers {
		out = append(out, x.Driver(d))
	}
	x.waiting()
	for _, a := range x.apps {
		out = append(out, x.App(a))
	}
	return out
}

// next explains a request that fits now. A dry run of the scheduler determines whether it would be
// placed or lose the capacity to other work.
func (x *Explainer) next(id string, ahead, room []api.WhyReason) []api.WhyReason {
	if x.planned == nil {
		x.plan()
	}
	if x.planned[id] {
		return room
	}
	if gang := x.reservedFor; gang != nil && string(gang.ID) != id {
		return append([]api.WhyReason{{
			Code: api.WhyWithheld, Holders: []api.WhyHolder{{ID: string(gang.ID), Name: gang.Spec.Name, User: gang.Spec.User}},
			Text: fmt.Sprintf("free capacity is reserved for %s, a gang of %s", gang.ID, count(int64(model.GangNeeds(gang)), "executor")),
		}}, ahead...)
	}
	if len(ahead) > 0 {
		return ahead
	}
	return room
}

// plan runs the scheduler without applying the result.
func (x *Explainer) plan() {
	x.planned = make(map[string]bool)
	out := scheduler.NewIndex().Pass(unquarantined{x.v}, scheduler.Changes{}, scheduler.Options{WorkerBlocked: x.opt.WorkerBlocked})
	if out.ReservedFor != "" {
		x.reservedFor, _ = x.v.ActiveApp(out.ReservedFor)
	}
	for _, p := range out.Drivers {
		x.planned[string(p.Driver)] = true
	}
	for _, p := range out.Executors {
		x.planned[string(p.App)] = true
	}
}

// unquarantined is a View that hides quarantined applications.
type unquarantined struct{ View }

// ActiveApps implements scheduler.View.
func (v unquarantined) ActiveApps(f func(a *model.App) bool) {
	v.View.ActiveApps(func(a *model.App) bool { return a.Quarantined || f(a) })
}
