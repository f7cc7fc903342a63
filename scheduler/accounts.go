package scheduler

import (
	"math"

	"github.com/hearthd/hearth/model"
)

// account is the total of a model.Account, including this pass's placements.
type account struct {
	held    model.Amount
	drivers model.Amount // part of held
	limit   model.Limit
}

// accounts are those of one tenant, in the order of model.Tenant.Accounts. There are none if the
// settings need no accounting.
type accounts []*account

func (as accounts) queue() *account  { return as[0] }
func (as accounts) member() *account { return as[2] }

// accounted reports whether a limit or the order depends on who holds what.
func accounted(s *model.Settings) bool {
	return s.Policy == model.PolicyFair || len(s.Queues) > 0 || s.UserCores > 0 || s.UserMemoryMiB > 0 || len(s.Users) > 0
}

// accountsOf returns a tenant's accounts. A pass reads each one from the view once.
func (ps *pass) accountsOf(t model.Tenant) accounts {
	s := &ps.ix.settings
	if !accounted(s) {
		return nil
	}
	if ps.accounts == nil {
		ps.accounts = make(map[model.Account]*account)
	}
	limits := [3]model.Limit{s.Queue(t.Queue).Limit(), s.UserLimit(t.User)}
	as := make(accounts, len(limits))
	for i, name := range t.Accounts() {
		if as[i] = ps.accounts[name]; as[i] == nil {
			as[i] = &account{held: ps.view.Held(name), drivers: ps.view.HeldByDrivers(name), limit: limits[i]}
			ps.accounts[name] = as[i]
		}
	}
	return as
}

// add charges n times amount. n may be negative.
func (as accounts) add(n int, amount model.Amount) {
	for _, a := range as {
		a.held = a.held.Plus(n, amount)
	}
}

// left is like model.Limit.Left for the tightest limits.
func (as accounts) left() (cores int, memoryMiB int64) {
	cores, memoryMiB = math.MaxInt, math.MaxInt64
	for _, a := range as {
		c, m := a.limit.Left(a.held)
		cores, memoryMiB = min(cores, c), min(memoryMiB, m)
	}
	return cores, memoryMiB
}

// allow reports whether more is within all limits.
func (as accounts) allow(more model.Amount) bool {
	cores, memoryMiB := as.left()
	return more.Cores <= cores && more.MemoryMiB <= memoryMiB
}

// leaveRoom reports whether LeavesRoom holds for all limits.
func (as accounts) leaveRoom(spec *model.DriverSpec) bool {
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
func LeavesRoom(limit model.Limit, drivers model.Amount, spec *model.DriverSpec) bool {
	executor := spec.ExecutorProfile
	if drivers.Cores == 0 || executor.MemoryMiB == 0 {
		return true
	}
	both := model.Amount{Cores: spec.Cores + max(executor.Cores, 1), MemoryMiB: spec.MemoryMiB + executor.MemoryMiB}
	return limit.Allows(drivers, both)
}
