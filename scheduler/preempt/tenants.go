package preempt

import (
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// victimTenant is a tenant that has processes in a preemptible queue. It lets the search rule out all of
// them with one comparison of ratios.
type victimTenant struct {
	tenant model.Tenant
	jobs   []model.JobID
	// smallestLoss is a lower bound for what the tenant loses with one victim.
	smallestLoss model.Amount
	standing     fairshare.Standing // as of the last call of tenantsToPreempt
	processes    []*model.Executor  // cache of processesOf
}

// listVictimTenants returns the tenants that have processes in a preemptible queue. It reads their
// jobs, and not each process.
func (s *Search) listVictimTenants() (tenants []*victimTenant) {
	byTenant := make(map[model.Tenant]*victimTenant)
	listed := make(map[model.JobID]bool)
	// add notes that a job has a process, and what its tenant would lose with it.
	add := func(id model.JobID, tenant model.Tenant, cores int, memoryMiB int64) {
		if s.settings.Queue(tenant.Queue).Protected {
			return
		}
		t := byTenant[tenant]
		if t == nil {
			largest := model.Amount{Cores: model.MaxCores, MemoryMiB: model.MaxMemoryMiB}
			t = &victimTenant{tenant: tenant, smallestLoss: largest}
			byTenant[tenant] = t
			tenants = append(tenants, t)
		}
		if !listed[id] {
			listed[id] = true
			t.jobs = append(t.jobs, id)
		}
		t.smallestLoss.Cores = min(t.smallestLoss.Cores, max(cores, 1))
		t.smallestLoss.MemoryMiB = min(t.smallestLoss.MemoryMiB, memoryMiB)
	}

	s.v.ActiveApps(func(app *model.Job) bool {
		if app.IsSparkApp() {
			s.largestSparkJob[app.Tenant()] = max(s.largestSparkJob[app.Tenant()], model.CoresWithHolds(app))
			s.sparkApps = append(s.sparkApps, app.ID)
		}
		for profile := range app.Live {
			loss := app.Profiles[profile]
			if fairshare.Splits(app, profile) {
				loss = model.Profile{Cores: 1} // its replacement may get the rest back
			}
			add(app.ID, app.Tenant(), loss.Cores, loss.MemoryMiB)
		}
		return true
	})
	s.v.HoldingDrivers(func(driver *model.Job) bool {
		// Pass the maximum, so that smallestLoss stays as it is. The bound is used only at equal priority,
		// where a driver is exempt.
		add(driver.ID, driver.Tenant(), model.MaxCores, model.MaxMemoryMiB)
		return true
	})
	for _, process := range s.trial.Stopping {
		add(process.Job, s.trial.Job(process.Job).Tenant(), process.Cores, process.MemoryMiB)
	}
	return tenants
}

// tenantsToPreempt returns the tenants from which the ratios might let a claimant gain an amount: the
// lowest priority first, and then the highest ratio. If Ann has 6 cores, Ben 4 and Cy 2, Cy can gain a core
// from Ann or Ben, in that order. With 4 each the list is empty, so a fair cluster costs no search.
// The list also has the tenants whose Spark jobs may yield to the request whatever the ratios are.
func (s *Search) tenantsToPreempt(req *request, gain model.Amount) (tenants []*victimTenant) {
	fromOwnJobs, fromAnyJob := s.mayTakeFromOwnJobs(req), req.Spark && s.trial.OwedAStart(&req.Demand)
	for _, t := range s.tenants {
		sparkJobYields := fromAnyJob && s.largestSparkJob[t.tenant] > 0
		if t.tenant == req.Tenant {
			sparkJobYields = fromOwnJobs
		}
		if sparkJobYields || s.trial.MayTake(req.Tenant, gain, t.tenant, t.smallestLoss) {
			t.standing = s.trial.Standing(t.tenant)
			tenants = append(tenants, t)
		}
	}
	slices.SortStableFunc(tenants, func(a, b *victimTenant) int { return b.standing.Compare(a.standing) })
	return tenants
}

// mayTakeFromOwnJobs reports whether the tenant of a request has a Spark job that might have to yield to it.
func (s *Search) mayTakeFromOwnJobs(req *request) bool {
	largest := s.largestSparkJob[req.Tenant]
	if !req.Spark || largest == 0 {
		return false
	}
	return req.CannotRun || largest > model.CoresWithHolds(s.trial.Job(req.Claimant))+req.MinCores()
}

// processesOf returns the processes of a tenant whose state lets them be victims, best victim first.
func (s *Search) processesOf(t *victimTenant) []*model.Executor {
	if t.processes != nil {
		return t.processes
	}
	add := func(process *model.Executor) bool {
		if process.Claimable() {
			t.processes = append(t.processes, process)
		}
		return true
	}
	for _, id := range t.jobs {
		s.v.ExecutorsOf(id, add)
	}
	s.sortVictims(t.processes)
	return t.processes
}
