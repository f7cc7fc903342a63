package cmdutil

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/model"
)

// DurationVar replaces pflag's DurationVar, which does not know days. The flag rejects a negative duration.
func DurationVar(fs *pflag.FlagSet, p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	fs.Var((*duration)(p), name, usage)
}

type duration time.Duration

func (*duration) Type() string { return "duration" }

func (d *duration) String() string {
	if *d == 0 {
		return "0" // the help omits this default
	}
	return model.FormatDuration(time.Duration(*d))
}

func (d *duration) Set(text string) error {
	parsed, err := model.ParseDuration(text)
	if err != nil {
		return err
	}
	if parsed < 0 {
		return errors.New("must not be negative")
	}
	*d = duration(parsed)
	return nil
}

// Span rounds a duration down for people, to at most two units: 45s, 3m20s, 2h5m or 3d4h.
func Span(d time.Duration) string {
	precision := time.Second
	switch {
	case d >= model.Day:
		precision = time.Hour
	case d >= time.Hour:
		precision = time.Minute
	}
	return model.FormatDuration(max(0, d).Truncate(precision))
}

// SpanMs is Span for a duration in ms.
func SpanMs(milli int64) string { return Span(time.Duration(milli) * time.Millisecond) }

// Time is a timestamp of a view, in RFC 3339, or empty. A Table shows it as String does, and with -o wide as Exact
// does.
type Time string

// String returns the distance from now in its largest unit, such as "3m ago" or "in 2h".
func (t Time) String() string {
	at, err := time.Parse(time.RFC3339, string(t))
	if err != nil {
		return string(t)
	}
	// The master's clock may be a little ahead of this machine's, and what has just happened is not in the future.
	if left := time.Until(at); left > time.Second {
		return "in " + largestUnit(left)
	}
	return largestUnit(max(0, time.Since(at))) + " ago"
}

// Exact returns the time in UTC, to the second.
func (t Time) Exact() string {
	at, err := time.Parse(time.RFC3339, string(t))
	if err != nil {
		return string(t)
	}
	return at.UTC().Format(time.RFC3339)
}

// TimeText formats a timestamp for a sentence, as a table would.
func TimeText(w io.Writer, at string) string {
	if IsWide(w) {
		return Time(at).Exact()
	}
	return Time(at).String()
}

// TimeAndAge formats a timestamp both exactly and as an age. It returns "" for an empty one.
func TimeAndAge(rfc3339 string) string {
	if rfc3339 == "" {
		return ""
	}
	at := Time(rfc3339)
	return fmt.Sprintf("%s (%s)", at.Exact(), at)
}

// largestUnit rounds d down. It changes to a larger unit only at two of them, because "1h" could be 119 minutes.
func largestUnit(d time.Duration) string {
	switch {
	case d >= 2*model.Day:
		return fmt.Sprintf("%dd", d/model.Day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%dm", d/time.Minute)
	}
	return fmt.Sprintf("%ds", d/time.Second)
}
