package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

const logsHelp = `Print the output of a job, from its workers or the log archive. The remote stdout
and stderr go to the local ones. Output that is missing or truncated is reported,
and the exit code is then 1.

` + jobArgumentHelp + `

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
	arg, err := parseLogArgument(text)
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
	target, err := arg.resolve(ctx, c, options.timeout)
	if err != nil {
		return faultCode(pattern != nil, markUnreachable(err))
	}

	screen := newConsole(s)
	s = serialized(screen.Wrap(guardTerminal))
	noteChosenJob(s.Err, target.text, target.job)
	if options.follow {
		reporter := statusReporter{out: screen, id: target.named.id, onlyBlocked: true}
		stop := reporter.start(ctx, c)
		defer stop()
	}
	if pattern == nil {
		err := printLogs(ctx, c, s, options, target)
		if err == nil && options.stream == "" && !target.chosen.only {
			if options.follow {
				target.job = wholeJob(ctx, c, target.job)
			}
			lines, _ := leftFiles(ctx, c, target.job, quickLeftFilesTimeout)
			for _, line := range lines {
				screen.endLine()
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

// logArgument is JOB, JOB/N or JOB/N/STREAM.
type logArgument struct {
	text   string // without the stream; it may be the name of a job, such as "etl/2"
	job    string
	chosen selection
	stream api.LogStream
}

func parseLogArgument(text string) (logArgument, error) {
	// A name may contain slashes.
	if m := regexp.MustCompile(`^(.+?)/(\d{1,9})(?:/(stdout|stderr))?$`).FindStringSubmatch(text); m != nil {
		n, _ := strconv.Atoi(m[2]) // the pattern admits only numbers
		chosen := selection{first: model.ExecutorID(n), only: true}
		return logArgument{text: m[1] + "/" + m[2], job: m[1], chosen: chosen, stream: api.LogStream(m[3])}, nil
	}
	id, _, hasSlash := strings.Cut(text, "/")
	if _, err := model.JobID(id).Number(); err == nil && hasSlash {
		return logArgument{}, cmdutil.Usagef(
			"process %q: want ID/N, ID/N/stdout or ID/N/stderr, where N is a number from 0", text)
	}
	return logArgument{text: text, job: text}, nil
}

// logTarget is a resolved logArgument.
type logTarget struct {
	text string // what the user has called the job
	job  api.JobView
	// named is the application or the driver that the argument names, and to which chosen applies.
	named  progress
	chosen selection
}

// wholeClusterJob reports whether a search covers a driver and its applications.
func (t logTarget) wholeClusterJob() bool { return t.job.Driver != nil && !t.chosen.only }

func (a logArgument) resolve(ctx context.Context, c searchClient, timeout time.Duration) (logTarget, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	job, wholeText, err := findJobOrParent(ctx, c, api.JobRequest{ID: a.text}, a.job)
	if err != nil {
		return logTarget{}, err
	}
	if wholeText {
		a.job, a.chosen = a.text, selection{}
	}
	target := logTarget{text: a.job, job: job, named: progressOf(job), chosen: a.chosen}
	if job.Driver == nil {
		return target, nil
	}
	id, err := namedApp(job, a.job)
	if err != nil {
		return logTarget{}, err
	}
	if id == "" {
		return target, nil
	}
	app, err := c.Job(ctx, api.JobRequest{ID: string(id), RecordOnly: true})
	if err != nil {
		return logTarget{}, err
	}
	target.named = progressOf(app)
	return target, nil
}

// namedApp returns the application of a job in cluster mode of which text is the ID or a prefix. It returns "" if
// text stands for the driver, as a name does. This decides whether text/N is an executor or an attempt.
func namedApp(job api.JobView, text string) (model.JobID, error) {
	if text == job.Name || text == job.AppName {
		return "", nil
	}
	var apps []model.JobID
	for _, id := range job.Apps {
		if string(id) == text {
			return id, nil
		}
		if strings.HasPrefix(string(id), text) {
			apps = append(apps, id)
		}
	}
	switch len(apps) {
	case 0:
		return "", nil
	case 1:
		return apps[0], nil
	}
	return "", cmdutil.Usagef("prefix %q matches %d applications of %s, including %s and %s: use a longer prefix",
		text, len(apps), job.ID, apps[0], apps[1])
}

// printLogs is `hearth logs` without --grep. The streams must be serialized.
func printLogs(ctx context.Context, c searchClient, s cmdutil.Streams, o logOptions, target logTarget) error {
	p, chosen, what := target.named, target.chosen, target.named.id
	if chosen.only {
		what = fmt.Sprintf("%s/%d", p.id, chosen.first)
	} else if n := len(p.executors); n > 0 && model.IsDriver(model.JobID(p.id)) {
		chosen.first = p.executors[n-1].ID
	}
	out := &logPrinter{c: c, notices: s.Err, tail: o.tail, bare: o.tail.byLines, merged: s.Merged}
	out.stdout, out.stderr = o.selectStreams(s.Out, cmdutil.Verbatim(s.Err))
	if o.follow {
		chosen.allNew = !p.placed
		v, err := follow(ctx, c, out, p.id, chosen)
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			err = fmt.Errorf("%s is still running after %s", what, model.FormatDuration(o.timeout))
			return &cmdutil.ExitError{Code: cmdutil.ExitTimeout, Err: err}
		case err != nil && errors.Is(ctx.Err(), context.Canceled):
			return cmdutil.Exit(cmdutil.ExitKilled) // a signal is the normal way to stop following
		case err != nil:
			return err
		case !progressOf(v).placed:
			return neverLaunched(p.id)
		}
	} else if err := out.printAll(ctx, s.Out, p, chosen, o.timeout); err != nil {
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
	if isTerminal(w) {
		return safetext.NewWriter(w)
	}
	return w
}

func neverLaunched(id string) error {
	return fmt.Errorf("%w: %s terminated before it was launched and has no logs", model.ErrNotFound, id)
}

// noProcesses explains why chosen selects nothing of p.
func noProcesses(p progress, chosen selection) error {
	switch {
	case chosen.only:
		return fmt.Errorf("%w: executor %s/%d", model.ErrNotFound, p.id, chosen.first)
	case !p.terminal:
		return fmt.Errorf("%w: %s has no logs yet; wait for them with --follow, or see hearth why %s",
			model.ErrNotFound, p.id, p.id)
	}
	return neverLaunched(p.id)
}

// printAll prints the chosen executors one after the other, with a heading on headings if there are
// several. timeout applies to each executor.
func (l *logPrinter) printAll(
	ctx context.Context, headings io.Writer, p progress, chosen selection, timeout time.Duration,
) error {
	list := chosen.pick(p, map[model.ExecutorID]bool{})
	if len(list) == 0 {
		return noProcesses(p, chosen)
	}
	l.endLines = len(list) > 1 || l.merged // the next heading or stream must begin a line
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
