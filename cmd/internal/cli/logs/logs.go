package logs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

const logsHelp = `Print the output of a job, from its workers or the log archive. The remote stdout
and stderr go to the local ones. Output that is missing or truncated is reported,
and the exit code is then 1.

` + jobwatch.ArgumentHelp + `

  JOB             all executors, or in cluster mode the driver's latest attempt
  JOB/N           executor N, or in cluster mode attempt N of the driver
  JOB/N/stderr    one stream of that process

For the executors of a job in cluster mode, use the ID of its Spark application,
which "hearth job show" prints, in place of JOB.

With --follow, logs waits for the launch, includes retries and new executors,
and returns when the job or the selected process has terminated.
Lines from concurrent executors are interleaved. It follows at most 512 executors
concurrently, and 16 per worker. The others wait until one of those exits.

With --grep, logs searches the whole job, which means every attempt of its
driver and every executor of its applications. It prints the matching lines on
stdout, each after ID/N/STREAM. The pattern is a Go regular expression; start it
with (?i) to ignore case.

A search reads at most 1 GiB from 2,000 processes. In a larger job, it reads only
the end of each log, prefers failed, running and new processes, and says on stderr
what it has left out. --tail N searches the last N lines of every log instead, and
--tail all searches everything. The exit code is 0 if a line matches, 1 if none
does, and 255 if none does but the search was incomplete.`

type logFlags struct {
	cluster        cmdutil.ClusterFlags
	follow         bool
	stdout, stderr bool
	tail, grep     string
}

// NewLogs returns the `hearth logs` command.
func NewLogs(s cmdutil.Streams) *cobra.Command {
	var f logFlags
	cmd := &cobra.Command{
		Use:   "logs JOB[/N]",
		Short: "Print or search the output of a job",
		Long:  logsHelp,
		Example: "  hearth logs --follow --tail 20 nightly-etl\n" +
			"  hearth logs --stderr app-20261130061500-0003/0\n" +
			"  hearth logs --grep '(?i)exception|error' nightly-etl",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, s, args[0]) },
	}
	f.cluster.Bind(cmd)
	fs := cmd.Flags()
	fs.BoolVarP(&f.follow, "follow", "f", false, "keep printing new output until the job ends")
	fs.StringVar(&f.grep, "grep", "", "search all processes of the job for this regular expression")
	fs.BoolVar(&f.stdout, "stdout", false, "only print stdout")
	fs.BoolVar(&f.stderr, "stderr", false, "only print stderr")
	fs.StringVar(&f.tail, "tail", "",
		"`number` of lines to read from the end of each log, or all; with --follow, 0 prints only new output")
	return cmd
}

func (f *logFlags) run(cmd *cobra.Command, s cmdutil.Streams, text string) error {
	arg, err := ParseArgument(text)
	if err != nil {
		return err
	}
	options, err := f.options(arg.stream)
	if err != nil {
		return err
	}
	var pattern *regexp.Regexp
	if cmd.Flags().Changed("grep") {
		pattern, err = regexp.Compile(f.grep)
		if err != nil {
			return cmdutil.Usagef("--grep: %w; the syntax is Go's (RE2): put \\ before a special character, "+
				"or start with \\Q to search for plain text", err)
		}
	}
	c, err := f.cluster.Connect(cmd, s)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, cancel := f.cluster.WaitContext(cmd)
	defer cancel()
	target, err := arg.Resolve(ctx, c, options.timeout)
	if err != nil {
		return jobwatch.FaultCode(pattern != nil, jobwatch.MarkUnreachable(err))
	}

	screen := jobwatch.NewConsole(s)
	s = jobwatch.Serialized(screen.Wrap(guardTerminal))
	jobwatch.NoteChosenJob(s.Err, target.Text, target.Job)
	if options.follow {
		reporter := jobwatch.StatusReporter{Out: screen, ID: target.Named.ID, OnlyBlocked: true}
		stop := reporter.Start(ctx, c)
		defer stop()
	}
	if pattern == nil {
		err := printLogs(ctx, c, s, options, target)
		if err == nil && options.stream == "" && !target.Chosen.Only {
			if options.follow {
				target.Job = jobwatch.WholeJob(ctx, c, target.Job)
			}
			lines, _ := jobwatch.LeftFiles(ctx, c, target.Job, jobwatch.QuickLeftFilesTimeout)
			for _, line := range lines {
				screen.EndLine()
				_, _ = fmt.Fprintln(s.Err, "hearth:", line)
			}
		}
		return err
	}
	search := &logSearch{c: c, s: s, pattern: pattern, options: options, timeouts: map[model.WorkerID]int{}}
	return search.run(ctx, target)
}

// logOptions are the checked flags of `hearth logs`.
type logOptions struct {
	follow  bool
	stream  api.LogStream // "" selects stdout and stderr
	tail    logTail
	hasTail bool
	timeout time.Duration
}

// options checks the flags. stream is the one that the argument names, if any.
func (f *logFlags) options(stream api.LogStream) (logOptions, error) {
	o := logOptions{follow: f.follow, stream: stream, hasTail: f.tail != "", timeout: f.cluster.Timeout}
	if f.stdout != f.stderr {
		o.stream = api.LogStdout
		if f.stderr {
			o.stream = api.LogStderr
		}
	}
	if stream != "" && stream != o.stream {
		return o, cmdutil.Usagef("--%s contradicts /%s in the argument; omit one of them", o.stream, stream)
	}
	var err error
	o.tail, err = parseTail(f.tail)
	return o, err
}

// selectStreams returns its arguments, or nil for a stream that is not selected.
func (o logOptions) selectStreams(stdout, stderr io.Writer) (io.Writer, io.Writer) {
	switch o.stream {
	case api.LogStdout:
		return stdout, nil
	case api.LogStderr:
		return nil, stderr
	default:
		return stdout, stderr
	}
}

func (o logOptions) countStreams() int {
	if o.stream == "" {
		return 2
	}
	return 1
}

// formatBytes formats a positive number of bytes in the largest exact unit.
func formatBytes(n int64) string {
	for i, unit := range slices.Backward([]string{"KiB", "MiB", "GiB"}) {
		if size := int64(1) << (10 * (i + 1)); n%size == 0 {
			return fmt.Sprintf("%d %s", n/size, unit)
		}
	}
	return fmt.Sprintf("%d bytes", n)
}

// printLogs is `hearth logs` without --grep. The streams must be serialized.
func printLogs(ctx context.Context, c searchClient, s cmdutil.Streams, o logOptions, target Target) error {
	p, chosen, what := target.Named, target.Chosen, target.Named.ID
	if chosen.Only {
		what = fmt.Sprintf("%s/%d", p.ID, chosen.First)
	} else if n := len(p.Executors); n > 0 && model.IsDriver(model.JobID(p.ID)) {
		chosen.First = p.Executors[n-1].ID
	}
	out := &logPrinter{c: c, notices: s.Err, tail: o.tail, bare: o.tail.byLines, merged: s.Merged}
	out.stdout, out.stderr = o.selectStreams(s.Out, cmdutil.Verbatim(s.Err))
	if o.follow {
		chosen.allNew = !p.Placed
		v, err := follow(ctx, c, out, p.ID, chosen)
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			err = fmt.Errorf("%s is still running after %s", what, model.FormatDuration(o.timeout))
			return &cmdutil.ExitError{Code: cmdutil.ExitTimeout, Err: err}
		case err != nil && errors.Is(ctx.Err(), context.Canceled):
			return cmdutil.Exit(cmdutil.ExitKilled) // a signal is the normal way to stop following
		case err != nil:
			return err
		case !jobwatch.ProgressOf(v).Placed:
			return neverLaunched(p.ID)
		}
	} else if err := out.printAll(ctx, c, s.Out, p, chosen, o.timeout); err != nil {
		return err
	}
	if out.incomplete.Load() {
		return fmt.Errorf("the output of %s is incomplete; see the warnings above", what)
	}
	return nil
}

// guardTerminal escapes what is written to a terminal, because operators read other users' logs. A
// pipe or file gets the exact bytes.
func guardTerminal(w io.Writer) io.Writer {
	if jobwatch.IsTerminal(w) {
		return safetext.NewWriter(w)
	}
	return w
}

func neverLaunched(id string) error {
	return fmt.Errorf("%w: %s terminated before it was launched and has no logs", model.ErrNotFound, id)
}

// noProcesses explains why chosen selects nothing of p.
func noProcesses(p jobwatch.Progress, chosen selection) error {
	switch {
	case chosen.Only:
		return fmt.Errorf("%w: executor %s/%d", model.ErrNotFound, p.ID, chosen.First)
	case !p.Terminal:
		return fmt.Errorf("%w: %s has no logs yet; wait for them with --follow, or see hearth why %s",
			model.ErrNotFound, p.ID, p.ID)
	}
	return neverLaunched(p.ID)
}

// printAll prints the chosen executors one after the other, with a heading on headings if there are
// several. timeout is as in printUnlessSilent.
func (l *logPrinter) printAll(
	ctx context.Context, c searchClient, headings io.Writer, p jobwatch.Progress, chosen selection,
	timeout time.Duration,
) error {
	list := chosen.pick(p, map[model.ExecutorID]bool{})
	if len(list) == 0 {
		return noProcesses(p, chosen)
	}
	l.endLines = len(list) > 1 || l.merged // the next heading or stream must begin a line
	for _, e := range list {
		if len(list) > 1 {
			_, _ = fmt.Fprintf(headings, "==> %s <==\n", p.Describe(e))
		}
		err := l.printUnlessSilent(ctx, c, e, timeout)
		giveUp := len(list) == 1 || ctx.Err() != nil || fatal(err)
		if err != nil && giveUp {
			return err
		}
		l.missing(e, err)
	}
	return nil
}
