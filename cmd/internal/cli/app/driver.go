package app

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// DriverStatusView is the output of `hearth driver status -o json`. The figures of the DriverView count only the
// driver's own process.
type DriverStatusView struct {
	api.DriverView
	Job JobTotalsView `json:"job"`
}

// JobTotalsView holds the fields of api.JobView that cover a driver together with its applications.
type JobTotalsView struct {
	Reason      string            `json:"reason"`
	Allocated   api.AmountView    `json:"allocated"`
	Used        api.UsedView      `json:"used"`
	CoreMs      int64             `json:"core_ms"`
	MemoryMiBMs int64             `json:"memory_mib_ms"`
	Footprint   api.FootprintView `json:"footprint"`
}

// NewDriver returns the `hearth driver` command.
func NewDriver(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "driver",
		Short: "Submit and inspect drivers in cluster mode",
		Long: `In cluster mode, the driver program runs on a worker. It finds the masters
through its environment and can register applications, for example with "hearth
run". Those applications terminate when the driver exits. Drivers are scheduled
before executors.

A driver and its applications are one job. List jobs with "hearth apps", and stop
them with "hearth kill".`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newDriverSubmit(s), newDriverStatus(s), newDriverWait(s))
	return cmd
}

func newDriverStatus(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status JOB",
		Short: "Show a driver and its attempts",
		Long: `Show a driver and its recent launch attempts, with their exit codes and reasons.
It gives what the driver's own process uses, and what the whole job does. For the
executors, see "hearth app".

` + jobArgumentHelp,
		Example: "  hearth driver status driver-20261130061500-0003",
		Args:    cobra.ExactArgs(1),
	}
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		return driverStatus(ctx, c, args[0])
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func driverStatus(ctx context.Context, c *cmdutil.Session, id string) (any, func(io.Writer) error, error) {
	job, err := jobWithDriver(ctx, c, id, "hearth app")
	if err != nil {
		return nil, nil, err
	}
	v := DriverStatusView{DriverView: *job.ClusterDriver, Job: JobTotalsView{
		Reason: job.Reason, Allocated: job.Allocated, Used: job.Used,
		CoreMs: job.CoreMs, MemoryMiBMs: job.MemoryMiBMs, Footprint: job.Footprint,
	}}
	return v, func(w io.Writer) error { return driverTable(w, job) }, nil
}

// jobWithDriver looks up a job in cluster mode. For another job, the error recommends the command instead.
func jobWithDriver(ctx context.Context, c *cmdutil.Session, id, instead string) (api.JobView, error) {
	job, err := c.Job(ctx, api.JobRequest{ID: id, Merge: true})
	if err == nil && job.ClusterDriver == nil {
		err = cmdutil.Usagef("%s has no driver in cluster mode; use %s %[1]s", job.ID, instead)
	}
	return job, err
}

func driverTable(w io.Writer, job api.JobView) error {
	v := *job.ClusterDriver
	_, _ = fmt.Fprintf(w, "%s  %s  %s\n", v.ID, v.Name, v.State)
	if job.Reason != "" {
		_, _ = fmt.Fprintf(w, "reason      %s\n", job.Reason)
	}
	_, _ = fmt.Fprintf(w, "user        %s\nsubmitted   %s\nstarted     %s\nended       %s\n",
		cmdutil.OrDash(v.User), cmdutil.OrDash(v.SubmittedAt), cmdutil.OrDash(v.StartedAt), cmdutil.OrDash(v.EndedAt))
	printDriver(w, v)
	if !v.Evicted {
		_, _ = fmt.Fprintf(w, "size        %d cores, %d MiB\n", v.Cores, v.MemoryMiB)
		if sum := v.Overhead.Explain(v.MemoryMiB); sum != "" {
			_, _ = fmt.Fprintf(w, "memory      %s\n", sum)
		}
		_, _ = fmt.Fprintf(w, "disconnect  %s\n", cmdutil.OrDash(v.Disconnect))
	}
	if v.HistoryURL != "" {
		_, _ = fmt.Fprintf(w, "history ui  %s\n", v.HistoryURL)
	}
	printProcess(w, v.ProcessView)
	if v.Queue != model.QueueDefault {
		_, _ = fmt.Fprintf(w, "queue       %s\n", cmdutil.OrDash(v.Queue))
	}
	if v.Terminal {
		_, _ = fmt.Fprintf(w, "exit code   %d\n", v.ExitCode)
	}
	printEvicted(w, v.Evicted)
	if job.Allocated.Cores > 0 || job.CoreMs > 0 {
		printDriverUse(w, job)
	}
	_, _ = fmt.Fprintln(w)
	return attemptsTable(w, v.Attempts)
}

// printDriverUse prints what the driver's process uses or has used, and then the whole job if that is more.
func printDriverUse(w io.Writer, job api.JobView) {
	v := *job.ClusterDriver
	_, _ = fmt.Fprintln(w, "\nthe driver's own process:")
	printUsed(w, v.Used, driverAllocation(v))
	accounting{
		FootprintView: v.Footprint, coreMs: v.CoreMs, memoryMiBMs: v.MemoryMiBMs,
		startedAt: v.StartedAt, endedAt: v.EndedAt, processes: v.Attempts,
	}.print(w)
	if len(v.Apps) > 0 {
		_, _ = fmt.Fprintf(w, "\nthe whole job, with its executors (hearth app %s):\n", v.ID)
		printUsed(w, job.Used, job.Allocated)
		jobAccounting(job).print(w)
	}
}

// driverAllocation returns what a driver's process holds now.
func driverAllocation(v api.DriverView) api.AmountView {
	if slices.ContainsFunc(v.Attempts, func(e api.ExecutorView) bool { return !e.Terminal }) {
		return api.AmountView{Cores: v.Cores, MemoryMiB: v.MemoryMiB}
	}
	return api.AmountView{}
}

// printDriver prints the lines that `hearth app` and `hearth driver status` share.
func printDriver(w io.Writer, v api.DriverView) {
	if !v.Evicted {
		_, _ = fmt.Fprintf(w, "command     %s\n", safetext.Line(strings.Join(v.Command, " ")))
		failures := strconv.Itoa(v.Failures)
		if v.Failures == model.MaxFailuresKept {
			failures += " or more"
		}
		_, _ = fmt.Fprintf(w, "supervise   %t, %s counted failures\n", v.Supervise, failures)
	}
	if v.BackoffLeftMs > 0 {
		_, _ = fmt.Fprintf(w, "restart in  %s\n", model.FormatMs((v.BackoffLeftMs+999)/1000*1000))
	} else if v.QueuePosition > 0 {
		_, _ = fmt.Fprintf(w, "position    %d among the waiting drivers\n", v.QueuePosition)
	}
	older := max(0, len(v.Apps)-model.MaxDriverAttempts)
	if older > 0 {
		_, _ = fmt.Fprintf(w, "application (%d older ones are listed by -o json)\n", older)
	}
	for _, a := range v.Apps[older:] {
		_, _ = fmt.Fprintf(w, "application %s\n", a)
	}
}
