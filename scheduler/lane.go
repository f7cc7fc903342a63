package scheduler

import (
	"cmp"
	"container/heap"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// lane is the per-pass state of a configured queue. There are few, so a pass scans them. There may be
// many users, so the groups of a lane form a heap. A placement moves only the first of them.
type lane struct {
	conf   model.Queue
	scope  *scope      // nil if the settings need no accounting
	share  model.Share // only with model.PolicyFair
	groups groupOrder  // still active in this pass
}

func (ps *pass) fair() bool { return ps.ix.settings.Policy == model.PolicyFair }

// arrange sorts the groups into lanes. Under model.PolicyFair, waiting drivers join their groups.
func (ps *pass) arrange() {
	q := ps.ix.queue
	if ps.fair() {
		ps.offered = ps.view.Offered()
		for _, l := range ps.ix.drivers.order {
			heap.Push(&q.group(l.front().Tenant()).drivers, l)
		}
	}
	for tenant, g := range q.groups {
		i := slices.IndexFunc(ps.lanes, func(l *lane) bool { return l.conf.Name == tenant.Queue })
		if i < 0 {
			i, ps.lanes = len(ps.lanes), append(ps.lanes, &lane{conf: ps.ix.settings.Queue(tenant.Queue)})
		}
		g.lane = ps.lanes[i]
		if as := ps.scopesOf(tenant); as != nil {
			g.lane.scope, g.scope = as.queue(), as.member()
		}
		ps.measure(g)
		heap.Push(&g.lane.groups, g)
	}
}

// measure updates the shares of a group and its lane.
func (ps *pass) measure(g *group) {
	if ps.fair() {
		g.lane.share, g.share = ps.opt.Levels.Ratios(g.lane.conf, g.lane.scope.allocated, g.scope.allocated, ps.offered)
	}
}

// next returns the group to serve, or nil if all are done. shared reports whether another active
// group has the same priority.
func (ps *pass) next() (g *group, shared bool) {
	var first *lane
	for _, l := range ps.lanes {
		if len(l.groups) == 0 {
			continue
		}
		if first == nil || ps.compare(l, first) < 0 {
			first = l
		}
	}
	if first == nil {
		return nil, false
	}
	return first.groups[0], len(first.groups) > 1 || ps.weights(first) > first.conf.Weight
}

// compare returns a negative number if x is served before y.
func (ps *pass) compare(x, y *lane) int {
	if !ps.fair() {
		cores := func(l *lane) int { return l.scope.allocated.Cores - l.scope.drivers.Cores }
		return x.conf.Compare(cores(x), y.conf, cores(y))
	}
	return cmp.Or(
		cmp.Compare(y.conf.Priority, x.conf.Priority), x.share.Compare(y.share),
		cmp.Compare(x.groups[0].reserved(), y.groups[0].reserved()), strings.Compare(x.conf.Name, y.conf.Name))
}

// weights sums the weights of the active lanes that have l's priority.
func (ps *pass) weights(l *lane) (sum int) {
	for _, o := range ps.lanes {
		if len(o.groups) > 0 && o.conf.Priority == l.conf.Priority {
			sum += o.conf.Weight
		}
	}
	return sum
}

// due returns how many more cores g would hold if the active groups divided the cluster's cores.
func (ps *pass) due(g *group) int {
	parts := ps.weights(g.lane) * len(g.lane.groups)
	return (ps.offered.Cores*g.lane.conf.Weight+parts-1)/parts - g.scope.allocated.Cores
}

// reorder moves the group that was just served to its new position, or removes it if it is done.
func (ps *pass) reorder(g *group) {
	ps.measure(g)
	if len(g.order)+len(g.sharing)+len(g.drivers) == 0 {
		heap.Pop(&g.lane.groups)
	} else {
		heap.Fix(&g.lane.groups, 0)
	}
}

// groupOrder is a heap of groups, ordered by share, reservation and next waiter. Drivers come first.
type groupOrder []*group

func (o groupOrder) Len() int { return len(o) }

func (o groupOrder) Less(i, j int) bool {
	x, y := o[i], o[j]
	switch c := x.share.Compare(y.share); {
	case c != 0:
		return c < 0
	case x.reserved() != y.reserved():
		return x.reserved() < y.reserved()
	case len(x.drivers) > 0 && len(y.drivers) > 0:
		return compareDrivers(x.drivers[0].front(), y.drivers[0].front()) < 0
	case len(x.drivers) > 0 || len(y.drivers) > 0:
		return len(x.drivers) > 0
	}
	return x.head().compare(y.head()) < 0
}

func (o groupOrder) Swap(i, j int) { o[i], o[j] = o[j], o[i] }

// Push implements heap.Interface.
func (o *groupOrder) Push(g any) { *o = append(*o, g.(*group)) }

// Pop implements heap.Interface.
func (o *groupOrder) Pop() any {
	n := len(*o) - 1
	g := (*o)[n]
	*o = (*o)[:n]
	return g
}
