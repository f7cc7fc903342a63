package model

import (
	"fmt"
	"math"
)

// MinHeapMiB is Spark's default heap. A smaller executor keeps at least this much, so that it never has less than it
// would on Standalone.
const MinHeapMiB = 1024

// DefaultSparkMiB is the memory of a driver or an executor that has Spark's default heap and overhead.
const DefaultSparkMiB = MinHeapMiB + 384

// Elastic reports whether Cores is only a maximum. An executor may then have any multiple of MinCores up to it.
func (p Profile) Elastic() bool { return p.MinCores > 0 }

// Resizable reports whether the scheduler chooses the cores of each executor: they are unset, or Elastic.
func (p Profile) Resizable() bool { return p.Cores == 0 || p.Elastic() }

// FewestCores returns the fewest cores with which an executor can start.
func (p Profile) FewestCores() int {
	if p.Elastic() {
		return p.MinCores
	}
	return max(p.Cores, 1)
}

// CoresWithin returns the most cores that one executor can have without exceeding limit, or 0 if it needs more.
func (p Profile) CoresWithin(limit int) int {
	most := min(max(limit, 0), MaxCores)
	if p.Cores > 0 {
		most = min(most, p.Cores)
	}
	return most - most%p.FewestCores()
}

// WithCores returns the fixed size of one executor that has the given cores. The heap of an Elastic profile shrinks
// in proportion, down to MinHeapMiB, unless it has a FixedHeap. Its overhead shrinks too, down to MinOverheadMiB. For
// example, 4 cores with a heap of 8 GiB and 819 MiB of overhead become 1 core with 2 GiB and 384 MiB.
func (p Profile) WithCores(cores int) Profile {
	if p.Elastic() && !p.FixedHeap && cores < p.Cores {
		fullMiB := p.HeapMiB()
		heapMiB := max(p.partFor(cores, fullMiB), min(fullMiB, MinHeapMiB))
		p.Overhead.BaseMiB = p.baseOverheadMiB(cores)
		p.MemoryMiB = heapMiB + p.Overhead.MiB()
	}
	p.Cores, p.MinCores, p.FixedHeap, p.MinOverheadMiB = cores, 0, false, 0
	return p
}

// partFor returns the part of a full executor's memory that goes with so many cores. It rounds up, or merging executors
// could need more memory than they had together.
func (p Profile) partFor(cores int, fullMiB int64) int64 {
	return fullMiB - fullMiB*int64(p.Cores-cores)/int64(p.Cores)
}

// baseOverheadMiB returns the Overhead.BaseMiB of an Elastic profile's executor that has the given cores. It rises in
// a straight line from the smallest executor to the full one, and is rounded up, so that merging executors never needs
// more overhead than they had together.
func (p Profile) baseOverheadMiB(cores int) int64 {
	fullMiB := p.Overhead.BaseMiB
	if p.MinOverheadMiB == 0 || p.MinOverheadMiB >= fullMiB {
		return fullMiB
	}
	missingCores := int64(p.Cores - max(cores, p.MinCores))
	onTheLine := fullMiB - (fullMiB-p.MinOverheadMiB)*missingCores/int64(p.Cores-p.MinCores)
	return max(onTheLine, p.partFor(cores, fullMiB))
}

// Smallest returns the fixed size of the smallest executor that can start.
func (p Profile) Smallest() Profile { return p.WithCores(p.FewestCores()) }

func (p Profile) validateElastic() []error {
	if p.MinCores == 0 && !p.FixedHeap && p.MinOverheadMiB == 0 {
		return nil
	}
	if p.MinOverheadMiB < 0 {
		return []error{fmt.Errorf("%w: min_overhead_mib %d: must not be negative", ErrInvalid, p.MinOverheadMiB)}
	}
	dividesCores := p.MinCores > 0 && p.MinCores < p.Cores && p.Cores%p.MinCores == 0
	if !dividesCores || len(p.Resources) > 0 {
		return []error{fmt.Errorf("%w: min_cores %d: must be a smaller divisor of the executor's %d cores, "+
			"and the executor must have no named resources; omit min_cores, fixed_heap and min_overhead_mib",
			ErrInvalid, p.MinCores, p.Cores)}
	}
	return nil
}

// CoresWithHolds returns the cores of a job's live processes and holds. A user's Spark jobs are compared by it.
func CoresWithHolds(j *Job) int {
	cores := j.LiveCores
	for _, h := range j.Holds {
		cores += h.Cores
	}
	return cores
}

// missingCores returns how many cores the live executors and the holds of an application lack, compared with their
// profiles' full size. Only the default profile can be Elastic, so they all belong to it.
func missingCores(a *Job) int {
	full := 0
	for profile, n := range a.Live {
		full += n * a.Profiles[profile].Cores
	}
	for _, h := range a.Holds {
		full += a.Profiles[h.Profile].Cores
	}
	return max(full-CoresWithHolds(a), 0)
}

// UnmetCores returns how many cores an Elastic profile wants beyond its live executors and holds. It is negative if
// the application has more than it wants. For any other profile it is math.MaxInt, because only Unmet counts there.
//
// Spark counts each executor as a full one, so its target is read as cores. An application that asks for two
// executors of 4 cores, and has one of 3 cores and one of 1, still wants 4 cores.
func UnmetCores(a *Job, profile int) int {
	p := a.Profiles[profile]
	if !p.Elastic() {
		return math.MaxInt
	}
	unmet := fullSizeTarget(a, profile) - a.Live[profile] - HoldCount(a, profile)
	return unmet*p.Cores + missingCores(a)
}
