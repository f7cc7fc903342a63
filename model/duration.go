package model

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xhit/go-str2duration/v2"
)

// Day is the unit d of a duration. It always has 24 hours.
const Day = 24 * time.Hour

// errDuration does not repeat the text, because every caller names it together with its flag or key.
var errDuration = errors.New("must be a duration with a unit, such as 30s, 90m, 12h or 7d")

// ParseDuration parses every duration that a user writes. The syntax is that of time.ParseDuration with the further
// units d and w, as in 7d, 1.5d or 1d12h. The result may be negative.
func ParseDuration(text string) (time.Duration, error) {
	d, err := str2duration.ParseDuration(text)
	if err != nil {
		return 0, errDuration
	}
	return d, nil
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
