package explain

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// load is what a user holds and waits for in one queue.
type load struct {
	used, waiting model.Amount
	wantsAll      bool
	running, idle int // jobs with a process, and those without that want one
}

// census is the state of one call of Queues.
type census struct {
	v        View
	settings model.Settings
	total    model.Amount
	queues   map[string]map[string]*load // by queue and user
	// charged is what counts against the limits: the use, plus the demand that has been admitted so far.
	charged map[model.Scope]model.Amount
	demand  map[string]*api.DemandView // by need.key
}

// Queues returns the shares and the demand of all queues and users, sorted by name. It reads each
// worker, job and process, and calls scheduler.Divide. The fields Version and Staleness are left to the caller.
func Queues(v View) api.QueuesView {
	c := &census{
		v: v, settings: v.Settings(), queues: make(map[string]map[string]*load),
		charged: make(map[model.Scope]model.Amount), demand: make(map[string]*api.DemandView),
	}
	for _, name := range c.settings.QueueNames() {
		c.queues[name] = make(map[string]*load)
	}
	v.SchedulableWorkers(func(w *model.Worker, _ model.Usage) bool {
		c.total = c.total.Plus(1, w.Offer.Amount())
		return true
	})
	c.addUse()
	c.addQueuedDrivers() // before the applications, as in a scheduler pass
	v.ActiveApps(func(a *model.Job) bool {
		c.addApp(a)
		return true
	})
	return c.view()
}

func (c *census) load(t model.Tenant) *load {
	if c.queues[t.Queue] == nil {
		c.queues[t.Queue] = make(map[string]*load)
	}
	if c.queues[t.Queue][t.User] == nil {
		c.queues[t.Queue][t.User] = &load{}
	}
	return c.queues[t.Queue][t.User]
}

// addUse counts the placed drivers and the executors that are not Leaving.
func (c *census) addUse() {
	c.v.HoldingDrivers(func(d *model.Job) bool {
		l := c.load(d.Tenant())
		l.used = l.used.Plus(1, d.Spec.Profile.Amount(d.Spec.Profile.Cores))
		l.running++
		return true
	})
	var id model.JobID
	var l *load
	c.v.HoldingExecutors(func(e *model.Executor) bool {
		if e.Leaving || model.IsDriver(e.Job) {
			return true
		}
		if e.Job != id {
			id, l = e.Job, nil
			if a, ok := c.v.Job(id); ok && c.counts(a) {
				l = c.load(a.Tenant())
			}
		}
		if l != nil {
			l.used = l.used.Plus(1, e.Amount())
		}
		return true
	})
	for queue, users := range c.queues {
		for user, l := range users {
			c.charge(model.Tenant{Queue: queue, User: user}, l.used)
		}
	}
}

// counts reports whether an application's executors count as use. The last executors of a terminated
// application do not bring back a deleted queue.
func (c *census) counts(a *model.Job) bool {
	return !a.State.Terminal() || c.settings.HasQueue(a.Spec.QueueName())
}

// addWaiting adds a to what l waits for. Submitters can make up any number of resources, so it adds a new name that
// no worker offers only while there are fewer than model.MaxResourceNames.
func (c *census) addWaiting(l *load, a model.Amount) {
	l.waiting.Cores += a.Cores
	l.waiting.MemoryMiB += a.MemoryMiB
	for _, name := range slices.Sorted(maps.Keys(a.Resources)) {
		known := l.waiting.Resources[name] > 0 || c.total.Resources[name] > 0
		if !known && len(l.waiting.Resources) >= model.MaxResourceNames {
			continue
		}
		if l.waiting.Resources == nil {
			l.waiting.Resources = map[string]int{}
		}
		l.waiting.Resources[name] += a.Resources[name]
	}
}

func (c *census) charge(t model.Tenant, a model.Amount) {
	a.Resources = nil // they have no limits
	for _, scope := range []model.Scope{model.QueueScope(t.Queue), model.UserScope(t.User)} {
		c.charged[scope] = c.charged[scope].Plus(1, a)
	}
}

func (c *census) addQueuedDrivers() {
	slots := math.MaxInt
	if most := c.settings.MaxDrivers; most > 0 {
		slots = most - c.v.PlacedDrivers()
	}
	c.v.QueuedDrivers(func(d *model.Job) bool {
		if d.Replacing { // it asks for nothing yet, like an application
			return true
		}
		l, n := c.load(d.Tenant()), needOf(d, model.ProfileDefault)
		c.addWaiting(l, n.size())
		l.idle++
		if d.BackoffUntil <= c.v.Tick() && slots > 0 {
			slots -= c.admit(d.Tenant(), &n, 1, len(d.Holds))
		}
		return true
	})
}

func (c *census) addApp(a *model.Job) {
	l, unmet := c.load(a.Tenant()), wants(a)
	if a.CoresGranted > 0 {
		l.running++
	} else if len(unmet) > 0 {
		l.idle++
	}
	left := model.CoresLeft(a, c.settings)
	for _, w := range unmet {
		n := needOf(a, w.profile)
		if left < n.cores*max(n.gang, 1) {
			continue
		}
		wantsAll := w.wanted >= model.MaxExecutors && left == math.MaxInt
		if n.elastic && !wantsAll {
			cores := c.addElastic(a, &w, left)
			if left < math.MaxInt {
				left -= cores
			}
			continue
		}
		count, amount := missing(&w, &n, left)
		if wantsAll {
			l.wantsAll = true
			if model.CoresCounted(a) > 0 {
				count = 0 // no number of workers would be enough
			}
		} else {
			c.addWaiting(l, amount)
		}
		if left < math.MaxInt {
			left -= amount.Cores
		}
		if !a.Quarantined && !c.v.BacksOff(a.ID) {
			c.admit(a.Tenant(), &n, count, model.HoldCount(a, w.profile))
		}
	}
}

// addElastic adds the cores that an Elastic profile lacks within left cores, and returns them. They count as
// executors of the full size, and a smaller one for the rest.
func (c *census) addElastic(a *model.Job, w *want, left int) int {
	t, full := a.Tenant(), w.size.Cores
	held := model.CoresWithHolds(a) - a.LiveCores
	cores := max(0, min(model.UnmetCores(a, w.profile)+held, left))
	forEachSize := func(cores int, f func(n *need, count int)) {
		f(new(executorNeed(w.size.WithCores(full), a.Spec.Require)), cores/full)
		if rest := w.size.CoresWithin(cores % full); rest > 0 {
			f(new(executorNeed(w.size.WithCores(rest), a.Spec.Require)), 1)
		}
	}
	forEachSize(cores, func(n *need, count int) { c.addWaiting(c.load(t), model.Amount{}.Plus(count, n.size())) })
	if a.Quarantined || c.v.BacksOff(a.ID) {
		return cores
	}
	forEachSize(held, func(n *need, count int) { c.admit(t, n, count, count) })
	inQueue, _ := c.settings.Queue(t.Queue).Limit().Left(c.charged[model.QueueScope(t.Queue)])
	ofUser, _ := c.settings.UserLimit(t.User).Left(c.charged[model.UserScope(t.User)])
	forEachSize(max(0, min(cores-held, inQueue, ofUser)), func(n *need, count int) { c.admit(t, n, count, 0) })
	return cores
}

// missing returns the executors that a profile lacks within left cores, and their total size. If
// their number depends on the workers, it counts the fewest that can start.
func missing(w *want, n *need, left int) (count int, amount model.Amount) {
	count = min(w.wanted-w.live, left/n.cores)
	dependsOnWorkers := n.oneEach || left == math.MaxInt
	if w.wanted >= model.MaxExecutors && dependsOnWorkers {
		count = max(n.gang, 1)
	}
	amount = amount.Plus(count, n.size())
	if n.oneEach && left < math.MaxInt {
		amount.Cores = left
	}
	return count, amount
}

func (n *need) size() model.Amount {
	return model.Profile{MemoryMiB: n.memoryMiB, Resources: n.resources}.Amount(n.cores)
}

// admit returns how many of count processes the limits of the queue and the user allow, and adds them
// to the demand. It omits the held ones, for which preemption is already freeing capacity.
func (c *census) admit(t model.Tenant, n *need, count, held int) int {
	within := func(l model.Limit, scope model.Scope) int {
		cores, memoryMiB := l.Left(c.charged[scope])
		return int(min(int64(count), int64(cores/n.cores), memoryMiB/max(n.memoryMiB, 1)))
	}
	count = min(
		within(c.settings.Queue(t.Queue).Limit(), model.QueueScope(t.Queue)),
		within(c.settings.UserLimit(t.User), model.UserScope(t.User)),
	)
	if count < max(n.gang, 1) {
		return 0
	}
	c.charge(t, model.Amount{}.Plus(count, n.size()))
	if count > held {
		key := (&need{cores: n.cores, memoryMiB: n.memoryMiB, resources: n.resources, require: n.require}).key()
		if c.demand[key] == nil {
			c.demand[key] = &api.DemandView{Size: api.AmountView(n.size()), Require: n.require}
		}
		c.demand[key].Count += count - held
	}
	return count
}

func (c *census) view() api.QueuesView {
	out := api.QueuesView{Policy: c.settings.Policy, Total: api.AmountView(c.total), Demand: []api.DemandView{}}
	entitlements := scheduler.Divide(c.v).Entitlements
	for _, name := range slices.Sorted(maps.Keys(c.queues)) {
		out.Queues = append(out.Queues, c.queueView(c.settings.Queue(name), entitlements))
	}
	// The short descriptions get their room first, so that one user's bulky ones cannot displace them.
	keys := slices.SortedFunc(maps.Keys(c.demand), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	})
	var budget api.PageBudget
	for _, key := range keys {
		if d := c.demand[key]; out.OmittedDemand == 0 && budget.Admit(d) {
			out.Demand = append(out.Demand, *d)
		} else {
			out.OmittedDemand += d.Count
		}
	}
	slices.SortStableFunc(out.Demand, func(a, b api.DemandView) int { return cmp.Compare(b.Count, a.Count) })
	return out
}

func (c *census) queueView(q model.Queue, entitlements map[model.Scope]model.Amount) api.QueueView {
	out := api.QueueView{
		Name: q.Name, Weight: q.Weight, Priority: q.Priority, MaxCores: q.MaxCores, MaxMemoryMiB: q.MaxMemoryMiB,
		AllowedUsers: append([]string{}, q.Users...), AllowedGroups: append([]string{}, q.Groups...),
		Preemptible: !q.Protected, Users: []api.UserView{},
	}
	var sum load
	for _, user := range slices.Sorted(maps.Keys(c.queues[q.Name])) {
		l, limit := c.queues[q.Name][user], c.settings.UserLimit(user)
		out.Users = append(out.Users, api.UserView{
			Name: user, MaxCores: limit.Cores, MaxMemoryMiB: limit.MemoryMiB,
			Load: l.view(c.total, entitlements[model.MemberScope(model.Tenant{Queue: q.Name, User: user})]),
		})
		sum.used = sum.used.Plus(1, l.used)
		c.addWaiting(&sum, l.waiting)
		sum.running += l.running
		sum.idle += l.idle
		sum.wantsAll = sum.wantsAll || l.wantsAll
	}
	out.Load = sum.view(c.total, entitlements[model.QueueScope(q.Name)])
	return out
}

func (l *load) view(total, entitlement model.Amount) api.LoadView {
	return api.LoadView{
		Share:     min(l.used.Share(total, 1).Dominant, 1), // processes on draining workers can exceed the total
		FairShare: entitlement.Share(total, 1).Dominant, Entitlement: api.AmountView(entitlement),
		Allocated: api.AmountView(l.used), Waiting: api.AmountView(l.waiting), WantsAll: l.wantsAll,
		RunningJobs: l.running, WaitingJobs: l.idle,
	}
}
