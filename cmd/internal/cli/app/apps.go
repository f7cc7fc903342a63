package app

import (
	"context"
	"fmt"
	"io"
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
	Apps      []api.JobView `json:"apps"`
}

// NewApps returns the `hearth apps` command.
func NewApps(s cmdutil.Streams) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "apps",
		Short: "List jobs",
		Long: `List the active jobs. A cluster-mode driver and its applications are one job, with
the driver's ID and name, and the application's name in parentheses.

CORES and MEMORY are allocated. USED is what the job's processes really consume, or
"-" if that is not measured. RUNNING and LIVE count executors. KIND is driver for
a job in cluster mode, spark for one in client mode, batch or service for
"hearth submit", and tasks for "hearth run".`,
		Example: "  hearth apps --all -o json",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&all, "all", false,
		"include recently terminated jobs, newest first; see also hearth history")
	user := cmdutil.BindUser(cmd, "only jobs of this user")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		r, err := c.Jobs(ctx, api.JobsRequest{Ended: all, Merge: true, User: user.String()})
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, r.Staleness)
		v := AppsView{Version: api.ViewVersion, Staleness: r.Staleness, Apps: r.Jobs}
		return v, func(w io.Writer) error { return cmdutil.AppsTable(w, v.Apps) }, nil
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// jobArgumentHelp describes the argument JOB in the help of the commands that take one.
const jobArgumentHelp = `JOB is the ID of a driver or an application, a unique prefix of one, or the name of
one of your own jobs. If several have the name, an active one wins, or else
the newest if it has replaced the others.`

// NewApp returns the `hearth app` command.
func NewApp(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "app JOB",
		Short: "Show a job, its processes and what they use",
		Long: `Show a job with its executors and, in cluster mode, the attempts of its driver.
CORES and MEMORY are allocated, and USED is what a process really consumes. A
terminated job has its totals instead, and the exit codes and reasons.

With --submission, the owner or an operator sees what was submitted instead: the
command, environment, files, names of secrets, Spark properties and locked libraries.
Values that look like passwords are masked.

` + jobArgumentHelp,
		Example: "  hearth app app-20261130061500-0003\n  hearth app etl.py --submission",
		Args:    cobra.ExactArgs(1),
	}
	submission := cmd.Flags().Bool("submission", false, "show what was submitted")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if *submission {
			return showSubmission(ctx, c, api.SubmissionRequest{Job: args[0]})
		}
		v, err := c.Job(ctx, api.JobRequest{ID: args[0], Merge: true})
		if err != nil {
			return nil, nil, err
		}
		return v, func(w io.Writer) error { return appTable(w, v) }, nil
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func appTable(w io.Writer, v api.JobView) error {
	printJob(w, v)
	printUsed(w, v.Used, v.Allocated)
	jobAccounting(v).print(w)
	printEvicted(w, v.Evicted)
	if d := v.ClusterDriver; d != nil {
		_, _ = fmt.Fprintln(w)
		if err := attemptsTable(w, d.Attempts); err != nil || len(d.Apps) == 0 {
			return err
		}
	}
	_, _ = fmt.Fprintln(w)
	if err := executorsTable(w, v); err != nil {
		return err
	}
	if n := evicted(v); n > 0 && !v.Evicted {
		_, _ = fmt.Fprintf(w, "%d more executors are no longer listed\n", n)
	}
	return nil
}

// printJob prints a job's state and what was submitted.
func printJob(w io.Writer, v api.JobView) {
	_, _ = fmt.Fprintf(w, "%s  %s  %s\n", v.ID, cmdutil.JobName(v.Name, v.AppName), v.State)
	if v.Reason != "" {
		_, _ = fmt.Fprintf(w, "reason      %s\n", v.Reason)
	}
	if v.Replacing {
		_, _ = fmt.Fprintf(w, "replaces    %s; it starts once the old processes have exited\n", joinIDs(v.Replaces))
	} else if len(v.Replaces) > 0 {
		_, _ = fmt.Fprintf(w, "replaces    %s\n", joinIDs(v.Replaces))
	}
	if v.Scheduled {
		_, _ = fmt.Fprintf(w, "schedule    see hearth schedule show %s\n", scheduleArguments(v))
	}
	if v.Crashing {
		_, _ = fmt.Fprintf(w, "crashing    it keeps crashing; see hearth why %s\n", v.ID)
	}
	_, _ = fmt.Fprintf(w, "user        %s\nsubmitted   %s\nstarted     %s\nended       %s\n",
		cmdutil.OrDash(v.User), cmdutil.OrDash(v.SubmittedAt), cmdutil.OrDash(v.StartedAt), cmdutil.OrDash(v.EndedAt))
	executorCores, hasExecutors := v.Cores, true
	if d := v.ClusterDriver; d != nil {
		_, _ = fmt.Fprintf(w, "driver      %s, %s\n", d.State, count(d.Attempt, "attempt"))
		printDriver(w, *d)
		executorCores, hasExecutors = v.Cores-driverAllocation(*d).Cores, len(d.Apps) > 0
	}
	if !v.Evicted && hasExecutors {
		_, _ = fmt.Fprintf(w, "cores       %d granted, %s\n", executorCores, formatCoreLimit(v.CoresMax))
		_, _ = fmt.Fprintf(w, "executors   %d live, %d running, target %s, %d MiB each\n",
			v.Live, v.Running, formatTarget(v.Target), v.MemoryMiB)
		if sum := v.Overhead.Explain(v.MemoryMiB); sum != "" {
			_, _ = fmt.Fprintf(w, "memory      %s\n", sum)
		}
	}
	if !v.Evicted {
		_, _ = fmt.Fprintf(w, "disconnect  %s\n", cmdutil.OrDash(v.Disconnect))
	}
	printProcess(w, v.ProcessView)
	for _, line := range appExtras(v) {
		_, _ = fmt.Fprintln(w, line)
	}
	if v.Completions > 0 {
		_, _ = fmt.Fprintf(w, "completed   %d of %d\n", v.Completed, v.Completions)
	}
	if j := v.Batch; j != nil {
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
	if v.Rerunnable && v.State == model.JobFailed {
		_, _ = fmt.Fprintf(w, "run again   hearth rerun %s\n", v.ID)
	}
}

// workerCell formats a worker as "ID (NAME)".
func workerCell(id model.WorkerID, name string) string {
	if name == "" {
		return string(id)
	}
	return fmt.Sprintf("%s (%s)", id, name)
}

// appExtras formats the optional fields of an application.
func appExtras(v api.JobView) []string {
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
	if v.Driver != "" && v.ClusterDriver == nil {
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
	return strings.Join(assignments(labels), ", ")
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
