package cron

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	syntax = "give minute, hour, day of month, month and day of week, such as '0 2 * * *', " +
		"or @hourly, @daily, @weekly, @monthly, @quarterly or @yearly"

	// lastOne is the bit for L in the sets whose other bits count from 1.
	lastOne = 0
	// everyWeek is the element of calendar.weeks for a plain day of the week.
	everyWeek = 0b111110
)

// calendar is a parsed expression. Each uint64 is a bit set.
type calendar struct {
	words                        []string // the five fields as written
	minutes, hours, days, months uint64
	daysBeforeLast               uint64 // bit 0 is L, and bit 2 is L-2
	nearestWorkdays              uint64 // bit 15 is 15W, and lastOne is LW
	// weeks says, for each day of the week, which of its occurrences in a month match: bit 2 is #2, and lastOne is L.
	weeks [7]uint64
	// starredTime is set if the minute or the hour starts with *, and starredDay if one of the day fields does.
	starredTime, starredDay bool
	warnings                []string
}

// field describes one of the five fields.
type field struct {
	name string
	// The values from first to first+count-1 repeat in each cycle. A day of the week may also be 7, which is Sunday.
	first, count, largest int
	unit, cycle           string
	names                 []string // of the values from first on
	examples              string
	set                   *uint64
	// special, if set, parses the forms that only this field has, and reports whether item is one.
	special func(f *field, item string) bool
}

// parseFields parses an expression that was split at its spaces.
func parseFields(words []string) (*calendar, error) {
	expr := strings.Join(words, " ")
	switch {
	case strings.Contains(expr, "TZ="):
		return nil, errors.New("the time zone is not part of the expression; give it with --time-zone")
	case strings.HasPrefix(expr, "@"):
		return parseMacro(strings.ToLower(expr))
	case len(words) > 5: // Quartz puts seconds first, Airflow puts them last, and AWS puts years last
		return nil, fmt.Errorf("it has %d fields, and there is none for seconds or years; %s", len(words), syntax)
	case len(words) < 5:
		return nil, fmt.Errorf("it needs 5 fields and has %d; %s, in quotes", len(words), syntax)
	}
	starred := func(i int) bool { return words[i][0] == '*' || words[i][0] == '?' }
	c := &calendar{words: words, starredTime: starred(0) || starred(1), starredDay: starred(2) || starred(4)}
	var weekdays uint64
	for i, f := range c.fields(&weekdays) {
		for item := range strings.SplitSeq(words[i], ",") {
			if err := c.parseItem(&f, item); err != nil {
				return nil, fmt.Errorf("the %s %q %w", f.name, item, err)
			}
		}
	}
	for weekday := range c.weeks {
		if has(weekdays, weekday) {
			c.weeks[weekday] |= everyWeek
		}
	}
	if combined := c.combinedDays(); combined != "" {
		c.warnings = append(c.warnings, combined)
	}
	return c, nil
}

func parseMacro(name string) (*calendar, error) {
	macros := map[string]string{
		"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
		"@monthly": "0 0 1 * *", "@quarterly": "0 0 1 */3 *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
	}
	switch {
	case macros[name] != "":
		return parseFields(strings.Fields(macros[name]))
	case strings.HasPrefix(name, "@every"):
		return nil, errors.New("@every names no fixed times; use a step, such as '*/15 * * * *'")
	case name == "@reboot" || name == "@continuous":
		return nil, errors.New("it names no times; to keep a job running, use --supervise or --service " +
			"instead of --schedule, or else " + syntax)
	}
	return nil, errors.New("it names no times; " + syntax)
}

func (c *calendar) fields(weekdays *uint64) []field {
	return []field{
		{
			name: "minute", count: 60, largest: 59, unit: "minutes", cycle: "hour", set: &c.minutes,
			examples: "0,30 or 10-20 or */15",
		},
		{
			name: "hour", count: 24, largest: 23, unit: "hours", cycle: "day", set: &c.hours,
			examples: "6,18 or 9-17 or */4",
		},
		{
			name: "day of month", first: 1, count: 31, largest: 31, unit: "days", cycle: "month", set: &c.days,
			examples: "1,15 or 1-7 or */2 or L or L-2 or 15W", special: c.parseSpecialDay,
		},
		{
			name: "month", first: 1, count: 12, largest: 12, unit: "months", cycle: "year", set: &c.months,
			examples: "1,7 or jan-mar or */3",
			names: strings.Fields("january february march april may june july august september october " +
				"november december"),
		},
		{
			name: "day of week", count: 7, largest: 7, unit: "days", cycle: "week", set: weekdays,
			examples: "0,6 or mon-fri or 5L or 1#2", special: c.parseSpecialWeekday,
			names: strings.Fields("sunday monday tuesday wednesday thursday friday saturday"),
		},
	}
}

// parseItem adds one element of a field's list to c. The error continues a sentence that names the item.
func (c *calendar) parseItem(f *field, item string) error {
	lower := strings.ToLower(item)
	if f.special != nil && f.special(f, lower) {
		return nil
	}
	span, stepText, stepped := strings.Cut(lower, "/")
	start, length, ok := f.parseSpan(span, stepped)
	hashed := span == "h" || strings.HasPrefix(span, "h(")
	switch {
	case hashed || span == "r" || strings.Contains(span, "~"):
		return fmt.Errorf("asks for an arbitrary value; choose one from %d to %d yourself", f.first, f.largest)
	case !ok:
		return fmt.Errorf("is not valid; use * or values from %d to %d, as in %s", f.first, f.largest, f.examples)
	}
	step := 1
	if stepped {
		step, ok = number(stepText, 1, 1<<16-1)
	}
	if !ok {
		return errors.New("has an invalid step; put a whole number from 1 to 65535 after the /, as in */2")
	}
	var values []string
	for i := 0; i < length; i += step {
		value := f.first + (start+i-f.first)%f.count
		*f.set |= 1 << value
		values = append(values, strconv.Itoa(value))
	}
	// A step that fills the cycle, such as */24 for the hour, means what it says. Small steps are nearly right.
	lopsided := length >= f.count && step != f.count && 2*step > f.count
	if lopsided || step > f.count {
		c.warnings = append(c.warnings, fmt.Sprintf("the %s %s does not mean every %d %s: a step starts again "+
			"in each %s, so it selects only %s; check the due times",
			f.name, item, step, f.unit, f.cycle, strings.Join(values, " and ")))
	}
	return nil
}

// parseSpan parses *, a value or a range into its first value and the number of its values. A range may wrap around.
// With a step, a single value stands for the range up to the largest one.
func (f *field) parseSpan(span string, stepped bool) (start, length int, ok bool) {
	if span == "*" || span == "?" {
		return f.first, f.count, true
	}
	from, to, isRange := strings.Cut(span, "-")
	start, ok = f.value(from)
	switch {
	case isRange:
		end, endOK := f.value(to)
		if end < start {
			end += f.count
		}
		return start, end - start + 1, ok && endOK
	case stepped:
		return start, f.largest - start + 1, ok
	}
	return start, 1, ok
}

// value parses a number, or at least three letters of a name in lower case.
func (f *field) value(text string) (int, bool) {
	i := slices.IndexFunc(f.names, func(name string) bool { return strings.HasPrefix(name, text) })
	if i >= 0 && len(text) >= 3 {
		return f.first + i, true
	}
	return number(text, f.first, f.largest)
}

func number(text string, least, most int) (int, bool) {
	n, err := strconv.ParseUint(text, 10, 16)
	return int(n), err == nil && least <= int(n) && int(n) <= most
}

// parseSpecialDay parses L, L-2, LW and 15W.
func (c *calendar) parseSpecialDay(f *field, item string) bool {
	offsetText, fromLast := strings.CutPrefix(item, "l-")
	offset, offsetOK := number(offsetText, 0, f.largest-1)
	dayText, nearest := strings.CutSuffix(item, "w")
	day, dayOK := f.value(dayText)
	switch {
	case item == "l":
		c.daysBeforeLast |= 1
	case item == "lw":
		c.nearestWorkdays |= 1 << lastOne
	case fromLast && offsetOK:
		c.daysBeforeLast |= 1 << offset
	case nearest && dayOK:
		c.nearestWorkdays |= 1 << day
	default:
		return false
	}
	return true
}

// parseSpecialWeekday parses 1#2, and 5L with its other spellings L5 and 5#L.
func (c *calendar) parseSpecialWeekday(f *field, item string) bool {
	name, weekText, counted := strings.Cut(item, "#")
	week, ok := number(weekText, 1, 5)
	switch {
	case weekText == "l":
		week, ok = lastOne, true
	case !counted:
		name, ok = strings.CutSuffix(item, "l")
		if !ok {
			name, ok = strings.CutPrefix(item, "l")
		}
		week = lastOne
	}
	weekday, known := f.value(name)
	if ok && known {
		c.weeks[weekday%7] |= 1 << week
	}
	return ok && known
}
