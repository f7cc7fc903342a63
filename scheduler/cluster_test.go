package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// cluster is a fake View that can apply plans and terminate executors.
type cluster struct {
	settings model.Settings
	workers  []*model.Worker
	used     map[model.WorkerID]model.Usage
	apps     []*model.Job
	running  map[model.JobID][]model.Placement // in order of executor id
	blocked  map[model.JobID]bool

	waiting        []*model.Job
	holding        []*model.Job
	placedDrivers  int
	cursor         model.WorkerID
	driverCores    int
	maxDriverCores int

	excluded map[model.JobID]map[model.WorkerID]bool
}

func newCluster(change ...func(*model.Settings)) *cluster {
	c := &cluster{
		settings: model.DefaultSettings(),
		used:     make(map[model.WorkerID]model.Usage),
		running:  make(map[model.JobID][]model.Placement),
		blocked:  make(map[model.JobID]bool),
		excluded: make(map[model.JobID]map[model.WorkerID]bool),
	}
	for _, f := range change {
		f(&c.settings)
	}
	return c
}

func pack(s *model.Settings) { s.SpreadOutApps = false }

func (c *cluster) Settings() model.Settings { return c.settings }

// schedulable reports whether w is ALIVE and still offers the addresses in use. Unlike the FSM, it
// includes workers with overcommitted cores or memory, to test that a pass skips them anyway.
func (c *cluster) schedulable(w *model.Worker) bool {
	for name, used := range c.used[w.ID].Resources {
		for _, a := range used {
			if !slices.Contains(w.Offer.Resources[name], a) {
				return false
			}
		}
	}
	return w.State == model.WorkerAlive
}

func (c *cluster) SchedulableWorkers(f func(*model.Worker, model.Usage) bool) {
	for _, w := range c.workers {
		if c.schedulable(w) && !f(w, c.used[w.ID]) {
			return
		}
	}
}

func (c *cluster) ActiveApps(f func(*model.Job) bool) {
	for _, a := range c.apps {
		if !a.State.Terminal() && !f(a) {
			return
		}
	}
}

func (c *cluster) SchedulableWorker(id model.WorkerID) (*model.Worker, model.Usage, bool) {
	for _, w := range c.workers {
		if w.ID == id {
			return w, c.used[id], c.schedulable(w)
		}
	}
	return nil, model.Usage{}, false
}

func (c *cluster) ActiveApp(id model.JobID) (*model.Job, bool) {
	for _, a := range c.apps {
		if a.ID == id {
			return a, !a.State.Terminal()
		}
	}
	return nil, false
}

func (c *cluster) Allocated(scope model.Scope) model.Amount {
	sum := c.AllocatedToDrivers(scope)
	for _, a := range c.apps {
		if !charged(a.Tenant(), scope) {
			continue
		}
		sum.Cores += model.CoresCounted(a)
		for _, p := range c.running[a.ID] {
			sum = sum.Plus(1, a.Profiles[p.Profile].Amount(0))
		}
	}
	return sum
}

func (c *cluster) AllocatedToDrivers(scope model.Scope) (sum model.Amount) {
	for _, d := range c.holding {
		if charged(d.Tenant(), scope) {
			sum = sum.Plus(1, d.Spec.Profile.Amount(d.Spec.Profile.Cores))
		}
	}
	return sum
}

func charged(t model.Tenant, scope model.Scope) bool {
	scopes := t.Scopes()
	return slices.Contains(scopes[:], scope)
}

func (c *cluster) Offered() (sum model.Amount) {
	c.SchedulableWorkers(func(w *model.Worker, _ model.Usage) bool {
		sum = sum.Plus(1, w.Offer.Amount())
		return true
	})
	return sum
}

func (c *cluster) WaitingDrivers(f func(*model.Job) bool) {
	for _, d := range c.waiting {
		if !f(d) {
			return
		}
	}
}

func (c *cluster) WaitingDriver(id model.JobID) (*model.Job, bool) {
	for _, d := range c.waiting {
		if d.ID == id {
			return d, true
		}
	}
	return nil, false
}

func (c *cluster) PlacedDrivers() int { return c.placedDrivers }

func (c *cluster) HoldingDrivers(f func(*model.Job) bool) { slices.Values(c.holding)(f) }

func (c *cluster) DriverCursor() model.WorkerID { return c.cursor }

func (c *cluster) DriverCores() (cores, most int) { return c.driverCores, c.maxDriverCores }

func (c *cluster) BacksOff(app model.JobID) bool { return c.blocked[app] }

func (c *cluster) HasWorkerExclusions() bool { return false }

func (c *cluster) Excluded(a *model.Job) map[model.WorkerID]bool { return c.excluded[a.ID] }

// worker adds an ALIVE worker with GPU addresses 0 to gpus-1.
func (c *cluster) worker(id string, cores int, memoryMiB int64, gpus int) {
	w := &model.Worker{
		ID: model.WorkerID(id), Incarnation: uint64(len(c.workers)) + 1, State: model.WorkerAlive,
		Offer: model.Offer{Cores: cores, MemoryMiB: memoryMiB},
	}
	if gpus > 0 {
		var addrs []string
		for i := range gpus {
			addrs = append(addrs, fmt.Sprint(i))
		}
		w.Offer.Resources = model.Resources{"gpu": addrs}
	}
	c.workers = append(c.workers, w)
	slices.SortFunc(c.workers, func(a, b *model.Worker) int { return strings.Compare(string(a.ID), string(b.ID)) })
}

// equalWorkers adds n identical workers, w1 to wn.
func (c *cluster) equalWorkers(n, cores int, memoryMiB int64) {
	for i := range n {
		c.worker(fmt.Sprintf("w%d", i+1), cores, memoryMiB, 0)
	}
}

// app registers an application with an unlimited target.
func (c *cluster) app(id string, coresMax int, prof model.Profile) *model.Job {
	a := &model.Job{
		ID: model.JobID(id), Number: uint64(len(c.apps)) + 1, State: model.JobWaiting,
		Spec:     model.JobSpec{CoresMax: coresMax, Profile: prof},
		Profiles: map[int]model.Profile{0: prof},
		Targets:  map[int]int{0: model.TargetUnlimited},
		Live:     map[int]int{},
	}
	c.apps = append(c.apps, a)
	return a
}

func (c *cluster) exclude(app model.JobID, w model.WorkerID) {
	if c.excluded[app] == nil {
		c.excluded[app] = make(map[model.WorkerID]bool)
	}
	c.excluded[app][w] = true
	a := c.find(app)
	a.Excluded = append(a.Excluded, model.Exclusion{Worker: w})
}

func (c *cluster) find(app model.JobID) *model.Job {
	for _, a := range c.apps {
		if a.ID == app {
			return a
		}
	}
	panic("no app " + app)
}

// apply charges a plan as the replicated state does.
func (c *cluster) apply(plan []model.Placement) {
	for _, p := range plan {
		a := c.find(p.Job)
		a.Live[p.Profile]++
		a.CoresGranted += p.Cores
		u := c.used[p.Worker].Clone()
		u.Cores += p.Cores
		u.MemoryMiB += p.MemoryMiB
		u.Executors++
		for name, addrs := range p.Resources {
			if u.Resources == nil {
				u.Resources = model.Resources{}
			}
			u.Resources[name] = append(u.Resources[name], addrs...)
		}
		c.used[p.Worker] = u
		c.running[p.Job] = append(c.running[p.Job], p)
	}
}

// pass plans and applies, and returns the plan.
func (c *cluster) pass() []model.Placement {
	plan := Plan(c, Options{})
	c.apply(plan)
	return plan
}

// end frees the n oldest executors of an application (-1 = all).
func (c *cluster) end(app string, n int) {
	a := c.find(model.JobID(app))
	all := c.running[a.ID]
	if n < 0 {
		n = len(all)
	}
	for _, p := range all[:n] {
		a.Live[p.Profile]--
		a.CoresGranted -= p.Cores
		u := c.used[p.Worker].Clone()
		u.Cores -= p.Cores
		u.MemoryMiB -= p.MemoryMiB
		u.Executors--
		for name, addrs := range p.Resources {
			u.Resources[name] = slices.DeleteFunc(u.Resources[name], func(s string) bool { return slices.Contains(addrs, s) })
		}
		c.used[p.Worker] = u
	}
	c.running[a.ID] = slices.Clone(all[n:])
}

// show renders a plan as "app/profile worker=cores[gpu addresses] …" without
// the profile when it is the default one.
func show(plan []model.Placement) string {
	var out []string
	for _, p := range plan {
		s := string(p.Job)
		if p.Profile != 0 {
			s += fmt.Sprintf("/%d", p.Profile)
		}
		s += fmt.Sprintf(" %s=%d", p.Worker, p.Cores)
		if g := p.Resources["gpu"]; len(g) > 0 {
			s += "[" + strings.Join(g, " ") + "]"
		}
		out = append(out, s)
	}
	return strings.Join(out, ", ")
}
