package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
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
	var f logFlags
	cmd := &cobra.Command{
		Use:   "logs ID",
		Short: "Print the output of executors or drivers",
		Long: `Print the output of an executor (APP/N), all executors of an application, or a
driver (its latest attempt, or DRIVER/N). Any master can stream it from the
worker. The remote stdout and stderr go to the local stdout and stderr.`,
		Example: "  hearth logs -f app-20261130061500-0003/0\n  hearth logs --stderr app-20261130061500-0003",
		Args:    cobra.ExactArgs(1),
		RunE:    f.run(s, f.print),
	}
	f.bind(cmd)
	return cmd
}

func (f *logFlags) bind(cmd *cobra.Command) {
	f.cluster.Bind(cmd)
	cmd.Flags().BoolVarP(&f.follow, "follow", "f", false, "stream output until the process exits")
	cmd.Flags().BoolVar(&f.stdout, "stdout", false, "only print stdout")
	cmd.Flags().BoolVar(&f.stderr, "stderr", false, "only print stderr")
	cmd.Flags().Int64Var(&f.tail, "tail", 0, "start this many bytes before the end (default: from the beginning)")
}

// run returns the RunE of a log command. With --follow there is no default timeout.
func (f *logFlags) run(s cmdutil.Streams, printed func(ctx context.Context, c *cmdutil.Session, s cmdutil.Streams, id string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := f.cluster.Connect(cmd, s)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		limited := f.cluster.RequestContext
		if f.follow {
			limited = f.cluster.WaitContext
		}
		ctx, cancel := limited(cmd)
		defer cancel()
		err = printed(ctx, c, s, args[0])
		var coded *cmdutil.ExitError
		if f.follow && !errors.As(err, &coded) && errors.Is(err, context.DeadlineExceeded) {
			return &cmdutil.ExitError{Code: cmdutil.ExitTimeout, Err: fmt.Errorf("%s is still running after %s", args[0], f.cluster.Timeout)}
		}
		return err
	}
}

func (f *logFlags) print(ctx context.Context, c *cmdutil.Session, s cmdutil.Streams, id string) error {
	if f.tail < 0 {
		return cmdutil.Usagef("--tail %d: must not be negative", f.tail)
	}
	if model.IsDriver(model.AppID(id)) {
		return f.printDriver(ctx, c, s, id)
	}
	app, number, single := strings.Cut(id, "/")
	v, err := c.App(ctx, model.AppRequest{ID: app})
	if err != nil {
		return markUnreachable(err)
	}
	if single {
		ref, err := model.ParseExecutorRef(string(v.ID) + "/" + number)
		if err != nil {
			return cmdutil.Usagef("%w", err)
		}
		return f.executor(ctx, c, s, ref)
	}
	if f.follow && len(v.Executors) > 1 {
		return cmdutil.Usagef("application %s has %d executors; select one to follow with %s/N", v.ID, len(v.Executors), v.ID)
	}
	for _, e := range v.Executors {
		ref := model.ExecutorRef{App: e.App, Executor: e.ID}
		if len(v.Executors) > 1 {
			_, _ = fmt.Fprintf(s.Out, "==> %s on %s, %s <==\n", ref, e.Worker, e.State)
		}
		if err := f.executor(ctx, c, s, ref); err != nil {
			if len(v.Executors) == 1 || ctx.Err() != nil || errors.Is(err, model.ErrRejected) {
				return err
			}
			_, _ = fmt.Fprintf(s.Err, "hearth: %v\n", err)
		}
	}
	return nil
}

// executor prints the selected streams of one executor: concurrently with --follow, otherwise one
// after the other.
func (f *logFlags) executor(ctx context.Context, c *cmdutil.Session, s cmdutil.Streams, ref model.ExecutorRef) error {
	both := f.stdout == f.stderr
	streams := map[model.LogStream]io.Writer{}
	if f.stdout || both {
		streams[model.LogStdout] = s.Out
	}
	if f.stderr || both {
		streams[model.LogStderr] = s.Err
	}
	if !f.follow {
		for _, name := range []model.LogStream{model.LogStdout, model.LogStderr} {
			if w := streams[name]; w != nil {
				if err := f.stream(ctx, c, ref, name, w); err != nil {
					return err
				}
			}
		}
		return nil
	}
	g, gctx := errgroup.WithContext(ctx)
	var mu sync.Mutex
	for name, w := range streams {
		g.Go(func() error { return f.stream(gctx, c, ref, name, &lockedWriter{mu: &mu, w: w}) })
	}
	return g.Wait()
}

func (f *logFlags) stream(ctx context.Context, c *cmdutil.Session, ref model.ExecutorRef, name model.LogStream, w io.Writer) error {
	req := model.LogRequest{Ref: ref, Stream: name, Offset: -f.tail, Follow: f.follow}
	return c.ReadLog(ctx, req, func(chunk model.LogChunk) error {
		_, err := w.Write(chunk.Data)
		return err
	})
}

// lockedWriter serializes writes of two streams that may share a terminal.
type lockedWriter struct {
	mu *sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}

func newDriverLogs(s cmdutil.Streams) *cobra.Command {
	var f logFlags
	cmd := &cobra.Command{
		Use:     "logs ID",
		Short:   "Print the output of a driver",
		Long:    `Print the output of a driver's latest attempt. Use ID/N to select attempt N.`,
		Example: "  hearth driver logs -f driver-20261130061500-0003",
		Args:    cobra.ExactArgs(1),
		RunE:    f.run(s, f.printDriver),
	}
	f.bind(cmd)
	return cmd
}

// printDriver prints the output of one attempt.
func (f *logFlags) printDriver(ctx context.Context, c *cmdutil.Session, s cmdutil.Streams, id string) error {
	if f.tail < 0 {
		return cmdutil.Usagef("--tail %d: must not be negative", f.tail)
	}
	name, number, single := strings.Cut(id, "/")
	v, err := c.Driver(ctx, name)
	if err != nil {
		return markUnreachable(err)
	}
	ref := v.ID.Ref(v.Attempt)
	if single {
		if ref, err = model.ParseExecutorRef(string(v.ID) + "/" + number); err != nil {
			return cmdutil.Usagef("%w", err)
		}
	}
	if v.Attempt == 0 {
		return fmt.Errorf("%w: driver %s is %s and has no logs yet; see hearth why %s", model.ErrNotFound, v.ID, v.State, v.ID)
	}
	return f.executor(ctx, c, s, ref)
}
