package job

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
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

` + jobwatch.ArgumentHelp,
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
			return jobwatch.FaultCode(!errors.Is(err, model.ErrNotFound), jobwatch.MarkUnreachable(err))
		}
		jobwatch.NoteChosenJob(s.Err, args[0], job)
		screen := jobwatch.NewConsole(s)
		if !job.Terminal {
			job, err = awaitJob(ctx, c, screen, job)
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("job %s is not done within %s", job.ID, model.FormatDuration(flags.Timeout))
			return &cmdutil.ExitError{Code: cmdutil.ExitTimeout, Err: err}
		}
		if err != nil {
			return jobwatch.FaultCode(!errors.Is(err, model.ErrNotFound), err)
		}
		jobwatch.RestoreQuotes(ctx, c, job.ID, &job.Reason)
		jobwatch.AwaitExecutorExits(ctx, c, jobwatch.ProgressOf(job))
		jobwatch.PrintLeftFiles(ctx, c, s.Err, job)
		if out.Format == cmdutil.FormatJSON {
			if err := cmdutil.PrintJSON(s.Out, job); err != nil {
				return err
			}
		}
		if screen.HasLiveLine() {
			defer jobwatch.PrintLastLine(ctx, c, s.Err, job)
		}
		return jobwatch.Exit(s.Err, job)
	}
	flags.Bind(cmd)
	cmd.Flags().Lookup("timeout").DefValue = "no limit"
	cmdutil.GroupFlags(cmd, cmdutil.Ungrouped, "timeout") // it limits the wait, not one request
	out.Bind(cmd)
	return cmd
}

// awaitJob blocks until an active job has terminated, and returns its last view. In cluster mode it waits for the
// driver, because an application ends with each attempt.
func awaitJob(ctx context.Context, c *cmdutil.Session, s *jobwatch.Console, job api.JobView) (api.JobView, error) {
	id := string(job.ID)
	reporter := jobwatch.StatusReporter{Out: s, ID: id}
	stop := reporter.Start(ctx, c)
	defer stop()
	ended, err := jobwatch.AwaitEnd(ctx, c, id)
	if err != nil {
		return job, err
	}
	return jobwatch.WholeJob(ctx, c, ended), nil
}
