package job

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
	t := cmdutil.NewTable(w, "NAME", "USER", "SCHEDULE", "NEXT", "LAST", "RECENT", "PROBLEMS").
		OmitEmpty("PROBLEMS").
		Spare("RECENT", "SCHEDULE", "NEXT").
		Shorten("SCHEDULE", "PROBLEMS")
	for _, v := range list {
		var last model.RunState
		if i := slices.IndexFunc(v.Runs, func(r api.RunView) bool { return !r.Extra }); i >= 0 {
			last = v.Runs[i].State
		}
		next := formatNext(v, 1)
		if !cmdutil.IsWide(w) && !v.Paused && len(v.Next) > 0 {
			next = cmdutil.Time(v.Next[0]).String()
		}
		t.Row(v.Name, v.User, formatCron(v), next, last, outcomes(v.Runs), strings.Join(v.Problems, "; "))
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
		cmdutil.Paragraph(w, fmt.Sprintf("%-13s", name), safetext.Line(cmdutil.OrDash(value)))
	}
	cmdutil.Paragraph(w, "", safetext.Line(v.Name+"  "+formatCron(v)))
	for _, problem := range v.Problems {
		line("problem", problem)
	}
	line("user", v.User)
	if v.Queue != model.QueueDefault {
		line("queue", v.Queue)
	}
	line("next", formatNext(v, len(v.Next)))
	line("notify", v.Notify)
	line("submitted", formatTime(v.SubmittedAt))
	line("last success", formatTime(v.LastSuccessAt))
	if len(v.Runs) == 0 {
		_, err := fmt.Fprintln(w, "\nIt has not run yet.")
		return err
	}
	_, _ = fmt.Fprintln(w)
	t := cmdutil.NewTable(w, "DUE", "JOB", "STATE", "STARTED", "ELAPSED", "REASON").
		WideOnly("STARTED").
		Shorten("REASON")
	layout := shortDueLayout
	if cmdutil.IsWide(w) {
		layout = dueLayout
	}
	for _, r := range v.Runs {
		elapsed := ""
		if r.StartedAt != "" {
			elapsed = cmdutil.SpanMs(r.ElapsedMs)
		}
		t.Row(formatDueTimes(r, layout), r.ID, r.State, cmdutil.Time(r.StartedAt), elapsed, r.Reason)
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

// Layouts of a due time, in the schedule's time zone. The day of the week shows a mistake in a cron expression.
const (
	dueLayout      = "Mon 2006-01-02 15:04 -07:00"
	shortDueLayout = "Mon Jan 2 15:04"
)

func formatDue(rfc3339 string) string { return reformatTime(rfc3339, dueLayout) }

func reformatTime(rfc3339, layout string) string {
	at, err := time.Parse(time.RFC3339, rfc3339)
	if err != nil {
		return rfc3339
	}
	return at.Format(layout)
}

func formatDueTimes(r api.RunView, layout string) string {
	due := reformatTime(r.DueAt, layout)
	switch {
	case r.DueAt == "":
		return "(one-off)"
	case r.DueCount > 1:
		return fmt.Sprintf("%s and %d later", due, r.DueCount-1)
	case r.DueCount == 0:
		return due + " (by hand)"
	}
	return due
}

// scheduleArguments returns the arguments of `hearth schedule` that select the schedule of a job, for any caller.
func scheduleArguments(job api.JobView) string {
	return safetext.ShellWord(job.Name, "NAME") + " --user " + safetext.ShellWord(job.User, "USER")
}
