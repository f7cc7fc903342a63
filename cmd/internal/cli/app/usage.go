package app

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
)

const formatCSV = "csv"

// NewUsage returns the `hearth usage` command.
func NewUsage(s cmdutil.Streams) *cobra.Command {
	var flags cmdutil.ClusterFlags
	var format string
	var by []string
	since := period(30 * day)
	cmd := &cobra.Command{
		Use:   "usage",
		Short: "Compare used with allocated cores and memory, by user, queue, day or job",
		Long: fmt.Sprintf(`Sum the core-hours and GiB-hours that executors and drivers were allocated, and what
they used of them. Processes that still run are included.

UNMEASURED is the share of the allocation whose use is not known, for example because
a worker was lost. The percentages under USED leave it out.

--by job lists the %d jobs that waste the most cores or memory. It finds ended jobs in
the history, which may be shorter than the period.

The cluster keeps daily sums for 400 days, so the period starts at 00:00 UTC on the
day that --since reaches.`, api.MaxUsageJobs),
		Example: "  hearth usage --since 7d --by queue\n  hearth usage --by job\n  hearth usage --by day,user -o csv",
		Args:    cobra.NoArgs,
	}
	user := cmdutil.BindUser(cmd, "only the usage of this user")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		req := api.UsageRequest{SinceMs: time.Now().Add(-time.Duration(since)).UnixMilli(), User: user.String()}
		if err := req.GroupBy(by); err != nil {
			return cmdutil.Usagef("%v", err)
		}
		if req.User != "" && !req.ByJob {
			req.ByUser = true
		}
		out, write := cmdutil.Output{Format: format}, usageTable
		if format == formatCSV {
			out.Format, write = cmdutil.FormatTable, usageCSV
		} else if out.Validate() != nil {
			return cmdutil.Usagef("output format %q: must be table, json or csv", format)
		}
		call := func(ctx context.Context, c *cmdutil.Session) (any, func(io.Writer) error, error) {
			v, err := c.Usage(ctx, req)
			if err != nil {
				return nil, nil, err
			}
			cmdutil.WarnIfStale(s.Err, v.Staleness)
			if format == formatCSV {
				for _, line := range usageScope(v) {
					_, _ = fmt.Fprintf(s.Err, "hearth: %s\n", line)
				}
			}
			return v, func(w io.Writer) error { return write(w, req, v) }, nil
		}
		return flags.Call(cmd, s, out, call)
	}
	flags.Bind(cmd)
	cmd.Flags().Var(&since, "since", "how far back to sum, such as 12h or 7d")
	cmd.Flags().StringSliceVar(&by, "by", []string{"user"},
		"job, or columns to group by: user, queue or day, separated by commas")
	cmd.Flags().StringVarP(&format, "output", "o", cmdutil.FormatTable, "output format: table, json or csv")
	return cmd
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
			len(v.Rows), count(r.Jobs, "job"), r.GiBPerCore))
	}
	if r.HistorySince != "" {
		lines = append(lines, "The history starts at "+r.HistorySince+", so jobs that ended earlier are missing.")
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
		_, _ = fmt.Fprintln(w, line)
	}
	_, _ = fmt.Fprintln(w)
	names := usageNames(req, api.UsageRow{Day: "DAY", Queue: "QUEUE", User: "USER"})
	figures := []string{"CORE HOURS", "USED", "GIB HOURS", "USED", "UNMEASURED"}
	if req.ByJob {
		names, figures = []string{"ID", "NAME", "USER", "STATE"}, append(figures, "PEAK MEMORY", "WASTE")
	}
	t := cmdutil.NewTable(w, slices.Concat(names, figures)...)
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
	var unmeasured float64
	for _, h := range []api.UsageHours{row.CoreHours, row.GiBHours} {
		used := ""
		if h.Used != nil && h.UsedPercent != nil {
			used = fmt.Sprintf("%.2f (%.0f%%)", *h.Used, *h.UsedPercent)
		}
		cells = append(cells, fmt.Sprintf("%.2f", h.Allocated), used)
		if h.Allocated > 0 {
			unmeasured = max(unmeasured, 100*h.Unmeasured/h.Allocated)
		}
	}
	cells = append(cells, fmt.Sprintf("%.0f%%", unmeasured))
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

// usageCSV leaves the cells of values that were not measured empty.
func usageCSV(w io.Writer, req api.UsageRequest, v api.UsageView) error {
	headings := usageNames(req, api.UsageRow{Day: "day", Queue: "queue", User: "user"})
	if req.ByJob {
		headings = []string{"id", "name", "user", "state"}
	}
	for _, unit := range []string{"core_hours", "gib_hours"} {
		headings = append(headings, unit+"_allocated", unit+"_used", unit+"_used_percent", unit+"_unmeasured")
	}
	if req.ByJob {
		headings = append(headings, "peak_memory_mib", "peak_allocated_mib", "waste_core_hours", "wastes")
	}
	lines := [][]string{headings}
	for _, row := range v.Rows {
		var cells []string
		for _, name := range usageNames(req, row) {
			cells = append(cells, safetext.Cell(name))
		}
		for _, h := range []api.UsageHours{row.CoreHours, row.GiBHours} {
			cells = append(cells, fmt.Sprintf("%.6f", h.Allocated), optional("%.6f", h.Used),
				optional("%.1f", h.UsedPercent), fmt.Sprintf("%.6f", h.Unmeasured))
		}
		if j := row.Job; j != nil {
			cells = append(cells, optional("%d", j.PeakMemoryMiB), optional("%d", j.PeakAllocatedMiB),
				optional("%.6f", j.WasteCoreHours), j.Wastes)
		}
		lines = append(lines, cells)
	}
	if err := csv.NewWriter(w).WriteAll(lines); err != nil {
		return fmt.Errorf("write CSV: %w", err)
	}
	return nil
}

// optional formats a value, or returns "" if it is absent.
func optional[T int64 | float64](format string, value *T) string {
	if value == nil {
		return ""
	}
	return fmt.Sprintf(format, *value)
}
