package fsm

import (
	"fmt"

	"github.com/hearthd/hearth/model"
)

// The held index has the total of every model.Account that is not empty. It is maintained only while
// a limit or a share depends on it.

// countsHeld reports whether the settings require the held index.
func countsHeld(s *model.Settings) bool {
	return s.Policy == model.PolicyFair || len(s.Queues) > 0 || s.UserCores > 0 || s.UserMemoryMiB > 0 || len(s.Users) > 0
}

// driversPart names the part of an account that drivers hold.
func driversPart(a model.Account) model.Account { return "d" + a }

// account adds n times amount to the tenant's accounts. n may be negative.
func (t *tx) account(tenant model.Tenant, n int, amount model.Amount) {
	if !countsHeld(t.meta.settings) {
		return
	}
	for _, a := range tenant.Accounts() {
		t.addHeld(a, n, amount)
	}
}

// accountAttempt is like account for the process of a driver.
func (t *tx) accountAttempt(d *model.Driver, n int, e *model.Executor) {
	t.accountDriver(d.Tenant(), n, e.Amount())
}

// accountDriver is like account for the process or the hold of a driver.
func (t *tx) accountDriver(tenant model.Tenant, n int, amount model.Amount) {
	if !countsHeld(t.meta.settings) {
		return
	}
	for _, a := range tenant.Accounts() {
		t.addHeld(a, n, amount)
		t.addHeld(driversPart(a), n, amount)
	}
}

func (t *tx) addHeld(a model.Account, n int, amount model.Amount) {
	if sum := t.heldBy(a).Plus(n, amount); sum.Equal(model.Amount{}) {
		t.held.remove([]byte(a))
	} else {
		t.held.put([]byte(a), sum)
	}
}

// heldBy returns the total of an account, including the batch's uncommitted changes.
func (t *tx) heldBy(a model.Account) model.Amount {
	sum, _ := t.held.get([]byte(a))
	return sum
}

func (s *state) heldBy(a model.Account) model.Amount {
	sum, _ := s.held.tree.get([]byte(a))
	return sum
}

// recountHeld rebuilds the held index from the records.
func (t *tx) recountHeld() {
	t.held = newIndex[model.Amount]().begin()
	if !countsHeld(t.meta.settings) {
		return
	}
	t.executors.walk(nil, func(e *model.Executor) bool {
		if a, ok := t.findApp(e.App); ok && !e.Leaving {
			t.account(a.Tenant(), 1, e.Amount())
		} else if d, ok := t.findDriver(model.DriverID(e.App)); ok {
			t.accountAttempt(d, 1, e)
		}
		return true
	})
	t.apps.walk(nil, func(a *model.App) bool {
		for _, h := range a.Holds {
			t.account(a.Tenant(), 1, a.Profiles[h.Profile].Amount(h.Cores))
		}
		return true
	})
	t.drivers.walk(nil, func(d *model.Driver) bool {
		for _, h := range d.Holds {
			t.accountDriver(d.Tenant(), 1, d.Spec.Profile().Amount(h.Cores))
		}
		return true
	})
}

// checkLimits checks an additional amount against the limits of the tenant's queue and user.
func (t *tx) checkLimits(tenant model.Tenant, more model.Amount) (model.Rejection, string) {
	s := t.meta.settings
	if !countsHeld(s) {
		return model.RejectNone, ""
	}
	if why := t.exceeds(model.QueueAccount(tenant.Queue), s.Queue(tenant.Queue).Limit(), more); why != "" {
		return model.RejectOverCores, fmt.Sprintf("queue %s %s", tenant.Queue, why)
	}
	if why := t.exceeds(model.UserAccount(tenant.User), s.UserLimit(tenant.User), more); why != "" {
		return model.RejectOverCores, fmt.Sprintf("user %q %s", tenant.User, why)
	}
	return model.RejectNone, ""
}

// exceeds says how more would exceed the limit of an account, or returns "".
func (t *tx) exceeds(a model.Account, limit model.Limit, more model.Amount) string {
	if limit == (model.Limit{}) {
		return ""
	}
	held := t.heldBy(a)
	switch cores, memoryMiB := limit.Left(held); {
	case more.Cores > cores:
		return fmt.Sprintf("holds %d cores; %d more would exceed the limit of %d", held.Cores, more.Cores, limit.Cores)
	case more.MemoryMiB > memoryMiB:
		return fmt.Sprintf("holds %d MiB; %d more would exceed the limit of %d", held.MemoryMiB, more.MemoryMiB, limit.MemoryMiB)
	}
	return ""
}

// checkHeld verifies the held index against a recount, which it does not commit.
func (c *checker) checkHeld() {
	want := begin(c.s, c.s.index, 0)
	want.recountHeld()
	if c.s.held.n != want.held.n {
		c.bad("queue and user usage has %d accounts, recomputed %d", c.s.held.n, want.held.n)
	}
	c.s.held.tree.walk(func(key string, got model.Amount) bool {
		if sum := want.heldBy(model.Account(key)); !got.Equal(sum) {
			c.bad("queue and user usage of %q is %+v, recomputed %+v", key, got, sum)
		}
		return true
	})
}
