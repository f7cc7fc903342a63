package schedule

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

func schedulesTable(w io.Writer, list []api.ScheduleView) error {
	t := cmdutil.NewTable(w, "NAME", "USER", "SCHEDULE", "NEXT", "LAST", "RECENT", "FAILED", "PROBLEMS").
		OmitEmpty("FAILED", "PROBLEMS").
		Spare("RECENT", "SCHEDULE", "NEXT").
		Shorten("SCHEDULE", "PROBLEMS")
	for _, v := range list {
		var last model.RunState
		if v.Latest != nil {
			last = v.Latest.State
		}
		failed, problems := "", slices.Clone(v.Problems)
		if v.FailedCount > 0 {
			failed = strconv.Itoa(v.FailedCount)
		}
		for _, b := range v.StoppedBackfills {
			problems = append(problems, "its backfill "+b.Describe())
		}
		next := cmdutil.FormatNext(v, 1)
		if !cmdutil.IsWide(w) && !v.Paused && len(v.Next) > 0 {
			next = cmdutil.Time(v.Next[0]).String()
		}
		t.Row(v.Name, v.User, cmdutil.FormatCron(v), next, last, outcomes(v.Runs), failed, strings.Join(problems, "; "))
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
	cmdutil.Paragraph(w, "", safetext.Line(v.Name+"  "+cmdutil.FormatCron(v)))
	for _, problem := range v.Problems {
		line("problem", problem)
	}
	line("user", v.User)
	if v.Queue != model.QueueDefault {
		line("queue", v.Queue)
	}
	line("next", cmdutil.FormatNext(v, len(v.Next)))
	if len(v.Queued) > 0 {
		line("queued", model.JoinFirst(v.Queued, cmdutil.MaxNamedSteps))
	}
	command := func(name, text string) { // unwrapped, for pasting
		_, _ = fmt.Fprintf(w, "%-13s%s\n", name, safetext.Line(text))
	}
	if v.FailedCount > 0 {
		line("failed", cmdutil.DescribeFailedTimes(v))
		command("to repair", cmdutil.RepairCommand(v))
	}
	if b := v.Backfill; b != nil && b.State == model.RunFinished {
		line("backfill", b.Describe())
	}
	for _, b := range cmdutil.OpenBackfills(v) {
		if b.Step == v.Name {
			line("backfill", b.Describe())
		} else {
			line("backfill", "of "+b.Step+" "+b.Describe())
		}
		if b.Stopped() {
			command("to continue", b.Continuation(v.User))
		}
	}
	line("notify", v.Notify)
	line("submitted", cmdutil.TimeAndAge(v.SubmittedAt))
	line("last success", cmdutil.TimeAndAge(v.LastSuccessAt))
	if err := chainTable(w, v.Chain); err != nil {
		return err
	}
	if len(v.Runs) == 0 {
		_, err := fmt.Fprintln(w, "\nIt has not run yet.")
		return err
	}
	_, _ = fmt.Fprintln(w)
	t := cmdutil.NewTable(w, "DUE", "JOB", "STATE", "STARTED", "ELAPSED", "REASON").
		WideOnly("STARTED").
		Shorten("REASON")
	layout := cmdutil.ShortDueLayout
	if cmdutil.IsWide(w) {
		layout = cmdutil.DueLayout
	}
	for _, r := range v.Runs {
		elapsed := ""
		if r.StartedAt != "" {
			elapsed = cmdutil.SpanMs(r.ElapsedMs)
		}
		t.Row(cmdutil.FormatDueTimes(r, layout), r.ID, r.State, cmdutil.Time(r.StartedAt), elapsed, r.Reason)
	}
	return t.Flush()
}
