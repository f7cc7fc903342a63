package stats

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

const (
	// ringSlots is a day of 5-minute steps, and the one that has begun.
	ringSlots = 24*12 + 1
	// maxHoldings limits the queues, and the users, of one point.
	maxHoldings = 8
)

// clusterSeries has the cluster's recent past in three resolutions, the finest first.
type clusterSeries [3]ring

func newClusterSeries() clusterSeries {
	var c clusterSeries
	for i, step := range []int64{finestStepMs, 30_000, 300_000} {
		c[i] = ring{stepMs: step, slots: make([]slot, ringSlots)}
	}
	return c
}

// ring keeps the latest periods of one length.
type ring struct {
	stepMs int64
	slots  []slot
}

// at returns the slot for a time. It may still hold another period.
func (r *ring) at(ms int64) *slot { return &r.slots[uint64(ms/r.stepMs)%ringSlots] }

// slot is one period of the cluster. Its fields are exported for encoding/gob.
type slot struct {
	StartMs                        int64
	Bucket                         bucket
	OfferedCores, OfferedMemoryMiB int64
	Queues, Users                  []api.Holding // shared between slots; never modified
}

// allocation is the cluster's capacity and allocation at one log index, without DEAD and LEFT workers.
type allocation struct {
	index                          uint64
	offeredCores, offeredMemoryMiB int64
	cores, memoryMiB               int64
	queues, users                  []api.Holding
}

func allocationAt(v *fsm.View) allocation {
	a := allocation{index: v.Index()}
	v.At(v.Tick()).PresentWorkers(func(w *model.Worker, allocated model.Usage) bool {
		a.offeredCores += int64(w.Offer.Cores)
		a.offeredMemoryMiB += w.Offer.MemoryMiB
		a.cores += int64(allocated.Cores)
		a.memoryMiB += allocated.MemoryMiB
		return true
	})
	queues, users := make(holdings), make(holdings)
	for j := range v.ActiveJobs {
		if j.CoresGranted > 0 {
			t := j.Tenant()
			queues.add(t.Queue, j.CoresGranted, j.MemoryGrantedMiB)
			users.add(cmp.Or(t.User, "unknown"), j.CoresGranted, j.MemoryGrantedMiB)
		}
	}
	a.queues, a.users = queues.largest(), users.largest()
	return a
}

// holdings sums allocations by name.
type holdings map[string]api.Holding

func (m holdings) add(name string, cores int, memoryMiB int64) {
	m[name] = api.Holding{Name: name, Cores: m[name].Cores + int64(cores), MemoryMiB: m[name].MemoryMiB + memoryMiB}
}

// largest returns at most maxHoldings holdings, sorted by name. If it has to merge those with the fewest cores,
// their sum comes last.
func (m holdings) largest() []api.Holding {
	list := slices.SortedFunc(maps.Values(m), func(a, b api.Holding) int {
		return cmp.Or(cmp.Compare(b.Cores, a.Cores), cmp.Compare(a.Name, b.Name))
	})
	named := len(list)
	if named > maxHoldings {
		named = maxHoldings - 1
	}
	out := append(make([]api.Holding, 0, min(len(list), maxHoldings)), list[:named]...)
	slices.SortFunc(out, func(a, b api.Holding) int { return cmp.Compare(a.Name, b.Name) })
	if named == len(list) {
		return out
	}
	others := api.Holding{Name: api.OtherHoldings}
	for _, h := range list[named:] {
		others.Cores += h.Cores
		others.MemoryMiB += h.MemoryMiB
	}
	return append(out, others)
}

// recordCluster adds an allocation and the latest sums to the present period of each ring.
func (s *Store) recordCluster(a allocation) {
	used := s.Sums().cluster
	if a.cores == 0 {
		used = sum{} // the sums may be older than the last exit
	} else if used.processes == 0 {
		used.processes = 1 // or older than the first placement
	}
	b, nowMs := bucketOf(&used, a.cores, a.memoryMiB), s.deps.Wall().UnixMilli()
	s.seriesMu.Lock()
	defer s.seriesMu.Unlock()
	for _, r := range s.cluster {
		x, start := r.at(nowMs), nowMs-nowMs%r.stepMs
		if x.StartMs != start {
			*x = slot{StartMs: start}
		}
		if cmp.Or(cmp.Compare(b.Cores, x.Bucket.Cores), cmp.Compare(b.MemoryMiB, x.Bucket.MemoryMiB)) >= 0 {
			x.Queues, x.Users = a.queues, a.users
		}
		x.OfferedCores = max(x.OfferedCores, a.offeredCores)
		x.OfferedMemoryMiB = max(x.OfferedMemoryMiB, a.offeredMemoryMiB)
		x.Bucket.merge(b)
	}
}

// ClusterSeries returns the last window, of at most 24 hours, oldest first. A point lasts 5 seconds in a window of
// up to 24 minutes, 30 seconds in one of up to 144 minutes, and otherwise 5 minutes. The result starts later if
// nothing was recorded before, and is empty in a master's first second.
func (s *Store) ClusterSeries(window time.Duration) []api.Point {
	nowMs := s.deps.Wall().UnixMilli()
	s.seriesMu.Lock()
	defer s.seriesMu.Unlock()
	r := s.cluster[0]
	for _, coarser := range s.cluster[1:] {
		if window.Milliseconds() > r.stepMs*(ringSlots-1) {
			r = coarser
		}
	}
	from := nowMs - min(window.Milliseconds(), r.stepMs*(ringSlots-1))
	var points []api.Point
	for start := from - from%r.stepMs; start <= nowMs; start += r.stepMs {
		points = append(points, r.at(start).point(start))
	}
	return joinGaps(points, nowMs)
}

// point returns a gap unless the slot holds the period that begins at startMs.
func (x *slot) point(startMs int64) api.Point {
	if x.StartMs != startMs || x.Bucket.Records == 0 {
		return (&bucket{}).point(startMs)
	}
	p := x.Bucket.point(startMs)
	p.Cores.Offered, p.MemoryMiB.Offered = float64(x.OfferedCores), float64(x.OfferedMemoryMiB)
	p.Queues, p.Users = x.Queues, x.Users
	return p
}
