package cron

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/timezone"
)

const (
	// maxExprBytes leaves room for a list of every value in every field.
	maxExprBytes = 512
	// searchYears covers the rarest date that an expression can name: 29 February on one day of the week.
	searchYears = 41
	// allHours is the bit set of a field that matches every hour.
	allHours = 1<<24 - 1
	// maxClockChange exceeds the daylight saving time of any zone.
	maxClockChange = 3 * time.Hour
	// ShortestGap compares at most this many due times, within this many years.
	gapDueTimes = 2000
	gapYears    = 2
)

// Schedule is a cron expression in a time zone. It is immutable.
type Schedule struct {
	calendar *calendar
	zone     *time.Location
	fixed    bool // it names times of day, not a rhythm
}

// Parse parses five standard fields or a descriptor such as @daily. zone is an IANA name, and empty means UTC.
// It rejects an expression that is never due.
func Parse(expr, zone string) (*Schedule, error) {
	location, err := loadZone(cmp.Or(zone, timezone.UTC))
	if err != nil {
		return nil, err
	}
	if len(expr) > maxExprBytes {
		return nil, fmt.Errorf("schedule has %d bytes, and the limit is %d; use ranges", len(expr), maxExprBytes)
	}
	c, err := parseFields(strings.Fields(expr))
	if err != nil {
		return nil, fmt.Errorf("schedule %q: %w", expr, err)
	}
	onceADay := bits.OnesCount64(c.hours)*bits.OnesCount64(c.minutes) == 1
	rhythm := c.hours == allHours || c.starredTime
	s := &Schedule{calendar: c, zone: location, fixed: onceADay || !rhythm}
	// Any start will do, because the calendar repeats. A constant gives all masters the same result.
	if s.Next(time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return nil, fmt.Errorf("schedule %q is never due; check the day of month and the month", expr)
	}
	return s, nil
}

// Zone returns the schedule's time zone.
func (s *Schedule) Zone() *time.Location { return s.zone }

// Warnings describes what may not mean what it seems to: a step such as */90 for the minute, or two day fields.
func (s *Schedule) Warnings() []string { return slices.Clone(s.calendar.warnings) }

// ShortestGap returns the two consecutive due times after a time that are closest to each other. It looks two years
// or 2,000 due times ahead, which covers weekends, short months and, for up to five runs a day, the clock changes.
// Both results are zero unless it finds two due times.
func (s *Schedule) ShortestGap(after time.Time) (first, second time.Time) {
	due := s.Next(after)
	limit := due.AddDate(gapYears, 0, 0)
	for n := 0; n < gapDueTimes && !due.IsZero() && due.Before(limit); n++ {
		next := s.Next(due)
		shorter := first.IsZero() || next.Sub(due) < second.Sub(first)
		if shorter && !next.IsZero() {
			first, second = due, next
		}
		due = next
	}
	return first, second
}

// Next returns the first due time that is later than after, in the schedule's time zone. It returns the zero time if
// there is none within 41 years.
func (s *Schedule) Next(after time.Time) time.Time {
	// Each iteration searches one period in which the zone's offset is constant. The first is that of after, because
	// a time that the clocks skip is due at the end of a period.
	period := after.Truncate(time.Second).In(s.zone)
	from := period.Add(time.Second)
	var searchedFrom, reading time.Time // no clock reading between the two matches
	for limit := from.AddDate(searchYears, 0, 0); from.Before(limit); {
		offset := offsetAt(period)
		start, end := period.ZoneBounds()
		if !end.IsZero() && !end.After(period) {
			end = from.Add(time.Hour) // ZoneBounds can end a leap year one day early
		}
		if s.fixed && !start.IsZero() {
			repeatedUntil := start.Add(offsetAt(start.Add(-time.Second)) - offset)
			if from.Before(repeatedUntil) {
				from = repeatedUntil
			}
		}
		clock := from.UTC().Add(offset)
		if reading.IsZero() || clock.Before(searchedFrom) || clock.After(reading) {
			searchedFrom, reading = clock, s.nextReading(clock)
		}
		if reading.IsZero() {
			break
		}
		if due := reading.Add(-offset); end.IsZero() || due.Before(end) {
			return due.In(s.zone)
		}
		skipped := reading.Before(end.Add(offsetAt(end)))
		if s.fixed && skipped {
			return end
		}
		period, from = end, end
	}
	return time.Time{}
}

// nextReading returns the first clock reading from start on that matches, or the zero time. Readings are times in
// UTC, because a search that handles time zones at each step takes milliseconds for a rare date.
func (s *Schedule) nextReading(start time.Time) time.Time {
	year, month, day := start.Date()
	for lastYear := year + searchYears; year <= lastYear; year, month = year+1, time.January {
		for ; month <= time.December; month, day = month+1, 1 {
			for days := s.daysIn(year, month) >> day << day; days != 0; days &= days - 1 {
				midnight := time.Date(year, month, bits.TrailingZeros64(days), 0, 0, 0, 0, time.UTC)
				if clock, ok := s.nextClockTime(start.Sub(midnight)); ok {
					return midnight.Add(clock)
				}
			}
		}
	}
	return time.Time{}
}

// daysIn returns the matching days of a month as a bit set.
func (s *Schedule) daysIn(year int, month time.Month) uint64 {
	c := s.calendar
	if c.months&(1<<month) == 0 {
		return 0
	}
	first := time.Date(year, month, 1, 0, 0, 0, 0, time.UTC).Weekday()
	last := time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC).Day()
	var byDate, byWeekday uint64
	for day := 1; day <= last; day++ {
		weekday := (first + time.Weekday(day-1)) % 7
		if has(c.days, day) || has(c.daysBeforeLast, last-day) {
			byDate |= 1 << day
		}
		lastWorkday := day == last && has(c.nearestWorkdays, lastOne)
		if has(c.nearestWorkdays, day) || lastWorkday {
			byDate |= 1 << nearestWorkday(day, last, weekday)
		}
		weeks := c.weeks[weekday]
		lastOfItsKind := day+7 > last && has(weeks, lastOne)
		if has(weeks, (day+6)/7) || lastOfItsKind {
			byWeekday |= 1 << day
		}
	}
	// As in Vixie cron, a day is due if either day field matches, unless one of them starts with *.
	if c.starredDay {
		return byDate & byWeekday
	}
	return byDate | byWeekday
}

func has(set uint64, n int) bool { return set&(1<<n) != 0 }

// nearestWorkday returns the Monday to Friday that is closest to a day, within a month that ends on the day last.
func nearestWorkday(day, last int, weekday time.Weekday) int {
	switch {
	case weekday == time.Saturday && day == 1:
		return day + 2
	case weekday == time.Saturday:
		return day - 1
	case weekday == time.Sunday && day == last:
		return day - 2
	case weekday == time.Sunday:
		return day + 1
	}
	return day
}

// nextClockTime returns the first matching time of day that is not before earliest, which may be negative.
func (s *Schedule) nextClockTime(earliest time.Duration) (time.Duration, bool) {
	for hours := s.calendar.hours; hours != 0; hours &= hours - 1 {
		hour := bits.TrailingZeros64(hours)
		if clockTime(hour, 59) < earliest {
			continue
		}
		for minutes := s.calendar.minutes; minutes != 0; minutes &= minutes - 1 {
			if clock := clockTime(hour, bits.TrailingZeros64(minutes)); clock >= earliest {
				return clock, true
			}
		}
	}
	return 0, false
}

func offsetAt(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}

// Count returns the number of due times in the closed interval from start to end, and the first and the last of
// them. It takes time in proportion to the days in the interval.
func (s *Schedule) Count(start, end time.Time) (n int, first, last time.Time) {
	hours, minutes := s.calendar.hours, s.calendar.minutes
	earliest := clockTime(bits.TrailingZeros64(hours), bits.TrailingZeros64(minutes))
	latest := clockTime(bits.Len64(hours)-1, bits.Len64(minutes)-1)
	for due := s.Next(start.Add(-time.Nanosecond)); !due.IsZero() && !due.After(end); due = s.Next(last) {
		if n == 0 {
			first = due
		}
		lastOfDay := due.Add(latest - earliest)
		wholeDay := clockTime(due.Hour(), due.Minute()) == earliest && !lastOfDay.After(end)
		// The margin excludes a time that a clock change has moved or repeated.
		if wholeDay && offsetAt(due.Add(-maxClockChange)) == offsetAt(lastOfDay) {
			n, last = n+bits.OnesCount64(hours)*bits.OnesCount64(minutes), lastOfDay
		} else {
			n, last = n+1, due
		}
	}
	return n, first, last
}

func clockTime(hour, minute int) time.Duration {
	return time.Duration(hour)*time.Hour + time.Duration(minute)*time.Minute
}
