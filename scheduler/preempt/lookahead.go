package preempt

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// lookahead is the search for pauses and resizes. It plans claims that cannot be made until their victims have finished
// their tasks, and counts them as made, so that it pauses no more executors than those claims will need. It therefore
// works on a copy of the wave's search, which never sees such claims.
type lookahead struct {
	*Search         // the copy
	wave    *Search // the original, to which only resize adds the claims that are made

	// unsettled is set if a worker is overbooked, or a job has small executors.
	unsettled bool
	// lastMerges is from the previous lookahead, and merges is for the next.
	lastMerges, merges merges
}

// newLookahead copies a search with its claims so far. The copy shares the accounting of drivers and the caches that
// depend only on the view, so it must plan no claim for a driver.
func newLookahead(s *Search, last merges) *lookahead {
	c := *s
	c.trial = s.trial.Clone()
	c.hasClaim, c.isVictim, c.isStopped = maps.Clone(s.hasClaim), maps.Clone(s.isVictim), maps.Clone(s.isStopped)
	c.withRoom = slices.Clone(s.withRoom)
	c.progress = make(map[progressKey]*progress)
	c.tenants = make([]*victimTenant, len(s.tenants))
	for i, tenant := range s.tenants {
		own := *tenant // processesOf caches an order that depends on the trial
		c.tenants[i] = &own
	}

	l := &lookahead{Search: &c, wave: s, lastMerges: last}
	l.merges = merges{pending: make(map[model.JobID]bool), postponed: make(map[model.JobID]int64)}
	for id, until := range last.postponed {
		if s.v.Tick() < until {
			l.merges.postponed[id] = until
		}
	}
	return l
}
