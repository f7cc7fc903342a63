package sizing

import (
	"cmp"
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
)

const (
	// maxDefaultCores is what the managed Spark services choose. Tasks share broadcasts and compiled code, and the
	// executor is still a small unit for fair shares.
	maxDefaultCores = 4
	// minHeapPerCoreMiB applies on workers with little memory per core, and leaves some of their cores unused.
	minHeapPerCoreMiB = 512
	// ampleHeapPerCoreMiB decides how many cores a given heap gets.
	ampleHeapPerCoreMiB = 1024
	// smallestHeapMiB is just above the least with which Spark starts.
	smallestHeapMiB = 512
)

// Size is that of one executor. A zero field is not chosen yet.
type Size struct {
	Cores   int
	HeapMiB int64
}

// Request is what an application has said about its executors.
type Request struct {
	Size
	// CoresMax is spark.cores.max, or 0. TaskCores is spark.task.cpus, rounded up, or 0.
	CoresMax, TaskCores int
	// MinExecutors is the size of a gang, or 0.
	MinExecutors int
	Resources    map[string]int
	Require      map[string]string
	// OverheadMiB returns what an executor with the given heap needs besides it.
	// It must not fall as the heap grows.
	OverheadMiB func(heapMiB int64) int64
	// OnePerTask is set if the driver asks for an executor for each task. Dynamic allocation does that unless it
	// knows the cores.
	OnePerTask bool
	// Driver is what the application's driver holds in cluster mode. DriverRuns is set if Site already counts it.
	Driver     model.Amount
	DriverRuns bool
}

// MakeElastic returns p as a maximum (see model.Profile.Elastic) if Hearth has chosen its cores. p and d are what
// Revise has returned for r.
//
// A named heap or overhead does not shrink, so the cores stop shrinking where they would take much more than their
// part of a worker's memory. Two executors with one core and 16 GiB would otherwise fill a worker of 8 cores for good.
func (s Site) MakeElastic(r Request, p model.Profile, d Defaults) model.Profile {
	if !r.mayShrink(d) {
		return p
	}
	perCoreMiB := max(typical(s.suitable(r), memoryPerCore)*3/2, model.DefaultSparkMiB)
	taskCores := max(r.TaskCores, 1)
	for cores := taskCores; cores < p.Cores; cores += taskCores {
		elastic := p
		elastic.MinCores, elastic.FixedHeap = cores, d.HeapMiB == 0
		besidesBaseMiB := p.Overhead.MiB() - p.Overhead.BaseMiB
		elastic.MinOverheadMiB = r.OverheadMiB(elastic.Smallest().HeapMiB()) - besidesBaseMiB
		if p.Cores%cores == 0 && elastic.Smallest().MemoryMiB <= int64(cores)*perCoreMiB {
			return elastic
		}
	}
	return p
}

// mayShrink reports whether executors may have fewer cores than d. A GPU would lack the task that keeps it busy, and
// a gang would lack slots.
func (r Request) mayShrink(d Defaults) bool {
	return d.Cores > 0 && len(r.Resources) == 0 && r.MinExecutors == 0
}

// Revise returns the size of r's executors, and which of its values are defaults. It fills in the zero fields of r,
// and reconsiders those that still equal the earlier defaults. Without a suitable worker, it chooses the smallest
// size, which fits almost any that joins later.
//
// The size lasts for the application's life, while other jobs' drivers come and go. So those drivers lower a maximum
// only if that lets an executor start.
func (s Site) Revise(r Request, earlier Defaults) (Size, Defaults) {
	full, fullDefaults := s.withoutDrivers().choose(r, earlier)
	if r.DriverRuns {
		r.Driver = model.Amount{}
	}
	lowered, loweredDefaults := s.choose(r, earlier)
	loweringHelps := !s.canStart(r, full, fullDefaults) && s.canStart(r, lowered, loweredDefaults)
	if loweringHelps || !r.mayShrink(fullDefaults) {
		return lowered, loweredDefaults
	}
	return full, fullDefaults
}

// canStart reports whether the smallest executor of a size fits beside the drivers.
func (s Site) canStart(r Request, size Size, d Defaults) bool {
	p := model.Profile{Cores: size.Cores, MemoryMiB: size.HeapMiB}
	p = p.WithOverhead(model.Overhead{BaseMiB: r.OverheadMiB(size.HeapMiB)})
	p = s.MakeElastic(r, p, d).Smallest()
	workers := s.suitable(r)
	return p.Cores <= s.largestCores(r, workers) && p.MemoryMiB <= s.largestMemory(r, workers, p.Cores, 1)
}

// choose is Revise for an executor that must fit at its full size beside the drivers of s and r.
func (s Site) choose(r Request, earlier Defaults) (Size, Defaults) {
	workers := s.suitable(r)
	heapIsDefault := r.HeapMiB == 0 || r.HeapMiB == earlier.HeapMiB
	coresAreDefault := r.Cores == 0 || r.Cores == earlier.Cores
	if heapIsDefault {
		r.HeapMiB = 0
	}
	if coresAreDefault {
		r.Cores = s.reviseCores(r, workers, earlier.Dynamic)
	}
	var d Defaults
	if coresAreDefault {
		d.Cores = r.Cores
	}
	if heapIsDefault {
		r.HeapMiB = s.chooseHeap(r, workers, r.Cores)
		d.HeapMiB = r.HeapMiB
	}
	return r.Size, d
}

// reviseCores returns the default cores. It prefers an earlier default in r.Cores, because the driver has counted on
// it, and because a user may have set the same number.
func (s Site) reviseCores(r Request, workers []Worker, dynamic bool) int {
	fresh := s.chooseCores(r, workers)
	cannotStart := len(workers) > 0 && r.Cores > s.largestCores(r, workers)
	if r.Cores == 0 || cannotStart {
		return fresh
	}
	userNamedHeap := r.HeapMiB > 0
	dividesTotal := s.totalCores(r)%r.Cores == 0
	// Dynamic allocation would ask for the same number of much smaller executors.
	wouldStarve := dynamic && 2*fresh < r.Cores
	if userNamedHeap || dividesTotal || wouldStarve {
		return r.Cores
	}
	return fresh
}

func (s Site) chooseCores(r Request, workers []Worker) int {
	taskCores := max(r.TaskCores, 1)
	tasks := s.idealCores(r, workers) / taskCores
	for _, devices := range r.Resources { // each GPU needs a task to keep it busy
		tasks = max(tasks, devices)
	}
	tasks = max(min(tasks, s.largestCores(r, workers)/taskCores), 1)

	totalTasks := s.totalCores(r) / taskCores
	for totalTasks%tasks != 0 { // otherwise the application could not get all of its cores
		tasks--
	}
	return tasks * taskCores
}

// idealCores returns the cores that suit the workers and the heap. It may return 0.
func (s Site) idealCores(r Request, workers []Worker) int {
	// Half of a worker still fits beside a few drivers and small jobs.
	workerCores := int(typical(workers, func(w Worker) int64 { return int64(w.Offer.Cores) }))
	cores := min(maxDefaultCores, max(workerCores/2, 2))
	if r.OnePerTask {
		cores = 1
	}
	if r.HeapMiB == 0 {
		largestHeapMiB := r.heapWithin(s.largestMemory(r, workers, 1, 1))
		return coresForHeap(cores, largestHeapMiB, 0)
	}
	return coresForHeap(cores, r.HeapMiB, typical(workers, memoryPerCore))
}

// coresForHeap adapts the usual cores to a given heap. A small one gets fewer. A large one gets the cores that come
// with that much of a worker's memory, which nothing else could use. perCoreMiB is 0 if it is unknown.
func coresForHeap(usual int, heapMiB, perCoreMiB int64) int {
	cores := usual
	if perCoreMiB > 0 {
		cores = max(cores, int(heapMiB/perCoreMiB))
	}
	return max(min(cores, int(heapMiB/ampleHeapPerCoreMiB)), 1)
}

func memoryPerCore(w Worker) int64 { return w.Offer.MemoryMiB / int64(w.Offer.Cores) }

func (s Site) chooseHeap(r Request, workers []Worker, cores int) int64 {
	// A quarter of the memory stays free for drivers, Python, the page cache and heaps that borrow.
	shareMiB := int64(cores) * typical(workers, memoryPerCore) * 3 / 4
	heapMiB := unusual(r.heapWithin(shareMiB))

	// The limits should have room for all the executors that the application has asked for.
	executors := max(r.MinExecutors, s.totalCores(r)/cores, 1)
	heapMiB = min(heapMiB, r.heapWithin(s.largestMemory(r, workers, cores, executors)))
	heapMiB = max(heapMiB, unusual(max(model.MinHeapMiB, int64(cores)*minHeapPerCoreMiB)))

	fitsMiB := r.heapWithin(s.largestMemory(r, workers, cores, max(r.MinExecutors, 1)))
	if fitsMiB < smallestHeapMiB { // no heap fits now, so the application waits anyway
		return heapMiB
	}
	return min(heapMiB, fitsMiB)
}

// totalCores returns the most cores of all executors together, or 0 for no limit.
func (s Site) totalCores(r Request) int { return cmp.Or(r.CoresMax, s.CoresMax) }

// unusual returns the nearby odd multiple of 64 MiB. A driver reports only the value of its heap, and a default
// must not be mistaken for one that a user has typed, such as 1g.
func unusual(mib int64) int64 { return mib/128*128 + 64 }

// heapWithin returns the largest heap whose allocation is at most totalMiB.
func (r Request) heapWithin(totalMiB int64) int64 {
	tooLarge := sort.Search(int(totalMiB)+1, func(heapMiB int) bool {
		return int64(heapMiB)+r.OverheadMiB(int64(heapMiB)) > totalMiB
	})
	return int64(max(tooLarge-1, 0))
}

// suitable returns the workers that have the labels and resources of r.
func (s Site) suitable(r Request) []Worker {
	return slices.DeleteFunc(slices.Clone(s.Workers), func(w Worker) bool {
		for name, value := range r.Require {
			if have, ok := w.Labels[name]; !ok || have != value {
				return true
			}
		}
		return !w.Offer.Covers(model.Amount{Cores: 1, Resources: r.Resources})
	})
}

// typical returns the lowest measure among the workers, or 0 if there are none. It ignores the lowest tenth of all
// cores, so that one laptop does not shrink the executors of a rack.
func typical(workers []Worker, measure func(Worker) int64) int64 {
	total := 0
	for _, w := range workers {
		total += w.Offer.Cores
	}
	byMeasure := func(a, b Worker) int { return cmp.Compare(measure(a), measure(b)) }
	seen := 0
	for _, w := range slices.SortedFunc(slices.Values(workers), byMeasure) {
		seen += w.Offer.Cores
		if 10*seen > total {
			return measure(w)
		}
	}
	return 0
}

// largestCores returns the most cores per executor with which one, or else the gang, could start.
func (s Site) largestCores(r Request, workers []Worker) (cores int) {
	for _, w := range workers {
		cores = max(cores, w.Offer.Cores-w.Drivers.Cores-r.Driver.Cores)
	}
	executors := max(r.MinExecutors, 1)
	for _, l := range []Limit{s.QueueLimit, s.UserLimit} {
		left, _ := l.Left(l.Drivers.Plus(1, r.Driver))
		cores = min(cores, left/executors)
	}
	if total := s.totalCores(r); total > 0 {
		cores = min(cores, total/executors)
	}
	return cores
}

// largestMemory returns the most memory per executor of the given cores, such that one fits on a worker, and the
// given number within the limits.
func (s Site) largestMemory(r Request, workers []Worker, cores, executors int) (mib int64) {
	for _, w := range workers {
		if w.Offer.Cores-w.Drivers.Cores >= cores {
			mib = max(mib, w.Offer.MemoryMiB-w.Drivers.MemoryMiB-r.Driver.MemoryMiB)
		}
	}
	for _, l := range []Limit{s.QueueLimit, s.UserLimit} {
		_, left := l.Left(l.Drivers.Plus(1, r.Driver))
		mib = min(mib, left/int64(executors))
	}
	return max(mib, 0)
}
