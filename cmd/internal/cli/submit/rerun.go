package submit

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// NewRerun returns the `hearth rerun` command.
func NewRerun(s cmdutil.Streams) *cobra.Command {
	var f WorkFlags
	var only bool
	cmd := &cobra.Command{
		Use:   "rerun JOB",
		Short: "Run a finished, failed or killed job again",
		Long: `Run a terminated job again, and print the new job's ID. It has the same settings,
files, locked libraries and due time, and reads the current secrets. To see what
will run, use "hearth job show JOB --submission".

` + jobwatch.ArgumentHelp + ` The name of a schedule means the run of its latest due time, even if
you have rerun an earlier one since.

The new job belongs to the same owner. Only the owner and operators may rerun a job.
The grant "run" allows it for a run of a schedule that still has the same code. If a
rerun of a step of a chain succeeds, the later steps follow for the same due time.

A job that was submitted with --replace replaces the active version again, so a
rerun of an earlier version is a rollback. Client-mode Spark jobs and those
of "hearth run" cannot be rerun, because their drivers ran outside the cluster.

By default, rerun returns once the job is placed. With --wait or --follow it behaves
like "hearth wait", and has its exit codes.`,
		Example: "  hearth rerun nightly --follow\n  hearth rerun driver-20261130061500-0003 --wait",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.StartStored(cmd, s, func(ctx context.Context, c *cmdutil.Session) (api.RunResponse, error) {
				resp, err := c.Rerun(ctx, api.RerunRequest{ID: model.JobID(args[0]), Only: only})
				if err == nil {
					printRerun(ctx, c, s.Err, resp, only)
				}
				return resp, err
			})
		},
	}
	f.BindRestarting(cmd)
	cmd.Flags().BoolVar(&only, "only", false, OnlyUsage)
	return cmd
}

// OnlyUsage is the help of --only.
const OnlyUsage = "run only this step, and none of the schedules that run after it"

// StartStored calls start, which runs a submission that the masters have stored, and waits as the flags require.
func (f *WorkFlags) StartStored(
	cmd *cobra.Command, s cmdutil.Streams, start func(context.Context, *cmdutil.Session) (api.RunResponse, error),
) error {
	var ps Problems
	f.Check(&ps)
	if err := ps.UsageError(func() error { return nil }); err != nil {
		return err
	}
	return f.startAndWait(cmd, s, func(ctx context.Context, c *cmdutil.Session) (string, error) {
		resp, err := start(ctx, c)
		PrintLeadersNotes(cmd, resp.Sizing, resp.Warning)
		return string(resp.ID), err
	})
}

// printRerun says which due time the new job has kept, what follows it, and what it stops.
func printRerun(ctx context.Context, c *cmdutil.Session, w io.Writer, resp api.RunResponse, only bool) {
	id := string(resp.ID)
	job, err := c.Job(ctx, api.JobRequest{ID: id})
	if err != nil { // the job is submitted, and the wait reports a lasting error
		return
	}
	if job.ScheduledTime != "" {
		_, _ = fmt.Fprintf(w, "hearth: %s keeps the due time %s\n", id, safetext.Line(job.ScheduledTime))
		schedule, _ := c.Schedule(ctx, api.ScheduleRef{User: job.User, Name: job.Name}) // it may have been deleted
		if resp.OldCode {
			warnOfOldCode(w, job, schedule)
		}
		if !only {
			cmdutil.PrintLaterSteps(w, schedule)
		}
	}
	if len(job.Replaces) > 0 {
		printReplaced(ctx, c, w, id)
	}
}

// warnOfOldCode warns that a rerun's schedule has another submission by now.
func warnOfOldCode(w io.Writer, job api.JobView, schedule api.ScheduleView) {
	due := job.ScheduledTime
	if i := slices.IndexFunc(schedule.Runs, func(r api.RunView) bool { return r.ID == job.ID }); i >= 0 {
		due = cmp.Or(schedule.Runs[i].Due, due)
	}
	_, _ = fmt.Fprintf(safetext.NewWriter(w),
		"hearth: warning: the schedule was updated since then, but %s runs the old code and settings\n"+
			"hearth: to run the new code, use `hearth kill --wait %[1]s`, "+
			"then `hearth schedule run %[2]s --for %[3]s`\n",
		job.ID, cmdutil.ScheduleArguments(job), due)
}
