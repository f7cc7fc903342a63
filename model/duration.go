package model

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/xhit/go-str2duration/v2"
)

// Day is the unit d of a duration. It always has 24 hours.
const Day = 24 * time.Hour

// These errors do not repeat the text, because every caller names it together with its flag or key.
var (
	errDuration = errors.New("must be a duration with a unit, such as 30s, 90m, 12h or 7d")
	errMonths   = errors.New("months differ in length, and M could also mean minutes; write 30d or 30m")
)

var (
	// durationTerm is a number and its unit, with what separates them from the next term.
	durationTerm = regexp.MustCompile(`^(\d+\.?\d*|\.\d+) *(\pL+),? *`)
	// clockDuration is [D-]H:MM:SS, as in Slurm, or what Python prints for a timedelta.
	clockDuration = regexp.MustCompile(`^(?:(\d+)(?:-| days?, ))?(\d+):([0-5]\d):([0-5]\d(?:\.\d+)?)$`)
)

// ParseDuration parses every duration that a user writes, such as 90m, 90min, 1.5 hours, 1d12h, 7D, 2w, 1y or
// 01:30:00. A year has 365 days. Only 0 needs no unit. The result may be negative.
func ParseDuration(text string) (time.Duration, error) {
	text = strings.Join(strings.Fields(text), " ")
	rest, negative := strings.CutPrefix(text, "-")
	if !negative {
		rest = strings.TrimPrefix(rest, "+")
	}
	if m := clockDuration.FindStringSubmatch(rest); m != nil {
		rest = cmp.Or(m[1], "0") + "d" + m[2] + "h" + m[3] + "m" + m[4] + "s"
	}
	if rest == "0" {
		return 0, nil
	}
	total, err := sumTerms(rest)
	if negative {
		total = -total
	}
	return total, err
}

func sumTerms(text string) (total time.Duration, err error) {
	hasClockUnit := strings.ContainsAny(text, "hHsS")
	for {
		m := durationTerm.FindStringSubmatch(text)
		if m == nil {
			return 0, errDuration
		}
		number, unit := m[1], strings.ToLower(m[2])
		// In 1H30M, the M is plainly minutes. In 6M, systemd and many people mean months.
		mayBeMonths := m[2] == "M" && !hasClockUnit
		if mayBeMonths || strings.HasPrefix(unit, "mo") {
			return 0, errMonths
		}
		symbol, times := durationUnit(unit)
		term, err := str2duration.ParseDuration(number + symbol)
		if err != nil || term > (math.MaxInt64-total)/times {
			return 0, errDuration
		}
		total += term * times //nolint:durationcheck // times is a plain factor
		text = text[len(m[0]):]
		if text == "" {
			return total, nil
		}
	}
}

// durationUnit returns a lower-case unit as a multiple of one that str2duration knows.
func durationUnit(unit string) (symbol string, times time.Duration) {
	switch unit {
	case "msec", "millis", "millisecond", "milliseconds":
		return "ms", 1
	case "sec", "secs", "second", "seconds":
		return "s", 1
	case "min", "mins", "minute", "minutes":
		return "m", 1
	case "hr", "hrs", "hour", "hours":
		return "h", 1
	case "day", "days":
		return "d", 1
	case "wk", "wks", "week", "weeks":
		return "w", 1
	case "y", "yr", "yrs", "year", "years":
		return "d", 365
	}
	return unit, 1
}

// FormatDuration returns the exact text that ParseDuration accepts, without the units that are zero: 250ms, 1m30s, 1h
// or 7d.
func FormatDuration(d time.Duration) string {
	if d < time.Minute {
		return d.String()
	}
	var text strings.Builder
	for _, unit := range []struct {
		size   time.Duration
		symbol string
	}{{Day, "d"}, {time.Hour, "h"}, {time.Minute, "m"}} {
		if d >= unit.size {
			fmt.Fprintf(&text, "%d%s", d/unit.size, unit.symbol)
			d %= unit.size
		}
	}
	if d > 0 {
		text.WriteString(d.String())
	}
	return text.String()
}

// FormatMs is FormatDuration for a duration in ms.
func FormatMs(milli int64) string { return FormatDuration(time.Duration(milli) * time.Millisecond) }
