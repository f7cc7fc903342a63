package model

import (
	"regexp"
	"strings"
	"time"
)

// This file lets users paste a time in any form in which the CLI or the web UI prints it.

// parseRelative parses "now", "5 min ago" and "in 2h".
func parseRelative(text string, now time.Time) (at time.Time, ok bool) {
	text = strings.Join(strings.Fields(text), " ")
	if strings.EqualFold(text, "now") {
		return now, true
	}
	if past, isPast := strings.CutSuffix(text, " ago"); isPast {
		length, err := ParseDuration(past)
		return now.Add(-length), err == nil
	}
	future, isFuture := strings.CutPrefix(text, "in ")
	length, err := ParseDuration(future)
	return now.Add(length), isFuture && err == nil
}

var (
	// printedTime captures a weekday, a date as 2027-01-31 or JAN 31, a time of day with its zone, and a year.
	printedTime = regexp.MustCompile(`^(?:(MON|TUE|WED|THU|FRI|SAT|SUN) )?(\d{4}[-/]\d+[-/]\d+|[A-Z]{3} \d\d?)` +
		`([ T]\d+:.*?)?( \d{4})?$`)
	// namedUTC matches the start of a zone such as UTC+01:00, and captures the sign.
	namedUTC = regexp.MustCompile(` ?(?:UTC|GMT)([-+])`)
)

// withNumericDate rewrites "FRI DEC 25 02:00 UTC" as "2026-12-25 02:00 +00:00". text has upper case and single spaces.
// Without a year, the date is the closest to now that falls on the given weekday. The result is text itself if there
// is no such date.
func withNumericDate(text string, now time.Time) string {
	m := printedTime.FindStringSubmatch(text)
	if m == nil {
		return text
	}
	weekday, date, clock, year := m[1], strings.ReplaceAll(m[2], "/", "-"), m[3], m[4]
	if strings.HasSuffix(clock, "UTC") || strings.HasSuffix(clock, "GMT") {
		clock += "+00:00"
	}
	clock = namedUTC.ReplaceAllString(clock, " $1")
	layout, candidates := "Jan 2 2006", []string{date + year}
	if strings.Contains(date, "-") {
		layout = "2006-1-2"
	} else if year == "" {
		candidates = nil
		for years := -1; years <= 1; years++ {
			candidates = append(candidates, date+now.AddDate(years, 0, 0).Format(" 2006"))
		}
	}
	var closest time.Time
	for _, candidate := range candidates {
		day, err := time.Parse(layout, candidate)
		isRightDay := weekday == "" || strings.EqualFold(day.Format("Mon"), weekday)
		isCloser := closest.IsZero() || day.Sub(now).Abs() < closest.Sub(now).Abs()
		if err == nil && isRightDay && isCloser {
			closest = day
		}
	}
	if closest.IsZero() {
		return text
	}
	return closest.Format(time.DateOnly) + clock
}
