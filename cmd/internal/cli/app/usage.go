package app

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strings"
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
		Short: "Sum core-hours and GiB-hours by user, queue or day",
		Long: `Sum the cores and memory allocated to executors and drivers, multiplied by time.
Processes that still run are included.

The cluster keeps daily sums for 400 days, so the period starts at 00:00 UTC on the
day that --since reaches.`,
		Example: "  hearth usage --since 7d --by queue\n  hearth usage --by day,user -o csv",
		Args:    cobra.NoArgs,
	}
	user := cmdutil.BindUser(cmd, "only the usage of this user")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		req := api.UsageRequest{
			SinceMs: time.Now().Add(-time.Duration(since)).UnixMilli(),
			ByUser:  slices.Contains(by, "user"),
			ByQueue: slices.Contains(by, "queue"),
			ByDay:   slices.Contains(by, "day"),
		}
		if len(by) == 0 || len(usageNames(req, api.UsageRow{})) != len(by) {
			return cmdutil.Usagef("--by %q: must be user, queue or day, or several separated by commas",
				strings.Join(by, ","))
		}
		req.ByUser = req.ByUser || *user != ""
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
			v.Rows = slices.DeleteFunc(v.Rows, func(x api.UsageRow) bool { return user.Excludes(x.User) })
			cmdutil.WarnIfStale(s.Err, v.Staleness)
			if format == formatCSV {
				_, _ = fmt.Fprintf(s.Err, "hearth: usage since %s\n", v.Since)
			}
			return v, func(w io.Writer) error { return write(w, req, v) }, nil
		}
		return flags.Call(cmd, s, out, call)
	}
	flags.Bind(cmd)
	cmd.Flags().Var(&since, "since", "how far back to sum, such as 12h or 7d")
	cmd.Flags().StringSliceVar(&by, "by", []string{"user"},
		"columns to group by: user, queue or day, separated by commas")
	cmd.Flags().StringVarP(&format, "output", "o", cmdutil.FormatTable, "output format: table, json or csv")
	return cmd
}

// usageNames returns the cells of a row that req groups by.
func usageNames(req api.UsageRequest, row api.UsageRow) (cells []string) {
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
	_, _ = fmt.Fprintf(w, "Allocated since %s\n\n", v.Since)
	head := usageNames(req, api.UsageRow{Day: "DAY", Queue: "QUEUE", User: "USER"})
	t := cmdutil.NewTable(w, append(head, "CORE HOURS", "GIB HOURS")...)
	line := func(names []string, row api.UsageRow) {
		var cells []any
		for _, name := range names {
			cells = append(cells, name)
		}
		t.Row(append(cells, fmt.Sprintf("%.2f", row.CoreHours.Allocated), fmt.Sprintf("%.2f", row.GiBHours.Allocated))...)
	}
	var total api.UsageRow
	for _, row := range v.Rows {
		line(usageNames(req, row), row)
		total.CoreHours.Allocated += row.CoreHours.Allocated
		total.GiBHours.Allocated += row.GiBHours.Allocated
	}
	line([]string{"TOTAL", " ", " "}[:len(head)], total)
	return t.Flush()
}

func usageCSV(w io.Writer, req api.UsageRequest, v api.UsageView) error {
	headings := usageNames(req, api.UsageRow{Day: "day", Queue: "queue", User: "user"})
	lines := [][]string{append(headings, "core_hours", "gib_hours")}
	for _, row := range v.Rows {
		row.User, row.Queue = safetext.Cell(row.User), safetext.Cell(row.Queue)
		coreHours, gibHours := fmt.Sprintf("%.6f", row.CoreHours.Allocated), fmt.Sprintf("%.6f", row.GiBHours.Allocated)
		lines = append(lines, append(usageNames(req, row), coreHours, gibHours))
	}
	if err := csv.NewWriter(w).WriteAll(lines); err != nil {
		return fmt.Errorf("write CSV: %w", err)
	}
	return nil
}
