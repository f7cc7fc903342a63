package stats

import (
	"math"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// finestStepMs is the shortest period of a point.
const finestStepMs = int64(wire.StatsInterval / 1e6)

// bucket summarizes the records of one period in 52 bytes. The zero value has none. Its fields are exported for
// encoding/gob.
type bucket struct {
	Records          uint32
	Cores, MemoryMiB float32 // the largest allocation
	BorrowedMiB      float32
	// Measured counts the records that had each value. Mean and Peak are in the units of model.Used.
	Measured   [resources]uint32
	Mean, Peak [resources]float32
}

// bucketOf returns a bucket with one record. It leaves out a value that faults hide for over a tenth of the
// processes, because the sum of the others would look like low use.
func bucketOf(used *sum, cores, memoryMiB int64) bucket {
	b := bucket{Records: 1, Cores: float32(cores), MemoryMiB: float32(memoryMiB)}
	for r := range resources {
		if value := used.value(r); value != model.Unmeasured && used.faulty[r] <= used.processes/10 {
			b.Measured[r], b.Mean[r], b.Peak[r] = 1, float32(value), float32(value)
		}
	}
	return b
}

func (b *bucket) merge(o bucket) {
	b.Records += o.Records
	b.Cores, b.MemoryMiB = max(b.Cores, o.Cores), max(b.MemoryMiB, o.MemoryMiB)
	b.BorrowedMiB = max(b.BorrowedMiB, o.BorrowedMiB)
	for r := range resources {
		if o.Measured[r] == 0 {
			continue
		}
		b.Measured[r] += o.Measured[r]
		weight := float32(o.Measured[r]) / float32(b.Measured[r])
		b.Mean[r] += (o.Mean[r] - b.Mean[r]) * weight
		b.Peak[r] = max(b.Peak[r], o.Peak[r])
	}
}

// weight is higher for the better informed of two masters' buckets.
func (b *bucket) weight() int64 { return int64(b.Records) + int64(b.Measured[memory]) }

func (b *bucket) point(startMs int64) api.Point {
	if b.Records == 0 {
		const none = model.Unmeasured
		gap := api.Gauge{Offered: none, Allocated: none, Used: none, Peak: none}
		return api.Point{StartMs: startMs, Cores: gap, MemoryMiB: gap, DiskMiB: gap}
	}
	p := api.Point{
		StartMs: startMs, BorrowedMiB: int64(b.BorrowedMiB),
		Cores: b.gauge(cpu, 1000), MemoryMiB: b.gauge(memory, 1), DiskMiB: b.gauge(disk, 1),
	}
	p.Cores.Allocated, p.MemoryMiB.Allocated = float64(b.Cores), float64(b.MemoryMiB)
	return p
}

// gauge returns the use of a resource, divided by unit.
func (b *bucket) gauge(resource int, unit float64) api.Gauge {
	if b.Measured[resource] == 0 {
		return api.Gauge{Used: model.Unmeasured, Peak: model.Unmeasured}
	}
	return api.Gauge{
		Used: math.Round(float64(b.Mean[resource])) / unit, Peak: math.Round(float64(b.Peak[resource])) / unit,
	}
}

// joinGaps takes one point for every step until endMs, and replaces each run of gaps by its first. It drops a gap
// at the start, and those that last only the finest step: a late timer or an election causes them.
func joinGaps(points []api.Point, endMs int64) []api.Point {
	var out []api.Point
	firstGap := -1
	closeGap := func(atMs int64) {
		if firstGap > 0 && atMs-points[firstGap].StartMs > finestStepMs {
			out = append(out, points[firstGap])
		}
		firstGap = -1
	}
	for i, p := range points {
		if !p.Gap() {
			closeGap(p.StartMs)
			out = append(out, p)
		} else if firstGap < 0 {
			firstGap = i
		}
	}
	closeGap(endMs)
	return out
}
