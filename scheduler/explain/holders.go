package explain

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// holding is one process's allocation on a worker.
type holding struct {
	id   string
	free model.Free // allocated amounts, as a Free so that amountOf applies
}

// holderOf names a job that holds or wants an amount.
func holderOf(j *model.Job, amount int64) api.WhyHolder {
	return api.WhyHolder{ID: string(j.ID), Name: j.Spec.Name, User: j.Spec.User, Amount: amount}
}

// holdings returns the allocations by worker, building the map on first use.
func (x *Explainer) holdings() map[model.WorkerID][]holding {
	if x.allocated != nil {
		return x.allocated
	}
	x.allocated = make(map[model.WorkerID][]holding)
	x.v.HoldingExecutors(func(e *model.Executor) bool {
		x.allocated[e.Worker] = append(x.allocated[e.Worker], holding{
			id: string(e.Job), free: model.Free{Cores: e.Cores, MemoryMiB: e.MemoryMiB, Offered: e.Resources},
		})
		return true
	})
	return x.allocated
}

// holders returns the largest users of a resource on the given workers, and the number omitted.
func (x *Explainer) holders(resource string, at []int) (list []api.WhyHolder, more int) {
	sums := make(map[string]int64)
	var offered int64
	for _, i := range at {
		w := &x.workers[i]
		offered += amountOf(w.whole(), resource)
		for _, h := range x.holdings()[w.rec.ID] {
			if n := amountOf(h.free, resource); n > 0 {
				sums[h.id] += n
			}
		}
	}
	for id, n := range sums {
		h := api.WhyHolder{ID: id, Amount: n}
		if offered > 0 {
			h.Percent = int(100 * n / offered)
		}
		list = append(list, h)
	}
	slices.SortFunc(list, func(a, b api.WhyHolder) int {
		return cmp.Or(cmp.Compare(b.Amount, a.Amount), strings.Compare(a.ID, b.ID))
	})
	if len(list) > maxNamed {
		list, more = list[:maxNamed], len(list)-maxNamed
	}
	for i := range list {
		if j, ok := x.v.Job(model.JobID(list[i].ID)); ok {
			list[i].Name, list[i].User = j.Spec.Name, j.Spec.User
		}
	}
	return list, more
}
