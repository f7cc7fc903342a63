package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/install"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/admin"
)

// This file has what the commands that control the local worker share. Each command has a file of its own.

const workerPoll = 50 * time.Millisecond

// workerFlags locate the local worker using the same configuration as the daemon.
type workerFlags struct{ file string }

// bind registers --config, --data-dir and the named connection flags of the worker.
func (f *workerFlags) bind(cmd *cobra.Command, connection ...string) {
	all := pflag.NewFlagSet("worker", pflag.ContinueOnError)
	config.BindWorkerFlags(all)
	for _, name := range append([]string{"data-dir"}, connection...) {
		cmd.Flags().AddFlag(all.Lookup(name))
	}
	cmd.Flags().StringVar(&f.file, "config", "", "HCL configuration file of the worker (default: the installed one)")
	cmdutil.GroupFlags(cmd, cmdutil.ConnectionFlags, connection...)
}

func (f *workerFlags) load(cmd *cobra.Command, s cmdutil.Streams) (config.WorkerConfig, error) {
	return f.loadOr(install.WorkerConfig(s.Env), s.Env, cmd.Flags())
}

// loadOr reads the installed file if the user has named no worker and the default data directory does not exist.
func (f *workerFlags) loadOr(installed string, env []string, flags *pflag.FlagSet) (config.WorkerConfig, error) {
	c, _, err := config.LoadWorker(f.file, env, flags)
	defaultDir, _ := filepath.Abs(config.DefaultWorker().DataDir) // LoadWorker reports this error
	if err != nil || f.file != "" || c.DataDir != defaultDir {
		return c, err
	}
	if _, missing := os.Stat(defaultDir); missing != nil {
		c, _, err = config.LoadWorker(installed, env, flags)
	}
	return c, err
}

func (f *workerFlags) control(cmd *cobra.Command, s cmdutil.Streams) (admin.Client, error) {
	c, err := f.load(cmd, s)
	return admin.NewClient(c.DataDir), err
}

// handoverFlags are the flags of commands that leave executors running.
type handoverFlags struct {
	window time.Duration
	force  bool
}

func (f *handoverFlags) bind(fs *pflag.FlagSet) {
	cmdutil.DurationVar(fs, &f.window, "window", admin.DefaultRestartWindow,
		fmt.Sprintf("how long executors are kept without a worker, %s to %s",
			model.FormatDuration(admin.MinRestartWindow), model.FormatDuration(admin.MaxRestartWindow)))
	fs.BoolVar(&f.force, "force", false, "proceed even if there is no leader")
}

func (f *handoverFlags) check() error {
	if f.window < admin.MinRestartWindow || f.window > admin.MaxRestartWindow {
		return cmdutil.Usagef("--window %s: must be %s to %s", model.FormatDuration(f.window),
			model.FormatDuration(admin.MinRestartWindow), model.FormatDuration(admin.MaxRestartWindow))
	}
	return nil
}

func (f *handoverFlags) handover() admin.Handover {
	return admin.Handover{Window: f.window, Force: f.force}
}

// pollWorker calls done until it returns true or the timeout expires.
func pollWorker(ctx context.Context, atMost time.Duration, done func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, atMost)
	defer cancel()
	return pollUntil(ctx, done)
}

// pollUntil calls done until it returns true or ctx ends.
func pollUntil(ctx context.Context, done func(context.Context) (bool, error)) error {
	tick := time.NewTicker(workerPoll)
	defer tick.Stop()
	var last error
	for {
		ok, err := done(ctx)
		if ok && err == nil {
			return nil
		}
		if err != nil && ctx.Err() == nil {
			last = err // the worker may still be starting
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return errors.Join(ctx.Err(), last)
		}
	}
}

func liveExecutors(v admin.Status) []admin.StatusExecutor {
	var out []admin.StatusExecutor
	for _, e := range v.Executors {
		if !model.ExecutorState.Terminal(e.State) {
			out = append(out, e)
		}
	}
	return out
}
