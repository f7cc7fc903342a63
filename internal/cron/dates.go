package cron

import (
	"math/bits"
	"time"
)

// calendarYears is the period after which the weekdays of all dates repeat, within a century.
const calendarYears = 28

// DailyClock returns the time of day of a schedule that is due at most once a day. It reports false for any other.
func (s *Schedule) DailyClock() (time.Duration, bool) {
	c := s.calendar
	daily := bits.OnesCount64(c.hours)*bits.OnesCount64(c.minutes) == 1
	return clockTime(bits.TrailingZeros64(c.hours), bits.TrailingZeros64(c.minutes)), daily
}

// Covers reports whether s is due whenever other is. If both are due at most once a day, only their local dates count.
// If only one is, the result is false.
func (s *Schedule) Covers(other *Schedule) bool {
	_, daily := s.DailyClock()
	if _, otherDaily := other.DailyClock(); daily != otherDaily {
		return false
	}
	a, b := s.calendar, other.calendar
	hasTimes := b.hours&^a.hours == 0 && b.minutes&^a.minutes == 0 && s.zone.String() == other.zone.String()
	if !daily && !hasTimes {
		return false
	}
	for year := 2001; year < 2001+calendarYears; year++ {
		for month := time.January; month <= time.December; month++ {
			if other.daysIn(year, month)&^s.daysIn(year, month) != 0 {
				return false
			}
		}
	}
	return true
}

// HasDate reports whether the schedule is due on the date that t has in its own location.
func (s *Schedule) HasDate(t time.Time) bool { return has(s.daysIn(t.Year(), t.Month()), t.Day()) }
