package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/demo"
)

type demoFlags struct {
	conf demo.Config
	stop bool
	out  cmdutil.Output
}

// NewDemo returns the `hearth demo` command.
func NewDemo(s cmdutil.Streams) *cobra.Command {
	var f demoFlags
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Try Hearth on a local cluster, and watch it survive a failure",
		Long: `Start a local cluster and run a word count over the Go distribution's source
files. A quarter of the way through, the demo kills the leader and a worker with
SIGKILL. It then verifies the result and stops the cluster. It prints a timeline
and exits with 1 on failure.

Use --keep to leave the cluster running in the background, and add --no-job to
only start it. With --spark-home, that cluster can run Spark jobs and
serves Spark Connect. With --secure, the CA is in DIR/tls/authority.`,
		Example: "  hearth demo\n" +
			"  hearth demo --input /usr/share/doc\n" +
			"  hearth demo --keep --no-job --dir /tmp/cluster -o json\n" +
			"  hearth demo --keep --no-job --spark-home $SPARK_HOME\n" +
			"  hearth demo --stop --dir /tmp/cluster",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.check(cmd); err != nil {
				return err
			}
			if f.stop {
				return demoError(cmd.Context(), demo.Stop(cmd.Context(), f.conf.Dir))
			}
			return f.run(cmd.Context(), s)
		},
	}
	f.bind(cmd)
	cmd.AddCommand(newDemoCount(s))
	return cmd
}

func (f *demoFlags) bind(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.conf.Dir, "dir", "",
		"directory for data and logs; must be empty or from an earlier demo (default: a temporary directory)")
	fs.StringVar(&f.conf.Input, "input", "",
		"directory of files to count (default: the .go files of the Go distribution)")
	fs.IntVar(&f.conf.Masters, "master-count", demo.DefaultMasters, "number of masters")
	fs.IntVar(&f.conf.Workers, "worker-count", demo.DefaultWorkers, "number of workers")
	fs.IntVar(&f.conf.WorkerCores, "worker-cores", demo.DefaultWorkerCores, "cores per worker")
	fs.StringVar(&f.conf.WorkerMemory, "worker-memory", demo.DefaultWorkerMemory, "memory per worker")
	fs.StringArrayVar(&f.conf.SparkHomes, "spark-home", nil, "Spark installation for the workers (repeatable)")
	fs.BoolVar(&f.conf.Secure, "secure", false, "enable mutual TLS, gossip encryption and access tokens")
	fs.BoolVar(&f.conf.Keep, "keep", false, "leave the cluster running and print how to use it")
	fs.BoolVar(&f.conf.NoJob, "no-job", false, "start the cluster without running the word count (requires --keep)")
	fs.BoolVar(&f.stop, "stop", false, "stop the demo cluster running in --dir")
	f.out.Bind(cmd)
	cmdutil.GroupFlags(cmd, "Demo flags", "keep", "no-job", "stop", "dir", "input", "output")
	cmdutil.GroupFlags(cmd, "Cluster flags",
		"spark-home", "secure", "master-count", "worker-count", "worker-cores", "worker-memory")
}

// check validates the flags that demo.Config does not cover.
func (f *demoFlags) check(cmd *cobra.Command) error {
	hasStartFlags := f.conf.Keep || f.conf.NoJob || cmd.Flags().Changed("input")
	switch {
	case f.stop && f.conf.Dir == "":
		return cmdutil.Usagef("--stop requires --dir")
	case f.stop && hasStartFlags:
		return cmdutil.Usagef("--stop can only be combined with --dir")
	case f.out.Format == cmdutil.FormatJSON && !f.conf.NoJob:
		return cmdutil.Usagef("-o json requires --keep --no-job")
	}
	return nil
}

func (f *demoFlags) run(ctx context.Context, s cmdutil.Streams) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate hearth executable: %w", err)
	}
	f.conf.Exe, f.conf.Env, f.conf.Out = self, s.Env, s.Out
	if f.out.Format == cmdutil.FormatJSON {
		f.conf.Out = s.Err // stdout has only the JSON
	}
	left, dir, err := demo.Run(ctx, f.conf)
	if err != nil {
		return demoError(ctx, err)
	}
	if left == nil {
		return nil
	}
	return f.out.Print(s.Out, left, func(w io.Writer) error { return demoTable(w, left, dir, f.sparkHint(left)) })
}

// sparkHint returns the commands with which Spark uses the cluster, or "" if it cannot run Spark.
func (f *demoFlags) sparkHint(c *demo.Cluster) string {
	if len(f.conf.SparkHomes) == 0 {
		return ""
	}
	var addrs, remotes []string
	for _, m := range c.Masters {
		addrs, remotes = append(addrs, m.Spark), append(remotes, "  sc://"+m.SparkConnect+"\n")
	}
	submit := filepath.Join(f.conf.SparkHomes[0], "bin", "spark-submit")
	connect := "\nSpark Connect, with Spark 4, is at each of:\n\n" + strings.Join(remotes, "")
	if f.conf.Secure {
		return fmt.Sprintf("  hearth spark properties --out spark.conf\n"+
			"  %s --properties-file spark.conf APP\n%s\nPython then needs:\n\n"+
			"  export GRPC_DEFAULT_SSL_ROOTS_FILE_PATH=$HEARTH_TLS_DIR/ca.pem\n"+
			"  export SPARK_CONNECT_AUTHENTICATE_TOKEN=$(cat $HEARTH_TOKEN_FILE)\n", submit, connect)
	}
	return fmt.Sprintf("  %s --master spark://%s APP\n%s", submit, strings.Join(addrs, ","), connect)
}

// demoTable prints the processes of a running demo cluster and how to connect to it.
func demoTable(w io.Writer, c *demo.Cluster, dir, sparkHint string) error {
	_, _ = fmt.Fprintln(w)
	t := cmdutil.NewTable(w, "PROCESS", "ID", "PID", "GRPC", "HTTP")
	for _, m := range c.Masters {
		role := "standby"
		if m.Leader {
			role = "leader"
		}
		t.Row(role, m.ID, m.PID, m.GRPC, m.HTTP)
	}
	for _, x := range c.Workers {
		t.Row("worker", x.ID, x.PID, x.GRPC, x.HTTP)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	var exports strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c.Env)) {
		fmt.Fprintf(&exports, "  export %s=%s\n", name, c.Env[name])
	}
	_, err := fmt.Fprintf(w, "\nThe cluster is running. To use it:\n\n"+
		"%s"+
		"  hearth status\n"+
		"  hearth run 'echo {} in $PWD' ::: a b c\n%s\n"+
		"To stop it:\n\n  hearth demo --stop --dir %s\n", exports.String(), sparkHint, dir)
	return err
}

func demoError(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return &cmdutil.ExitError{Code: cmdutil.ExitKilled, Err: err}
	case errors.Is(err, demo.ErrUsage):
		return &cmdutil.ExitError{Code: cmdutil.ExitUsage, Err: err}
	}
	// Any other failure exits with 1, including timeouts and a missing leader.
	return &cmdutil.ExitError{Code: cmdutil.ExitFailed, Err: err}
}

// newDemoCount returns the hidden command that demo tasks run.
func newDemoCount(s cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:    "count FILE...",
		Short:  "Count lines, words and bytes of files",
		Hidden: true,
		Args:   cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			return demo.CountFiles(s.Out, args)
		},
	}
}
