package spark

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/usertext"
)

const (
	maxSQLBytes = 16 << 20
	// exitBrokenPipe is what a shell reports for a process that SIGPIPE has killed.
	exitBrokenPipe = 128 + int(syscall.SIGPIPE)
)

// sqlSource is a text of statements. Messages call it by name.
type sqlSource struct{ name, text string }

// NewSQL returns the command `hearth sql`.
func NewSQL(s cmdutil.Streams) *cobra.Command {
	var flags cmdutil.ClusterFlags
	var options sqlFlags
	var texts []string
	q := &querier{flags: &flags, variables: map[string]string{}}
	cmd := &cobra.Command{
		Use:   "sql [FILE]",
		Short: "Run SQL on your Spark Connect server, or open a prompt",
		Long: `Run the statements of -e, of a file or of standard input. Without any, open a prompt,
where a semicolon ends a statement and Ctrl-D exits. Your default Spark Connect server
runs them, and starts if necessary; "hearth spark connect restart" sets its size and queue.

A file means the same as with "hearth spark submit". The first error stops it, with the exit
code 1. Ctrl-C cancels the running statement on the cluster. -o json prints an object for
each row. In CSV, NULL is an empty field, and the empty string is "".`,
		Example: `  hearth sql
  hearth sql -e 'SELECT * FROM shop.orders' -o csv > orders.csv
  hearth sql top.sql --hivevar least=10`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 {
				return errors.New("takes one file; pass others with -i, and statements with -e")
			}
			if len(args) > 0 && len(texts) > 0 {
				return errors.New("takes either a file or -e; pass a file that runs first with -i")
			}
			return nil
		},
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := q.applyOptions(options); err != nil {
			return err
		}
		sources, err := readSQLSources(s, texts, args)
		if err != nil {
			return err
		}
		q.cluster, err = flags.Connect(cmd, s)
		if err != nil {
			return err
		}
		defer func() { _ = q.cluster.Close() }()
		q.cmd, q.streams, q.console = cmd, s, jobwatch.NewConsole(s)
		return q.serve(sources)
	}
	cmd.Flags().StringArrayVarP(&texts, "execute", "e", nil, "`SQL` statements to run (repeatable)")
	q.output.BindList(cmd)
	options.bind(cmd.Flags(), "")
	flags.Bind(cmd)
	return cmd
}

// applyOptions reads the options that the command shares with a SQL job.
func (q *querier) applyOptions(options sqlFlags) error {
	for _, o := range options {
		switch o.name {
		case "-i":
			text, err := usertext.ReadFile(o.value, maxSQLBytes)
			if err != nil {
				return cmdutil.Usagef("-i: %w", err)
			}
			q.setup = append(q.setup, sqlSource{o.value, text})
		case "--database":
			q.setup = append([]sqlSource{{o.name, "USE " + o.value}}, q.setup...)
		default:
			name, value, found := strings.Cut(o.value, "=")
			if !found || name == "" {
				return cmdutil.Usagef("%s %q: want NAME=VALUE", o.name, o.value)
			}
			q.variables[name] = value
		}
	}
	return nil
}

// readSQLSources returns no source if the command should open a prompt.
func readSQLSources(s cmdutil.Streams, texts, args []string) (sources []sqlSource, err error) {
	for _, text := range texts {
		text, err = usertext.Decode([]byte(text))
		if err != nil {
			return nil, cmdutil.Usagef("-e: %w", err)
		}
		sources = append(sources, sqlSource{"-e", text})
	}
	prompts := len(args) == 0 && s.Interactive()
	switch {
	case len(texts) > 0 || prompts:
		return sources, nil
	case len(args) == 0 || args[0] == "-":
		text, err := usertext.Read(s.In, maxSQLBytes)
		if err != nil {
			return nil, cmdutil.Usagef("standard input: %w", err)
		}
		return []sqlSource{{"standard input", text}}, nil
	}
	text, err := usertext.ReadFile(args[0], maxSQLBytes)
	if errors.Is(err, os.ErrNotExist) {
		err = fmt.Errorf("%w; to run statements, pass them with -e", err)
	}
	if err != nil {
		return nil, cmdutil.Usagef("%w", err)
	}
	return []sqlSource{{args[0], text}}, nil
}

// serve runs the sources, or the prompt if there are none. No signal may end the process before it has canceled its
// query, which would otherwise keep its executors for minutes.
func (q *querier) serve(sources []sqlSource) error {
	brokenPipe := make(chan os.Signal, 1)
	signal.Notify(brokenPipe, syscall.SIGPIPE) // a write then fails with EPIPE
	defer signal.Stop(brokenPipe)
	ctx := q.cmd.Context()
	if len(sources) == 0 {
		ctx = context.WithoutCancel(ctx) // Ctrl-C ends only a statement
	}
	signals := []os.Signal{syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(ctx, signals...)
	defer stop()
	defer q.closeSession(ctx)
	var err error
	if len(sources) == 0 {
		err = q.prompt(ctx)
	} else {
		err = q.runScript(ctx, sources)
	}
	switch {
	case errors.Is(err, errSQLExit):
		return nil
	case errors.Is(err, syscall.EPIPE): // as with | head
		return cmdutil.Exit(exitBrokenPipe)
	}
	return err
}
