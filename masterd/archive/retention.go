package archive

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

const (
	// minCharge is the least that an object counts, so that a quota also bounds inodes and listings.
	minCharge = 16 << 10
	// essentialTail is the end of a log, which is the last part that a quota deletes.
	essentialTail = 64 << 10
	// eventLogTail is the same for an event log. It spans two of the driver's files, because a History Server
	// can start reading only at the beginning of one.
	eventLogTail = 64 << 20
)

// policy decides what the archive keeps. It depends only on names and on the replicated state, so masters
// agree without talking.
type policy struct {
	wire.ArchiveLimits
	expiredMs int64 // processes that were not active after this time have expired
	quota     int64 // bytes for one owner
	// ranUntilMs returns the present for a running process, the time of its exit, or 0 if it has no record.
	ranUntilMs func(model.ExecutorRef) int64
}

// class is a kind of output. The classes share an owner's quota fairly, so that neither noisy executors
// nor a stream's event log can displace the reason for a failure.
type class int

const (
	classEssential class = iota // drivers' logs, and the tails of the others
	classBulk                   // the rest of executors' logs
	classEvents                 // event logs
	classCount
)

type account struct {
	owner string
	class class
}

// entry is an object that is kept unless its account is too large.
type entry struct {
	object
	class    class
	activeMs int64 // when its process last ran or wrote; the retention counts from then
	rankMs   int64 // a quota deletes the earliest first
}

func (e entry) account() account { return account{e.owner, e.class} }

func (o object) charge() int64 { return max(o.size, minCharge) }

// byValue sorts the least valuable entry first.
func byValue(x, y entry) int {
	return cmp.Or(
		cmp.Compare(x.rankMs, y.rankMs), cmp.Compare(x.app, y.app), cmp.Compare(x.wallMs, y.wallMs),
		cmp.Compare(x.from, y.from), cmp.Compare(x.first, y.first), cmp.Compare(y.stream, x.stream),
	)
}

// keep returns the objects of a shard, without those that have expired, are redundant or precede the
// tail of their stream.
func (p policy) keep(objects []object) (kept []entry) {
	activity := p.activity(objects)
	for _, chunks := range streamsOf(objects) {
		chunks = uncovered(chunks)
		last := chunks[len(chunks)-1]
		activeMs := activity[last.process()]
		if last.stream == packStream {
			activeMs = last.wallMs // its streams had all ended by then
		}
		if activeMs <= p.expiredMs {
			continue
		}
		for _, c := range chunks {
			after := last.to - c.to
			if after < p.Tail(c.app, c.stream) {
				kept = append(kept, newEntry(c, after, activeMs))
			}
		}
	}
	return kept
}

// newEntry classifies a chunk that is followed by after bytes. The end of a stream is as recent as its
// process. Earlier output has its own age, or a process that has run for a month would displace everything
// newer with it.
func newEntry(c object, after, activeMs int64) entry {
	e := entry{object: c, class: classBulk, activeMs: activeMs, rankMs: c.wallMs}
	atEnd := after < essentialTail
	switch {
	case c.stream == string(api.LogEvents):
		e.class, atEnd = classEvents, after < eventLogTail
	case atEnd || model.IsDriver(c.app):
		e.class = classEssential
	}
	if atEnd {
		e.rankMs = activeMs
	}
	return e
}

// activity returns when each process that has a chunk last ran or wrote to any of its streams.
func (p policy) activity(objects []object) map[model.ExecutorRef]int64 {
	activity := map[model.ExecutorRef]int64{}
	for _, o := range objects {
		if o.stream == packStream {
			continue
		}
		activeMs, seen := activity[o.process()]
		if !seen {
			activeMs = p.ranUntilMs(o.process())
		}
		activity[o.process()] = max(activeMs, o.wallMs)
	}
	return activity
}

// streamsOf groups the chunks of each stream, and the copies of each pack.
func streamsOf(objects []object) map[object][]object {
	streams := map[object][]object{}
	for _, o := range objects {
		id := object{app: o.app, first: o.first, last: o.last, stream: o.stream, worker: o.worker}
		if o.stream == packStream {
			id.to = o.to
		}
		streams[id] = append(streams[id], o)
	}
	return streams
}

// excess returns how many bytes each account must lose so that its owner stays within the quota, and all
// owners within budget. full is set if the budget displaces logs that the quota allows.
func (p policy) excess(used map[account]int64, budget int64) (excess map[account]int64, full bool) {
	amounts, demand := map[string][]int64{}, map[string]int64{}
	for a, bytes := range used {
		amounts[a.owner] = append(amounts[a.owner], bytes)
		demand[a.owner] = min(p.quota, demand[a.owner]+bytes)
	}
	share := fairShare(budget, slices.Collect(maps.Values(demand)))
	excess = map[account]int64{}
	for a, bytes := range used {
		room := fairShare(min(p.quota, share), amounts[a.owner])
		if bytes > room {
			excess[a] = bytes - room
		}
	}
	return excess, share < p.quota
}

// leastValuable sorts entries and returns the first that together count for at least bytes, or all.
func leastValuable(entries []entry, bytes int64) []entry {
	slices.SortFunc(entries, byValue)
	for i, e := range entries {
		bytes -= e.charge()
		if bytes <= 0 {
			return entries[:i+1]
		}
	}
	return entries
}

// fairShare returns the largest limit under which the amounts sum to at most total (max-min fairness).
func fairShare(total int64, amounts []int64) int64 {
	slices.Sort(amounts)
	for i, amount := range amounts {
		if share := total / int64(len(amounts)-i); amount > share {
			return share
		}
		total -= amount
	}
	return math.MaxInt64
}
