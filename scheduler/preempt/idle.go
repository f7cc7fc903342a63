package preempt

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// Idle is a Spark Connect server that does no work, or one of its executors. It yields, that is, stops for
// waiting work, regardless of ratios and priorities.
type Idle struct {
	// Process is the attempt of Driver, or one of its executors.
	Process model.ExecutorRef
	Driver  model.JobID
	// LeftMs is how much longer it must stay idle before it may yield. At 0 it is due.
	LeftMs int64
}

// Yield chooses the idle processes whose exit lets waiting work start. If Ann's idle server has 2 cores of
// a full worker, it is chosen for Ben's job of 2 cores, but not for one of 4 that still could not start.
//
// It has no rules of its own for what can start. It removes idle processes from a copy of the view, and
// asks a Search. It is not safe for concurrent use.
type Yield struct {
	idle        []Idle // by ascending LeftMs
	dueCount    int    // how many at the front of idle may yield now
	idleDrivers map[model.JobID]bool
	viewWithout func([]model.ExecutorRef) View
	opt         Options
	searches    map[int]*Search // cache of searchWithoutFirst
}

// NewYield returns a Yield that prefers to stop the processes which come first in idle. viewWithout returns
// the view after the exit of the given processes, and of all that are already stopping.
func NewYield(idle []Idle, viewWithout func([]model.ExecutorRef) View, opt Options) *Yield {
	y := &Yield{
		idle:        slices.Clone(idle),
		idleDrivers: make(map[model.JobID]bool),
		viewWithout: viewWithout,
		opt:         opt,
		searches:    make(map[int]*Search),
	}
	slices.SortStableFunc(y.idle, func(a, b Idle) int { return cmp.Compare(a.LeftMs, b.LeftMs) })
	for _, process := range idle {
		y.idleDrivers[process.Driver] = true
		if process.LeftMs == 0 {
			y.dueCount++
		}
	}
	return y
}

// outlook says what it takes for waiting work to get its next process. Greater is better.
type outlook int

const (
	cannotStart outlook = iota
	startsByFailingCommands
	startsByPreemptingDrivers
	startsByPreemptingExecutors
	startsOnFreeCapacity
)

// Next returns the first waiting work, in the order of service, that idle processes can help now, and the
// processes that should yield to it. It returns none if there is no such work.
func (y *Yield) Next() (model.JobID, []Idle) {
	if y.dueCount == 0 {
		return "", nil
	}
	type waiter struct {
		id       model.JobID
		standing fairshare.Standing
	}
	var waiters []waiter
	current := y.searchWithoutFirst(0)
	visitContenders(current.v, func(job *model.Job) {
		if len(y.waitingProfiles(job)) > 0 {
			waiters = append(waiters, waiter{id: job.ID, standing: current.trial.Standing(job.Tenant())})
		}
	})
	slices.SortStableFunc(waiters, func(a, b waiter) int { return a.standing.Compare(b.standing) })
	for _, w := range waiters {
		if chosen := y.chooseDue(w.id); len(chosen) > 0 {
			return w.id, chosen
		}
	}
	return "", nil
}

// For returns the processes that yield to a job now, or else those that will if they
// stay idle. The one with the greatest LeftMs is first, so it tells how long the work still has to wait.
func (y *Yield) For(id model.JobID) []Idle {
	if chosen := y.chooseDue(id); len(chosen) > 0 {
		return chosen
	}
	if y.outlookOf(id, y.searchWithoutFirst(0)) != cannotStart {
		return nil // it will not wait for them
	}
	all := len(y.idle)
	if y.outlookOf(id, y.searchWithoutFirst(all)) == cannotStart {
		return nil // they cannot help
	}
	return y.chooseNeeded(id, all, startsByFailingCommands) // any way to start will do
}

// chooseDue returns the processes that should yield to a job now. They do if that
// improves its outlook: it can start at all, or without preempting processes that are doing work.
func (y *Yield) chooseDue(id model.JobID) []Idle {
	ifAllYield := y.outlookOf(id, y.searchWithoutFirst(y.dueCount))
	if ifAllYield == cannotStart {
		return nil
	}
	ifNoneYields := y.outlookOf(id, y.searchWithoutFirst(0))
	if ifAllYield <= ifNoneYields {
		return nil
	}
	return y.chooseNeeded(id, y.dueCount, ifAllYield)
}

// chooseNeeded returns idle processes whose exit gives some work the outlook goal, and none of which can be
// left out. The exit of the first n idle processes must be enough for that.
//
// Each round finds the shortest prefix of the list that is enough, together with those already chosen. The
// last process of that prefix is needed. Suppose that the list is A, B, C, D, and the work needs the worker
// of A and C. The first round finds A, B, C and chooses C. The second chooses A, and the third needs no more.
func (y *Yield) chooseNeeded(id model.JobID, n int, goal outlook) (chosen []Idle) {
	prefixIsEnough := func(length int) bool {
		gone := slices.Concat(chosen, y.idle[:length])
		return y.outlookOf(id, y.searchWithout(gone)) >= goal
	}
	for {
		shortest := sort.Search(n, prefixIsEnough)
		if shortest == 0 {
			return chosen
		}
		chosen = append(chosen, y.idle[shortest-1])
		n = shortest - 1
	}
}

// searchWithoutFirst returns a search of the cluster as it would be after the first n idle processes have
// exited. It is cached, because all waiting work asks about the same few values of n.
func (y *Yield) searchWithoutFirst(n int) *Search {
	if y.searches[n] == nil {
		y.searches[n] = y.searchWithout(y.idle[:n])
	}
	return y.searches[n]
}

// searchWithout returns a search of the cluster as it would be after the given processes have exited.
func (y *Yield) searchWithout(gone []Idle) *Search {
	refs := make([]model.ExecutorRef, len(gone))
	for i, process := range gone {
		refs[i] = process.Process
	}
	s := NewSearch(y.viewWithout(refs), y.opt)
	s.Review(Reserved(s.v)) // finds the closures: nothing should yield on a worker that the waiter may not use
	return s
}

// outlookOf returns the outlook of a job in a search, which is that of its best profile.
func (y *Yield) outlookOf(id model.JobID, s *Search) outlook {
	best := cannotStart
	if job, ok := findContender(s.v, id); ok && job.BackoffUntil <= s.v.Tick() {
		for _, profile := range y.waitingProfiles(job) {
			best = max(best, s.outlookOfClaim(s.For(job, profile)))
		}
	}
	return best
}

// outlookOfClaim classifies the result of Search.For.
func (s *Search) outlookOfClaim(victims []*model.Executor, found bool) outlook {
	isLiveDriver := func(victim *model.Executor) bool { return model.IsDriver(victim.Job) && victim.State.Live() }
	switch {
	case !found:
		return cannotStart
	case slices.ContainsFunc(victims, s.trial.FailsCommand):
		return startsByFailingCommands
	case slices.ContainsFunc(victims, isLiveDriver):
		return startsByPreemptingDrivers
	case len(victims) > 0:
		return startsByPreemptingExecutors
	}
	return startsOnFreeCapacity
}

// waitingProfiles returns the profiles of a job to which idle processes should yield.
//
// Nothing yields to the application of a server that is idle itself. Nor does anything yield to one that
// already runs and has no upper bound, such as a Spark shell without spark.cores.max. It always wants more,
// so it would stop every idle server.
func (y *Yield) waitingProfiles(job *model.Job) []int {
	if y.idleDrivers[job.Spec.Driver] {
		return nil
	}
	profiles := slices.Sorted(maps.Keys(job.Profiles))
	return slices.DeleteFunc(profiles, func(profile int) bool {
		if model.Unmet(job, profile) <= 0 {
			return true
		}
		return len(job.Live) > 0 && y.wantsWholeCluster(job, profile)
	})
}

// wantsWholeCluster reports whether a job limits neither a profile's processes nor its cores.
func (y *Yield) wantsWholeCluster(job *model.Job, profile int) bool {
	return model.Wanted(job, profile) >= model.MaxExecutors &&
		model.CoresLeft(job, y.searchWithoutFirst(0).settings) == math.MaxInt
}
