package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

type logFlags struct {
	cluster        cmdutil.ClusterFlags
	follow         bool
	stdout, stderr bool
	tail           int64
}

// NewLogs returns the `hearth logs` command.
func NewLogs(s cmdutil.Streams) *cobra.Command {
	return logsCommand(s, false, &cobra.Command{
		Use:   "logs ID",
		Short: "Print the output of executors or drivers",
		Long: `Print the output of an executor (APP/N), all executors of an application, or a
driver (its latest attempt, or DRIVER/N). It comes from the worker or the log
archive. The remote stdout and stderr go to the local stdout and stderr.

With --follow, logs waits for the launch, includes retries and new executors,
and returns when the application, driver or selected executor has terminated.
Lines from concurrent executors are interleaved. It follows at most 512 executors
concurrently, and 16 per worker. The others wait until one of those exits.

Output that is missing or truncated is reported, and the exit code is then 1.`,
		Example: "  hearth logs -f app-20261130061500-0003\n  hearth logs --stderr app-20261130061500-0003/0",
	})
}

func newDriverLogs(s cmdutil.Streams) *cobra.Command {
	return logsCommand(s, true, &cobra.Command{
		Use:   "logs ID",
		Short: "Print the output of a driver",
		Long: `Print the output of a driver's latest attempt. Use ID/N to select attempt N.
With --follow, wait for the launch and include later attempts.`,
		Example: "  hearth driver logs -f driver-20261130061500-0003",
	})
}

// logsCommand adds the flags and implementation of a logs command to cmd.
func logsCommand(s cmdutil.Streams, driver bool, cmd *cobra.Command) *cobra.Command {
	var f logFlags
	f.cluster.Bind(cmd)
	cmd.Flags().BoolVarP(&f.follow, "follow", "f", false, "stream output until termination")
	cmd.Flags().BoolVar(&f.stdout, "stdout", false, "only print stdout")
	cmd.Flags().BoolVar(&f.stderr, "stderr", false, "only print stderr")
	cmd.Flags().Int64Var(&f.tail, "tail", 0, "start this many bytes before the end (default: from the beginning)")
	cmd.Args = cobra.ExactArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if f.tail < 0 {
			return cmdutil.Usagef("--tail %d: must not be negative", f.tail)
		}
		c, err := f.cluster.Connect(cmd, s)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		ctx, cancel := f.cluster.WaitContext(cmd)
		defer cancel()
		if driver || model.IsDriver(model.AppID(args[0])) {
			return driverWorkload().logs(ctx, c, s, &f, args[0])
		}
		return appWorkload().logs(ctx, c, s, &f, args[0])
	}
	return cmd
}

// logs prints the output of target, which is ID or ID/N.
func (w workload[V]) logs(
	ctx context.Context, c *cmdutil.Session, s cmdutil.Streams, f *logFlags, target string,
) error {
	id, number, single := strings.Cut(target, "/")
	resolveCtx, cancel := context.WithTimeout(ctx, f.cluster.Timeout)
	defer cancel()
	v, err := w.resolve(resolveCtx, c, id)
	if err != nil {
		return markUnreachable(err)
	}
	p, chosen := w.progress(v), selection{}
	if single {
		ref, err := model.ParseExecutorRef(p.id + "/" + number)
		if err != nil {
			return cmdutil.Usagef("%w", err)
		}
		chosen = selection{first: ref.Executor, only: true}
	} else if n := len(p.executors); n > 0 && model.IsDriver(model.AppID(p.id)) {
		chosen.first = p.executors[n-1].ID
	}
	s.Out, s.Err = guardTerminal(s.Out), guardTerminal(s.Err)
	s = serialized(s)
	if f.follow {
		stop := w.reportStalls(ctx, c, s, p.id)
		defer stop()
	}
	out := &logPrinter{c: c, notices: s.Err, tail: f.tail}
	if f.stdout || !f.stderr {
		out.stdout = s.Out
	}
	if f.stderr || !f.stdout {
		out.stderr = s.Err
	}
	if f.follow {
		v, err = w.follow(ctx, c, out, p.id, chosen)
		if errors.Is(err, context.DeadlineExceeded) {
			return &cmdutil.ExitError{
				Code: cmdutil.ExitTimeout,
				Err:  fmt.Errorf("%s is still running after %s", target, f.cluster.Timeout),
			}
		}
		if err == nil && !w.progress(v).placed {
			return neverLaunched(p.id)
		}
	} else {
		err = out.printAll(ctx, s.Out, p, chosen, f.cluster.Timeout)
	}
	if err == nil && out.incomplete.Load() {
		return fmt.Errorf("the output of %s is incomplete; see the warnings above", target)
	}
	return err
}

// guardTerminal escapes what is written to a terminal, because operators read other users' logs. A
// pipe or file gets the exact bytes.
func guardTerminal(w io.Writer) io.Writer {
	if isTerminal(w) {
		return safetext.NewWriter(w)
	}
	return w
}

func neverLaunched(id string) error {
	return fmt.Errorf("%w: %s terminated before it was launched and has no logs", model.ErrNotFound, id)
}

// printAll prints the chosen executors one after the other, with a heading on headings if there are
// several. timeout applies to each executor.
func (l *logPrinter) printAll(
	ctx context.Context, headings io.Writer, p progress, chosen selection, timeout time.Duration,
) error {
	list := chosen.pick(p, map[model.ExecutorID]bool{})
	switch {
	case len(list) == 0 && chosen.only:
		return fmt.Errorf("%w: executor %s/%d", model.ErrNotFound, p.id, chosen.first)
	case len(list) == 0 && !p.terminal:
		return fmt.Errorf("%w: %s has no logs yet; wait for them with --follow, or see hearth why %s",
			model.ErrNotFound, p.id, p.id)
	case len(list) == 0:
		return neverLaunched(p.id)
	}
	for _, e := range list {
		if len(list) > 1 {
			_, _ = fmt.Fprintf(headings, "==> %s <==\n", p.describe(e))
		}
		readCtx, cancel := context.WithTimeout(ctx, timeout)
		err := l.print(readCtx, e)
		cancel()
		giveUp := len(list) == 1 || ctx.Err() != nil || fatal(err)
		if err != nil && giveUp {
			return err
		}
		l.missing(e, err)
	}
	return nil
}
