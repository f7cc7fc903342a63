//go:build linux

package logship

import (
	"cmp"
	"slices"
)

// turnBytes is what a turn costs besides its output, so that many empty logs count too.
const turnBytes = 4 << 10

// queue gives each owner an equal share of the bytes that one pass sends. An owner's processes take turns.
type queue struct {
	lanes   []*lane
	byOwner map[string]*lane
}

// lane holds the waiting processes of one owner.
type lane struct {
	waiting []*process
	bytes   int // charged in this pass
}

// newQueue puts the processes first that have waited longest. It sorts list.
func newQueue(list []*process) *queue {
	slices.SortFunc(list, func(a, b *process) int {
		return cmp.Or(a.lastTurn.Compare(b.lastTurn), a.ref.Compare(b.ref))
	})
	q := &queue{byOwner: map[string]*lane{}}
	for _, p := range list {
		q.push(p)
	}
	return q
}

func (q *queue) push(p *process) {
	l := q.byOwner[p.owner]
	if l == nil {
		l = new(lane)
		q.byOwner[p.owner] = l
		q.lanes = append(q.lanes, l)
	}
	l.waiting = append(l.waiting, p)
}

// next returns the lane of the waiting owner who has sent the fewest bytes in this pass, or nil.
func (q *queue) next() (least *lane) {
	for _, l := range q.lanes {
		if len(l.waiting) == 0 {
			continue
		}
		if least == nil || l.bytes < least.bytes {
			least = l
		}
	}
	return least
}

func (q *queue) empty() bool { return q.next() == nil }

// allServed reports whether each owner who is waiting has had a turn.
func (q *queue) allServed() bool { return q.empty() || q.next().bytes > 0 }

// pop starts the next turn. The queue must not be empty.
func (q *queue) pop() *process {
	l := q.next()
	p := l.waiting[0]
	l.waiting = l.waiting[1:]
	l.bytes += turnBytes
	return p
}

// charge counts the output that p has read in its turn.
func (q *queue) charge(p *process, bytes int) { q.byOwner[p.owner].bytes += bytes }
