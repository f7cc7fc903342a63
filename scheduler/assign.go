package scheduler

import (
	"math"

	"github.com/hearthd/hearth/model"
)

// Demand is the request of one application profile in a scheduling pass.
type Demand struct {
	Profile model.Profile
	// CoresLeft is how many more cores the application may hold over all its
	// profiles; math.MaxInt = no limit.
	CoresLeft int
	// Wanted bounds the live executors of the profile, those of this pass
	// included; math.MaxInt = no limit.
	Wanted int
	// Live is how many executors of the profile are live already.
	Live int
	// SpreadOut assigns cores round-robin. Otherwise each worker is filled before the next.
	SpreadOut bool
	// Require lists the labels that a worker must have.
	Require map[string]string
	// Prefer lists labels that break ties between workers. It must be nil if there are none.
	Prefer map[string]string
}

// step returns the allocation unit, in cores.
func (d *Demand) step() int { return max(d.Profile.Cores, 1) }

// oneEach reports whether the profile leaves cores unset, so that all cores assigned on a worker
// form one executor.
func (d *Demand) oneEach() bool { return d.Profile.Cores == 0 }

// share is one worker's part of an assignment.
type share struct {
	ref   int32 // worker index
	steps int   // of Demand.step cores each
	most  int   // worker's capacity, in steps
}

// assignment distributes cores over workers that are offered one at a time. It stops when the
// demand is exhausted, so a small request visits few workers. Spark also caps the budget at the
// candidates' total free cores; the per-worker checks make that redundant.
//
// It follows Spark's Master.scheduleExecutorsOnWorkers.
// Cores are assigned in whole executors. A request for 48 cores at 16 per executor on four 16-core
// workers gets three executors, not four unusable shares of 12 cores (SPARK-8881).
type assignment struct {
	demand Demand
	steps  int // remaining steps
	starts int // executors that may still be started
	// bound limits the executors in the plan. cut is set if the demand exceeded it.
	bound int
	cut   bool

	started int // executors, over all workers
	shares  []share
	equals  []preferred // scratch: workers with equal rank
	active  []int32     // scratch for finish
}

// reset starts a new assignment, reusing the buffers.
func (a *assignment) reset(d *Demand, bound int) {
	steps := d.CoresLeft
	if d.Profile.Cores > 1 {
		steps /= d.Profile.Cores
	}
	*a = assignment{
		demand: *d, steps: max(steps, 0), starts: max(d.Wanted-d.Live, 0), bound: bound,
		shares: a.shares[:0], active: a.active[:0], equals: a.equals[:0],
	}
	if !d.oneEach() { // each step is an executor
		a.steps = min(a.steps, a.starts)
	}
}

// open reports whether the assignment can use another worker.
func (a *assignment) open() bool { return a.steps > 0 && a.starts > 0 && !a.cut }

// offer assigns one step to the next candidate worker, or fills the worker when consolidating. It
// reports whether to continue.
func (a *assignment) offer(ref int32, f *model.Free) bool {
	if !a.open() {
		return false
	}
	s := share{ref: ref, steps: 1, most: mostSteps(f, &a.demand)}
	if s.most == 0 {
		return true
	}
	if !a.demand.SpreadOut {
		s.steps = min(s.most, a.steps)
		if a.started > 0 && a.started+a.executors(s.steps) > a.bound {
			a.cut = true
			return false
		}
	}
	a.steps -= s.steps
	a.starts -= a.executors(s.steps)
	a.started += a.executors(s.steps)
	a.shares = append(a.shares, s)
	return a.open()
}

// executors converts one worker's steps to a number of executors.
func (a *assignment) executors(steps int) int {
	if a.demand.oneEach() {
		return min(steps, 1)
	}
	return steps
}

// finish distributes the remaining steps round-robin over the workers that have one. If the profile
// leaves cores unset, extra steps enlarge an existing executor, so they need no memory, address or
// target check.
//
// A bounded plan stops at a round boundary, so that several passes give the same result as one
// unbounded pass.
func (a *assignment) finish() {
	if !a.demand.SpreadOut || a.steps == 0 {
		return
	}
	a.active = a.active[:0]
	for i := range a.shares {
		if a.shares[i].steps < a.shares[i].most {
			a.active = append(a.active, int32(i))
		}
	}
	for a.steps > 0 && len(a.active) > 0 && !a.cut {
		a.round()
	}
}

// round runs as many full rounds as every active worker can take, or one final partial round.
func (a *assignment) round() {
	n := len(a.active)
	rounds, takers := a.steps/n, n
	if rounds == 0 {
		rounds, takers = 1, a.steps
	}
	for _, i := range a.active {
		rounds = min(rounds, a.shares[i].most-a.shares[i].steps)
	}
	if !a.demand.oneEach() && rounds*takers > a.bound-a.started {
		a.cut = true
		rounds = (a.bound - a.started) / takers
		if rounds <= 0 {
			return
		}
	}
	kept := a.active[:0]
	for at, i := range a.active {
		s := &a.shares[i]
		if at < takers {
			s.steps += rounds
		}
		if s.steps < s.most {
			kept = append(kept, i)
		}
	}
	a.steps -= rounds * takers
	if !a.demand.oneEach() {
		a.starts -= rounds * takers
		a.started += rounds * takers
	}
	a.active = kept
}

// mostSteps counts how many steps of cores a worker can take.
func mostSteps(f *model.Free, d *Demand) int {
	execs := mostExecutors(f, &d.Profile)
	switch {
	case execs == 0 || f.Cores < 1:
		return 0
	case d.oneEach():
		return f.Cores
	}
	return min(f.Cores/d.Profile.Cores, execs)
}

// mostExecutors returns how many executors fit in a worker's memory and custom resources, ignoring
// cores. It is equivalent to calling model.Fits after each allocation.
func mostExecutors(f *model.Free, p *model.Profile) int {
	most := math.MaxInt
	switch {
	case f.MemoryMiB < p.MemoryMiB:
		return 0
	case p.MemoryMiB > 0:
		most = int(f.MemoryMiB / p.MemoryMiB)
	}
	if len(p.Resources) == 0 {
		return most
	}
	for name, n := range p.Resources {
		have := f.FreeAddresses(name)
		if have < n {
			return 0
		}
		if n > 0 {
			most = min(most, have/n)
		}
	}
	return most
}
