package schedule

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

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
		next := cmdutil.FormatNext(v, 1)
		if !cmdutil.IsWide(w) && !v.Paused && len(v.Next) > 0 {
			next = cmdutil.Time(v.Next[0]).String()
		}
		t.Row(v.Name, v.User, cmdutil.FormatCron(v), next, last, outcomes(v.Runs), strings.Join(v.Problems, "; "))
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
	if b := v.Backfill; b != nil {
		line("backfill", b.Describe())
		if command := v.Continuation(); command != "" {
			_, _ = fmt.Fprintf(w, "%-13s%s\n", "to continue", safetext.Line(command)) // unwrapped, for pasting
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

// chainTable prints the grid of a chain, which may be nil.
func chainTable(w io.Writer, chain *api.ChainView) error {
	if chain == nil {
		return nil
	}
	_, _ = fmt.Fprintln(w)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0) // a cmdutil.Table needs fixed names for its columns
	cells := []string{"DUE"}
	for _, step := range chain.Steps {
		cells = append(cells, safetext.Line(step.Name))
	}
	_, _ = fmt.Fprintln(t, strings.Join(cells, "\t"))
	for _, row := range chain.Rows {
		cells = []string{cmdutil.ReformatTime(row.DueAt, cmdutil.ShortDueLayout)}
		for _, cell := range row.Cells {
			cells = append(cells, cmdutil.OrDash(string(cell.State)))
		}
		_, _ = fmt.Fprintln(t, strings.Join(cells, "\t"))
	}
	return t.Flush()
}
