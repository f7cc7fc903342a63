package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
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
	var since period
	cmd := &cobra.Command{
		Use:   "history",
		Short: "List terminated jobs",
		Long: `List terminated jobs, the latest first. CORE SECONDS and GIB SECONDS are the
allocated cores and memory, multiplied by time. A cluster-mode driver and its
applications are one job, which --name finds by any of their names.

The settings history_retention (7 days) and history_max_records (50000) limit the
history. The commands app, wait, why and logs also work on the jobs in it.`,
		Example: "  hearth history --state failed --since 24h\n  hearth history --user ann --limit 0 -o json",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().Var((*cmdutil.UserFlag)(&req.User), "user", "only jobs of this user")
	cmd.Flags().StringVar(&req.Name, "name", "", "only jobs whose name contains this text")
	cmd.Flags().StringVar(&req.Queue, "queue", "", "only jobs in this queue")
	cmd.Flags().StringVar(&req.State, "state", "", "only jobs in this state: finished, failed, killed or unknown")
	cmd.Flags().Var(&since, "since", "only jobs that terminated within this duration, such as 12h or 7d")
	cmd.Flags().IntVar(&req.PageSize, "limit", 100, "maximum number of records; 0 means all")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		if req.PageSize < 0 {
			return nil, nil, cmdutil.Usagef("--limit must not be negative")
		}
		if since > 0 {
			req.SinceMs = time.Now().Add(-time.Duration(since)).UnixMilli()
		}
		req.State, req.Merge = strings.ToUpper(req.State), true
		v, err := c.History(ctx, req)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, v.Staleness)
		return v, func(w io.Writer) error {
			defer noteTruncation(s.Err, v, req)
			return historyTable(w, v.Records)
		}, nil
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

const day = 24 * time.Hour

// period is the flag --since: a duration, or a number of days such as 30d.
type period time.Duration

func (p *period) Type() string { return "duration" }

func (p *period) String() string {
	switch d := time.Duration(*p); {
	case d == 0:
		return "0" // the help omits this default
	case d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	default:
		return d.String()
	}
}

func (p *period) Set(text string) error {
	if number, ok := strings.CutSuffix(text, "d"); ok {
		if days, err := strconv.ParseInt(number, 10, 32); err == nil {
			text = fmt.Sprintf("%dh", 24*days)
		}
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return errors.New("must be a duration such as 90m, 12h or 30d, and not negative")
	}
	*p = period(d)
	return nil
}

// noteTruncation says why older records that match may be missing.
func noteTruncation(w io.Writer, v api.HistoryView, req api.HistoryRequest) {
	switch {
	case v.NextPageToken != "":
		_, _ = fmt.Fprintf(w, "hearth: showing the latest %d records, and more match; use --limit 0 for all\n",
			len(v.Records))
	case v.Full && model.RFC3339(req.SinceMs) < v.OldestAt:
		_, _ = fmt.Fprintf(w, "hearth: the history is full, so the users with the most jobs have lost those "+
			"before %s; to keep more, raise the setting history_max_records\n", v.OldestAt)
	}
}

func historyTable(w io.Writer, records []api.HistoryRecordView) error {
	scheduled := slices.ContainsFunc(records, func(rec api.HistoryRecordView) bool { return rec.ScheduledTime != "" })
	t := cmdutil.NewJobTable(w, scheduled, "ID", "NAME", "USER", "STATE", "EXIT", "ENDED", "ELAPSED",
		"CORE SECONDS", "GIB SECONDS", "DUE", "REASON")
	for _, rec := range records {
		t.Row(rec.ID, cmdutil.JobName(rec.Name, rec.AppName), rec.User, rec.State, model.FormatExitCode(rec.ExitCode),
			rec.EndedAt, age(rec.ElapsedMs), seconds(rec.CoreMs), seconds(rec.MemoryMiBMs/1024),
			rec.ScheduledTime, rec.Reason)
	}
	return t.Flush()
}

func seconds(milli int64) string { return fmt.Sprintf("%.1f", float64(milli)/1000) }

// accounting is what the history knows about a job or a driver's own process.
type accounting struct {
	api.FootprintView
	coreMs, memoryMiBMs int64
	startedAt, endedAt  string
	processes           []api.ExecutorView
}

func jobAccounting(v api.JobView) accounting {
	a := accounting{
		FootprintView: v.Footprint, coreMs: v.CoreMs, memoryMiBMs: v.MemoryMiBMs,
		startedAt: v.StartedAt, endedAt: v.EndedAt, processes: v.Executors,
	}
	if v.ClusterDriver != nil {
		a.processes = slices.Concat(v.ClusterDriver.Attempts, v.Executors)
	}
	return a
}

func (a accounting) print(w io.Writer) {
	if a.coreMs > 0 {
		if a.PeakExecutors > 0 {
			_, _ = fmt.Fprintf(w, "peak size   %s, %s, %d MiB\n",
				count(a.PeakExecutors, "executor"), count(a.PeakCores, "core"), a.PeakMemoryMiB)
		}
		_, _ = fmt.Fprintf(w, "allocated   %s core-seconds, %s GiB-seconds\n",
			seconds(a.coreMs), seconds(a.memoryMiBMs/1024))
		if a.MaxRSSMiB > 0 { // otherwise no process was measured
			a.printMeasured(w)
		}
	}
}

func printEvicted(w io.Writer, evicted bool) {
	if evicted {
		_, _ = fmt.Fprintln(w, "evicted     the history keeps only this summary and the last process")
	}
}

func (a accounting) printMeasured(w io.Writer) {
	cores, gib := a.Hours(a.coreMs, a.memoryMiBMs)
	cpu, memory := "not measured", "not measured"
	if cores.UsedPercent != nil {
		cpu = fmt.Sprintf("%s seconds, %.0f%% of the allocated core-seconds%s",
			seconds(a.CPUMs), *cores.UsedPercent, unmeasuredNote(cores))
	}
	if slices.ContainsFunc(a.processes, func(e api.ExecutorView) bool { return !e.Terminal }) {
		cpu = fmt.Sprintf("at least %s seconds; processes that still run are missing", seconds(a.CPUMs))
	}
	if gib.UsedPercent != nil {
		percent, allocatedMiB := *gib.UsedPercent, a.meanAllocatedMiB()
		memory = fmt.Sprintf("%.0f MiB in all processes, which were allocated %.0f MiB%s",
			allocatedMiB*percent/100, allocatedMiB, unmeasuredNote(gib))
	}
	_, _ = fmt.Fprintf(w, "CPU time    %s\nmean memory %s\n", cpu, memory)
	_, _ = fmt.Fprintf(w, "peak memory %d MiB in the largest process, which was allocated %d MiB\n",
		a.MaxRSSMiB, a.MaxRSSAllocatedMiB)
}

// meanAllocatedMiB averages the allocation from the first placement to the termination.
func (a accounting) meanAllocatedMiB() float64 {
	started, _ := time.Parse(time.RFC3339, a.startedAt) // both are set if anything was allocated
	ended, _ := time.Parse(time.RFC3339, a.endedAt)
	// Processes may exit after the termination, and the times are rounded.
	return float64(min(a.PeakMemoryMiB, a.memoryMiBMs/max(1, ended.Sub(started).Milliseconds())))
}

// unmeasuredNote says how much of the allocation a figure leaves out, unless that rounds to nothing.
func unmeasuredNote(h api.UsageHours) string {
	if 200*h.Unmeasured <= h.Allocated {
		return ""
	}
	return fmt.Sprintf(" (%.0f%% of the allocation was not measured, and is left out)", 100*h.Unmeasured/h.Allocated)
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
