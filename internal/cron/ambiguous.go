package cron

import (
	"fmt"
	"math/bits"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// This file deals with the day fields, which schedulers and people read in different ways.

const (
	dayField, weekdayField = 2, 4
	// allDays is the bit set of a field that matches every day of a month.
	allDays = 1<<32 - 2
	// sevenDays is the bit set of seven consecutive days, from bit 0 on.
	sevenDays = 1<<7 - 1
)

// CheckNew returns an error if a new submission must not use expr: either Parse rejects it, or it is ambiguous. Parse
// accepts ambiguous expressions, because stored schedules have them.
func CheckNew(expr, zone string) error {
	s, err := Parse(expr, zone)
	if err != nil {
		return err
	}
	for _, ambiguity := range []string{s.calendar.quartzWeekdays(), s.calendar.weekOrWeekday()} {
		if ambiguity != "" {
			return fmt.Errorf("schedule %q is ambiguous: %s", expr, ambiguity)
		}
	}
	return nil
}

// quartzWeekdays explains why numbered weekdays beside a ? are ambiguous, or returns "". The ? comes from Quartz and
// AWS, where 1 is Sunday. An expression with a 0, which they reject, has only one reading.
func (c *calendar) quartzWeekdays() string {
	if c.words[dayField] != "?" {
		return ""
	}
	inQuartz, ok := nameWeekdays(c.words[weekdayField], 1)
	if !ok {
		return ""
	}
	other, err := parseFields(strings.Fields(c.withDays("*", inQuartz)))
	if err != nil || other.weeks == c.weeks {
		return ""
	}
	inCron, _ := nameWeekdays(c.words[weekdayField], 0)
	return fmt.Sprintf("the ? comes from Quartz, where weekday 1 is Sunday, but in cron 1 is Monday; "+
		"name the days: '%s' is what Quartz runs, and '%s' is what cron runs",
		c.withDays("*", inQuartz), c.withDays("*", inCron))
}

// weekdayNumber matches a number in the day of week. A number after # or / is no weekday.
var weekdayNumber = regexp.MustCompile(`[#/]?\d+`)

// nameWeekdays replaces the numbered weekdays in a valid field with names. sunday is the number of Sunday, and ok is
// false if the field has a lower number.
func nameWeekdays(field string, sunday int) (named string, ok bool) {
	ok = true
	named = weekdayNumber.ReplaceAllStringFunc(field, func(text string) string {
		n, err := strconv.Atoi(text)
		if err != nil {
			return text
		}
		ok = ok && n >= sunday
		return weekdayName(n - sunday + 7)
	})
	return named, ok
}

func weekdayName(n int) string { return strings.ToLower(time.Weekday(n % 7).String()[:3]) }

// weekOrWeekday explains why seven consecutive days beside a weekday are ambiguous, or returns "". People write
// "0 9 1-7 * mon" for the first Monday, but cron runs it on each of the seven days and on every Monday.
func (c *calendar) weekOrWeekday() string {
	first := bits.TrailingZeros64(c.days)
	oneWeek := c.days>>first == sevenDays && c.daysBeforeLast|c.nearestWorkdays == 0
	if c.starredDay || !oneWeek || c.everyWeekday() {
		return ""
	}
	days, weekdays := c.words[dayField], c.words[weekdayField]
	weekdays, _ = nameWeekdays(weekdays, 0)
	onlyBoth := fmt.Sprintf("to run only on %s within those days, use '%s' and let the job check the weekday",
		weekdays, c.withDays(days, "*"))
	switch first {
	case 1, 8, 15, 22:
		week := first/7 + 1
		onlyBoth = fmt.Sprintf("for the month's %s %s, use '%s'",
			[]string{"first", "second", "third", "fourth"}[week-1],
			weekdays, c.withDays("*", c.eachWeekday("#"+strconv.Itoa(week))))
	case 25:
		onlyBoth = fmt.Sprintf("for the month's last %s, use '%s'", weekdays, c.withDays("*", c.eachWeekday("#L")))
	}
	return fmt.Sprintf("cron would run it on each of the days %s and also on every %s; %s; "+
		"for all of those days, submit the two schedules '%s' and '%s'",
		days, weekdays, onlyBoth, c.withDays(days, "*"), c.withDays("*", weekdays))
}

// eachWeekday lists the names of the matching weekdays, each with a suffix.
func (c *calendar) eachWeekday(suffix string) string {
	var items []string
	for weekday, weeks := range c.weeks {
		if weeks != 0 {
			items = append(items, weekdayName(weekday)+suffix)
		}
	}
	return strings.Join(items, ",")
}

func (c *calendar) everyWeekday() bool {
	for _, weeks := range c.weeks {
		if weeks&everyWeek != everyWeek {
			return false
		}
	}
	return true
}

// withDays returns the expression with other day fields.
func (c *calendar) withDays(days, weekdays string) string {
	return strings.Join([]string{c.words[0], c.words[1], days, c.words[3], weekdays}, " ")
}

// combinedDays says how the two day fields combine, or returns "" if one of them has no effect.
func (c *calendar) combinedDays() string {
	days := c.words[dayField]
	weekdays, _ := nameWeekdays(c.words[weekdayField], 0)
	everyDay, everyWeekday := c.days == allDays, c.everyWeekday()
	switch {
	case everyDay && everyWeekday:
		return ""
	case !c.starredDay:
		return fmt.Sprintf("it runs whenever the day of month is %s, and also whenever the day of week is %s, "+
			"because cron needs only one of the two day fields to match", days, weekdays)
	case everyDay || everyWeekday:
		return ""
	}
	return fmt.Sprintf("it runs only when the day of month is %s and the day of week is %s too, "+
		"because cron needs both day fields to match if one starts with *", days, weekdays)
}
