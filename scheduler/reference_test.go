package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/hearthd/hearth/model"
)

// naivePlan is the reference scheduler. It shares only package model with the real one, uses no
// indexes and recomputes everything at each step.
func naivePlan(c *cluster, opt Options) []model.Placement { return naivePass(c, opt).plan }

// naiveDrivers is like naivePlan for the drivers.
func naiveDrivers(c *cluster, opt Options) []model.Placement { return naivePass(c, opt).drivers }

func naivePass(c *cluster, opt Options) *naive {
	n := &naive{
		c: c, opt: opt,
		promised: map[model.Tenant][]model.Placement{}, done: map[naiveTurn]bool{},
	}
	if !n.fair() {
		for _, d := range c.waiting {
			n.placeDriver(d)
		}
	}
	for n.turn() {
	}
	return n
}

// naive is a pass in progress.
type naive struct {
	c        *cluster
	opt      Options
	drivers  []model.Placement
	plan     []model.Placement
	gangs    uint32
	promised map[model.Tenant][]model.Placement // pending placements of each group's first waiter
	done     map[naiveTurn]bool
}

// naiveTurn is one profile of one application, or a driver.
type naiveTurn struct {
	driver  *model.Job
	app     *model.Job
	profile int
}

// all returns the driver and executor placements so far.
func (n *naive) all() []model.Placement { return append(driversAsPlan(n.c, n.drivers), n.plan...) }

func (n *naive) fair() bool { return n.c.settings.Policy == model.PolicyFair }

// groupOf returns the unit that takes turns for a tenant.
func (n *naive) groupOf(t model.Tenant) model.Tenant {
	switch {
	case n.fair():
		return t
	case len(n.c.settings.Queues) > 0:
		return model.Tenant{Queue: t.Queue}
	}
	return model.Tenant{}
}

// held returns the current and planned total of a scope, and the drivers' part of it.
func (n *naive) held(scope model.Scope) (all, drivers model.Amount) {
	all, drivers = n.c.Allocated(scope), n.c.AllocatedToDrivers(scope)
	for _, p := range n.plan {
		if a := n.c.find(p.Job); charged(a.Tenant(), scope) {
			all = all.Plus(1, a.Profiles[p.Profile].Amount(p.Cores))
		}
	}
	for _, p := range n.drivers {
		if d, _ := n.c.WaitingDriver(p.Job); charged(d.Tenant(), scope) {
			size := d.Spec.Profile.Amount(d.Spec.Profile.Cores)
			all, drivers = all.Plus(1, size), drivers.Plus(1, size)
		}
	}
	return all, drivers
}

// waiters lists the drivers that take turns and then all profiles, oldest first.
func (n *naive) waiters() (out []naiveTurn) {
	if n.fair() {
		for _, d := range n.c.waiting {
			out = append(out, naiveTurn{driver: d})
		}
	}
	for _, a := range n.c.apps {
		if !a.State.Terminal() && !n.c.blocked[a.ID] {
			for _, id := range slices.Sorted(maps.Keys(a.Profiles)) {
				out = append(out, naiveTurn{app: a, profile: id})
			}
		}
	}
	return out
}

func (t naiveTurn) tenant() model.Tenant {
	if t.driver != nil {
		return t.driver.Tenant()
	}
	return t.app.Tenant()
}

// turn places one driver, executor or gang for the next group. It returns false when all waiters are
// done.
func (n *naive) turn() bool {
	left := slices.DeleteFunc(n.waiters(), func(t naiveTurn) bool { return n.done[t] })
	if len(left) == 0 {
		return false
	}
	t := slices.MinFunc(left, func(x, y naiveTurn) int { return n.compare(n.groupOf(x.tenant()), n.groupOf(y.tenant())) })
	if t.driver != nil {
		n.placeDriver(t.driver)
	}
	n.done[t] = t.driver != nil || !n.serve(n.groupOf(t.tenant()), t)
	return true
}

// compare returns a negative number if group x is served before y, and 0 if age decides.
func (n *naive) compare(x, y model.Tenant) int {
	if x == y {
		return 0
	}
	share := func(scope model.Scope, weight int) model.Share {
		all, drivers := n.held(scope)
		if !n.fair() {
			return model.Share{Cores: float64(all.Cores-drivers.Cores) / float64(weight)}
		}
		return all.Share(n.c.Offered(), weight)
	}
	if x.Queue == y.Queue {
		return share(model.MemberScope(x), 1).Compare(share(model.MemberScope(y), 1))
	}
	qx, qy := n.c.settings.Queue(x.Queue), n.c.settings.Queue(y.Queue)
	return cmp.Or(qy.Priority-qx.Priority,
		share(model.QueueScope(x.Queue), qx.Weight).Compare(share(model.QueueScope(y.Queue), qy.Weight)),
		cmp.Compare(x.Queue, y.Queue))
}

// serve places the next executor, or a gang.
func (n *naive) serve(group model.Tenant, t naiveTurn) bool {
	for len(n.promised[group]) > 0 {
		p := n.promised[group][0]
		n.promised[group] = n.promised[group][1:]
		if n.place(t, p) {
			return true
		}
		// Discard the other pending placements on that worker too.
		for len(n.promised[group]) > 0 && n.promised[group][0].Worker == p.Worker {
			n.promised[group] = n.promised[group][1:]
		}
	}
	live := t.app.Live[t.profile]
	for _, p := range n.plan {
		if p.Job == t.app.ID && p.Profile == t.profile {
			live++
		}
	}
	target := t.app.Targets[t.profile]
	if t.app.Spec.Disconnect.Singleton() && t.app.Stopping > 0 && target >= 0 {
		target = max(target-t.app.Stopping, 0)
		if t.profile == 0 && target < t.app.Spec.MinExecutors {
			return false
		}
	}
	need := 0
	if t.profile == 0 && t.app.Spec.MinExecutors > 1 {
		want := t.app.Spec.MinExecutors
		if target >= 0 {
			want = min(want, target)
		}
		need = max(want-live, 0)
	}
	out := n.profile(t, live, target, n.c.settings.SpreadOutApps)
	if len(out) < need && t.app.Profiles[0].Cores == 0 {
		out = n.profile(t, live, live+need, true)
	}
	if len(out) == 0 || len(out) < need {
		return false
	}
	if need > 0 {
		n.gangs++
	}
	for i, p := range out[:max(need, 1)] {
		if need > 0 {
			p.Gang = n.gangs
		}
		if !n.place(t, p) {
			panic(fmt.Sprintf("executor %d of a new assignment does not fit", i))
		}
	}
	n.promised[group] = out[max(need, 1):]
	return true
}

// place places one executor if there is room for it.
func (n *naive) place(t naiveTurn, p model.Placement) bool {
	w := n.worker(p.Worker)
	cores, memory, addrs := n.free(w)
	prof := t.app.Profiles[t.profile]
	if p.Cores > cores || p.MemoryMiB > memory || !n.allows(t.app, p.Cores, p.MemoryMiB) {
		return false
	}
	p.Resources = nil
	for name, need := range prof.Resources {
		if len(addrs[name]) < need {
			return false
		}
		if p.Resources == nil {
			p.Resources = model.Resources{}
		}
		if need > 0 {
			p.Resources[name] = addrs[name][:need]
		}
	}
	n.plan = append(n.plan, p)
	return true
}

func (n *naive) worker(id model.WorkerID) *model.Worker {
	return n.c.workers[slices.IndexFunc(n.c.workers, func(w *model.Worker) bool { return w.ID == id })]
}

// free returns a worker's free capacity.
func (n *naive) free(w *model.Worker) (cores int, memory int64, addrs map[string][]string) {
	return naiveFree(n.c, w, n.all())
}

// left returns what remains under the tenant's limits after all that it holds, or its drivers alone.
// In the second case, a scope without drivers is ignored.
func (n *naive) left(t model.Tenant, driversAlone bool) (cores int, memory int64) {
	cores, memory = math.MaxInt32, math.MaxInt64
	for scope, limit := range map[model.Scope]model.Limit{
		model.QueueScope(t.Queue): n.c.settings.Queue(t.Queue).Limit(), model.UserScope(t.User): n.c.settings.UserLimit(t.User),
	} {
		if limit == (model.Limit{}) {
			continue
		}
		held, drivers := n.held(scope)
		if driversAlone {
			if held = drivers; held.Cores == 0 {
				continue
			}
		}
		c, m := limit.Left(held)
		cores, memory = min(cores, c), min(memory, m)
	}
	return cores, memory
}

// allows reports whether a request is within the application, queue and user limits.
func (n *naive) allows(a *model.Job, cores int, memory int64) bool {
	coresLeft, memoryLeft := n.left(a.Tenant(), false)
	return cores <= min(coresLeft, naiveCoresLeft(n.c, a, n.plan)) && memory <= memoryLeft
}

// naiveFree returns a worker's offer minus its usage and the plan.
func naiveFree(c *cluster, w *model.Worker, plan []model.Placement) (cores int, memory int64, addrs map[string][]string) {
	u := c.used[w.ID]
	cores, memory = w.Offer.Cores-u.Cores, w.Offer.MemoryMiB-u.MemoryMiB
	taken := u.Resources.Clone()
	if taken == nil {
		taken = model.Resources{}
	}
	for _, p := range plan {
		if p.Worker != w.ID {
			continue
		}
		cores -= p.Cores
		memory -= p.MemoryMiB
		for name, got := range p.Resources {
			taken[name] = append(taken[name], got...)
		}
	}
	addrs = map[string][]string{}
	for name, all := range w.Offer.Resources {
		for _, a := range all {
			if !slices.Contains(taken[name], a) {
				addrs[name] = append(addrs[name], a)
			}
		}
	}
	return cores, memory, addrs
}

func naiveCoresLeft(c *cluster, a *model.Job, plan []model.Placement) int {
	left := math.MaxInt32
	if c.settings.DefaultCores > 0 {
		left = c.settings.DefaultCores
	}
	if a.Spec.CoresMax > 0 {
		left = a.Spec.CoresMax
	}
	left -= a.CoresGranted
	for _, p := range plan {
		if p.Job == a.ID {
			left -= p.Cores
		}
	}
	return left
}

// profile assigns free capacity to one profile, one step at a time.
func (n *naive) profile(t naiveTurn, live, target int, spread bool) []model.Placement {
	c, a, id := n.c, t.app, t.profile
	prof := a.Profiles[id]
	size := prof.Cores
	e := size
	if size == 0 {
		e = 1
	}
	left, memoryLeft := n.left(a.Tenant(), false)
	left = min(left, naiveCoresLeft(c, a, n.plan))
	if left < e {
		return nil
	}
	if target < 0 {
		target = math.MaxInt32
	}

	var workers []*model.Worker
	budget := 0
	for _, w := range c.workers {
		if !c.schedulable(w) || c.excluded[a.ID][w.ID] || (n.opt.WorkerBlocked != nil && n.opt.WorkerBlocked(w.ID)) {
			continue
		}
		cores, memory, addrs := n.free(w)
		ok := cores >= e && memory >= prof.MemoryMiB
		for name, n := range prof.Resources {
			ok = ok && len(addrs[name]) >= n
		}
		for label, value := range a.Spec.Require {
			have, labelled := w.Offer.Labels[label]
			ok = ok && labelled && have == value
		}
		if ok {
			workers = append(workers, w)
			budget += cores
		}
	}
	n.sort(workers, a.Spec.Prefer)
	budget = min(budget, left)

	cores := map[model.WorkerID]int{}
	execs := map[model.WorkerID]int{}
	can := func(w *model.Worker) bool {
		free, memory, addrs := n.free(w)
		if budget < e || free-cores[w.ID] < e {
			return false
		}
		if size == 0 && execs[w.ID] > 0 {
			return true
		}
		all := live
		for _, n := range execs {
			all += n
		}
		ok := memory-int64(execs[w.ID])*prof.MemoryMiB >= prof.MemoryMiB && all < target &&
			int64(all-live+1)*prof.MemoryMiB <= memoryLeft
		for name, n := range prof.Resources {
			ok = ok && len(addrs[name])-execs[w.ID]*n >= n
		}
		return ok
	}
	for slices.ContainsFunc(workers, can) {
		for _, w := range workers {
			for can(w) {
				budget -= e
				cores[w.ID] += e
				if size == 0 {
					execs[w.ID] = 1
				} else {
					execs[w.ID]++
				}
				if spread {
					break
				}
			}
		}
	}

	var out []model.Placement
	for _, w := range workers {
		for n := execs[w.ID]; n > 0; n-- {
			p := model.Placement{
				Job: a.ID, Profile: id, Worker: w.ID, Incarnation: w.Incarnation,
				Cores: cores[w.ID] / execs[w.ID], MemoryMiB: prof.MemoryMiB,
			}
			out = append(out, p)
		}
	}
	return out
}

// sort orders workers by the policy's key, then by preferred labels, then by ID in the policy's
// direction.
func (n *naive) sort(workers []*model.Worker, prefer map[string]string) {
	key := func(w *model.Worker) int64 {
		cores, memory, _ := n.free(w)
		switch n.c.settings.WorkerSelectionPolicy {
		case model.CoresFreeDesc, model.CoresFreeAsc:
			return int64(cores)
		case model.MemoryFreeDesc, model.MemoryFreeAsc:
			return memory
		case model.ByWorkerID:
		}
		return 0
	}
	down := n.c.settings.WorkerSelectionPolicy == model.CoresFreeDesc || n.c.settings.WorkerSelectionPolicy == model.MemoryFreeDesc
	before := func(x, y *model.Worker) bool {
		if key(x) != key(y) {
			return (key(x) < key(y)) != down
		}
		if lx, ly := model.CountLabels(x, prefer), model.CountLabels(y, prefer); lx != ly {
			return lx > ly
		}
		return (x.ID < y.ID) != down
	}
	for i := range workers { // selection sort
		for j := i + 1; j < len(workers); j++ {
			if before(workers[j], workers[i]) {
				workers[i], workers[j] = workers[j], workers[i]
			}
		}
	}
}

// driverAllowed applies all limits to a driver.
func (n *naive) driverAllowed(d *model.Job) bool {
	c, cores := n.c, n.c.driverCores+d.Spec.Profile.Cores
	for _, p := range driversAsPlan(c, n.drivers) {
		cores += p.Cores
	}
	if c.settings.MaxDrivers > 0 && c.placedDrivers+len(n.drivers) >= c.settings.MaxDrivers ||
		c.settings.DriverShareMilli > 0 && cores > c.maxDriverCores {
		return false
	}
	if e := d.Spec.ExecutorProfile; c.settings.DriverHeadroom && d.Spec.SparkSubmit {
		if cores, memory := n.left(d.Tenant(), true); d.Spec.Profile.Cores+e.Cores > cores || d.Spec.Profile.MemoryMiB+e.MemoryMiB > memory {
			return false
		}
	}
	cores, memory := n.left(d.Tenant(), false)
	return d.Spec.Profile.Cores <= cores && d.Spec.Profile.MemoryMiB <= memory
}

// placeDriver places a driver if it may start.
func (n *naive) placeDriver(d *model.Job) {
	if !n.driverAllowed(d) {
		return
	}
	c, last := n.c, n.c.cursor
	if len(n.drivers) > 0 {
		last = n.drivers[len(n.drivers)-1].Worker
	}
	var order, wrapped []*model.Worker
	for _, w := range c.workers { // by id
		if !c.settings.SpreadOutDrivers || w.ID > last {
			order = append(order, w)
		} else {
			wrapped = append(wrapped, w)
		}
	}
	for _, w := range append(order, wrapped...) {
		free, memory, addrs := n.free(w)
		ok := c.schedulable(w) && (n.opt.WorkerBlocked == nil || !n.opt.WorkerBlocked(w.ID)) &&
			free >= d.Spec.Profile.Cores && memory >= d.Spec.Profile.MemoryMiB
		for label, value := range d.Spec.Require {
			ok = ok && w.Offer.Labels[label] == value
		}
		p := model.Placement{Job: d.ID, Worker: w.ID, Incarnation: w.Incarnation}
		for name, need := range d.Spec.Profile.Resources {
			if ok = ok && len(addrs[name]) >= need; ok {
				p.Resources = model.Resources{name: addrs[name][:need]}
			}
		}
		if ok && naiveHeadroom(c, n.drivers, p) {
			n.drivers = append(n.drivers, p)
			return
		}
	}
}

// driversAsPlan converts driver placements to placements without a job, for resource accounting.
func driversAsPlan(c *cluster, placed []model.Placement) []model.Placement {
	var out []model.Placement
	for _, p := range placed {
		d := c.waiting[slices.IndexFunc(c.waiting, func(d *model.Job) bool { return d.ID == p.Job })]
		out = append(out, model.Placement{Worker: p.Worker, Cores: d.Spec.Profile.Cores, MemoryMiB: d.Spec.Profile.MemoryMiB, Resources: p.Resources})
	}
	return out
}
