package explain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// Order holds the order of all waiting jobs. Finding it takes far longer than explaining one job, and it does not
// depend on the reader. It is never modified, so Explainers of the same state may share it.
type Order struct {
	apps, drivers *waitQueue
	positions     map[model.JobID]int // in WaitingIDs, from 1
}

// Order returns the complete order, for Options.Order.
func (x *Explainer) Order() Order {
	x.Position("") // it needs all parts
	return x.opt.Order
}

// waitQueue holds either the waiting applications or the queued drivers, in scheduling order.
type waitQueue struct {
	jobs []*model.Job
	// before maps each ID to the number of schedulable entries ahead of it. Entries in backoff or
	// quarantine do not count.
	before map[model.JobID]int
	first  []api.WhyHolder // first few schedulable entries
}

// newWaitQueue returns the queue of jobs, which must be in scheduling order.
func (x *Explainer) newWaitQueue(jobs []*model.Job) *waitQueue {
	l := &waitQueue{jobs: jobs, before: make(map[model.JobID]int, len(jobs))}
	schedulable := 0
	for _, j := range jobs {
		l.before[j.ID] = schedulable
		if j.Quarantined || j.Blocked(x.v.Tick()) {
			continue
		}
		schedulable++
		if len(l.first) < maxNamed {
			missing := 0
			for _, w := range wants(j) {
				missing += w.wanted - w.live
			}
			l.first = append(l.first, x.holderOf(j, int64(missing)))
		}
	}
	return l
}

// ahead reports the entries ahead of id.
func (l *waitQueue) ahead(id model.JobID) []api.WhyReason {
	n := l.before[id]
	if n == 0 {
		return nil
	}
	r := api.WhyReason{Code: api.WhyAhead, Have: int64(n), Holders: slices.Clone(l.first[:min(n, len(l.first))])}
	what := "job"
	if model.IsDriver(id) {
		what = "driver" // drivers have a queue of their own
	}
	r.Text = fmt.Sprintf("%s ahead in the queue, starting with %s", isAre(n, what), textHolder(r.Holders[0]))
	return []api.WhyReason{r}
}

// waitingApps returns the application queue, building it on first use.
func (x *Explainer) waitingApps() *waitQueue {
	if x.opt.Order.apps != nil {
		return x.opt.Order.apps
	}
	var apps []*model.Job
	x.v.ActiveApps(func(a *model.Job) bool {
		if a.Replacing || hasUnmetDemand(a, x.settings) {
			apps = append(apps, a)
		}
		return true
	})
	if x.fair() {
		sortWithinTenants(apps, (*model.Job).IsSparkApp, fewestCoresFirst)
	}
	if x.fair() || len(x.settings.Queues) > 0 {
		sortByTenant(x, apps, (*model.Job).Tenant)
	}
	x.opt.Order.apps = x.newWaitQueue(apps)
	return x.opt.Order.apps
}

// waitingDrivers returns the driver queue, building it on first use.
func (x *Explainer) waitingDrivers() *waitQueue {
	if x.opt.Order.drivers != nil {
		return x.opt.Order.drivers
	}
	drivers := slices.Collect(x.v.QueuedDrivers)
	if x.fair() {
		sortWithinTenants(drivers, (*model.Job).IsDriver, notebookFirst)
		sortByTenant(x, drivers, (*model.Job).Tenant)
	}
	x.opt.Order.drivers = x.newWaitQueue(drivers)
	return x.opt.Order.drivers
}

// sortWithinTenants sorts the selected jobs of each tenant among their own places. It is stable.
func sortWithinTenants(jobs []*model.Job, selected func(*model.Job) bool, compare func(a, b *model.Job) int) {
	own := make(map[model.Tenant][]*model.Job)
	for _, j := range jobs {
		if selected(j) {
			own[j.Tenant()] = append(own[j.Tenant()], j)
		}
	}
	for _, list := range own {
		slices.SortStableFunc(list, compare)
	}
	for i, j := range jobs {
		if t := j.Tenant(); selected(j) {
			jobs[i], own[t] = own[t][0], own[t][1:]
		}
	}
}

func fewestCoresFirst(a, b *model.Job) int {
	return cmp.Or(cmp.Compare(model.CoresWithHolds(a), model.CoresWithHolds(b)), scheduler.CompareSparkJobs(a, b))
}

func notebookFirst(a, b *model.Job) int {
	switch {
	case a.IsNotebook() == b.IsNotebook():
		return 0
	case a.IsNotebook():
		return -1
	}
	return 1
}

func (x *Explainer) fair() bool { return x.settings.Policy == model.PolicyFair }

// levels returns the fair levels that the leader uses once work has waited for preempt_after.
func (x *Explainer) levels() scheduler.Levels {
	if !x.settings.Preempts() {
		return nil
	}
	x.beginSearch()
	return x.search.Trial().Levels
}

// rank is what the order of a tenant depends on.
type rank struct {
	queue         model.Queue
	executorCores int         // of the queue; only with model.PolicyFIFO
	share, member model.Share // only with model.PolicyFair
}

func (x *Explainer) rankOf(t model.Tenant) *rank {
	r, queue := &rank{queue: x.settings.Queue(t.Queue)}, model.QueueScope(t.Queue)
	if x.fair() {
		ofQueue, ofUser := x.v.Allocated(queue), x.v.Allocated(model.MemberScope(t))
		r.share, r.member = x.levels().Ratios(r.queue, ofQueue, ofUser, x.v.Offered())
	} else {
		r.executorCores = x.v.Allocated(queue).Cores - x.v.AllocatedToDrivers(queue).Cores
	}
	return r
}

// sortByTenant sorts work by the order in which a pass would first serve its tenants. It is stable.
func sortByTenant[T any](x *Explainer, list []T, tenant func(T) model.Tenant) {
	ranks := make(map[model.Tenant]*rank)
	type ranked struct {
		item T
		rank *rank
	}
	sorted := make([]ranked, len(list))
	for i, item := range list {
		t := tenant(item)
		if ranks[t] == nil {
			ranks[t] = x.rankOf(t)
		}
		sorted[i] = ranked{item, ranks[t]}
	}
	slices.SortStableFunc(sorted, func(a, b ranked) int { return a.rank.compare(b.rank) })
	for i := range sorted {
		list[i] = sorted[i].item
	}
}

func (a *rank) compare(b *rank) int {
	if a == b { // most jobs of a long queue have the same tenant
		return 0
	}
	return cmp.Or(cmp.Compare(b.queue.Priority, a.queue.Priority), a.share.Compare(b.share),
		a.queue.Compare(a.executorCores, b.queue, b.executorCores), a.member.Compare(b.member))
}

// next explains a request that fits now. A dry run of the scheduler determines whether it would be
// placed or lose the capacity to other work.
func (x *Explainer) next(id model.JobID, ahead, room []api.WhyReason) []api.WhyReason {
	if x.placedNext(id) {
		return room
	}
	if against := x.closed.AgainstPlacements(x.v, id); len(against) > 0 {
		h := x.waiter(against[0].For)
		return append([]api.WhyReason{{
			Code: api.WhyWithheld, Holders: []api.WhyHolder{h},
			Text: fmt.Sprintf("free capacity is reserved for %s, which could not take it back from this job",
				textHolder(h)),
		}}, ahead...)
	}
	if len(ahead) > 0 {
		return ahead
	}
	return room
}

// placedNext reports whether the next pass places any process of a job.
func (x *Explainer) placedNext(id model.JobID) bool {
	if x.planned == nil {
		x.plan()
	}
	return x.planned[id]
}

// plan runs the scheduler without applying the result.
func (x *Explainer) plan() {
	x.planned = make(map[model.JobID]bool)
	x.review()
	opt := x.closed.Restrict(x.v, scheduler.Options{WorkerBlocked: x.opt.WorkerBlocked, Levels: x.levels()})
	for _, p := range scheduler.NewIndex().Pass(unquarantined{x.v}, scheduler.Changes{}, opt) {
		x.planned[p.Job] = true
	}
}

// unquarantined is a View that hides quarantined applications.
type unquarantined struct{ View }

// ActiveApps implements scheduler.View.
func (v unquarantined) ActiveApps(f func(a *model.Job) bool) {
	v.View.ActiveApps(func(a *model.Job) bool { return a.Quarantined || f(a) })
}
