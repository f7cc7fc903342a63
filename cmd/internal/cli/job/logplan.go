package job

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// The bound of a search without --tail. The help of `hearth logs` and docs/users/logs.md state it.
const (
	searchProcesses = 2000
	searchBytes     = 1 << 30
)

// searchRank says which processes a bounded search prefers. The lowest comes first.
type searchRank int

const (
	rankLatestAttempt searchRank = iota
	rankFailed
	rankActive
	rankOther
)

// process is an executor or a driver attempt that a search may read.
type process struct {
	ref    model.ExecutorRef
	record *api.ExecutorView // nil if it is evicted
	rank   searchRank
	// age counts the later attempts of a driver, or the later applications of an executor's job.
	age int
}

func (p process) view() api.ExecutorView {
	if p.record != nil {
		return *p.record
	}
	return evictedView(p.ref)
}

// listProcesses returns the chosen processes in the order of the output. parts are the driver of a job, if it
// has one, and then its applications, oldest first.
func listProcesses(parts []progress, chosen selection) []process {
	var all []process
	for i, part := range parts {
		job := model.JobID(part.id)
		var own []process
		for j := range part.executors {
			e := &part.executors[j]
			own = append(own, process{ref: refOf(*e), record: e, rank: rankOf(e)})
		}
		for id := range part.evictedIDs {
			own = append(own, process{ref: model.ExecutorRef{Job: job, Executor: id}, rank: rankOther})
		}
		slices.SortFunc(own, func(a, b process) int { return cmp.Compare(a.ref.Executor, b.ref.Executor) })
		for j, p := range own {
			p.age = len(parts) - 1 - i
			if model.IsDriver(job) {
				p.age = len(own) - 1 - j
				if p.age == 0 {
					p.rank = rankLatestAttempt
				}
			}
			if chosen.includes(p.ref.Executor) {
				all = append(all, p)
			}
		}
	}
	return all
}

func rankOf(e *api.ExecutorView) searchRank {
	switch {
	case e.Cause == model.CauseApp, e.Cause == model.CauseStart, e.Cause == model.CauseInfra:
		return rankFailed
	case !e.Terminal:
		return rankActive
	}
	return rankOther
}

// preferProcesses splits all into the limit most interesting processes and the rest. Both keep their order.
func preferProcesses(all []process, limit int) (kept, omitted []process) {
	if len(all) <= limit {
		return all, nil
	}
	preference := func(a, b process) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.age, b.age),
			cmp.Compare(b.ref.Executor, a.ref.Executor), cmp.Compare(b.ref.Job, a.ref.Job))
	}
	lastKept := slices.SortedFunc(slices.Values(all), preference)[limit-1]
	for _, p := range all {
		if preference(p, lastKept) <= 0 {
			kept = append(kept, p)
		} else {
			omitted = append(omitted, p)
		}
	}
	return kept, omitted
}

// shareOfSearch divides searchBytes among logs, and rounds down to a power of two.
func shareOfSearch(logs int) int64 {
	return searchBytes >> bits.Len(uint(max(logs, 1)-1))
}
