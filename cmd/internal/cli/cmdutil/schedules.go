package cmdutil

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// FormatCron says when a schedule runs: its cron expression and zone, or the schedule that it follows.
func FormatCron(v api.ScheduleView) string {
	if v.After != "" {
		return "after " + model.JoinFirst(Predecessors(v), MaxNamedSteps)
	}
	return v.Cron + " (" + v.TimeZone + ")"
}

// Predecessors returns those of a later step. An older master sends only After.
func Predecessors(v api.ScheduleView) []string {
	if len(v.Predecessors) == 0 {
		return []string{v.After}
	}
	return v.Predecessors
}

// FormatNext lists at most n of the next due times.
func FormatNext(v api.ScheduleView, n int) string {
	if v.Paused {
		return "paused"
	}
	if v.After != "" {
		return FormatCron(v)
	}
	var times []string
	for _, due := range v.Next[:min(n, len(v.Next))] {
		times = append(times, FormatDue(due))
	}
	return strings.Join(times, ", ")
}

// Layouts of a due time, in the schedule's time zone. The day of the week shows a mistake in a cron expression.
const (
	DueLayout      = "Mon 2006-01-02 15:04 -07:00"
	ShortDueLayout = "2006-01-02 15:04"
)

// FormatDue formats a due time with DueLayout.
func FormatDue(rfc3339 string) string { return ReformatTime(rfc3339, DueLayout) }

// FormatLabel shortens the label of a due time to a form that people read, and that --for still accepts.
func FormatLabel(label string) string { return ReformatTime(label, ShortDueLayout) }

// ReformatTime formats a timestamp in its own time zone. It returns an invalid one as it is.
func ReformatTime(rfc3339, layout string) string {
	at, err := time.Parse(time.RFC3339, rfc3339)
	if err != nil {
		return rfc3339
	}
	return at.Format(layout)
}

// FormatDueTimes says for which due times an entry of a schedule's history stands.
func FormatDueTimes(r api.RunView, layout string) string {
	due := ReformatTime(r.DueAt, layout)
	if layout == ShortDueLayout && r.Due != "" {
		due = FormatLabel(r.Due)
	}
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

// ScheduleArguments returns the arguments of `hearth schedule` that select the schedule of a job, for any caller.
func ScheduleArguments(job api.JobView) string {
	return safetext.ShellWord(job.Name, "NAME") + " --user " + safetext.ShellWord(job.User, "USER")
}

// MaxNamedSteps bounds the steps that a note lists.
const MaxNamedSteps = 5

// PrintLaterSteps says which steps follow a run of a schedule, if any do.
func PrintLaterSteps(w io.Writer, v api.ScheduleView) {
	if names := LaterStepNames(v); names != "" {
		_, _ = fmt.Fprintf(safetext.NewWriter(w),
			"hearth: if %s succeeds, the pipeline continues with %s; --only runs a single step\n", v.Name, names)
	}
}

// LaterStepNames lists the steps that follow a schedule in its pipeline, or returns "" if there are none.
func LaterStepNames(v api.ScheduleView) string {
	var names []string
	for _, step := range v.Chain.Later(v.Name) {
		if step.Paused {
			step.Name += " (paused, so it does not run)"
		}
		names = append(names, step.Name)
	}
	return model.JoinFirst(names, MaxNamedSteps)
}

// DescribeFailedTimes names the due times of a schedule that are still failed, or returns "" if there are none.
func DescribeFailedTimes(v api.ScheduleView) string {
	var labels []string
	for _, label := range v.Failed {
		labels = append(labels, FormatLabel(label))
	}
	if more := v.FailedCount - len(labels); more > 0 {
		labels = slices.Insert(labels, 1, fmt.Sprintf("%d more", more))
	}
	return strings.Join(labels, ", ")
}

// RepairCommand returns the command that runs what is missing from the first to the last of v.Failed.
func RepairCommand(v api.ScheduleView) string {
	ref := api.ScheduleRef{User: v.User, Name: v.Name}
	first, last := v.Failed[0], v.Failed[len(v.Failed)-1]
	return api.RunScheduleRequest{Schedule: ref, From: first, To: last, Missing: true}.Command()
}

// OpenBackfills returns the backfills of a schedule's pipeline that are active, or have stopped and need a decision.
func OpenBackfills(v api.ScheduleView) []api.BackfillView {
	if v.Chain != nil {
		return v.Chain.Backfills
	}
	if b := v.Backfill; b != nil && b.State == model.RunActive {
		return append([]api.BackfillView{*b}, v.StoppedBackfills...)
	}
	return v.StoppedBackfills
}
