package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
)

// Delays before the first and each further report of why a submission is not placed.
const (
	firstNotice = 2 * time.Second
	nextNotice  = 10 * time.Second
)

// waiter is the part of client.Client needed to watch a job.
type waiter interface {
	WaitJob(ctx context.Context, app model.JobID, after uint64) (api.JobView, error)
	WaitDriver(ctx context.Context, id model.JobID, after uint64) (api.DriverView, error)
	Why(ctx context.Context, id string) (api.Why, error)
}

// watcher waits for a job. V is the view that its blocking query returns, which differs for drivers.
type watcher[V any] struct {
	kind     string
	unplaced string // describes the state before placement
	// watch is a blocking query for a view newer than the given change index.
	watch    func(ctx context.Context, c waiter, id string, after uint64) (V, error)
	progress func(V) progress
	exit     func(io.Writer, V) error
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

func appWatcher() watcher[api.JobView] {
	return watcher[api.JobView]{
		kind: "application", unplaced: "WAITING", exit: appExit,
		watch: func(ctx context.Context, c waiter, id string, after uint64) (api.JobView, error) {
			return c.WaitJob(ctx, model.JobID(id), after)
		},
		progress: func(v api.JobView) progress {
			return progress{
				id: string(v.ID), changeIndex: v.ChangeIndex, placed: v.StartedAt != "", terminal: v.Terminal,
				executors: v.Executors, evicted: evicted(v), job: v.Batch != nil, serial: v.Target == 1,
				gang: v.Batch != nil && v.Batch.Gang,
			}
		},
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

func driverWatcher() watcher[api.DriverView] {
	return watcher[api.DriverView]{
		kind: "driver", unplaced: "not placed", exit: driverExit,
		watch: func(ctx context.Context, c waiter, id string, after uint64) (api.DriverView, error) {
			return c.WaitDriver(ctx, model.JobID(id), after)
		},
		progress: func(v api.DriverView) progress {
			return progress{
				id: string(v.ID), changeIndex: v.ChangeIndex, placed: v.Attempt > 0, terminal: v.Terminal,
				executors: v.Attempts, evicted: evictedAttempts(v), serial: true,
				spark: slices.Index(v.Command, "spark-submit") == 0 && v.State != driverstate.Killed,
			}
		},
	}
}

// awaitPlacement blocks until the job is placed or terminal. It periodically writes the
// reason for the delay to out.
func (w watcher[V]) awaitPlacement(ctx context.Context, c waiter, out io.Writer, id string) (V, error) {
	started := time.Now()
	notice := started.Add(firstNotice)
	var after uint64
	for {
		watchCtx, cancel := context.WithDeadline(ctx, notice)
		v, err := w.watch(watchCtx, c, id, after)
		due := watchCtx.Err() != nil
		cancel()
		p := w.progress(v)
		doneWaiting := p.placed || p.terminal
		switch {
		case err == nil && doneWaiting:
			return v, nil
		case err == nil:
			after = p.changeIndex
		case ctx.Err() != nil:
			return v, ctx.Err()
		case !due:
			return v, err
		}
		if due {
			notice = time.Now().Add(nextNotice)
			_, _ = fmt.Fprintf(out, "hearth: %s %s is %s for %s: %s\n",
				w.kind, id, w.unplaced, time.Since(started).Round(time.Second), client.Reason(ctx, c, id))
		}
	}
}

// awaitTerminal blocks until the job that v describes is terminal.
func (w watcher[V]) awaitTerminal(ctx context.Context, c waiter, v V) (V, error) {
	for p := w.progress(v); !p.terminal; p = w.progress(v) {
		var err error
		// Skip the intermediate views: an array has one per exit, and each lists its executors.
		v, err = w.watch(ctx, c, p.id, math.MaxUint64)
		if err != nil {
			return v, err
		}
	}
	return v, nil
}

// awaitSubmitted waits as long as --detach and --wait require.
func (w watcher[V]) awaitSubmitted(ctx context.Context, c waiter, out io.Writer, id string, f *workFlags) (V, error) {
	if f.detach {
		return w.watch(ctx, c, id, 0)
	}
	v, err := w.awaitPlacement(ctx, c, out, id)
	if err != nil || !f.wait {
		return v, err
	}
	return w.awaitTerminal(ctx, c, v)
}

// startAndWait calls register, prints the new ID and waits for the application or driver as the flags require.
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
	if err := f.local.upload(ctx, c.Client, s.Err); err != nil {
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
	if model.IsDriver(model.JobID(id)) {
		return driverWatcher().attend(ctx, cmd, c, serialized(s), f, id)
	}
	return appWatcher().attend(ctx, cmd, c, serialized(s), f, id)
}

// timeoutAfterInterrupt bounds the requests that outlast an interrupt. --timeout can be hours.
func (f *workFlags) timeoutAfterInterrupt() time.Duration {
	return min(f.cluster.Timeout, cmdutil.DefaultTimeout)
}

// attend prints the ID of a new job, and waits for it as the flags require.
func (w watcher[V]) attend(
	ctx context.Context, cmd *cobra.Command, c *cmdutil.Session, s cmdutil.Streams, f *workFlags, id string,
) (err error) {
	wait := f.wait || f.follow
	stop := w.reportStalls(ctx, c, s, id)
	defer stop()
	var v V
	if f.follow {
		_, _ = fmt.Fprintf(s.Err, "hearth: submitted %s\n", id)
		printer := &logPrinter{c: c, stdout: s.Out, stderr: s.Err, notices: s.Err, bare: true}
		v, err = w.follow(ctx, c, printer, id, selection{})
	} else {
		if f.out.Format == cmdutil.FormatTable {
			_, _ = fmt.Fprintln(s.Out, id)
		}
		v, err = w.awaitSubmitted(ctx, c, s.Err, id, f)
	}
	if err != nil && f.killOnInterrupt && cmd.Context().Err() != nil {
		return w.killInterrupted(ctx, c, id, f.timeoutAfterInterrupt())
	}
	if err != nil {
		return waitAborted(err, wait, f.cluster.Timeout, w.kind+" "+id, "hearth kill "+id)
	}
	if !wait && w.progress(v).placed {
		w.exit = func(io.Writer, V) error { return nil } // the result must not depend on how quickly the command exits
	}
	warnOfStrandedOutput(ctx, c, s.Err, w.progress(v))
	return w.report(s, f.out, v)
}

// killInterrupted kills a submission although ctx is canceled, and returns the command's error.
func (w watcher[V]) killInterrupted(ctx context.Context, c *cmdutil.Session, id string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	target, err := findTarget(ctx, c, id)
	if err == nil {
		err = target.kill(ctx, "the submitting command was interrupted")
	}
	switch {
	case err == nil && target.hasStopped(ctx, c):
		err = fmt.Errorf("killed %s %s", w.kind, id)
	case err == nil:
		err = fmt.Errorf("stopping %s %s%s", w.kind, id, hintWait)
	case !errors.Is(err, model.ErrEnded):
		err = fmt.Errorf("%s %s may still be active: %w; stop it with hearth kill %[2]s", w.kind, id, err)
	}
	return &cmdutil.ExitError{Code: cmdutil.ExitKilled, Err: fmt.Errorf("interrupted: %w", err)}
}

// report prints v if JSON was requested, and returns the exit code of a terminal job.
func (w watcher[V]) report(s cmdutil.Streams, out cmdutil.Output, v V) error {
	if out.Format == cmdutil.FormatJSON {
		if err := cmdutil.PrintJSON(s.Out, v); err != nil {
			return err
		}
	}
	if w.progress(v).terminal {
		return w.exit(s.Err, v)
	}
	return nil
}
