package archive

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

const (
	// minCharge is the least that an object counts, so that a quota also bounds inodes and listings.
	minCharge = 16 << 10
	// essentialTail is the end of an executor's log that is as valuable as a driver's log.
	essentialTail = 64 << 10
)

// policy decides what the archive keeps. It depends only on names, so masters agree without talking.
type policy struct {
	wire.ArchiveLimits
	expiredMs     int64 // applications with no later output have expired
	quota, budget int64 // bytes for one owner, and for all
}

// account is the essential logs of one owner, or the bulk of its executors' logs. The two share the
// owner's quota fairly, so that noisy executors cannot displace drivers' logs and tails.
type account struct {
	owner string
	bulk  bool
}

func (o object) charge() int64 { return max(o.size, minCharge) }

// keep returns the objects to keep, and whether the budget has displaced some that the quota allows.
func (p policy) keep(objects []object) (kept map[object]bool, full bool) {
	lastOutput := map[model.AppID]int64{}
	for _, o := range objects {
		lastOutput[o.app] = max(lastOutput[o.app], o.wallMs)
	}
	accounts := p.accounts(slices.DeleteFunc(slices.Clone(objects), func(o object) bool { return lastOutput[o.app] <= p.expiredMs }))
	used, demand := map[account]int64{}, map[string]int64{}
	for a, list := range accounts {
		for _, o := range list {
			used[a] += o.charge()
		}
		demand[a.owner] = min(p.quota, demand[a.owner]+used[a])
	}
	share := fairShare(p.budget, slices.Collect(maps.Values(demand)))
	kept = map[object]bool{}
	for a, list := range accounts {
		room := fairShare(min(p.quota, share), []int64{used[a], used[account{a.owner, !a.bulk}]})
		slices.SortFunc(list, func(x, y object) int { // the most valuable first
			return cmp.Or(cmp.Compare(lastOutput[y.app], lastOutput[x.app]), cmp.Compare(y.app, x.app), cmp.Compare(y.wallMs, x.wallMs),
				cmp.Compare(y.from, x.from), cmp.Compare(y.first, x.first), cmp.Compare(x.stream, y.stream))
		})
		for _, o := range list {
			if room -= o.charge(); room >= 0 {
				kept[o] = true
			}
		}
	}
	return kept, share < p.quota
}

// accounts groups the objects, without chunks that are redundant or precede the tail of their stream.
func (p policy) accounts(objects []object) map[account][]object {
	accounts, streams := map[account][]object{}, map[object][]object{}
	for _, o := range objects {
		id := object{app: o.app, first: o.first, last: o.last, stream: o.stream, worker: o.worker}
		if o.stream == packStream {
			id.to = o.to
		}
		streams[id] = append(streams[id], o)
	}
	for _, chunks := range streams {
		chunks = uncovered(chunks)
		for _, c := range chunks {
			if after := chunks[len(chunks)-1].to - c.to; after < p.Tail(c.app, c.stream) {
				a := account{c.owner, !model.IsDriver(c.app) && after >= essentialTail}
				accounts[a] = append(accounts[a], c)
			}
		}
	}
	return accounts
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
