package fsm

import (
	"fmt"

	"github.com/hearthd/hearth/model"
)

// The allocated index has the total of every model.Scope that is not empty. It is maintained only while
// a limit or a share depends on it.

// countsAllocated reports whether the settings require the allocated index.
func countsAllocated(s *model.Settings) bool {
	limitsUsers := s.UserCores > 0 || s.UserMemoryMiB > 0 || len(s.Users) > 0
	return s.Policy == model.PolicyFair || len(s.Queues) > 0 || limitsUsers
}

// driversPart names the part of a scope that drivers hold.
func driversPart(a model.Scope) model.Scope { return "d" + a }

// countsAgainstLimits reports whether an unfinished process is in the allocated index. An executor that is Leaving is
// not, so that there is room for its replacement. A drained driver is replaced only after its exit, so an attempt
// counts until it is preempted.
func countsAgainstLimits(e *model.Executor) bool {
	if model.IsDriver(e.Job) {
		return e.PreemptTick == 0
	}
	return !e.Leaving
}

// allocate adds n times amount to the scopes of a job's tenant. n may be negative.
func (t *tx) allocate(j *model.Job, n int, amount model.Amount) {
	if !countsAllocated(t.meta.settings) {
		return
	}
	for _, a := range j.Tenant().Scopes() {
		t.addAllocated(a, n, amount)
		if j.IsDriver() {
			t.addAllocated(driversPart(a), n, amount)
		}
	}
}

func (t *tx) addAllocated(a model.Scope, n int, amount model.Amount) {
	if sum := t.allocatedTo(a).Plus(n, amount); sum.Equal(model.Amount{}) {
		t.allocated.remove([]byte(a))
	} else {
		t.allocated.put([]byte(a), sum)
	}
}

// allocatedTo returns the total of a scope, including the batch's uncommitted changes.
func (t *tx) allocatedTo(a model.Scope) model.Amount {
	sum, _ := t.allocated.get([]byte(a))
	return sum
}

func (s *state) allocatedTo(a model.Scope) model.Amount {
	sum, _ := s.allocated.tree.get([]byte(a))
	return sum
}

// recountAllocated rebuilds the allocated index from the records.
func (t *tx) recountAllocated() {
	t.allocated = newIndex[model.Amount]().begin()
	if !countsAllocated(t.meta.settings) {
		return
	}
	t.executors.walk(nil, func(e *model.Executor) bool {
		if j, ok := t.findJob(e.Job); ok && countsAgainstLimits(e) {
			t.allocate(j, 1, e.Amount())
		}
		return true
	})
	t.jobs.walk(nil, func(j *model.Job) bool {
		for _, h := range j.Holds {
			t.allocate(j, 1, heldAmount(j, h))
		}
		return true
	})
}

// checkLimits checks an additional amount against the limits of the tenant's queue and user.
func (t *tx) checkLimits(tenant model.Tenant, more model.Amount) error {
	s := t.meta.settings
	if !countsAllocated(s) {
		return nil
	}
	if why := t.exceeds(model.QueueScope(tenant.Queue), s.Queue(tenant.Queue).Limit(), more); why != "" {
		return reject(model.RejectOverCores, "queue %s %s", tenant.Queue, why)
	}
	if why := t.exceeds(model.UserScope(tenant.User), s.UserLimit(tenant.User), more); why != "" {
		return reject(model.RejectOverCores, "user %q %s", tenant.User, why)
	}
	return nil
}

// exceeds says how more would exceed the limit of a scope, or returns "".
func (t *tx) exceeds(a model.Scope, limit model.Limit, more model.Amount) string {
	if limit == (model.Limit{}) {
		return ""
	}
	allocated := t.allocatedTo(a)
	switch cores, memoryMiB := limit.Left(allocated); {
	case more.Cores > cores:
		return fmt.Sprintf("holds %d cores; %d more would exceed the limit of %d",
			allocated.Cores, more.Cores, limit.Cores)
	case more.MemoryMiB > memoryMiB:
		return fmt.Sprintf("holds %d MiB; %d more would exceed the limit of %d",
			allocated.MemoryMiB, more.MemoryMiB, limit.MemoryMiB)
	}
	return ""
}

// checkAllocated verifies the allocated index against a recount, which it does not commit.
func (c *checker) checkAllocated() {
	want := begin(c.s, c.s.index, 0)
	want.recountAllocated()
	if c.s.allocated.n != want.allocated.n {
		c.bad("queue and user usage has %d scopes, recomputed %d", c.s.allocated.n, want.allocated.n)
	}
	c.s.allocated.tree.walk(func(key string, got model.Amount) bool {
		if sum := want.allocatedTo(model.Scope(key)); !got.Equal(sum) {
			c.bad("queue and user usage of %q is %+v, recomputed %+v", key, got, sum)
		}
		return true
	})
}
