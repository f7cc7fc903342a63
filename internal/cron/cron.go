package cron

import (
	"errors"
	"fmt"
	"math/bits"
	"path"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // for hosts without a time zone database

	gocron "github.com/netresearch/go-cron"
)

const (
	// maxExprBytes leaves room for a list of every value in every field.
	maxExprBytes = 512
	// searchYears covers the rarest date that an expression can name: 29 February on one day of the week.
	searchYears = 41
	// allHours and allMinutes are the library's bit sets for a field that matches every value.
	allHours   = 1<<24 - 1
	allMinutes = 1<<60 - 1
	// starBit is the library's mark on a field that starts with *.
	starBit = 1 << 63
	// maxClockChange exceeds the daylight saving time of any zone.
	maxClockChange = 3 * time.Hour

	syntax = "give minute, hour, day of month, month and day of week, such as '0 2 * * *', " +
		"or @hourly, @daily, @weekly, @monthly or @yearly"
)

// Schedule is a cron expression in a time zone. It is immutable.
type Schedule struct {
	calendar *gocron.SpecSchedule // a bit set for each field
	zone     *time.Location
	fixed    bool // it names times of day, not a rhythm
}

// Parse parses five standard fields or a descriptor such as @daily. zone is an IANA name, and empty means UTC.
// It rejects an expression that is never due.
func Parse(expr, zone string) (*Schedule, error) {
	location, err := loadZone(zone)
	if err != nil {
		return nil, err
	}
	if len(expr) > maxExprBytes {
		return nil, fmt.Errorf("schedule has %d bytes, and the limit is %d; use ranges", len(expr), maxExprBytes)
	}
	fields := strings.Fields(expr)
	calendar, err := parseFields(fields)
	if err != nil {
		return nil, fmt.Errorf("schedule %q: %w", expr, err)
	}
	rhythm := calendar.Hour&allHours == allHours
	if len(fields) > 1 {
		rhythm = rhythm || fields[0][0] == '*' || fields[1][0] == '*'
	}
	s := &Schedule{calendar: calendar, zone: location, fixed: !rhythm}
	// Any start will do, because the calendar repeats. A constant gives all masters the same result.
	if s.Next(time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return nil, fmt.Errorf("schedule %q is never due; check the day of month and the month", expr)
	}
	return s, nil
}

func parseFields(fields []string) (*gocron.SpecSchedule, error) {
	expr := strings.Join(fields, " ")
	switch {
	case strings.Contains(expr, "TZ="):
		return nil, errors.New("the time zone is not part of the expression; give it with --time-zone")
	case strings.HasPrefix(expr, "@every"):
		return nil, errors.New("@every names no fixed times; use a step, such as '*/15 * * * *'")
	case len(fields) > 5:
		return nil, fmt.Errorf("it has %d fields, and there is none for seconds or years; %s", len(fields), syntax)
	case len(fields) < 5 && !strings.HasPrefix(expr, "@"):
		return nil, fmt.Errorf("it needs 5 fields and has %d; %s, in quotes", len(fields), syntax)
	}
	// With the last two options, the parser sets starBit as Vixie cron would.
	const options = gocron.Minute | gocron.Hour | gocron.Dom | gocron.Month | gocron.Dow | gocron.Descriptor |
		gocron.DowOrDom | gocron.StepWildcard
	parsed, err := gocron.MustNewParser(options).Parse(expr)
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, syntax)
	}
	calendar, ok := parsed.(*gocron.SpecSchedule)
	if !ok {
		return nil, fmt.Errorf("it names no times; %s", syntax)
	}
	return calendar, nil
}

// zones maps the names that have been loaded to their *time.Location.
var zones sync.Map //nolint:gochecknoglobals // a cache of the host's time zone database

func loadZone(name string) (*time.Location, error) {
	if name == "" {
		return time.UTC, nil
	}
	cached, _ := zones.Load(name)
	if location, ok := cached.(*time.Location); ok {
		return location, nil
	}
	// IANA names start with a capital. Others, such as localtime and right/UTC, depend on the host, as Local does.
	portable := name != "Local" && name[0] >= 'A' && name[0] <= 'Z' && name == path.Clean(name)
	location, err := time.LoadLocation(name)
	if err != nil || !portable {
		return nil, fmt.Errorf("unknown time zone %.64q; give an IANA name, such as Europe/Berlin or UTC", name)
	}
	zones.Store(name, location)
	return location, nil
}

// Zone returns the schedule's time zone.
func (s *Schedule) Zone() *time.Location { return s.zone }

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
// UTC. The library's own search takes milliseconds for a rare date, because it handles time zones at each step.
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
	if c.Month&(1<<month) == 0 {
		return 0
	}
	var all, byWeekday uint64
	weekday := time.Date(year, month, 1, 0, 0, 0, 0, time.UTC).Weekday()
	for day := range time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC).Day() {
		bit := uint64(1) << (day + 1)
		all |= bit
		if c.Dow&(1<<weekday) != 0 {
			byWeekday |= bit
		}
		weekday = (weekday + 1) % 7
	}
	// As in Vixie cron, a day is due if either day field matches, unless one of them starts with *.
	if (c.Dom|c.Dow)&starBit != 0 {
		return c.Dom & byWeekday
	}
	return c.Dom&all | byWeekday
}

// nextClockTime returns the first matching time of day that is not before earliest, which may be negative.
func (s *Schedule) nextClockTime(earliest time.Duration) (time.Duration, bool) {
	for hours := s.calendar.Hour & allHours; hours != 0; hours &= hours - 1 {
		hour := bits.TrailingZeros64(hours)
		if clockTime(hour, 59) < earliest {
			continue
		}
		for minutes := s.calendar.Minute & allMinutes; minutes != 0; minutes &= minutes - 1 {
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
	hours, minutes := s.calendar.Hour&allHours, s.calendar.Minute&allMinutes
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
