package job

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// NewUsage returns the `hearth usage` command.
func NewUsage(s cmdutil.Streams) *cobra.Command {
	var by []string
	since := cmdutil.Since{Text: "30d", UTC: true}
	cmd := &cobra.Command{
		Use:   "usage",
		Short: "Report the cores and memory that users, queues or jobs have used",
		Long: fmt.Sprintf(`Sum the core-hours and GiB-hours that executors and drivers were allocated, and what
they used of them. Processes that still run are included.

CPU USED and MEMORY USED are shares of the allocation. They leave out the UNMEASURED
share, whose use is not known, for example because a worker was lost.

--by job lists the %d jobs that waste the most cores or memory. It finds ended jobs in
the history, which may be shorter than the period.

The cluster keeps daily sums for 400 days, so the period starts at 00:00 UTC on the
day that --since reaches.`, api.MaxUsageJobs),
		Example: "  hearth usage --since 7d --by queue\n  hearth usage --by job\n  hearth usage --by day,user -o csv",
		Args:    cobra.NoArgs,
	}
	user := cmdutil.BindUser(cmd, "only the usage of this user")
	cmd.Flags().Var(&since, "since", "how far back to sum, such as 7d or 2027-01-31")
	cmd.Flags().StringSliceVar(&by, "by", []string{"user"},
		"job, or columns to group by: user, queue or day, separated by commas")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		req := api.UsageRequest{SinceMs: since.Ms(), User: user.String()}
		if err := req.GroupBy(by); err != nil {
			return nil, nil, cmdutil.Usagef("%v", err)
		}
		if req.User != "" && !req.ByJob {
			req.ByUser = true
		}
		v, err := c.Usage(ctx, req)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, v.Staleness)
		if cmd.Flag("output").Value.String() == cmdutil.FormatCSV { // the rows do not say what they cover
			for _, line := range usageScope(v) {
				cmd.PrintErrln("hearth: " + line)
			}
		}
		return v, func(w io.Writer) error {
			if len(v.Rows) == 0 {
				cmd.PrintErrln("hearth: no usage since " + v.Since)
				return nil
			}
			return usageTable(w, req, v)
		}, nil
	}
	return cmdutil.ListCommand(s, cmd, call)
}

// usageScope says what the rows of v cover.
func usageScope(v api.UsageView) []string {
	lines := []string{"Hours allocated since " + v.Since + ", and what was used of them."}
	r := v.Ranking
	if r == nil {
		return lines
	}
	if r.Jobs > 0 {
		lines = append(lines, fmt.Sprintf("Top %d of %s by waste, in idle core-hours; %.1f GiB count as one core.",
			len(v.Rows), model.Plural(r.Jobs, "job"), r.GiBPerCore))
	}
	if r.HistorySince != "" {
		start := cmdutil.Time(r.HistorySince).Exact()
		lines = append(lines, "The history starts at "+start+", so jobs that ended earlier are missing.")
	}
	return lines
}

// usageNames returns the cells of a row that req groups by.
func usageNames(req api.UsageRequest, row api.UsageRow) (cells []string) {
	if row.Job != nil {
		return []string{string(row.Job.ID), row.Job.Name, row.User, row.Job.State}
	}
	if req.ByDay {
		cells = append(cells, row.Day)
	}
	if req.ByQueue {
		cells = append(cells, row.Queue)
	}
	if req.ByUser {
		cells = append(cells, row.User)
	}
	return cells
}

func usageTable(w io.Writer, req api.UsageRequest, v api.UsageView) error {
	for _, line := range usageScope(v) {
		cmdutil.Paragraph(w, "", line)
	}
	_, _ = fmt.Fprintln(w)
	names := usageNames(req, api.UsageRow{Day: "DAY", Queue: "QUEUE", User: "USER"})
	figures := []string{
		"CORE HOURS", "USED CORE HOURS", "CPU USED", "GIB HOURS", "USED GIB HOURS", "MEMORY USED", "UNMEASURED",
	}
	wideOnly := []string{"USED CORE HOURS", "USED GIB HOURS"}
	spare := []string{"UNMEASURED", "MEMORY USED", "CPU USED"}
	var abbreviated []string
	if req.ByJob {
		names, figures = []string{"ID", "NAME", "USER", "STATE"}, append(figures, "PEAK MEMORY", "WASTE")
		wideOnly = append(wideOnly, "STATE", "CORE HOURS", "GIB HOURS", "UNMEASURED", "PEAK MEMORY")
		spare, abbreviated = nil, []string{"NAME", "USER"}
	}
	t := cmdutil.NewTable(w, slices.Concat(names, figures)...).
		WideOnly(wideOnly...).Spare(spare...).Abbreviate(abbreviated...)
	line := func(names []string, row api.UsageRow) {
		var cells []any
		for _, cell := range slices.Concat(names, usageFigures(row)) {
			cells = append(cells, cell)
		}
		t.Row(cells...)
	}
	for _, row := range v.Rows {
		line(usageNames(req, row), row)
	}
	line([]string{"TOTAL", " ", " ", " "}[:len(names)], v.Total)
	return t.Flush()
}

// usageFigures returns the cells that follow a row's names. The table shows an empty one as a dash.
func usageFigures(row api.UsageRow) (cells []string) {
	for _, h := range []api.UsageHours{row.CoreHours, row.GiBHours} {
		cells = append(cells,
			fmt.Sprintf("%.2f", h.Allocated), optional("%.2f", h.Used), optional("%.0f%%", h.UsedPercent))
	}
	cells = append(cells, fmt.Sprintf("%d%%", row.UnmeasuredPercent()))
	j := row.Job
	if j == nil {
		return cells
	}
	var peak string
	if j.PeakMemoryMiB != nil && j.PeakAllocatedMiB != nil {
		peak = fmt.Sprintf("%d of %d MiB", *j.PeakMemoryMiB, *j.PeakAllocatedMiB)
	}
	waste := optional("%.2f", j.WasteCoreHours)
	switch j.Wastes {
	case api.ResourceCores:
		waste += " (cores)"
	case api.ResourceMemory:
		waste += " (memory)"
	}
	return append(cells, peak, waste)
}

// optional formats a value, or returns "" if it is absent.
func optional(format string, value *float64) string {
	if value == nil {
		return ""
	}
	return fmt.Sprintf(format, *value)
}
