package web

import (
	"cmp"
	"strconv"

	"github.com/hearthd/hearth/api"
)

// usedFigure is the input of the template "used", which shows what is used of one resource beside what is
// allocated.
type usedFigure struct {
	Used      string // empty if it is not measured
	Allocated string // empty if nothing is allocated
	Note      string // why Used is empty, or what it leaves out
	// UsedPercent and AllocatedPercent are the lengths of the two bars. The larger of them is 100.
	UsedPercent, AllocatedPercent int
}

// figureOf formats two amounts of the same unit. used is nil if it is not measured.
func figureOf(used *float64, allocated float64, note string, format func(float64) string) usedFigure {
	f := usedFigure{Note: note}
	if allocated > 0 {
		f.Allocated, f.AllocatedPercent = format(allocated), 100
	}
	if used == nil {
		f.Note = cmp.Or(note, "not measured")
		return f
	}
	f.Used = format(*used)
	if allocated > 0 {
		whole := max(*used, allocated)
		f.UsedPercent, f.AllocatedPercent = int(100**used/whole), int(100*allocated/whole)
	}
	return f
}

func usedCores(u api.UsedView, allocated int) usedFigure {
	return figureOf(u.Cores, float64(allocated), u.Note, threeDigits)
}

func usedMemory(u api.UsedView, allocatedMiB int64) usedFigure {
	return figureOf(floatOf(u.MemoryMiB), float64(allocatedMiB), u.Note, memoryText)
}

// usedDisk has no allocation, because the scheduler does not allocate scratch disk.
func usedDisk(u api.UsedView) usedFigure { return figureOf(floatOf(u.DiskMiB), 0, u.Note, memoryText) }

// usedCPUTime is for a process that has exited. In its record, zero means that nothing was measured.
func usedCPUTime(cpuMs, allocatedMs int64) usedFigure {
	return figureOf(nonZero(cpuMs), float64(allocatedMs), "", func(ms float64) string { return coreTime(int64(ms)) })
}

// usedPeakMemory is like usedCPUTime for the most memory that one process has used.
func usedPeakMemory(peakMiB, allocatedMiB int64) usedFigure {
	return figureOf(nonZero(peakMiB), float64(allocatedMiB), "", memoryText)
}

// totalCPU is for a job that has ended. It compares the CPU time with the allocation of the processes that were
// measured, so that a lost process does not look idle. allocatedMs is that of all processes, or 0 if unknown.
func totalCPU(f api.FootprintView, allocatedMs int64) usedFigure {
	return totalFigure(f.CPUMs, f.MeasuredCoreMs, allocatedMs, func(ms float64) string { return coreTime(int64(ms)) })
}

// totalMemory is like totalCPU for memory multiplied by time.
func totalMemory(f api.FootprintView, allocatedMiBMs int64) usedFigure {
	const gibSecond = 1024 * 1000
	unit, name := 1000.0, " MiB·s"
	switch whole := max(allocatedMiBMs, f.MeasuredMemoryMiBMs); {
	case whole >= 3600*gibSecond:
		unit, name = 3600*gibSecond, " GiB·h"
	case whole >= gibSecond:
		unit, name = gibSecond, " GiB·s"
	}
	format := func(mibMs float64) string { return threeDigits(mibMs/unit) + name }
	return totalFigure(f.UsedMemoryMiBMs, f.MeasuredMemoryMiBMs, allocatedMiBMs, format)
}

func totalFigure(used, measured, allocated int64, format func(float64) string) usedFigure {
	if measured == 0 {
		return figureOf(nil, float64(allocated), "", format)
	}
	note := ""
	if left := allocated - measured; left > allocated/100 {
		note = "leaves out " + format(float64(left)) + " allocated to processes that were not measured"
	}
	return figureOf(new(float64(used)), float64(measured), note, format)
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
	return strconv.FormatFloat(n, 'f', 2, 64)
}

func memoryText(mib float64) string { return memory(int64(mib)) }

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
