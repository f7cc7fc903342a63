package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// maxFitChecks bounds the pairs of a request and a worker that demandByQueue compares, because users can make up any
// number of sizes and labels. Each later request counts as one process.
const maxFitChecks = 1 << 19

// requestKey identifies the processes of one shape that a tenant runs or waits for.
type requestKey struct {
	tenant model.Tenant
	size   processSize // with 0 cores if they are unset
	gang   int
}

func (k requestKey) compare(o requestKey) int {
	return cmp.Or(
		cmp.Compare(k.size.require, o.size.require), cmp.Compare(k.size.resources, o.size.resources),
		cmp.Compare(k.size.cores, o.size.cores), cmp.Compare(k.size.memoryMiB, o.size.memoryMiB),
		cmp.Compare(k.tenant.Queue, o.tenant.Queue), cmp.Compare(k.tenant.User, o.tenant.User),
		cmp.Compare(k.gang, o.gang),
	)
}

// request is the total of the processes with one requestKey.
type request struct {
	profile          model.Profile
	require          map[string]string
	processes, cores int
}

// demandByQueue returns the users of each queue, with what their running and waiting jobs ask for. Processes count
// only as far as they would fit on the empty cluster, and within their user's limit.
func demandByQueue(v View) map[string][]*party {
	settings, offered := v.Settings(), v.Offered()
	var workers []*model.Worker
	v.SchedulableWorkers(func(w *model.Worker, _ model.Usage) bool {
		workers = append(workers, w)
		return true
	})
	requests, checks := requestsOf(v, workers), 0
	byTenant, spaces := make(map[model.Tenant]*party), make(map[processSize]*space)
	for _, key := range slices.SortedFunc(maps.Keys(requests), requestKey.compare) {
		req := requests[key]
		if byTenant[key.tenant] == nil {
			byTenant[key.tenant] = &party{name: key.tenant.User, weight: 1}
		}
		user, minCores := byTenant[key.tenant], max(req.profile.Cores, 1)
		fit := &space{processes: 1, cores: minCores}
		if checks < maxFitChecks {
			fit = cmp.Or(spaces[key.size], &space{})
			checks += fit.extend(req, workers)
			spaces[key.size] = fit
		}
		if fit.processes < min(key.gang, req.processes) {
			continue
		}
		wanted := model.Amount{Cores: min(req.cores, fit.cores)}
		wanted = wanted.Plus(min(req.processes, fit.processes), req.profile.Amount(0))
		for _, r := range resourcesOf(wanted) {
			r.set(&user.demand, min(r.of(user.demand)+r.of(wanted), r.of(offered)))
		}
	}
	users := make(map[string][]*party)
	for tenant, user := range byTenant {
		// The user's other queues do not count, because no level may depend on a lower priority.
		user.demand = withinLimit(user.demand, settings.UserLimit(tenant.User))
		users[tenant.Queue] = append(users[tenant.Queue], user)
	}
	return users
}

func requestsOf(v View, workers []*model.Worker) map[requestKey]*request {
	settings, requests, mostCores := v.Settings(), make(map[requestKey]*request), 0
	for _, w := range workers {
		mostCores = max(mostCores, w.Offer.Cores)
	}
	add := func(j *model.Job, p model.Profile, processes int) {
		p, parts := demandUnit(p)
		processes *= parts
		if p.Cores == 0 { // such an executor takes a whole worker
			processes = min(processes, len(workers))
		}
		cores := processes * cmp.Or(p.Cores, mostCores)
		if limit := model.CoresLimit(j, settings); limit > 0 && cores > limit {
			cores, processes = limit, min(processes, limit/max(p.Cores, 1))
		}
		key := requestKey{j.Tenant(), sizeOf(p, j.Spec.Require), j.Spec.MinExecutors}
		key.size.cores = p.Cores
		if requests[key] == nil {
			requests[key] = &request{profile: p, require: j.Spec.Require}
		}
		requests[key].processes += processes
		requests[key].cores += cores
	}
	hasApp := make(map[model.JobID]bool)
	v.ActiveApps(func(app *model.Job) bool {
		hasApp[app.Spec.Driver] = true
		for id, p := range app.Profiles {
			add(app, p, targetOf(app, id))
		}
		return true
	})
	addDriver := func(d *model.Job) bool {
		add(d, d.Spec.Profile, targetOf(d, model.ProfileDefault))
		if NeedsAdmission(&settings, d) && !hasApp[d.ID] { // it will ask for at least this
			add(d, model.Profile{Cores: 1, MemoryMiB: firstCore(d).MemoryMiB}, targetOf(d, model.ProfileDefault))
		}
		return true
	}
	v.WaitingDrivers(addDriver)
	v.HoldingDrivers(addDriver)
	return requests
}

// demandUnit returns the fixed size in which a profile's demand is counted, and how many of those make one executor.
// An elastic executor of 4 cores counts as four of 1 core, because it can use any core that is left on a worker.
func demandUnit(p model.Profile) (unit model.Profile, parts int) {
	if !p.Elastic() || p.FixedHeap {
		return p.WithCores(p.Cores), 1
	}
	parts = p.Cores / p.MinCores
	return model.Profile{Cores: p.MinCores, MemoryMiB: p.MemoryMiB / int64(parts)}, parts
}

// targetOf returns how many processes of a profile a job wants to run. Unlike model.Wanted, it does not drop while a
// victim stops.
func targetOf(j *model.Job, profile int) int {
	target := j.Targets[profile]
	switch {
	case j.ContextStopped, j.Replacing, j.Quarantined:
		return 0
	case j.IsDriver():
		return 1
	case target == model.TargetUnlimited:
		target = model.MaxExecutors
	case model.NeedsPeer(j, profile):
		target = max(target, 1)
	}
	if j.Batch != nil {
		target = min(target, j.Spec.Completions-j.Completed-j.Batch.Failed)
	}
	return target
}

// space is what the first workers could run of one size of process, if they were empty.
type space struct{ workers, processes, cores int }

// extend adds workers until the request fits or none is left. It returns how many it has added.
func (s *space) extend(req *request, workers []*model.Worker) (added int) {
	for _, w := range workers[s.workers:] {
		if s.processes >= req.processes && s.cores >= req.cores {
			break
		}
		added++
		if n := timesIn(&w.Offer, req.profile); n > 0 && model.HasLabels(w, req.require) {
			s.processes += n
			s.cores += cmp.Or(n*req.profile.Cores, w.Offer.Cores)
		}
	}
	s.workers += added
	return added
}

// timesIn returns how many processes of a profile fit on an empty worker.
func timesIn(offer *model.Offer, p model.Profile) int {
	n := offer.Cores / max(p.Cores, 1)
	if p.MemoryMiB > 0 {
		n = int(min(int64(n), offer.MemoryMiB/p.MemoryMiB))
	}
	for name, each := range p.Resources {
		if each > 0 {
			n = min(n, len(offer.Resources[name])/each)
		}
	}
	return n
}
