package logline

import (
	"regexp"
	"time"
)

// The pause before an unchanged message is printed again starts at firstRepeat, and doubles up to maxRepeat.
const (
	firstRepeat = time.Minute
	maxRepeat   = time.Hour
)

// quantity matches a number or a duration, such as 1m5s.
var quantity = regexp.MustCompile(`\d[\w.]*`)

// Repeats keeps a status that is polled, such as the reason why a job waits, from filling the user's screen. The zero
// value is ready to use. It is not safe for concurrent use.
type Repeats struct {
	last    string // without its quantities
	printed time.Time
	pause   time.Duration
}

// Allow reports whether to print message now. A new message is always allowed, and an unchanged message ever more
// rarely. A message in which only numbers have changed, as in a countdown, counts as unchanged.
func (r *Repeats) Allow(message string) bool {
	message = quantity.ReplaceAllString(message, "")
	if message != r.last {
		r.last, r.pause = message, 0
	}
	if time.Since(r.printed) < r.pause {
		return false
	}
	r.printed, r.pause = time.Now(), min(max(2*r.pause, firstRepeat), maxRepeat)
	return true
}
