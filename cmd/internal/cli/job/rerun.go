package job

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// NewRerun returns the `hearth rerun` command.
func NewRerun(s cmdutil.Streams) *cobra.Command {
	var f workFlags
	cmd := &cobra.Command{
		Use:   "rerun JOB",
		Short: "Run a finished, failed or killed job again",
		Long: `Run a terminated job again, and print the new job's ID. It has the same settings,
files, locked libraries and due time, and reads the current secrets. To see what
will run, use "hearth job show JOB --submission".

` + jobArgumentHelp + ` The name of a schedule means the run of its latest due time, even if
you have rerun an earlier one since.

The new job belongs to the same owner. Only the owner and operators may rerun a job.

A job that was submitted with --replace replaces the active version again, so a
rerun of an earlier version is a rollback. Client-mode Spark jobs and those
of "hearth run" cannot be rerun, because their drivers ran outside the cluster.

By default, rerun returns once the job is placed. With --wait or --follow it behaves
like "hearth wait", and has its exit codes.`,
		Example: "  hearth rerun nightly --follow\n  hearth rerun driver-20261130061500-0003 --wait",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.startStored(cmd, s, func(ctx context.Context, c *cmdutil.Session) (api.RunResponse, error) {
				resp, err := c.Rerun(ctx, model.JobID(args[0]))
				if err == nil {
					printRerun(ctx, c, s.Err, string(resp.ID))
				}
				return resp, err
			})
		},
	}
	f.bindRestarting(cmd)
	return cmd
}

// startStored calls start, which runs a submission that the masters have stored, and waits as the flags require.
func (f *workFlags) startStored(
	cmd *cobra.Command, s cmdutil.Streams, start func(context.Context, *cmdutil.Session) (api.RunResponse, error),
) error {
	var ps problems
	f.check(&ps)
	if err := ps.usageError(func() error { return nil }); err != nil {
		return err
	}
	return f.startAndWait(cmd, s, func(ctx context.Context, c *cmdutil.Session) (string, error) {
		resp, err := start(ctx, c)
		printLeadersNotes(cmd, resp.Sizing, resp.Warning)
		return string(resp.ID), err
	})
}

// printRerun says which due time the new job id has kept, and what it stops.
func printRerun(ctx context.Context, c *cmdutil.Session, w io.Writer, id string) {
	job, err := c.Job(ctx, api.JobRequest{ID: id})
	if err != nil { // the job is submitted, and the wait reports a lasting error
		return
	}
	if job.ScheduledTime != "" {
		_, _ = fmt.Fprintf(w, "hearth: %s keeps the due time %s\n", id, safetext.Line(job.ScheduledTime))
		warnOfOldCode(ctx, c, w, job)
	}
	if len(job.Replaces) > 0 {
		printReplaced(ctx, c, w, id)
	}
}

// warnOfOldCode warns if a rerun's schedule was submitted again after the due time. It does not compare the
// submissions, because the masters mask them for everyone but an authenticated owner.
func warnOfOldCode(ctx context.Context, c *cmdutil.Session, w io.Writer, job api.JobView) {
	schedule, err := c.Schedule(ctx, api.ScheduleRef{User: job.User, Name: job.Name})
	if err != nil { // it may have been deleted
		return
	}
	due, _ := time.Parse(time.RFC3339, job.ScheduledTime) // the masters have formatted both
	updated, _ := time.Parse(time.RFC3339, schedule.SubmittedAt)
	if updated.Unix() <= due.Unix() {
		return
	}
	flags := fmt.Sprintf("--env %s=%s --env TZ=%s", model.EnvScheduledTime, job.ScheduledTime, schedule.TimeZone)
	_, _ = fmt.Fprintf(safetext.NewWriter(w),
		"hearth: warning: the schedule was updated since then, but %s runs the old code and settings\n"+
			"hearth: to run the new code for the current time, use `hearth kill --wait %[1]s`, "+
			"then `hearth schedule run %[2]s`\n"+
			"hearth: for the same due time, submit the new code without --schedule and --time-zone, and add %[3]s\n",
		job.ID, safetext.ShellWord(job.Name, "NAME"), flags)
}
