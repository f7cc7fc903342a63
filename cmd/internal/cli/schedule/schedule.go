package schedule

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/job"
	"github.com/hearthd/hearth/model"
)

// NewSchedule returns the `hearth schedule` command.
func NewSchedule(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "schedule",
		Short: "Manage jobs that run on a cron schedule (created with submit --schedule)",
		Long: `A schedule starts a job at the times of a cron expression. To create or update
one, add --name and --schedule to "hearth spark submit" or "hearth submit", as in the
first example. The schedule keeps the job's files, and each run reads the current secrets.
With --after NAME in place of --schedule, the job is a later step of a pipeline: it runs
whenever that schedule has succeeded, for the same due time. Repeat --after to wait for
several schedules.

Runs never overlap: if the previous run is still active, the next run is skipped, and
"hearth schedule show" says so. If the cluster was down and missed several runs, it
makes up only for the latest. The job can read the time for which it was scheduled
from the environment variable ` + model.EnvScheduledTime + `.

A run is an ordinary job. "hearth logs NAME" selects the latest job, and "hearth why NAME"
explains the latest due time.`,
		Example: "  hearth spark submit --name nightly --schedule '0 2 * * *' --time-zone Europe/Berlin etl.py\n" +
			"  hearth spark submit --name report --after nightly report.sql\n" +
			"  hearth schedule run nightly --follow\n" +
			"  hearth schedule list",
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(newScheduleList(s), newScheduleShow(s), newScheduleRun(s),
		newSchedulePause(s), newScheduleResume(s), newScheduleDelete(s), newStopBackfill(s), newDismissBackfill(s))
	return cmd
}

func newScheduleList(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List schedules with their next time and recent outcomes",
		Long: `List the schedules of all users. PROBLEMS says what would keep a run from starting
now, such as a deleted secret. With -o wide, NEXT is a time in the schedule's time zone.
LAST is the state of the latest due time, and FAILED counts the due times that have
failed and not succeeded since.

RECENT has one character for each of the last ten entries, with the latest on the
right. Consecutive due times that did not run for the same reason are one entry.
One-off jobs and reruns of earlier due times are left out.

  .  finished     F  failed     K  killed     A  active
  S  skipped      M  missed in an outage      P  paused`,
		Example: "  hearth schedule list --user ann",
		Args:    cobra.NoArgs,
	}
	user := cmdutil.BindUser(cmd, "only schedules of this user")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		v, err := c.Schedules(ctx, api.SchedulesRequest{User: user.String()})
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, v.Staleness)
		return v, func(w io.Writer) error {
			if len(v.Schedules) == 0 {
				cmd.PrintErrln("hearth: no schedules; to create one, add --name and --schedule to a submit command")
				return nil
			}
			return schedulesTable(w, v.Schedules)
		}, nil
	}
	return cmdutil.ListCommand(s, cmd, call)
}

// bindSchedule gives cmd the argument NAME and the flag --user. The result converts the arguments.
func bindSchedule(cmd *cobra.Command, s cmdutil.Streams) func(args []string) api.ScheduleRef {
	user := cmdutil.BindUser(cmd, "owner of the schedule (default: you)")
	cmd.Args = cobra.ExactArgs(1)
	cmd.ValidArgsFunction = cmdutil.Complete(s,
		func(ctx context.Context, c *cmdutil.Session) (names []string, err error) {
			list, err := c.Schedules(ctx, api.SchedulesRequest{User: cmp.Or(user.String(), api.Caller)})
			for _, v := range list.Schedules {
				names = append(names, v.Name)
			}
			return names, err
		})
	return func(args []string) api.ScheduleRef { return api.ScheduleRef{User: user.String(), Name: args[0]} }
}

func newScheduleShow(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show NAME",
		Short: "Show a schedule and its runs",
		Long: fmt.Sprintf(`Show a schedule with its last %d entries, the latest first. An entry is a run, or
the reason why a due time has none. DUE is in the schedule's time zone. For a step
of a pipeline, a grid first shows all steps for the latest due times, and for those
that have failed.

With --submission, the owner or an operator sees what the schedule runs instead.`, model.MaxRuns),
		Example: "  hearth schedule show nightly\n  hearth schedule show nightly --user ann --submission",
	}
	ref := bindSchedule(cmd, s)
	submission := cmd.Flags().Bool("submission", false, "show what was submitted")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if *submission {
			return job.ShowSubmission(ctx, c, api.SubmissionRequest{Schedule: ref(args)})
		}
		v, err := c.Schedule(ctx, ref(args))
		return v, func(w io.Writer) error { return scheduleTable(w, v) }, err
	}
	return cmdutil.ShowCommand(s, cmd, call)
}

func newSchedulePause(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "pause NAME",
		Short: "Stop a schedule from starting runs",
		Long: `Stop a schedule from starting runs until it is resumed. An active run continues,
and "hearth schedule run" still works. A pause also stops a backfill, and the later
steps of a pipeline do not run either. Submitting the name again does not resume it.`,
		Example: "  hearth schedule pause nightly",
	}
	ref := bindSchedule(cmd, s)
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if err := c.ChangeSchedule(ctx, ref(args), model.SchedulePause); err != nil {
			return nil, nil, err
		}
		v, _ := c.Schedule(ctx, ref(args)) // only for the note
		return cmdutil.Done("paused schedule %s%s", args[0], activeRunNote(v))
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func newScheduleResume(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "resume NAME",
		Short:   "Let a paused schedule start runs again",
		Long:    "Let a paused schedule start runs again. Due times that passed during the pause do\nnot run.",
		Example: "  hearth schedule resume nightly",
	}
	ref := bindSchedule(cmd, s)
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if err := c.ChangeSchedule(ctx, ref(args), model.ScheduleResume); err != nil {
			return nil, nil, err
		}
		note := ""
		if v, _ := c.Schedule(ctx, ref(args)); len(v.Next) > 0 {
			note = "; it is next due " + cmdutil.FormatDue(v.Next[0])
		}
		return cmdutil.Done("resumed schedule %s%s", args[0], note)
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func newScheduleDelete(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a schedule",
		Long: `Delete a schedule. An active run continues, and earlier runs stay in the history.
Delete the later steps of a pipeline first. To keep the schedule for later, use
"hearth schedule pause".`,
		Example: "  hearth schedule delete nightly",
	}
	ref := bindSchedule(cmd, s)
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		v, err := c.Schedule(ctx, ref(args))
		if err != nil {
			return nil, nil, err
		}
		if err := c.ChangeSchedule(ctx, ref(args), model.ScheduleDelete); err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("deleted schedule %s%s", args[0], activeRunNote(v))
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func newStopBackfill(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stop-backfill NAME",
		Short: "Stop a schedule's backfill",
		Long: `Stop the backfill that was started for a schedule. Its active runs continue, and so do
the steps after them, but no further due time starts. The regular runs go on.`,
		Example: "  hearth schedule stop-backfill nightly",
	}
	ref := bindSchedule(cmd, s)
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if err := c.ChangeSchedule(ctx, ref(args), model.ScheduleStopBackfill); err != nil {
			return nil, nil, err
		}
		v, err := c.Schedule(ctx, ref(args))
		if err != nil || v.Backfill == nil || v.Backfill.State != model.RunStopped {
			return cmdutil.Done("schedule %s has no active backfill", args[0])
		}
		return cmdutil.Done("stopped the backfill of %s%s; to continue, use `%s`",
			args[0], activeRunNote(v), v.Backfill.Continuation(v.User))
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func newDismissBackfill(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dismiss-backfill NAME",
		Short: "Give up a schedule's stopped backfills",
		Long: `Give up the backfills of a schedule that have stopped, so that "hearth status" no longer
reports them. A due time that has failed stays failed. One that a backfill was to repeat
counts as succeeded again, so --missing leaves it alone.`,
		Example: "  hearth schedule dismiss-backfill nightly",
	}
	ref := bindSchedule(cmd, s)
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if err := c.ChangeSchedule(ctx, ref(args), model.ScheduleDismissBackfill); err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("schedule %s has no stopped backfill any more", args[0])
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// activeRunNote returns the end of a confirmation that leaves a run active, or "".
func activeRunNote(v api.ScheduleView) string {
	for _, r := range v.Runs {
		if r.State == model.RunActive {
			return fmt.Sprintf("; its active run continues: to stop it, use `hearth kill %s`", r.ID)
		}
	}
	return ""
}
