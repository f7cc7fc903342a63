package scheduler

import (
	"cmp"
	"math"

	"github.com/hearthd/hearth/model"
)

// group is the demand of a configured queue or, under model.PolicyFair, of one user in a queue. Groups
// are served one executor at a time; see pass.next. Within a group, service is FIFO across its buckets.
type group struct {
	// order is a heap of the buckets still active in this pass, ordered by their next waiter.
	order []*bucket
	// plan holds the head waiter's pending placements while this group alternates with others.
	plan plan
	lane *lane

	// These matter only under model.PolicyFair.
	drivers driverOrder // served before order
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
		for i := len(g.order)/2 - 1; i >= 0; i-- {
			g.sink(i)
		}
	}
}

// head returns the group's next waiter.
func (g *group) head() waiter { return g.order[0].front() }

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
