package web

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
)

// usedFigure is the input of the templates "used" and "bar", which show one resource.
//
// Every bar means the same. Its light part is what is allocated, and its dark part is what is used. The whole
// track is the capacity, so a job or a process, which has no capacity of its own, shows no empty track.
type usedFigure struct {
	Used      string // empty if it is not measured
	Allocated string // empty if nothing is allocated and there is no capacity
	Capacity  string // empty unless this is a worker, a queue or the cluster
	Note      string // why Used is empty, or what it leaves out
	// Overbooked is the part of Allocated that exceeds the offers of workers. It is empty if there is none.
	Overbooked string
	// The lengths of the parts of the bar. The largest is 100.
	UsedPercent, AllocatedPercent, CapacityPercent int
}

// figureOf formats amounts of one unit. used is nil if it is not measured, and capacity is 0 if there is none.
func figureOf(used *float64, allocated, capacity float64, note string, format func(float64) string) usedFigure {
	f := usedFigure{Note: cmp.Or(note, "not measured")}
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
	length := func(amount float64) int { return sharePercent(amount / whole) }
	f.UsedPercent, f.AllocatedPercent, f.CapacityPercent = length(measured), length(allocated), length(capacity)
	return f
}

func usedCores(u api.UsedView, allocated, capacity int) usedFigure {
	return figureOf(u.Cores, float64(allocated), float64(capacity), u.Note, threeDigits)
}

// workerCores shows the cores of a worker or of all workers. The bar leaves out the overbooked cores, so that one
// worker's excess does not cover the free cores of another.
func workerCores(u api.UsedView, allocated, overbooked, capacity int) usedFigure {
	f := usedCores(u, allocated-overbooked, capacity)
	if overbooked > 0 {
		f.Allocated, f.Overbooked = threeDigits(float64(allocated)), threeDigits(float64(overbooked))
	}
	return f
}

func usedMemory(u api.UsedView, allocatedMiB, capacityMiB int64) usedFigure {
	return figureOf(floatOf(u.MemoryMiB), float64(allocatedMiB), float64(capacityMiB), u.Note, memoryText)
}

// usedDisk has no allocation, because the scheduler does not allocate scratch disk.
func usedDisk(u api.UsedView) usedFigure {
	return figureOf(floatOf(u.DiskMiB), 0, 0, u.Note, memoryText)
}

// peakMemory shows the most memory that a job or a process has used. Zero means that nothing was measured.
func peakMemory(peakMiB, allocatedMiB int64) usedFigure {
	return figureOf(nonZero(peakMiB), float64(allocatedMiB), 0, "", memoryText)
}

// processCores shows the cores that a process uses now or, once it has exited, has used on average.
func processCores(e api.ExecutorView) usedFigure {
	return figureOf(processCoresOf(&e), float64(e.Cores), 0, e.Used.Note, threeDigits)
}

func processCoresOf(e *api.ExecutorView) *float64 {
	if !e.Terminal {
		return e.Used.Cores
	}
	ended := timeOr(e.EndedAt, time.Time{})
	elapsedMs := ended.Sub(timeOr(e.PlacedAt, ended)).Milliseconds()
	if e.CPUMs == 0 || elapsedMs <= 0 {
		return nil
	}
	return new(float64(e.CPUMs) / float64(elapsedMs))
}

// meanCores shows the cores of a terminated job, averaged over its duration.
func meanCores(job api.JobView) usedFigure {
	f := job.Footprint
	return meanFigure(f.CPUMs, f.MeasuredCoreMs, job.CoreMs, int64(f.PeakCores), job.ElapsedMs, threeDigits)
}

// meanMemory is like meanCores for memory.
func meanMemory(job api.JobView) usedFigure {
	f := job.Footprint
	used, measured := f.UsedMemoryMiBMs, f.MeasuredMemoryMiBMs
	return meanFigure(used, measured, job.MemoryMiBMs, f.PeakMemoryMiB, job.ElapsedMs, memoryText)
}

// meanFigure takes amounts that are multiplied by ms. It compares the use with the allocation of the processes that
// were measured, so that a lost process does not look idle. allocated is that of all processes.
//
// peak is the largest allocation, or 0 if it is not known. It limits the mean allocation, because the processes of a
// killed job hold their resources for a moment after the job has ended. A job also lasts a moment longer than its
// processes, so a mean that misses the peak by less than that moment is shown as the peak.
func meanFigure(used, measured, allocated, peak, elapsedMs int64, format func(float64) string) usedFigure {
	if elapsedMs == 0 {
		return figureOf(nil, 0, 0, "", format)
	}
	mean := func(sum int64) float64 { return float64(sum) / float64(elapsedMs) }
	meanAllocation := func(sum int64) float64 {
		momentMs := min(500, elapsedMs/4)
		coversAll := sum > 0 && sum >= allocated-allocated/100
		if coversAll && peak > 0 && sum >= peak*(elapsedMs-momentMs) {
			return float64(peak)
		}
		return mean(min(sum, cmp.Or(peak*elapsedMs, sum)))
	}
	if measured == 0 {
		return figureOf(nil, meanAllocation(allocated), 0, "", format)
	}
	note := ""
	if left := allocated - measured; left > allocated/100 {
		note = fmt.Sprintf("leaves out %d%% of the allocation, whose processes were not measured", 100*left/allocated)
	}
	return figureOf(new(mean(used)), meanAllocation(measured), 0, note, format)
}

func floatOf(n *int64) *float64 {
	if n == nil {
		return nil
	}
	return new(float64(*n))
}

func nonZero(n int64) *float64 {
	if n == 0 {
		return nil
	}
	return new(float64(n))
}

// threeDigits formats a number with about three significant digits.
func threeDigits(n float64) string {
	switch {
	case n >= 100 || n == float64(int64(n)):
		return number(int64(n + 0.5))
	case n >= 10:
		return strconv.FormatFloat(n, 'f', 1, 64)
	}
	return strings.TrimSuffix(strconv.FormatFloat(n, 'f', 2, 64), ".00")
}

func memoryText(mib float64) string { return memory(int64(mib + 0.5)) }

// compareUsed orders a value that is not measured before all others.
func compareUsed[T int64 | float64](a, b *T) int {
	value := func(p *T) T {
		if p == nil {
			return -1
		}
		return *p
	}
	return cmp.Compare(value(a), value(b))
}
