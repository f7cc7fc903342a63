package scheduler

import (
	"cmp"
	"math"
	"slices"

	"github.com/hearthd/hearth/model"
)

// group is the demand of a configured queue or, under model.PolicyFair, of one user in a queue. Groups
// are served one executor at a time; see pass.next. Within a group, service is FIFO across its buckets,
// except that Spark jobs share equally.
type group struct {
	// order is a heap of the buckets still active in this pass, ordered by their next waiter.
	order []*bucket
	// plan holds the head waiter's pending placements while this group alternates with others.
	plan plan
	lane *lane

	// These matter only under model.PolicyFair.
	drivers driverOrder // served before order
	// sharing has all of the group's Spark waiters, once it is the turn of the oldest. They are served before order,
	// and the one with the fewest cores is first.
	sharing []waiter
	scope   *scope
	share   model.Share
}

// plan is the unplaced remainder of an assignment. Shares are consumed from the front.
type plan struct {
	shares []Share
	demand Demand
}

// group returns the group of a tenant, and creates it if needed.
func (q *queue) group(t model.Tenant) *group {
	if !q.byUser {
		t.User = ""
	}
	if !q.byQueue {
		t.Queue = ""
	}
	g := q.groups[t]
	if g == nil {
		g = &group{}
		q.groups[t] = g
	}
	return g
}

// begin rewinds the buckets for a new pass, and deletes empty buckets and groups.
func (q *queue) begin() {
	for _, g := range q.groups {
		g.order, g.plan.shares, g.drivers = g.order[:0], g.plan.shares[:0], g.drivers[:0]
		g.sharing = nil
	}
	for key, l := range q.sizes {
		if len(l.waiting) == 0 {
			delete(q.sizes, key)
			continue
		}
		l.pos = 0
		l.group.order = append(l.group.order, l)
	}
	for name, g := range q.groups {
		if len(g.order) == 0 {
			delete(q.groups, name)
			continue
		}
		g.buildHeap()
	}
}

func (g *group) buildHeap() {
	for i := len(g.order)/2 - 1; i >= 0; i-- {
		g.sink(i)
	}
}

// gatherSparkJobs moves the waiters of all Spark buckets from g.order to g.sharing.
func (g *group) gatherSparkJobs() {
	for _, l := range g.order {
		if l.size.spark {
			g.sharing = append(g.sharing, l.waiting[l.pos:]...)
		}
	}
	slices.SortFunc(g.sharing, fewestCoresFirst)
	g.order = slices.DeleteFunc(g.order, func(l *bucket) bool { return l.size.spark })
	g.buildHeap()
}

func fewestCoresFirst(a, b waiter) int {
	return cmp.Or(cmp.Compare(a.claim.cores, b.claim.cores), CompareSparkJobs(a.claim.app, b.claim.app), a.compare(b))
}

// requeue moves the first of g.sharing, which has just gained cores, to its new position.
func (g *group) requeue() {
	first, rest := g.sharing[0], g.sharing[1:]
	ahead, _ := slices.BinarySearchFunc(rest, first, fewestCoresFirst)
	if ahead > 0 {
		copy(g.sharing, rest[:ahead])
		g.sharing[ahead] = first
		g.plan.shares = g.plan.shares[:0]
	}
}

// advance moves on after the head has been served.
func (g *group) advance(did outcome) {
	sharing := len(g.sharing) > 0
	switch {
	case sharing && did == servedOne:
		g.requeue()
	case sharing:
		g.sharing, g.plan.shares = g.sharing[1:], g.plan.shares[:0]
	case did == servedBucket:
		g.drop() // free capacity only shrinks during a pass
	case did == served:
		g.skip()
	}
}

// head returns the group's next waiter.
func (g *group) head() waiter {
	if len(g.sharing) > 0 {
		return g.sharing[0]
	}
	return g.order[0].front()
}

// reserved returns the ReservedTick of the group's next work, or math.MaxInt64 if it has no reservation. It
// breaks ties, because that work would immediately preempt a rival that took its place.
func (g *group) reserved() int64 {
	if len(g.drivers) > 0 {
		return cmp.Or(g.drivers[0].front().ReservedTick, math.MaxInt64)
	}
	return cmp.Or(g.head().claim.app.ReservedTick, math.MaxInt64)
}

// skip advances past the head.
func (g *group) skip() {
	l := g.order[0]
	l.pos++
	if l.pos == len(l.waiting) {
		g.drop()
		return
	}
	g.plan.shares = g.plan.shares[:0]
	g.sink(0)
}

// drop skips the head's whole bucket for this pass.
func (g *group) drop() {
	g.plan.shares = g.plan.shares[:0]
	last := len(g.order) - 1
	g.order[0] = g.order[last]
	g.order[last] = nil
	g.order = g.order[:last]
	g.sink(0)
}

func (g *group) sink(i int) {
	for {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(g.order); child++ {
			if g.order[child].front().compare(g.order[least].front()) < 0 {
				least = child
			}
		}
		if least == i {
			return
		}
		g.order[i], g.order[least] = g.order[least], g.order[i]
		i = least
	}
}
