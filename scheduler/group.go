package scheduler

import (
	"math"

	"github.com/hearthd/hearth/model"
)

// group is the per-pass state of a configured queue. Groups are served one executor at a time in
// model.Queue.Compare order. Within a group, service is FIFO across its buckets.
type group struct {
	conf model.Queue
	used int // cores that count against the cap
	// order is a heap of the buckets still active in this pass, ordered by their next waiter.
	order []*bucket
	// plan holds the head waiter's pending placements while this group alternates with others.
	plan plan
}

// plan is the unplaced remainder of an assignment. Shares are consumed from the front.
type plan struct {
	shares []Share
	demand Demand
}

// begin rewinds the buckets for a new pass, deletes empty ones and reads each queue's usage from v.
func (q *queue) begin(v View, settings model.Settings) {
	for _, g := range q.groups {
		g.order, g.plan.shares = g.order[:0], g.plan.shares[:0]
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
		g.conf = settings.Queue(name)
		if g.used = 0; len(settings.Queues) > 0 {
			g.used = v.Held(model.QueueAccount(name)).Cores
		}
		for i := len(g.order)/2 - 1; i >= 0; i-- {
			g.sink(i)
		}
	}
}

// next returns the group to serve, or nil if all are done. shared reports whether another active
// group has the same priority.
func (q *queue) next() (first *group, shared bool) {
	for _, g := range q.groups {
		if len(g.order) > 0 && (first == nil || g.conf.Compare(g.used, first.conf, first.used) < 0) {
			first = g
		}
	}
	if first == nil {
		return nil, false
	}
	for _, g := range q.groups {
		if g != first && len(g.order) > 0 && g.conf.Priority == first.conf.Priority {
			return first, true
		}
	}
	return first, false
}

// left is how many more cores the group may hold.
func (g *group) left() int {
	if g.conf.MaxCores == 0 {
		return math.MaxInt
	}
	return g.conf.MaxCores - g.used
}

// head returns the group's next waiter.
func (g *group) head() waiter { return g.order[0].front() }

// skip advances past the head.
func (g *group) skip() {
	l := g.order[0]
	if l.pos++; l.pos == len(l.waiting) {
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
