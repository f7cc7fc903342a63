package submit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/job"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/cmd/internal/cli/logs"
	"github.com/hearthd/hearth/model"
)

// waitHint tells the submitter of a waiting job how to get the terminal back.
func (f *WorkFlags) waitHint() string {
	if f.KillOnInterrupt {
		return "Ctrl-C kills the job; --detach in place of --kill-on-interrupt skips this wait"
	}
	return "the job stays queued if you press Ctrl-C; --detach skips this wait"
}

// awaitSubmitted waits as long as --detach and --wait require.
func awaitSubmitted(ctx context.Context, c jobwatch.Waiter, id string, f *WorkFlags) (api.JobView, error) {
	if f.Detach {
		return c.WaitJob(ctx, model.JobID(id), 0)
	}
	if f.Wait {
		return jobwatch.AwaitEnd(ctx, c, id)
	}
	return jobwatch.AwaitPlacement(ctx, c, id)
}

// startAndWait calls register, prints the new ID and waits for the job as the flags require.
func (f *WorkFlags) startAndWait(
	cmd *cobra.Command, s cmdutil.Streams,
	register func(context.Context, *cmdutil.Session) (id string, err error),
) error {
	c, err := f.Cluster.Connect(cmd, s)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, done := f.Cluster.WaitContext(cmd)
	defer done()
	wait := f.Wait || f.Follow
	if err := f.upload(ctx, c.Client, s.Err); err != nil {
		return jobwatch.FaultCode(wait, err)
	}
	registerCtx, timeout := ctx, f.Cluster.Timeout
	if f.KillOnInterrupt && ctx.Err() == nil { // the kill needs the ID
		registerCtx, timeout = context.WithoutCancel(ctx), f.timeoutAfterInterrupt()
	}
	registerCtx, cancel := cmdutil.WithRequestLimit(registerCtx, cmd, timeout)
	defer cancel()
	id, err := register(registerCtx, c)
	if err != nil {
		return jobwatch.FaultCode(wait, err)
	}
	return attend(ctx, cmd, c, jobwatch.NewConsole(s), f, id)
}

// timeoutAfterInterrupt bounds the requests that outlast an interrupt. --timeout can be hours.
func (f *WorkFlags) timeoutAfterInterrupt() time.Duration {
	return min(f.Cluster.Timeout, cmdutil.DefaultTimeout)
}

// attend prints the ID of a new job, and waits for it as the flags require.
func attend(
	ctx context.Context, cmd *cobra.Command, c *cmdutil.Session, s *jobwatch.Console, f *WorkFlags, id string,
) (err error) {
	wait := f.Wait || f.Follow
	reporter := jobwatch.StatusReporter{Out: s, ID: id, Hint: f.waitHint()}
	stop := reporter.Start(ctx, c)
	var v api.JobView
	if f.Follow {
		_, _ = fmt.Fprintf(s.Err, "hearth: submitted %s\n", id)
		v, err = logs.FollowSubmitted(ctx, c, s.Streams, id, f.Verbose)
	} else {
		if f.Out.Format == cmdutil.FormatTable {
			_, _ = fmt.Fprintln(s.Out, id)
		}
		v, err = awaitSubmitted(ctx, c, id, f)
	}
	stop()
	s.EndLine()
	if err != nil && f.KillOnInterrupt && cmd.Context().Err() != nil {
		return job.KillInterrupted(ctx, c, id, f.timeoutAfterInterrupt())
	}
	if err != nil {
		return waitAborted(err, wait, f.Cluster.Timeout, id)
	}
	p := jobwatch.ProgressOf(v)
	jobwatch.AwaitExecutorExits(ctx, c, p)
	if wait || f.Out.Format == cmdutil.FormatJSON {
		v = jobwatch.WholeJob(ctx, c, v)
		jobwatch.RestoreQuotes(ctx, c, v.ID, &v.Reason)
	}
	if wait {
		jobwatch.PrintLeftFiles(ctx, c, s.Err, v)
	}
	if f.Out.Format == cmdutil.FormatJSON {
		if err := cmdutil.PrintJSON(s.Out, v); err != nil {
			return err
		}
	}
	submittedOnly := !wait && p.Placed // the result must not depend on how quickly the command exits
	if submittedOnly || !p.Terminal {
		return nil
	}
	if f.Follow || s.HasLiveLine() {
		defer jobwatch.PrintLastLine(ctx, c, s.Err, v)
	}
	defer f.Python.SuggestProject(cmd, s.Streams, v.Reason)
	return jobwatch.Exit(s.Err, v)
}

// waitAborted builds the error for a wait that timed out or was interrupted. It reminds the user
// that the job is still active and names the command that kills it.
func waitAborted(err error, forEnd bool, limit time.Duration, id string) error {
	goal := "placed"
	if forEnd {
		goal = "done"
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("job %s is still active: not %s within %s; stop it with hearth kill %[1]s",
			id, goal, model.FormatDuration(limit))
		return &cmdutil.ExitError{Code: cmdutil.ExitTimeout, Err: err}
	case errors.Is(err, context.Canceled):
		err = fmt.Errorf("interrupted: job %s is still active; stop it with hearth kill %[1]s", id)
		return &cmdutil.ExitError{Code: cmdutil.ExitKilled, Err: err}
	case forEnd && !errors.Is(err, model.ErrNotFound):
		err = fmt.Errorf("%w; job %s may still be active, so check it with hearth wait %[2]s", err, id)
	}
	return jobwatch.FaultCode(forEnd, err)
}
