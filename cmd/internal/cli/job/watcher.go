package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// waiter is the part of client.Client needed to watch a job.
type waiter interface {
	WaitJob(ctx context.Context, id model.JobID, after uint64) (api.JobView, error)
	Why(ctx context.Context, id string) (api.Why, error)
}

// progress is the part of a view that waiting depends on.
type progress struct {
	id               string
	changeIndex      uint64
	placed, terminal bool
	// executors are the retained executors or driver attempts, by ID. evicted counts the others.
	executors []api.ExecutorView
	evicted   int
	job       bool // the executors have job indexes
	gang      bool // they restart together
	serial    bool // at most one executor runs at a time
	spark     bool // it is a Spark driver that nobody has killed
}

// progressOf returns the progress of a job's own processes. Those of a driver are its attempts.
func progressOf(v api.JobView) progress {
	if v.Driver != nil {
		return progress{
			id: string(v.ID), changeIndex: v.ChangeIndex, placed: v.Attempt > 0, terminal: v.Terminal,
			executors: v.Attempts, evicted: v.EvictedAttempts, serial: true,
			spark: v.Kind == model.KindSpark && v.State != model.JobKilled,
		}
	}
	return progress{
		id: string(v.ID), changeIndex: v.ChangeIndex, placed: v.StartedAt != "", terminal: v.Terminal,
		executors: v.Executors, evicted: evicted(v), job: v.Batch != nil, serial: v.Target == 1,
		gang: v.Batch != nil && v.Batch.Gang,
	}
}

// evicted counts the terminated executors whose records the masters no longer keep.
func evicted(v api.JobView) int {
	n := 0
	for _, count := range v.EndedExecutors {
		n += count
	}
	for _, e := range v.Executors {
		if e.Terminal {
			n--
		}
	}
	return max(n, 0)
}

// awaitPlacement blocks until the job is placed or terminal.
func awaitPlacement(ctx context.Context, c waiter, id string) (api.JobView, error) {
	var after uint64
	for {
		v, err := c.WaitJob(ctx, model.JobID(id), after)
		if err != nil {
			return v, cmp.Or(ctx.Err(), err)
		}
		p := progressOf(v)
		if p.placed || p.terminal {
			return v, nil
		}
		after = p.changeIndex
	}
}

// waitHint tells the submitter of a waiting job how to get the terminal back.
func (f *workFlags) waitHint() string {
	if f.killOnInterrupt {
		return "Ctrl-C kills the job; --detach in place of --kill-on-interrupt skips this wait"
	}
	return "the job stays queued if you press Ctrl-C; --detach skips this wait"
}

// awaitSubmitted waits as long as --detach and --wait require.
func awaitSubmitted(ctx context.Context, c waiter, id string, f *workFlags) (api.JobView, error) {
	if f.detach {
		return c.WaitJob(ctx, model.JobID(id), 0)
	}
	v, err := awaitPlacement(ctx, c, id)
	if err != nil || !f.wait || v.Terminal {
		return v, err
	}
	// Skip the intermediate views: an array has one per exit, and each lists its executors.
	return c.WaitJob(ctx, model.JobID(id), math.MaxUint64)
}

// startAndWait calls register, prints the new ID and waits for the job as the flags require.
func (f *workFlags) startAndWait(
	cmd *cobra.Command, s cmdutil.Streams,
	register func(context.Context, *cmdutil.Session) (id string, err error),
) error {
	c, err := f.cluster.Connect(cmd, s)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, done := f.cluster.WaitContext(cmd)
	defer done()
	wait := f.wait || f.follow
	if err := f.upload(ctx, c.Client, s.Err); err != nil {
		return faultCode(wait, err)
	}
	registerCtx, timeout := ctx, f.cluster.Timeout
	if f.killOnInterrupt && ctx.Err() == nil { // the kill needs the ID
		registerCtx, timeout = context.WithoutCancel(ctx), f.timeoutAfterInterrupt()
	}
	registerCtx, cancel := context.WithTimeout(registerCtx, timeout)
	defer cancel()
	id, err := register(registerCtx, c)
	if err != nil {
		return faultCode(wait, err)
	}
	return attend(ctx, cmd, c, newConsole(s), f, id)
}

// timeoutAfterInterrupt bounds the requests that outlast an interrupt. --timeout can be hours.
func (f *workFlags) timeoutAfterInterrupt() time.Duration {
	return min(f.cluster.Timeout, cmdutil.DefaultTimeout)
}

// attend prints the ID of a new job, and waits for it as the flags require.
func attend(
	ctx context.Context, cmd *cobra.Command, c *cmdutil.Session, s *console, f *workFlags, id string,
) (err error) {
	wait := f.wait || f.follow
	reporter := statusReporter{out: s, id: id, hint: f.waitHint()}
	stop := reporter.start(ctx, c)
	var v api.JobView
	if f.follow {
		_, _ = fmt.Fprintf(s.Err, "hearth: submitted %s\n", id)
		printer := &logPrinter{
			c: c, stdout: s.Out, stderr: cmdutil.Verbatim(s.Err), notices: s.Err,
			bare: true, merged: s.Merged, quiet: !f.verbose,
		}
		v, err = follow(ctx, c, printer, id, selection{})
	} else {
		if f.out.Format == cmdutil.FormatTable {
			_, _ = fmt.Fprintln(s.Out, id)
		}
		v, err = awaitSubmitted(ctx, c, id, f)
	}
	stop()
	s.endLine()
	if err != nil && f.killOnInterrupt && cmd.Context().Err() != nil {
		return killInterrupted(ctx, c, id, f.timeoutAfterInterrupt())
	}
	if err != nil {
		return waitAborted(err, wait, f.cluster.Timeout, id)
	}
	p := progressOf(v)
	awaitExecutorExits(ctx, c, p)
	if wait || f.out.Format == cmdutil.FormatJSON {
		v = wholeJob(ctx, c, v)
		restoreQuotes(ctx, c, v.ID, &v.Reason)
	}
	if wait {
		printLeftFiles(ctx, c, s.Err, v)
	}
	if f.out.Format == cmdutil.FormatJSON {
		if err := cmdutil.PrintJSON(s.Out, v); err != nil {
			return err
		}
	}
	submittedOnly := !wait && p.placed // the result must not depend on how quickly the command exits
	if submittedOnly || !p.terminal {
		return nil
	}
	if f.follow || s.hasLiveLine() {
		defer printLastLine(ctx, c, s.Err, v)
	}
	defer f.python.suggestProject(cmd, s.Streams, v.Reason)
	return jobExit(s.Err, v)
}

// killInterrupted kills a submission although ctx is canceled, and returns the command's error.
func killInterrupted(ctx context.Context, c *cmdutil.Session, id string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	target, err := findTarget(ctx, c, id)
	if err == nil {
		err = target.kill(ctx, "the submitting command was interrupted")
	}
	switch {
	case err == nil && target.hasStopped(ctx, c):
		err = fmt.Errorf("killed job %s", id)
	case err == nil:
		err = fmt.Errorf("stopping job %s%s", id, hintWait)
	case !errors.Is(err, model.ErrEnded):
		err = fmt.Errorf("job %s may still be active: %w; stop it with hearth kill %[1]s", id, err)
	}
	return &cmdutil.ExitError{Code: cmdutil.ExitKilled, Err: fmt.Errorf("interrupted: %w", err)}
}
