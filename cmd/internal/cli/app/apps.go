package app

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web"
)

// AppsView is the output of `hearth apps -o json`.
type AppsView struct {
	Version   int           `json:"version"`
	Staleness api.Staleness `json:"staleness"`
	Apps      []api.AppView `json:"apps"`
}

// NewApps returns the `hearth apps` command.
func NewApps(s cmdutil.Streams) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:     "apps",
		Short:   "List applications",
		Example: "  hearth apps --all -o json",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&all, "all", false,
		"include recently terminated applications, newest first; see also hearth history")
	user := cmdutil.BindUser(cmd, "only applications of this user")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		r, err := c.Apps(ctx, api.AppsRequest{Ended: all})
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, r.Staleness)
		r.Apps = slices.DeleteFunc(r.Apps, func(x api.AppView) bool { return user.Excludes(x.User) })
		v := AppsView{Version: api.ViewVersion, Staleness: r.Staleness, Apps: r.Apps}
		return v, func(w io.Writer) error { return cmdutil.AppsTable(w, v.Apps) }, nil
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// NewApp returns the `hearth app` command.
func NewApp(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "app ID",
		Short: "Show an application and its executors",
		Long: `Show an application and its executors, including the exit codes and reasons of
terminated ones. ID may be any unique prefix.`,
		Example: "  hearth app app-20261130061500-0003",
		Args:    cobra.ExactArgs(1),
	}
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if model.IsDriver(model.AppID(args[0])) {
			return nil, nil, cmdutil.Usagef("%s is a driver; use hearth driver status %s", args[0], args[0])
		}
		v, err := c.App(ctx, api.AppRequest{ID: args[0]})
		if err != nil {
			return nil, nil, err
		}
		return v, func(w io.Writer) error { return appTable(w, v) }, nil
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func appTable(w io.Writer, v api.AppView) error {
	_, _ = fmt.Fprintf(w, "%s  %s  %s\n", v.ID, v.Name, v.State)
	if v.Reason != "" {
		_, _ = fmt.Fprintf(w, "reason      %s\n", v.Reason)
	}
	_, _ = fmt.Fprintf(w, "user        %s\nsubmitted   %s\nstarted     %s\nended       %s\n",
		cmdutil.OrDash(v.User), cmdutil.OrDash(v.SubmittedAt), cmdutil.OrDash(v.StartedAt), cmdutil.OrDash(v.EndedAt))
	if !v.Evicted {
		_, _ = fmt.Fprintf(w, "cores       %d granted, %s\n", v.Cores, formatCoreLimit(v.CoresMax))
		_, _ = fmt.Fprintf(w, "executors   %d live, %d running, target %s, %d MiB each\n",
			v.Live, v.Running, formatTarget(v.Target), v.MemoryMiB)
		if sum := v.Overhead.Explain(v.MemoryMiB); sum != "" {
			_, _ = fmt.Fprintf(w, "memory      %s\n", sum)
		}
		_, _ = fmt.Fprintf(w, "disconnect  %s\n", cmdutil.OrDash(v.Disconnect))
	}
	printProcess(w, v.ProcessView)
	for _, line := range appExtras(v) {
		_, _ = fmt.Fprintln(w, line)
	}
	if v.Completions > 0 {
		_, _ = fmt.Fprintf(w, "completed   %d of %d\n", v.Completed, v.Completions)
	}
	if j := v.Job; j != nil {
		scope := "per index"
		if j.Gang {
			scope = "for the gang"
		}
		_, _ = fmt.Fprintf(w, "retries     %d %s\n", j.Retries, scope)
		if j.Failed > 0 {
			_, _ = fmt.Fprintf(w, "failed      %d of %d: index %s\n",
				j.Failed, v.Completions, model.FormatIndexes(j.FailedIndexes, j.Failed))
		}
	}
	if v.Terminal {
		_, _ = fmt.Fprintf(w, "exit code   %s\n", model.FormatExitCode(v.ExitCode))
	}
	accounting{
		FootprintView: v.Footprint, coreMs: v.CoreMs, memoryMiBMs: v.MemoryMiBMs,
		startedAt: v.StartedAt, endedAt: v.EndedAt, processes: v.Executors, evicted: v.Evicted,
	}.print(w)
	_, _ = fmt.Fprintln(w)
	t := cmdutil.NewTable(w, "EXECUTOR", "INDEX", "STATE", "WORKER", "CORES", "PID", "EXIT", "SIGNAL", "REASON")
	for _, e := range v.Executors {
		code := "-"
		if e.Terminal && e.ExitCode >= 0 {
			code = fmt.Sprint(e.ExitCode)
		}
		index := "-"
		if v.Job != nil {
			index = fmt.Sprint(e.JobIndex)
		}
		t.Row(e.ID, index, e.State, workerCell(e.Worker, e.WorkerName), e.Cores, e.PID, code, e.Signal, e.Reason)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if n := evicted(v); n > 0 && !v.Evicted {
		_, _ = fmt.Fprintf(w, "%d more executors are no longer listed\n", n)
	}
	return nil
}

// workerCell formats a worker as "ID (NAME)".
func workerCell(id model.WorkerID, name string) string {
	if name == "" {
		return string(id)
	}
	return fmt.Sprintf("%s (%s)", id, name)
}

// printProcess prints the optional fields that applications and drivers share.
func printProcess(w io.Writer, v api.ProcessView) {
	if len(v.Require) > 0 {
		_, _ = fmt.Fprintf(w, "requires    %s\n", safetext.Line(formatLabels(v.Require)))
	}
	if v.MaxRuntimeMs > 0 {
		_, _ = fmt.Fprintf(w, "max runtime %s\n", model.FormatMs(v.MaxRuntimeMs))
	}
	if v.MaxFailures > 0 {
		_, _ = fmt.Fprintf(w, "fails after %d failures\n", v.MaxFailures)
	}
	if v.KillGraceMs > 0 {
		_, _ = fmt.Fprintf(w, "kill grace  %s\n", model.FormatMs(v.KillGraceMs))
	}
}

// appExtras formats the optional fields of an application.
func appExtras(v api.AppView) []string {
	var out []string
	add := func(name, format string, args ...any) {
		out = append(out, fmt.Sprintf("%-12s", name)+safetext.Line(fmt.Sprintf(format, args...)))
	}
	if v.Sizing != "" {
		add("size", "%s", v.Sizing)
	}
	if v.Queue != "" && v.Queue != model.QueueDefault {
		add("queue", "%s", v.Queue)
	}
	if v.MinExecutors > 1 {
		add("gang", "minimum %d executors", v.MinExecutors)
	}
	if len(v.Prefer) > 0 {
		add("prefers", "%s", formatLabels(v.Prefer))
	}
	if v.Driver != "" {
		add("driver", "%s", v.Driver)
	}
	if v.DriverAddr != "" {
		add("driver addr", "%s", v.DriverAddr)
	}
	if v.UIURL != "" && !v.Terminal {
		add("spark ui", "%s", v.UIURL)
	}
	if v.HistoryURL != "" {
		add("history ui", "%s", v.HistoryURL)
	}
	if len(v.EndedExecutors) > 0 {
		add("exits", "%s", web.DescribeExits(v.EndedExecutors))
	}
	return out
}

// formatLabels formats labels as a sorted list of NAME=VALUE.
func formatLabels(labels map[string]string) string {
	list := make([]string, 0, len(labels))
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		list = append(list, name+"="+labels[name])
	}
	return strings.Join(list, ", ")
}

func formatCoreLimit(cores int) string {
	if cores == 0 {
		return "no application limit"
	}
	return fmt.Sprintf("at most %d", cores)
}

func formatTarget(n int) string {
	if n == model.TargetUnlimited {
		return "unlimited"
	}
	return fmt.Sprint(n)
}
