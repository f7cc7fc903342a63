package schedule

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// planTable prints the runs of a dry run.
func planTable(w io.Writer, plan *api.RunPlan) error {
	width := 0
	for _, part := range plan.Runs {
		width = max(width, len(part.Times()))
	}
	for _, part := range plan.Runs {
		cmdutil.Paragraph(w, fmt.Sprintf("%-*s  ", width, part.Times()), safetext.Line(strings.Join(part.Steps, ", ")))
	}
	if plan.Truncated {
		_, _ = fmt.Fprintln(w, "(the list is incomplete; name a shorter range to see the rest)")
	}
	_, err := fmt.Fprintf(w, "%s for %s would start.\n",
		model.Plural(plan.RunCount, "run"), model.Plural(plan.DueCount, "due time"))
	return err
}

func printBackfillStart(w io.Writer, b *api.BackfillView, plan *api.RunPlan) {
	if b.Count == 0 {
		_, _ = fmt.Fprintln(w, "hearth: there is nothing to run")
	}
	var steps []string
	for _, part := range plan.Runs {
		for _, step := range part.Steps {
			if !slices.Contains(steps, step) {
				steps = append(steps, step)
			}
		}
	}
	if len(steps) > 0 {
		_, _ = fmt.Fprintf(w, "hearth: starting %s, one due time after another: %s for %s, up to %s\n",
			model.Plural(plan.RunCount, "run"), model.JoinFirst(steps, cmdutil.MaxNamedSteps),
			model.Plural(plan.DueCount, "due time"), cmdutil.FormatLabel(b.To))
	}
}

// reportLeftOut names what a plan leaves out. With --missing that is a failure, because its exit code says that every
// due time is complete.
func reportLeftOut(w io.Writer, plan *api.RunPlan, req api.RunScheduleRequest) error {
	for _, part := range plan.Blocked {
		_, _ = fmt.Fprintf(w, "hearth: %s cannot run for %s: %s\n",
			model.JoinFirst(part.Steps, cmdutil.MaxNamedSteps), part.Times(), part.Reason)
	}
	for _, part := range plan.Unknown {
		_, _ = fmt.Fprintf(w, "hearth: it is unknown whether %s succeeded for %s\n",
			model.JoinFirst(part.Steps, cmdutil.MaxNamedSteps), part.Times())
	}
	if len(plan.Unknown) > 0 {
		_, _ = fmt.Fprintln(w, "hearth: what may have succeeded does not run; to run it again, omit --missing")
	}
	if req.Missing && !plan.Whole() {
		return cmdutil.Exit(cmdutil.ExitFailed)
	}
	return nil
}
