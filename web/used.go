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
	return figureOf(u.Cores, float64(allocated), u.Note, coresText)
}

func usedMemory(u api.UsedView, allocatedMiB int64) usedFigure {
	return figureOf(floatOf(u.MemoryMiB), float64(allocatedMiB), u.Note, memoryText)
}

// usedDisk has no allocation, because the scheduler does not allocate scratch disk.
func usedDisk(u api.UsedView) usedFigure { return figureOf(floatOf(u.DiskMiB), 0, u.Note, memoryText) }

// usedCPUTime is for work that has ended. In its records, zero means that nothing was measured.
func usedCPUTime(cpuMs, allocatedMs int64) usedFigure {
	return figureOf(nonZero(cpuMs), float64(allocatedMs), "", func(ms float64) string { return coreTime(int64(ms)) })
}

// usedPeakMemory is like usedCPUTime for the most memory that one process has used.
func usedPeakMemory(peakMiB, allocatedMiB int64) usedFigure {
	return figureOf(nonZero(peakMiB), float64(allocatedMiB), "", memoryText)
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

// coresText formats a number of cores with about three significant digits.
func coresText(cores float64) string {
	switch {
	case cores >= 100 || cores == float64(int64(cores)):
		return number(int64(cores + 0.5))
	case cores >= 10:
		return strconv.FormatFloat(cores, 'f', 1, 64)
	}
	return strconv.FormatFloat(cores, 'f', 2, 64)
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
