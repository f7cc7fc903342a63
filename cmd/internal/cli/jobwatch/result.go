package jobwatch

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// Exit reports an unsuccessful job on w and returns its exit code as an error.
func Exit(w io.Writer, v api.JobView) error {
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

// PrintLastLine prints the outcome and the duration of a terminated job, and the address of its page.
func PrintLastLine(ctx context.Context, c *cmdutil.Session, w io.Writer, v api.JobView) {
	line := "hearth: " + string(v.State)
	if v.StartedAt != "" {
		line += " in " + cmdutil.SpanMs(v.ElapsedMs)
	}
	ctx, cancel := context.WithTimeout(ctx, linkTimeout)
	defer cancel()
	if url, err := JobURL(ctx, c, v.ID); err == nil && url != "" {
		line += ": " + url
	}
	_, _ = fmt.Fprintln(w, line)
}

// JobURL returns the address of a job's page, or "" if no master serves the web UI.
func JobURL(ctx context.Context, c *cmdutil.Session, id model.JobID) (string, error) {
	return c.WebLink(ctx, "/jobs/"+string(id))
}

// MarkUnreachable pins ExitNoLeader on a request that reached no master, so that callers do not
// report it as a job timeout.
func MarkUnreachable(err error) error {
	if cmdutil.ExitCode(err) == cmdutil.ExitNoLeader {
		return &cmdutil.ExitError{Code: cmdutil.ExitNoLeader, Err: err}
	}
	return err
}

// FaultCode maps generic failures to ExitFault if wait is set, so that scripts can tell them from a
// job that exited with 1.
func FaultCode(wait bool, err error) error {
	if wait && cmdutil.ExitCode(err) == cmdutil.ExitFailed {
		return &cmdutil.ExitError{Code: cmdutil.ExitFault, Err: err}
	}
	return err
}
