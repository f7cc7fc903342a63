package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// NewWait returns the `hearth wait` command.
func NewWait(s cmdutil.Streams) *cobra.Command {
	var flags cmdutil.ClusterFlags
	var out cmdutil.Output
	cmd := &cobra.Command{
		Use:   "wait JOB",
		Short: "Wait for a job to end, and exit with its exit code",
		Long: `Wait for a job to terminate. The exit code is 0 on success, or that of its
cluster-mode driver, or else that of the first failed executor (128+N for signal N).
It is 124 on timeout, 130 if a user killed the job, 125 if the job is unknown or
has expired from the history, and 255 on a cluster fault or if the outcome is
unknown, as that of Spark in client mode is. The wait includes all retries.
Meanwhile, stderr shows the job's progress, or why it is waiting.

` + jobArgumentHelp,
		Example: "  hearth wait etl.py\n  hearth wait --timeout 1h driver-20261130061500-0003",
		Args:    cobra.ExactArgs(1),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := flags.Connect(cmd, s)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		ctx, cancel := flags.WaitContext(cmd)
		defer cancel()
		lookupCtx, cancelLookup := flags.RequestContext(cmd)
		defer cancelLookup()
		job, err := c.Job(lookupCtx, api.JobRequest{ID: args[0]})
		if err != nil {
			return faultCode(!errors.Is(err, model.ErrNotFound), markUnreachable(err))
		}
		noteChosenJob(s.Err, args[0], job)
		screen := newConsole(s)
		if !job.Terminal {
			job, err = awaitJob(ctx, c, screen, job)
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("job %s is not done within %s", job.ID, model.FormatDuration(flags.Timeout))
			return &cmdutil.ExitError{Code: cmdutil.ExitTimeout, Err: err}
		}
		if err != nil {
			return faultCode(!errors.Is(err, model.ErrNotFound), err)
		}
		restoreQuotes(ctx, c, job.ID, &job.Reason)
		awaitExecutorExits(ctx, c, progressOf(job))
		printLeftFiles(ctx, c, s.Err, job)
		if out.Format == cmdutil.FormatJSON {
			if err := cmdutil.PrintJSON(s.Out, job); err != nil {
				return err
			}
		}
		if screen.hasLiveLine() {
			defer printLastLine(ctx, c, s.Err, job)
		}
		return jobExit(s.Err, job)
	}
	flags.Bind(cmd)
	cmd.Flags().Lookup("timeout").DefValue = "no limit"
	cmdutil.GroupFlags(cmd, cmdutil.Ungrouped, "timeout") // it limits the wait, not one request
	out.Bind(cmd)
	return cmd
}

// awaitJob blocks until an active job has terminated, and returns its last view. In cluster mode it waits for the
// driver, because an application ends with each attempt.
func awaitJob(ctx context.Context, c *cmdutil.Session, s *console, job api.JobView) (api.JobView, error) {
	id := string(job.ID)
	reporter := statusReporter{out: s, id: id}
	stop := reporter.start(ctx, c)
	defer stop()
	ended, err := awaitSubmitted(ctx, c, id, &workFlags{wait: true})
	if err != nil {
		return job, err
	}
	return wholeJob(ctx, c, ended), nil
}

// wholeJob completes a view from WaitJob, which lacks the applications of a driver and the reason for waiting. If the
// master has failed or lags, it returns record, which still has the result.
func wholeJob(ctx context.Context, c jobReader, record api.JobView) api.JobView {
	if record.Terminal && record.Driver == nil {
		return record
	}
	ctx, cancel := context.WithTimeout(ctx, cmdutil.DefaultTimeout)
	defer cancel()
	job, err := c.Job(ctx, api.JobRequest{ID: string(record.ID)})
	lags := record.Terminal && !job.Terminal
	if err != nil || lags {
		return record
	}
	return job
}

// markUnreachable pins ExitNoLeader on a request that reached no master, so that callers do not
// report it as a job timeout.
func markUnreachable(err error) error {
	if cmdutil.ExitCode(err) == cmdutil.ExitNoLeader {
		return &cmdutil.ExitError{Code: cmdutil.ExitNoLeader, Err: err}
	}
	return err
}

// jobExit reports an unsuccessful job on w and returns its exit code as an error.
func jobExit(w io.Writer, v api.JobView) error {
	if v.Restarts > 0 {
		_, _ = fmt.Fprintf(w, "hearth: in job %s, %s\n", v.ID, v.DescribeRestarts())
	}
	if v.State != model.JobFinished {
		_, _ = fmt.Fprintf(w, "hearth: job %s %s: %s\n", v.ID, v.State, cmdutil.OrDash(v.Reason))
	}
	switch {
	case v.Driver != nil:
		return cmdutil.Exit(v.ExitCode)
	case v.State == model.JobKilled: // regardless of the driver's exit code
		return cmdutil.Exit(cmdutil.ExitKilled)
	case v.State != model.JobFinished && v.ExitCode <= 0: // the driver reported no exit code
		return cmdutil.Exit(cmdutil.ExitFault)
	}
	return cmdutil.Exit(v.ExitCode)
}

// linkTimeout is how long the last line of a wait may be delayed to find the job's page.
const linkTimeout = 2 * time.Second

// printLastLine prints the outcome and the duration of a terminated job, and the address of its page.
func printLastLine(ctx context.Context, c *cmdutil.Session, w io.Writer, v api.JobView) {
	line := "hearth: " + string(v.State)
	if v.StartedAt != "" {
		line += " in " + cmdutil.SpanMs(v.ElapsedMs)
	}
	ctx, cancel := context.WithTimeout(ctx, linkTimeout)
	defer cancel()
	if url, err := jobURL(ctx, c, v.ID); err == nil && url != "" {
		line += ": " + url
	}
	_, _ = fmt.Fprintln(w, line)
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
	return faultCode(forEnd, err)
}

// faultCode maps generic failures to ExitFault if wait is set, so that scripts can tell them from a
// job that exited with 1.
func faultCode(wait bool, err error) error {
	if wait && cmdutil.ExitCode(err) == cmdutil.ExitFailed {
		return &cmdutil.ExitError{Code: cmdutil.ExitFault, Err: err}
	}
	return err
}
