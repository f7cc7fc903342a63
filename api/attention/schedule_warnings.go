package attention

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/cron"
	"github.com/hearthd/hearth/model"
)

const (
	day = 24 * time.Hour
	// A date counts as computed if it is at most three periods of the schedule ago, within these bounds, or at most
	// maxDateAhead from now. The bounds include a day for the submitter's time zone.
	minDateAge, maxDateAge = 8 * day, 63 * day
	maxDateAhead           = 2 * day
	maxNamedDates          = 3
)

// ScheduleWarnings returns what the owner should know about a schedule that the masters have just accepted. job is
// its submission, and defaultGraceMs is the cluster's kill grace. The CLI and the HTTP API both report the result.
func ScheduleWarnings(v api.ScheduleView, job model.JobSpec, defaultGraceMs int64, now time.Time) []string {
	var warnings []string
	for _, problem := range v.Problems {
		warnings = append(warnings, "its runs cannot start on the current cluster: "+problem)
	}
	times, err := cron.Parse(v.Cron, v.TimeZone)
	if err != nil { // this host lacks the time zone
		return warnings
	}
	if v.After == "" {
		warnings = append(warnings, times.Warnings()...)
	}

	first, second := times.ShortestGap(now)
	gap := second.Sub(first)
	// The limit counts from the submission of a run, so it includes retries and the wait for cores.
	graceMs := cmp.Or(job.KillGraceMs, defaultGraceMs)
	skips := v.After == "" && gap > 0
	if skips && job.MaxRuntimeMs > 0 && job.MaxRuntimeMs >= gap.Milliseconds()-graceMs {
		const layout = "Mon 2006-01-02 15:04"
		warnings = append(warnings, fmt.Sprintf("a run that hangs makes the schedule skip the next one: "+
			"--max-runtime %s and the kill grace of %s do not end within the %s from %s to %s; "+
			"set a shorter --max-runtime", model.FormatMs(job.MaxRuntimeMs), model.FormatMs(graceMs),
			model.FormatDuration(gap),
			first.Format(layout), second.Format(layout)))
	}

	if word := unexpandedWord(job.Command.Argv); word != "" {
		warnings = append(warnings, fmt.Sprintf("no shell runs the command, so it gets the literal text %.64q; "+
			"read %s in your program, or run the command with sh -c '...'", word, model.EnvScheduledTime))
	}
	texts := slices.Concat(job.Command.Argv, job.Command.Env, slices.Sorted(maps.Values(job.SparkProperties)))
	texts = append(texts, job.Command.Dir)
	for _, file := range job.Files {
		texts = append(texts, file.Name)
	}
	for _, artifact := range job.Artifacts {
		texts = append(texts, artifact.Name)
	}
	age := max(minDateAge, 3*min(gap, maxDateAge/3))
	if dates := recentDates(strings.Join(texts, " "), now.UTC(), age); len(dates) > 0 {
		warnings = append(warnings, fmt.Sprintf("every run gets the date %s, even if your shell has computed it; "+
			"for the date of each run, read %s in the job",
			model.JoinFirst(dates, maxNamedDates), model.EnvScheduledTime))
	}
	return warnings
}

// runsScript matches a word after which an argument may be a script, as in bash -lc, ssh or python -c.
var runsScript = regexp.MustCompile(`^(\S*/)?\w*sh$|^-\w*c$`)

// computesDate matches the usual ways to ask a shell for the date of a run.
var computesDate = regexp.MustCompile(`\$\{?` + model.EnvScheduledTime + "|(\\$\\(|`)date\\b")

// unexpandedWord returns an argument that only a shell could turn into a date, or "" if the command may run one.
func unexpandedWord(argv []string) string {
	i := slices.IndexFunc(argv, computesDate.MatchString)
	if i < 0 || slices.ContainsFunc(argv[:i], runsScript.MatchString) {
		return ""
	}
	return argv[i]
}

var (
	// dateStart matches where a date can begin: at a whole number, a name as `date` prints it, or a year's label.
	dateStart = regexp.MustCompile(`\d+|\b[A-Z][a-z]{2}|year[= ]`)
	// moreDigits and dayFollows match a text that continues what looked like a day or a month.
	moreDigits = regexp.MustCompile(`^\d`)
	dayFollows = regexp.MustCompile(`^([-/._]|\W{1,3}day\W)?\d`)
	// program matches the file name of a program or a library. A date in it is that of a build.
	program = regexp.MustCompile(`[\w.+-]+\.(?i:jar|whl|egg|py)\b`)
)

// recentDates returns the dates in text that are at most age old, and the names of this month and the last, as text
// has them. An older date is probably a constant.
func recentDates(text string, now time.Time, age time.Duration) (found []string) {
	spellings := dateSpellings(now, age)
	longest := 0
	for spelling := range spellings {
		longest = max(longest, len(spelling))
	}
	text = program.ReplaceAllString(text, "")
	end := 0 // of the latest date
	for _, at := range dateStart.FindAllStringIndex(text, -1) {
		if at[0] < end {
			continue
		}
		rest, word, date := text[at[0]:], text[at[0]:at[1]], ""
		if isRecentTimestamp(word, now, age) {
			date = word
		}
		for n := min(longest, len(rest)); n >= len(word) && date == ""; n-- {
			if continued := spellings[rest[:n]]; continued != nil && !continued.MatchString(rest[n:]) {
				date = rest[:n]
			}
		}
		end = at[0] + len(date)
		if date != "" && !slices.Contains(found, date) {
			found = append(found, date)
		}
	}
	return found
}

// dateSpellings maps the usual ways to write the recent days and months to what must not follow them.
func dateSpellings(now time.Time, age time.Duration) map[string]*regexp.Regexp {
	days := []string{
		"2006-01-02", "2006/01/02", "2006.01.02", "2006_01_02", "2006-1-2", "2006/1/2", "20060102", "060102",
		"02.01.2006", "2.1.2006", "02/01/2006", "2/1/2006", "02-01-2006", "02_01_2006", "02012006",
		"01/02/2006", "1/2/2006", "01-02-2006", "01_02_2006", "01022006",
		"01/02/06", "02/01/06", "02.01.06", "06-01-02",
		"Mon Jan _2", "02 Jan 2006", "2 Jan 2006", "02-Jan-2006", "02Jan2006", "2006-Jan-02",
		"Jan 02 2006", "Jan 2 2006", "Jan 02, 2006", "Jan 2, 2006", "January 02, 2006", "January 2, 2006",
		"02 January 2006", "2 January 2006",
		"year=2006/month=01/day=02", "year=2006/month=1/day=2",
		"year 2006 --month 01 --day 02", "year=2006 --month=01 --day=02",
	}
	months := []string{
		"2006-01", "2006/01", "2006_01", "200601",
		"year=2006/month=01", "year=2006/month=1", "year 2006 --month 01", "year=2006 --month=01",
	}
	spellings := map[string]*regexp.Regexp{}
	for t := now.Add(maxDateAhead); !t.Before(now.Add(-age)); t = t.Add(-day) {
		for _, layout := range days {
			spellings[t.Format(layout)] = moreDigits
		}
	}
	lastMonth := now.AddDate(0, 0, -now.Day())
	for _, t := range []time.Time{lastMonth, now, now.Add(day)} {
		for _, layout := range months {
			spellings[t.Format(layout)] = dayFollows
		}
	}
	return spellings
}

// isRecentTimestamp reports whether a number is a recent date with a time of day, such as 202612300200, or a recent
// time in seconds, milliseconds, microseconds or nanoseconds since 1970.
func isRecentTimestamp(digits string, now time.Time, age time.Duration) bool {
	recent := func(t time.Time) bool { return t.After(now.Add(-age)) && t.Before(now.Add(maxDateAhead)) }
	if slices.Contains([]int{10, 12, 14}, len(digits)) {
		if t, err := time.Parse("20060102150405"[:len(digits)], digits); err == nil && recent(t) {
			return true
		}
	}
	if !slices.Contains([]int{10, 13, 16, 19}, len(digits)) {
		return false
	}
	seconds, err := strconv.ParseInt(digits[:10], 10, 64)
	return err == nil && recent(time.Unix(seconds, 0))
}
