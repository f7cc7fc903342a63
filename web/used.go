package web

import (
	"cmp"
	"fmt"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/web/widget"
)

// workerCores shows the cores of a worker or of all workers. The bar leaves out the overbooked cores, so that one
// worker's excess does not cover the free cores of another.
func workerCores(u api.UsedView, allocated, overbooked, capacity int) widget.Figure {
	f := widget.UsedCores(u, allocated-overbooked, capacity)
	if overbooked > 0 {
		f.Allocated, f.Overbooked = widget.ThreeDigits(float64(allocated)), widget.ThreeDigits(float64(overbooked))
	}
	return f
}

// peakMemory shows the most memory that a job or a process has used. Zero means that nothing was measured.
func peakMemory(peakMiB, allocatedMiB int64) widget.Figure {
	return widget.FigureOf(nonZero(peakMiB), float64(allocatedMiB), 0, "", widget.MemoryText)
}

// processCores shows the cores that a process uses now or, once it has exited, has used on average.
func processCores(e api.ExecutorView) widget.Figure {
	return widget.FigureOf(processCoresOf(&e), float64(e.Cores), 0, e.Used.Note, widget.ThreeDigits)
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
func meanCores(job api.JobView) widget.Figure {
	f := job.Footprint
	return meanFigure(f.CPUMs, f.MeasuredCoreMs, job.CoreMs, int64(f.PeakCores), job.ElapsedMs, widget.ThreeDigits)
}

// meanMemory is like meanCores for memory.
func meanMemory(job api.JobView) widget.Figure {
	f := job.Footprint
	used, measured := f.UsedMemoryMiBMs, f.MeasuredMemoryMiBMs
	return meanFigure(used, measured, job.MemoryMiBMs, f.PeakMemoryMiB, job.ElapsedMs, widget.MemoryText)
}

// meanFigure takes amounts that are multiplied by ms. It compares the use with the allocation of the processes that
// were measured, so that a lost process does not look idle. allocated is that of all processes.
//
// peak is the largest allocation, or 0 if it is not known. It limits the mean allocation, because the processes of a
// killed job hold their resources for a moment after the job has ended. A job also lasts a moment longer than its
// processes, so a mean that misses the peak by less than that moment is shown as the peak.
func meanFigure(used, measured, allocated, peak, elapsedMs int64, format func(float64) string) widget.Figure {
	if elapsedMs == 0 {
		return widget.FigureOf(nil, 0, 0, "", format)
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
		return widget.FigureOf(nil, meanAllocation(allocated), 0, "", format)
	}
	note := ""
	if left := allocated - measured; left > allocated/100 {
		note = fmt.Sprintf("leaves out %d%% of the allocation, whose processes were not measured", 100*left/allocated)
	}
	return widget.FigureOf(new(mean(used)), meanAllocation(measured), 0, note, format)
}

func nonZero(n int64) *float64 {
	if n == 0 {
		return nil
	}
	return new(float64(n))
}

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
