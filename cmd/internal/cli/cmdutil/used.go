package cmdutil

import (
	"strconv"
	"strings"
)

// UsedCores formats the cores that processes use. It returns "" if they are not measured.
func UsedCores(cores *float64) string {
	if cores == nil {
		return ""
	}
	return strconv.FormatFloat(*cores, 'f', 1, 64)
}

// UsedSize is like UsedCores for memory or disk.
func UsedSize(mib *int64) string {
	if mib == nil {
		return ""
	}
	return Size(*mib)
}

// Size is like model.FormatMemory, but rounds to one decimal of the largest unit. Zero has no unit, because
// "0m" reads as minutes.
func Size(mib int64) string {
	size, unit := float64(mib), "m"
	switch {
	case mib == 0:
		return "0"
	case mib >= 1<<20:
		size, unit = size/(1<<20), "t"
	case mib >= 1<<10:
		size, unit = size/(1<<10), "g"
	}
	return strings.TrimSuffix(strconv.FormatFloat(size, 'f', 1, 64), ".0") + unit
}
