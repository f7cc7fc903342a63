package scheduler

import (
	"math"

	"github.com/hearthd/hearth/model"
)

// scope is the total of a model.Scope, including this pass's placements.
type scope struct {
	allocated model.Amount
	drivers   model.Amount // part of allocated
	limit     model.Limit
}

// scopes are those of one tenant, in the order of model.Tenant.Scopes. There are none if the
// settings need no accounting.
type scopes []*scope

func (as scopes) queue() *scope  { return as[0] }
func (as scopes) member() *scope { return as[2] }

// needsScopes reports whether a limit or the order depends on who holds what.
func needsScopes(s *model.Settings) bool {
	limitsUsers := s.UserCores > 0 || s.UserMemoryMiB > 0 || len(s.Users) > 0
	return s.Policy == model.PolicyFair || len(s.Queues) > 0 || limitsUsers
}

// scopesOf returns a tenant's scopes. A pass reads each one from the view once.
func (ps *pass) scopesOf(t model.Tenant) scopes {
	s := &ps.ix.settings
	if !needsScopes(s) {
		return nil
	}
	if ps.scopes == nil {
		ps.scopes = make(map[model.Scope]*scope)
	}
	limits := [3]model.Limit{s.Queue(t.Queue).Limit(), s.UserLimit(t.User)}
	as := make(scopes, len(limits))
	for i, name := range t.Scopes() {
		as[i] = ps.scopes[name]
		if as[i] == nil {
			as[i] = &scope{
				allocated: ps.view.Allocated(name),
				drivers:   ps.view.AllocatedToDrivers(name),
				limit:     limits[i],
			}
			ps.scopes[name] = as[i]
		}
	}
	return as
}

// add charges n times amount. n may be negative.
func (as scopes) add(n int, amount model.Amount) {
	for _, a := range as {
		a.allocated = a.allocated.Plus(n, amount)
	}
}

// left is like model.Limit.Left for the tightest limits.
func (as scopes) left() (cores int, memoryMiB int64) {
	cores, memoryMiB = math.MaxInt, math.MaxInt64
	for _, a := range as {
		c, m := a.limit.Left(a.allocated)
		cores, memoryMiB = min(cores, c), min(memoryMiB, m)
	}
	return cores, memoryMiB
}

// allow reports whether more is within all limits.
func (as scopes) allow(more model.Amount) bool {
	cores, memoryMiB := as.left()
	return more.Cores <= cores && more.MemoryMiB <= memoryMiB
}

// leaveRoom reports whether LeavesRoom holds for all limits.
func (as scopes) leaveRoom(spec *model.JobSpec) bool {
	for _, a := range as {
		if !LeavesRoom(a.limit, a.drivers, spec) {
			return false
		}
	}
	return true
}

// LeavesRoom is the rule of driver_headroom for a queue or user: one executor of a Spark driver must
// be within the limit beside that driver and those that are placed. Otherwise all of them could wait
// forever. The first driver always passes, since waiting would not help it.
func LeavesRoom(limit model.Limit, drivers model.Amount, spec *model.JobSpec) bool {
	executor := spec.ExecutorProfile.Smallest()
	if drivers.Cores == 0 || executor.MemoryMiB == 0 {
		return true
	}
	both := model.Amount{
		Cores:     spec.Profile.Cores + executor.Cores,
		MemoryMiB: spec.Profile.MemoryMiB + executor.MemoryMiB,
	}
	return limit.Allows(drivers, both)
}
