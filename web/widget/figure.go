package widget

import (
	"cmp"

	"github.com/hearthd/hearth/api"
)

// Figure is the input of the templates "used" and "bar", which show one resource.
//
// Every bar means the same. Its light part is what is allocated, and its dark part is what is used. The whole
// track is the capacity, so a job or a process, which has no capacity of its own, shows no empty track.
type Figure struct {
	Used      string // empty if it is not measured
	Allocated string // empty if nothing is allocated and there is no capacity
	Capacity  string // empty unless this is a worker, a queue or the cluster
	Note      string // why Used is empty, or what it leaves out
	// Overbooked is the part of Allocated that exceeds the offers of workers. It is empty if there is none.
	Overbooked string
	// The lengths of the parts of the bar. The largest is 100.
	UsedPercent, AllocatedPercent, CapacityPercent int
}

// FigureOf formats amounts of one unit. used is nil if it is not measured, and capacity is 0 if there is none.
func FigureOf(used *float64, allocated, capacity float64, note string, format func(float64) string) Figure {
	f := Figure{Note: cmp.Or(note, "not measured")}
	var measured float64
	if used != nil {
		measured, f.Used, f.Note = *used, format(*used), note
	}
	if allocated == 0 && capacity == 0 {
		return f
	}
	f.Allocated = format(allocated)
	if capacity > 0 {
		f.Capacity = format(capacity)
	}
	whole := max(measured, allocated, capacity)
	length := func(amount float64) int { return SharePercent(amount / whole) }
	f.UsedPercent, f.AllocatedPercent, f.CapacityPercent = length(measured), length(allocated), length(capacity)
	return f
}

// UsedCores shows the used cores beside the allocated cores and the capacity, which is 0 if there is none.
func UsedCores(u api.UsedView, allocated, capacity int) Figure {
	return FigureOf(u.Cores, float64(allocated), float64(capacity), u.Note, ThreeDigits)
}

// UsedMemory is like UsedCores for memory.
func UsedMemory(u api.UsedView, allocatedMiB, capacityMiB int64) Figure {
	return FigureOf(FloatOf(u.MemoryMiB), float64(allocatedMiB), float64(capacityMiB), u.Note, MemoryText)
}

// UsedDisk has no allocation, because the scheduler does not allocate scratch disk.
func UsedDisk(u api.UsedView) Figure {
	return FigureOf(FloatOf(u.DiskMiB), 0, 0, u.Note, MemoryText)
}

// FloatOf converts an amount that is nil if it is not measured.
func FloatOf(n *int64) *float64 {
	if n == nil {
		return nil
	}
	return new(float64(*n))
}
