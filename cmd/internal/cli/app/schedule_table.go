package app

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

func schedulesTable(w io.Writer, list []api.ScheduleView) error {
	t := cmdutil.NewTable(w, "NAME", "USER", "SCHEDULE", "NEXT", "LAST", "RECENT", "PROBLEMS")
	for _, v := range list {
		var last model.RunState
		if i := slices.IndexFunc(v.Runs, func(r api.RunView) bool { return !r.Extra }); i >= 0 {
			last = v.Runs[i].State
		}
		t.Row(v.Name, v.User, formatCron(v), formatNext(v, 1), last, outcomes(v.Runs), strings.Join(v.Problems, "; "))
	}
	return t.Flush()
}

// outcomes returns one character for each run, with the latest on the right. It leaves out extra runs, whose success
// would look like a recovery.
func outcomes(runs []api.RunView) string {
	var strip strings.Builder
	for _, r := range slices.Backward(runs) {
		switch {
		case r.Extra:
		case r.State == model.RunState(model.JobFinished):
			strip.WriteByte('.')
		default:
			strip.WriteByte(cmp.Or(r.State, "?")[0])
		}
	}
	return strip.String()
}

func scheduleTable(w io.Writer, v api.ScheduleView) error {
	line := func(name, value string) {
		_, _ = fmt.Fprintf(w, "%-13s%s\n", name, safetext.Line(cmdutil.OrDash(value)))
	}
	_, _ = fmt.Fprintf(w, "%s  %s\n", safetext.Line(v.Name), safetext.Line(formatCron(v)))
	for _, problem := range v.Problems {
		line("problem", problem)
	}
	line("user", v.User)
	if v.Queue != model.QueueDefault {
		line("queue", v.Queue)
	}
	line("next", formatNext(v, len(v.Next)))
	line("notify", v.Notify)
	line("submitted", v.SubmittedAt)
	line("last success", v.LastSuccessAt)
	if len(v.Runs) == 0 {
		_, err := fmt.Fprintln(w, "\nIt has not run yet.")
		return err
	}
	_, _ = fmt.Fprintln(w)
	t := cmdutil.NewTable(w, "DUE", "JOB", "STATE", "STARTED", "ELAPSED", "REASON")
	for _, r := range v.Runs {
		elapsed := ""
		if r.StartedAt != "" {
			elapsed = age(r.ElapsedMs)
		}
		t.Row(formatDueTimes(r), r.ID, r.State, r.StartedAt, elapsed, r.Reason)
	}
	return t.Flush()
}

func formatCron(v api.ScheduleView) string { return v.Cron + " (" + v.TimeZone + ")" }

// formatNext lists at most n of the next due times.
func formatNext(v api.ScheduleView, n int) string {
	if v.Paused {
		return "paused"
	}
	var times []string
	for _, due := range v.Next[:min(n, len(v.Next))] {
		times = append(times, formatDue(due))
	}
	return strings.Join(times, ", ")
}

// formatDue rewrites a due time with its day of the week, which shows a mistake in a cron expression.
func formatDue(rfc3339 string) string {
	due, err := time.Parse(time.RFC3339, rfc3339)
	if err != nil {
		return rfc3339
	}
	return due.Format("Mon 2006-01-02 15:04 -07:00")
}

func formatDueTimes(r api.RunView) string {
	if r.DueAt == "" {
		return "(one-off)"
	}
	if r.DueCount > 1 {
		return fmt.Sprintf("%s and %d later", formatDue(r.DueAt), r.DueCount-1)
	}
	if r.DueCount == 0 {
		return formatDue(r.DueAt) + " (by hand)"
	}
	return formatDue(r.DueAt)
}

// scheduleArguments returns the arguments of `hearth schedule` that select the schedule of a job, for any caller.
func scheduleArguments(job api.JobView) string {
	return safetext.ShellWord(job.Name, "NAME") + " --user " + safetext.ShellWord(job.User, "USER")
}
