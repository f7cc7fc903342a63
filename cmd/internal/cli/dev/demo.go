package dev

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/demo"
)

// NewDemo returns the `hearth demo` command.
func NewDemo(s cmdutil.Streams) *cobra.Command {
	conf := demo.Config{Env: s.Env, Out: s.Out}
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Try Hearth on a local cluster, and watch it survive a failure",
		Long: `Start a local cluster and run a word count. A quarter of the way through, the demo
kills the leader and a worker with SIGKILL. It then verifies the result and stops
the cluster. It prints a timeline and exits with 1 on failure.

For a local cluster that runs your own jobs, use "hearth dev".`,
		Example: "  hearth demo\n  hearth demo --input /usr/share/doc",
		Args:    cobra.NoArgs,
		PreRunE: locateSelf(&conf),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return demoError(cmd.Context(), demo.Run(cmd.Context(), conf))
		},
	}
	cmd.Flags().StringVar(&conf.Dir, "dir", "",
		"directory for data and logs; must be empty or from an earlier demo (default: a temporary directory)")
	cmd.Flags().StringVar(&conf.Input, "input", "",
		"directory of files to count (default: the source of the Go distribution, or else generated text)")
	cmd.AddCommand(newDemoCount(s), newDemoStart(s), newDemoStop())
	return cmd
}

// locateSelf returns a hook that sets conf.Exe.
func locateSelf(conf *demo.Config) func(*cobra.Command, []string) error {
	return func(*cobra.Command, []string) (err error) {
		conf.Exe, err = os.Executable()
		if err != nil {
			return fmt.Errorf("locate hearth executable: %w", err)
		}
		return nil
	}
}

// newDemoStart returns the hidden command with which Hearth's tests and scripts start a cluster.
func newDemoStart(s cmdutil.Streams) *cobra.Command {
	conf := demo.Config{Env: s.Env}
	cmd := &cobra.Command{
		Use:     "start DIR",
		Short:   "Start a test cluster in the background, and print it as JSON (internal)",
		Hidden:  true,
		Args:    cobra.ExactArgs(1),
		PreRunE: locateSelf(&conf),
		RunE: func(cmd *cobra.Command, args []string) error {
			conf.Dir = args[0]
			running, err := demo.Start(cmd.Context(), conf)
			if err != nil {
				return demoError(cmd.Context(), err)
			}
			return cmdutil.PrintJSON(s.Out, running)
		},
	}
	fs := cmd.Flags()
	fs.IntVar(&conf.Masters, "master-count", demo.DefaultMasters, "number of masters")
	fs.IntVar(&conf.Workers, "worker-count", demo.DefaultWorkers, "number of workers")
	fs.IntVar(&conf.WorkerCores, "worker-cores", demo.DefaultWorkerCores, "cores per worker")
	fs.StringVar(&conf.WorkerMemory, "worker-memory", demo.DefaultWorkerMemory, "memory per worker")
	fs.StringArrayVar(&conf.SparkHomes, "spark-home", nil, "Spark installation for the workers (repeatable)")
	fs.BoolVar(&conf.Secure, "secure", false, "enable mutual TLS, gossip encryption and access tokens")
	return cmd
}

func newDemoStop() *cobra.Command {
	return &cobra.Command{
		Use:    "stop DIR",
		Short:  "Stop the processes of a demo or a test cluster (internal)",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return demoError(cmd.Context(), demo.Stop(cmd.Context(), args[0]))
		},
	}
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
