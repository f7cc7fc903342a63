package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/job"
	"github.com/hearthd/hearth/cmd/internal/cli/submit"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// backfillPollInterval is how often the command asks how far a backfill has got.
const backfillPollInterval = 500 * time.Millisecond

func newScheduleRun(s cmdutil.Streams) *cobra.Command {
	var f submit.WorkFlags
	var req api.RunScheduleRequest
	cmd := &cobra.Command{
		Use:   "run NAME",
		Short: "Run a schedule's current code now, or for past due times",
		Long: `Start a schedule's job, even if the schedule is paused, and print the job's ID. The
job runs as the schedule's owner, for the present time or for the due time of --for.
If it succeeds, the schedules that run after it follow for the same time. A later step
of a pipeline needs --for, so that it finds its input, or --only.

The command fails if a run is active. A due time that passes during a run for the
present time is skipped. By default, run returns once the job is placed. With --wait
or --follow it behaves like "hearth wait", and has its exit codes.

--from and --to start a backfill: the masters run the schedule and its later steps
for each due time of the range, one at a time and oldest first, and stop at the first
failure. A regular run that becomes due goes next. The command waits for the backfill
unless you pass --detach, and exits with 1 if it stops. Ctrl-C leaves the backfill
running; to stop it, use "hearth schedule stop-backfill". Times are in the schedule's zone.

With --missing, a backfill runs only what has not succeeded, in the schedule, its
predecessors and its successors, and what a stopped backfill has left. It is safe to
repeat. It names the due times whose outcome is unknown, does not run them, and then
exits with 1. --dry-run lists what would run.`,
		Example: "  hearth schedule run nightly --follow\n  hearth schedule run nightly --for yesterday --wait\n" +
			"  hearth schedule run nightly --from 2026-12-21 --to 2026-12-27\n" +
			"  hearth schedule run nightly --from 2026-12-01 --to yesterday --missing --dry-run",
	}
	ref := bindSchedule(cmd, s)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req.Schedule = ref(args)
		if err := req.Validate(); err != nil {
			return cmdutil.Usagef("%v", err)
		}
		if req.IsBackfill() || req.DryRun {
			return backfill(cmd, s, &f, req)
		}
		return f.StartStored(cmd, s, func(ctx context.Context, c *cmdutil.Session) (api.RunResponse, error) {
			resp, err := c.RunSchedule(ctx, req)
			if err == nil && !req.Only {
				v, _ := c.Schedule(ctx, req.Schedule) // only for the note
				cmdutil.PrintLaterSteps(s.Err, v)
			}
			return resp, err
		})
	}
	f.BindRestarting(cmd)
	fs := cmd.Flags()
	fs.Func("for", "run for this past due `time`, or for the one on this date, such as 2026-12-25",
		submit.NonEmpty(&req.For))
	fs.Func("from", "first date or `time` of a backfill", submit.NonEmpty(&req.From))
	fs.Func("to", "last date or `time` of a backfill", submit.NonEmpty(&req.To))
	fs.BoolVar(&req.Only, "only", false, submit.OnlyUsage)
	fs.BoolVar(&req.Missing, "missing", false, "run only what has not succeeded, also in the earlier and later steps")
	fs.BoolVar(&req.DryRun, "dry-run", false, "list what would run, and start nothing")
	cmdutil.GroupFlags(cmd, "Run flags", "for", "from", "to", "missing", "only", "dry-run", "user")
	cmdutil.GroupFlags(cmd, "Waiting and output flags",
		"wait", "follow", "detach", "timeout", "kill-on-interrupt", "verbose", "output")
	return cmd
}

// backfill starts a backfill, and waits for it unless the flags say otherwise. It also serves any dry run.
func backfill(cmd *cobra.Command, s cmdutil.Streams, f *submit.WorkFlags, req api.RunScheduleRequest) error {
	needsJob := f.Follow || f.KillOnInterrupt
	if needsJob && !req.DryRun {
		return cmdutil.Usagef("a backfill has many jobs, so it takes no --follow or --kill-on-interrupt; " +
			"read a run's output with `hearth logs`")
	}
	c, err := f.Cluster.Connect(cmd, s)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, done := f.Cluster.WaitContext(cmd)
	defer done()
	requestCtx, cancel := cmdutil.WithRequestLimit(ctx, cmd, f.Cluster.Timeout)
	defer cancel()
	resp, err := c.RunSchedule(requestCtx, req)
	if err != nil {
		return err
	}
	out := safetext.NewWriter(s.Err)
	plan := cmp.Or(resp.Plan, &api.RunPlan{}) // an older master sends none
	if req.DryRun {
		if err := f.Out.Print(s.Out, plan, func(w io.Writer) error { return planTable(w, plan) }); err != nil {
			return err
		}
		return reportLeftOut(out, plan, req)
	}
	status, err := c.Status(requestCtx) // only for the hints
	belowLevel4 := err == nil && status.FeatureLevel < api.JoinLevel
	v, err := readBackfill(ctx, c, req.Schedule, resp.Index)
	if err == nil {
		printBackfillStart(out, v.Backfill, plan)
	}
	if err == nil && !f.Detach {
		v, err = awaitBackfill(ctx, c, out, v, req.Schedule)
	}
	if err != nil {
		return backfillAborted(err, req.Schedule, belowLevel4)
	}
	if err := f.Out.Print(s.Out, v, func(io.Writer) error { return nil }); err != nil {
		return err
	}
	leftOut := reportLeftOut(out, plan, req)
	if f.Detach {
		return leftOut
	}
	return cmp.Or(backfillExit(ctx, c, out, v, belowLevel4), leftOut)
}

// readBackfill returns a schedule whose backfill is the one with a log index.
func readBackfill(
	ctx context.Context, c *cmdutil.Session, ref api.ScheduleRef, index uint64,
) (api.ScheduleView, error) {
	v, err := c.Schedule(ctx, ref)
	isSame := v.Backfill != nil && v.Backfill.Index == index
	if err == nil && !isSame {
		err = errors.New("the schedule no longer has this backfill, because it has another or was restored")
	}
	return v, err
}

// awaitBackfill reports each due time that it sees start, and returns the schedule once the backfill has ended.
func awaitBackfill(
	ctx context.Context, c *cmdutil.Session, w io.Writer, v api.ScheduleView, ref api.ScheduleRef,
) (_ api.ScheduleView, err error) {
	for reported := 0; ; {
		b := v.Backfill
		if b.Started > reported {
			reported = b.Started
			_, _ = fmt.Fprintf(w, "hearth: %d of %d: %s\n",
				b.Started, b.Count, cmdutil.FormatLabel(cmp.Or(b.Current, b.CurrentAt)))
		}
		if b.State != model.RunActive {
			return v, nil
		}
		if err := retry.Sleep(ctx, backfillPollInterval); err != nil {
			return v, err
		}
		v, err = readBackfill(ctx, c, ref, b.Index)
		if err != nil {
			return v, err
		}
	}
}

// backfillAborted explains an error after the start of a backfill.
func backfillAborted(err error, ref api.ScheduleRef, belowLevel4 bool) error {
	stop, arguments := model.ScheduleStopBackfill, safetext.ShellWord(ref.Name, "NAME")
	if belowLevel4 {
		stop = model.SchedulePause
	}
	if ref.User != "" {
		arguments += " --user " + safetext.ShellWord(ref.User, "USER")
	}
	code := cmdutil.ExitFault
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		code, err = cmdutil.ExitTimeout, errors.New("timed out")
	case errors.Is(err, context.Canceled):
		code, err = cmdutil.ExitKilled, errors.New("interrupted")
	}
	err = fmt.Errorf("%w: the backfill may continue; see `hearth schedule show %s`, "+
		"or stop it with `hearth schedule %s %[2]s`", err, arguments, stop)
	return &cmdutil.ExitError{Code: code, Err: err}
}

// backfillExit reports the end of a backfill, and returns the command's exit code as an error.
func backfillExit(ctx context.Context, c *cmdutil.Session, w io.Writer, v api.ScheduleView, belowLevel4 bool) error {
	b := v.Backfill
	if b.Count > 0 || b.Stopped() {
		_, _ = fmt.Fprintf(w, "hearth: the backfill %s\n", b.Describe())
	}
	if !b.Stopped() {
		return nil
	}
	reason, _ := job.ReasonOfStop(ctx, c, api.ScheduleRef{User: v.User, Name: b.StoppedBy}, b.Current)
	if reason != "" && b.Failed() {
		_, _ = fmt.Fprintf(w, "hearth: %s: %s\n", b.StoppedBy, strings.TrimSpace(reason))
	}
	continuation := b.Request(v.User)
	continuation.Missing = !belowLevel4
	_, _ = fmt.Fprintf(w, "hearth: to continue, use `%s`\n", continuation.Command())
	return cmdutil.Exit(cmdutil.ExitFailed)
}
