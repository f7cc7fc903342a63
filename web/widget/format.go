package widget

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Memory formats a MiB value in the largest suitable unit.
func Memory(v int64) string {
	mib := float64(v)
	switch {
	case mib >= 1<<20:
		return strconv.FormatFloat(mib/(1<<20), 'f', 1, 64) + " TiB"
	case mib >= 1<<10:
		return strings.TrimSuffix(strconv.FormatFloat(mib/(1<<10), 'f', 1, 64), ".0") + " GiB"
	}
	return strconv.FormatFloat(mib, 'f', 0, 64) + " MiB"
}

// Number groups digits by thousands.
func Number(v any) string {
	s := fmt.Sprint(v)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "\u202f" + s[i:]
	}
	return s
}

// ThreeDigits formats a number with about three significant digits.
func ThreeDigits(n float64) string {
	switch {
	case n >= 100 || n == float64(int64(n)):
		return Number(int64(n + 0.5))
	case n >= 10:
		return strconv.FormatFloat(n, 'f', 1, 64)
	}
	return strings.TrimSuffix(strconv.FormatFloat(n, 'f', 2, 64), ".00")
}

// MemoryText is like Memory, but rounds to whole MiB.
func MemoryText(mib float64) string { return Memory(int64(mib + 0.5)) }

// SharePercent converts a fraction to a whole percentage. A small share is not rounded to zero.
func SharePercent(share float64) int {
	return int(max(math.Round(share*100), min(1, math.Ceil(share))))
}
