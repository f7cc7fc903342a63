package app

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
	"github.com/hearthd/hearth/spark/driverstate"
)

// NewWait returns the `hearth wait` command.
func NewWait(s cmdutil.Streams) *cobra.Command {
	return waitCommand(s, false, &cobra.Command{
		Use:   "wait JOB",
		Short: "Wait for a job to terminate",
		Long: `Wait for a job to terminate. The exit code is 0 on success, or that of its
cluster-mode driver, or else that of the first failed executor (128+N for signal N).
It is 124 on timeout, 130 if a user killed the job, 125 if the job is unknown or
has expired from the history, and 255 on a cluster fault or if the outcome is
unknown, as that of Spark in client mode is. A supervised driver is awaited through
all of its attempts.

` + jobArgumentHelp,
	})
}

// waitCommand adds the flags and implementation of a wait command to cmd. With onlyDrivers it refuses other jobs,
// and its JSON is the driver's view.
func waitCommand(s cmdutil.Streams, onlyDrivers bool, cmd *cobra.Command) *cobra.Command {
	var flags cmdutil.ClusterFlags
	var out cmdutil.Output
	cmd.Args = cobra.ExactArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := out.Validate(); err != nil {
			return err
		}
		c, err := flags.Connect(cmd, s)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		ctx, cancel := flags.WaitContext(cmd)
		defer cancel()
		var job api.JobView
		if onlyDrivers {
			job, err = jobWithDriver(ctx, c, args[0], "hearth wait")
		} else {
			job, err = c.Job(ctx, api.JobRequest{ID: args[0], Merge: true})
		}
		if err != nil {
			err = markUnreachable(err)
		} else if !job.Terminal {
			job, err = awaitJob(ctx, c, serialized(s), job)
		}
		if coded := (*cmdutil.ExitError)(nil); errors.As(err, &coded) {
			return err
		}
		if errors.Is(err, context.DeadlineExceeded) {
			return &cmdutil.ExitError{
				Code: cmdutil.ExitTimeout,
				Err:  fmt.Errorf("%s %s is not done within %s", job.ID.Noun(), args[0], flags.Timeout),
			}
		}
		if err != nil {
			return faultCode(!errors.Is(err, model.ErrNotFound), err)
		}
		warnOfStrandedOutput(ctx, c, s.Err, progressOf(job))
		if err := printJobJSON(s.Out, out, job, onlyDrivers); err != nil {
			return err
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
// driver, because an application ends with each attempt. The streams must be serialized.
func awaitJob(ctx context.Context, c *cmdutil.Session, s cmdutil.Streams, job api.JobView) (api.JobView, error) {
	id := string(job.ID)
	stop := reportStalls(ctx, c, s, id)
	defer stop()
	ended, err := awaitSubmitted(ctx, c, s.Err, id, &workFlags{wait: true})
	if err != nil {
		return job, err
	}
	if ended.ClusterDriver == nil {
		return ended, nil
	}
	if last, err := c.Job(ctx, api.JobRequest{ID: id, Merge: true}); err == nil && last.Terminal {
		return last, nil
	}
	// The master has failed or lags. The result is known, and only the totals are missing.
	job.State, job.Active, job.Terminal = ended.State, false, true
	job.Reason, job.ExitCode, job.EndedAt = ended.Reason, ended.ExitCode, ended.EndedAt
	job.ClusterDriver = ended.ClusterDriver
	return job, nil
}

// markUnreachable pins ExitNoLeader on a request that reached no master, so that callers do not
// report it as a job timeout.
func markUnreachable(err error) error {
	if cmdutil.ExitCode(err) == cmdutil.ExitNoLeader {
		return &cmdutil.ExitError{Code: cmdutil.ExitNoLeader, Err: err}
	}
	return err
}

func newDriverWait(s cmdutil.Streams) *cobra.Command {
	return waitCommand(s, true, &cobra.Command{
		Use:   "wait JOB",
		Short: "Wait for a driver to terminate",
		Long: `Wait for a driver to terminate and exit with its exit code (128+N for signal N).
The exit code is 124 on timeout, 130 if a user killed the driver, 125 if the
driver is unknown or has expired from the history, and 255 if it was lost.
It is like "hearth wait", but -o json prints the driver instead of the job.

` + jobArgumentHelp,
	})
}

// jobExit reports an unsuccessful job on w and returns its exit code as an error.
func jobExit(w io.Writer, v api.JobView) error {
	if d := v.ClusterDriver; d != nil {
		if d.State != driverstate.Finished {
			_, _ = fmt.Fprintf(w, "hearth: driver %s %s: %s\n", d.ID, d.State, cmdutil.OrDash(v.Reason))
		}
		return cmdutil.Exit(d.ExitCode)
	}
	if v.State != model.JobFinished {
		_, _ = fmt.Fprintf(w, "hearth: application %s %s: %s\n", v.ID, v.State, cmdutil.OrDash(v.Reason))
	}
	switch {
	case v.State == model.JobKilled: // regardless of the driver's exit code
		return cmdutil.Exit(cmdutil.ExitKilled)
	case v.State != model.JobFinished && v.ExitCode <= 0: // the driver reported no exit code
		return cmdutil.Exit(cmdutil.ExitFault)
	}
	return cmdutil.Exit(v.ExitCode)
}

// waitAborted builds the error for a wait that timed out or was interrupted. It reminds the user
// that the submission is still active and names the command that kills it.
func waitAborted(err error, forEnd bool, limit time.Duration, what, end string) error {
	goal := "placed"
	if forEnd {
		goal = "done"
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return &cmdutil.ExitError{
			Code: cmdutil.ExitTimeout,
			Err:  fmt.Errorf("%s is still active: not %s within %s; stop it with %s", what, goal, limit, end),
		}
	case errors.Is(err, context.Canceled):
		return &cmdutil.ExitError{
			Code: cmdutil.ExitKilled,
			Err:  fmt.Errorf("interrupted: %s is still active; stop it with %s", what, end),
		}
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
