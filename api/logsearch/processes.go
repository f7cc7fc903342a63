package logsearch

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// Part holds the attempts of a driver, or the executors of one application or batch job.
type Part struct {
	ID       model.JobID
	Recorded []api.ExecutorView // sorted by ID
	// Evicted counts the processes whose records are gone. They still have logs.
	Evicted int
}

// EvictedIDs yields the IDs of the evicted processes, the newest first. IDs are consecutive, so those are the lowest
// IDs without a record.
func (p Part) EvictedIDs(yield func(model.ExecutorID) bool) {
	var first model.ExecutorID
	if model.IsDriver(p.ID) {
		first = 1
	}
	end := first + model.ExecutorID(p.Evicted)
	recorded := make(map[model.ExecutorID]bool, len(p.Recorded))
	for _, e := range p.Recorded {
		recorded[e.ID] = true
		if e.ID < end {
			end++
		}
	}
	for id := end; id > first; {
		id--
		if !recorded[id] && !yield(id) {
			return
		}
	}
}

// rank says which processes a bounded search prefers. The lowest comes first.
type rank int

const (
	rankLatestAttempt rank = iota
	rankFailed
	rankActive
	rankOther
)

// Process is an executor or a driver attempt that a search may read.
type Process struct {
	Ref    model.ExecutorRef
	Record *api.ExecutorView // nil if it is evicted

	rank rank
	// age counts the later attempts of a driver, or the later applications of an executor's job.
	age int
}

// View returns all that is known about the process.
func (p Process) View() api.ExecutorView {
	if p.Record != nil {
		return *p.Record
	}
	return api.ExecutorView{Job: p.Ref.Job, ID: p.Ref.Executor, Terminal: true}
}

// List returns the processes of a job by part and ID, with at most the newest maxEvicted evicted ones of each part.
// parts are the job's driver, if it has one, and then its applications, oldest first.
func List(parts []Part, maxEvicted int) []Process {
	var all []Process
	for i, part := range parts {
		var own []Process
		for id := range part.EvictedIDs {
			if len(own) == maxEvicted {
				break
			}
			own = append(own, Process{Ref: model.ExecutorRef{Job: part.ID, Executor: id}, rank: rankOther})
		}
		for j := range part.Recorded {
			e := &part.Recorded[j]
			own = append(own, Process{Ref: model.ExecutorRef{Job: e.Job, Executor: e.ID}, Record: e, rank: rankOf(e)})
		}
		slices.SortFunc(own, func(a, b Process) int { return cmp.Compare(a.Ref.Executor, b.Ref.Executor) })
		for j, p := range own {
			p.age = len(parts) - 1 - i
			if model.IsDriver(part.ID) {
				p.age = len(own) - 1 - j
				if p.age == 0 {
					p.rank = rankLatestAttempt
				}
			}
			all = append(all, p)
		}
	}
	return all
}

func rankOf(e *api.ExecutorView) rank {
	switch {
	case e.Cause == model.CauseApp, e.Cause == model.CauseStart, e.Cause == model.CauseInfra:
		return rankFailed
	case !e.Terminal:
		return rankActive
	}
	return rankOther
}

// ByInterest puts the driver's latest attempt first, then the processes that failed, those that run, and the newest.
func ByInterest(a, b Process) int {
	return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.age, b.age),
		cmp.Compare(b.Ref.Executor, a.Ref.Executor), cmp.Compare(b.Ref.Job, a.Ref.Job))
}

// Prefer splits all into the first limit processes according to [ByInterest], and the rest. Both keep their order.
func Prefer(all []Process, limit int) (kept, omitted []Process) {
	if len(all) <= limit {
		return all, nil
	}
	lastKept := slices.SortedFunc(slices.Values(all), ByInterest)[limit-1]
	for _, p := range all {
		if ByInterest(p, lastKept) <= 0 {
			kept = append(kept, p)
		} else {
			omitted = append(omitted, p)
		}
	}
	return kept, omitted
}
