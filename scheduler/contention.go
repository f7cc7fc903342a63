package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// Ignored lists the resources that do not count in a share. Cores always count. The zero value ignores nothing.
type Ignored struct {
	Memory bool
	Named  []string
}

// Strip returns a without the ignored resources.
func (ig Ignored) Strip(a model.Amount) model.Amount {
	if ig.Memory {
		a.MemoryMiB = 0
	}
	for _, name := range ig.Named {
		if a.Resources[name] != 0 {
			a.Resources = maps.Clone(a.Resources)
			delete(a.Resources, name)
		}
	}
	return a
}

// Uncontested lists the resources for which no two queues compete, and those for which no two users do.
type Uncontested struct{ Queues, Users Ignored }

// FindUncontested returns the resources that no rival can take from another: on every worker, all running and
// waiting work would run out of cores first, or only one rival's work would use them up. It takes
// O(jobs + the cluster's cores) for each resource, plus O(workers) for each size that fits on
// few of them.
//
// The result depends on what work asks for, and not on what it holds. A preemption therefore never changes it,
// which the termination argument of ADR 0026 needs.
func FindUncontested(v View) Uncontested {
	requests, settings := requestsOf(v), v.Settings()
	var offers []model.Amount
	v.SchedulableWorkers(func(w *model.Worker, _ model.Usage) bool {
		offers = append(offers, w.Offer.Amount())
		return true
	})
	among := func(rival func(model.Tenant) model.Tenant) (ig Ignored) {
		ig.Memory = !contested(requests, offers, rival, func(a model.Amount) int64 { return a.MemoryMiB })
		for _, name := range slices.Sorted(maps.Keys(v.Offered().Resources)) {
			if !contested(requests, offers, rival, func(a model.Amount) int64 { return int64(a.Resources[name]) }) {
				ig.Named = append(ig.Named, name)
			}
		}
		return ig
	}
	out := Uncontested{
		Queues: among(func(t model.Tenant) model.Tenant { return model.Tenant{Queue: t.Queue} }),
		Users:  among(func(t model.Tenant) model.Tenant { return t }),
	}
	for _, a := range requests {
		if settings.Queue(a.tenant.Queue).Limit().MemoryMiB > 0 {
			out.Users.Memory = false // the queue's users compete for its limit
		}
	}
	return out
}

// request is the number of processes of one size that a tenant runs or waits for.
type request struct {
	tenant model.Tenant
	size   model.Amount // with one core if they are unset
	count  int
}

func requestsOf(v View) (requests []request) {
	type key struct {
		tenant model.Tenant
		size   processSize
	}
	positions := make(map[key]int)
	add := func(t model.Tenant, p model.Profile, count int) {
		k := key{t, sizeOf(p, nil)}
		at, known := positions[k]
		if !known {
			at = len(requests)
			positions[k] = at
			requests = append(requests, request{tenant: t, size: p.Amount(max(p.Cores, 1))})
		}
		requests[at].count += count
	}
	addJob := func(j *model.Job) bool {
		for _, id := range slices.Sorted(maps.Keys(j.Profiles)) {
			add(j.Tenant(), j.Profiles[id], processesOf(j, id))
		}
		return true
	}
	v.ActiveApps(addJob)
	v.WaitingDrivers(addJob)
	v.HoldingDrivers(addJob)
	return requests
}

// processesOf returns how many processes of a profile run or are wanted. Unlike model.Wanted, it does not
// drop while a victim stops.
func processesOf(a *model.Job, profile int) int {
	target := a.Targets[profile]
	switch {
	case a.ContextStopped:
		target = 0
	case target == model.TargetUnlimited:
		target = model.MaxExecutors
	}
	if a.Batch != nil {
		target = min(target, a.Spec.Completions-a.Completed-a.Batch.Failed)
	}
	return max(target, a.Live[profile], model.Wanted(a, profile))
}

// contested reports whether different rivals could together need more of a resource than some worker has.
// It fills each worker's cores with the processes that need the most per core. That is the fractional
// knapsack, so it may overestimate the need, but never underestimates it.
func contested(
	requests []request, offers []model.Amount, rival func(model.Tenant) model.Tenant, of func(model.Amount) int64,
) bool {
	needsNone := func(a request) bool { return a.count == 0 || of(a.size) == 0 }
	requests = slices.DeleteFunc(slices.Clone(requests), needsNone)
	if !slices.ContainsFunc(requests, func(a request) bool { return rival(a.tenant) != rival(requests[0].tenant) }) {
		return false
	}
	slices.SortStableFunc(requests, func(a, b request) int {
		return cmp.Compare(of(b.size)*int64(a.size.Cores), of(a.size)*int64(b.size.Cores))
	})
	taken := make(map[model.Tenant]int64)
	for _, offer := range offers {
		clear(taken)
		capacity, cores, sum := of(offer), int64(offer.Cores), int64(0)
		for i := 0; i < len(requests) && cores > 0 && capacity > 0; i++ {
			a := &requests[i]
			count := min(a.count, timesIn(offer, a.size))
			if count == 0 {
				continue
			}
			each, eachCores, who := of(a.size), int64(a.size.Cores), rival(a.tenant)
			amount := min(int64(count)*each, capacity-taken[who], (cores*each+eachCores-1)/eachCores)
			taken[who] += amount
			sum += amount
			cores -= amount * eachCores / each
		}
		if sum > capacity {
			return true
		}
	}
	return false
}

// timesIn returns how many processes of a size fit on an idle worker.
func timesIn(offer, size model.Amount) int {
	n := offer.Cores / size.Cores
	if size.MemoryMiB > 0 {
		n = int(min(int64(n), offer.MemoryMiB/size.MemoryMiB))
	}
	for name, each := range size.Resources {
		n = min(n, offer.Resources[name]/each)
	}
	return n
}
