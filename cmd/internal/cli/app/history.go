package app

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// NewHistory returns the `hearth history` command.
func NewHistory(s cmdutil.Streams) *cobra.Command {
	var req api.HistoryRequest
	var since time.Duration
	var limit int
	cmd := &cobra.Command{
		Use:   "history",
		Short: "List terminated applications and drivers",
		Long: `List terminated applications and drivers, the latest first. CORE SECONDS and GIB
SECONDS are the allocated cores and memory, multiplied by time.

The settings history_retention (7 days) and history_max_records (50000) limit the
history. The commands app, wait, why and logs accept the full ID of a workload in it.`,
		Example: "  hearth history --state failed --since 24h\n  hearth history --user ann --limit 0 -o json",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().StringVar(&req.User, "user", "", "only workloads of this user")
	cmd.Flags().StringVar(&req.Name, "name", "", "only workloads whose name contains this text")
	cmd.Flags().StringVar(&req.Queue, "queue", "", "only applications and drivers in this queue")
	cmd.Flags().StringVar(&req.State, "state", "", "only workloads in this state: finished, failed, killed, unknown or error")
	cmd.Flags().DurationVar(&since, "since", 0, "only workloads that terminated within this duration")
	cmd.Flags().IntVar(&limit, "limit", 100, "maximum number of records; 0 means all")
	return cmdutil.ClientCommand(s, cmd, func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		if limit < 0 || since < 0 {
			return nil, nil, cmdutil.Usagef("--limit and --since must not be negative")
		}
		if since > 0 {
			req.SinceMs = time.Now().Add(-since).UnixMilli()
		}
		req.State = strings.ToUpper(req.State)
		v, err := readHistory(ctx, c, req, limit)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, v.Staleness)
		return v, func(w io.Writer) error {
			defer noteTruncation(s.Err, v, req)
			return historyTable(w, v.Records)
		}, nil
	})
}

// readHistory joins pages until it has limit records, or all of them if limit is 0.
func readHistory(ctx context.Context, c *cmdutil.Session, req api.HistoryRequest, limit int) (api.HistoryView, error) {
	var records []api.HistoryRecordView
	for {
		if limit > 0 {
			req.Limit = min(limit-len(records), model.MaxHistoryPage)
		}
		v, err := c.History(ctx, req)
		records = append(records, v.Records...)
		if err != nil || !v.More || len(records) == limit {
			v.Records = records
			return v, err
		}
		req.Before = model.AppID(records[len(records)-1].ID)
	}
}

// noteTruncation says why older records that match may be missing.
func noteTruncation(w io.Writer, v api.HistoryView, req api.HistoryRequest) {
	switch {
	case v.More:
		_, _ = fmt.Fprintf(w, "hearth: showing the latest %d records, and more match; use --limit 0 for all\n", len(v.Records))
	case v.Full && model.RFC3339(req.SinceMs) < v.OldestAt:
		_, _ = fmt.Fprintf(w, "hearth: the history is full and begins at %s; to keep more, raise the setting history_max_records\n", v.OldestAt)
	}
}

func historyTable(w io.Writer, records []api.HistoryRecordView) error {
	t := cmdutil.NewTable(w, "ID", "NAME", "USER", "STATE", "EXIT", "ENDED", "ELAPSED", "CORE SECONDS", "GIB SECONDS", "REASON")
	for _, rec := range records {
		t.Row(rec.ID, rec.Name, rec.User, rec.State, model.FormatExitCode(rec.ExitCode), rec.EndedAt,
			age(rec.ElapsedMs), seconds(rec.CoreMs), seconds(rec.MemoryMiBMs/1024), printable(rec.Reason))
	}
	return t.Flush()
}

func seconds(milli int64) string { return fmt.Sprintf("%.1f", float64(milli)/1000) }

// printAccounting prints what the history knows about an application or driver.
func printAccounting(w io.Writer, coreMs, memoryMiBMs int64, archived bool) {
	if coreMs > 0 {
		_, _ = fmt.Fprintf(w, "used        %s core-seconds, %s GiB-seconds\n", seconds(coreMs), seconds(memoryMiBMs/1024))
	}
	if archived {
		_, _ = fmt.Fprintln(w, "archived    the history keeps only this summary and the last process")
	}
}
