package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/install"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/supervisor"
)

const workerPoll = 50 * time.Millisecond

// stopWait is how long to wait for a worker beyond its own shutdown deadline.
const stopWait = 10 * time.Second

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

func newWorkerStatus(s cmdutil.Streams) *cobra.Command {
	var flags workerFlags
	var out cmdutil.Output
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the status of the local worker",
		Long: `Show the local worker's ID, leader, resources and executors. Exits with 3 if the
worker has no leader session.`,
		Example: "  hearth worker status --data-dir /var/lib/hearth -o json",
		Args:    cobra.NoArgs,
	}
	flags.bind(cmd)
	out.BindWide(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		control, err := flags.control(cmd, s)
		if err != nil {
			return err
		}
		v, err := control.Status(cmd.Context())
		if err != nil {
			return err
		}
		if err := out.Print(s.Out, v, func(w io.Writer) error { return workerStatusTable(w, v) }); err != nil {
			return err
		}
		return checkSession(s.Err, v)
	}
	return cmd
}

// checkSession prints a warning and returns ExitNoLeader if the worker has no leader session.
func checkSession(w io.Writer, v admin.Status) error {
	switch {
	case v.Leader != "":
		return nil
	case v.ForeignCluster != "":
		_, _ = fmt.Fprintf(w,
			"hearth: the masters belong to cluster %s, but this worker belongs to cluster %s; "+
				"see hearth worker rejoin --help\n", v.ForeignCluster, v.Cluster)
	default:
		_, _ = fmt.Fprintln(w, "hearth: no session with a leader")
	}
	return cmdutil.Exit(cmdutil.ExitNoLeader)
}

func workerStatusTable(w io.Writer, v admin.Status) error {
	state := "running"
	switch {
	case v.Stopping:
		state = "stopping"
	case v.Restarting:
		state = "restarting"
	}
	_, _ = fmt.Fprintf(w, "%s  %s\nprocess     %d, incarnation %d\n", v.Worker, state, v.Process.PID, v.Incarnation)
	cluster := cmdutil.OrDash(v.Cluster)
	if cmdutil.IsWide(w) {
		cluster += fmt.Sprintf(", epoch %d, term %d", v.Epoch, v.Term)
	}
	_, _ = fmt.Fprintf(w, "cluster     %s\nleader      %s\n", cluster, cmdutil.OrDash(v.Leader))
	_, _ = fmt.Fprintf(w, "offer       %d cores, %s of memory\n", v.Offer.Cores, cmdutil.Size(v.Offer.MemoryMiB))
	cores, memory, disk := usedTexts(v.HostUsed)
	_, _ = fmt.Fprintf(w, "host used   %s cores, %s of memory, %s of scratch disk\n", cores, memory, disk)
	if v.StatsFault != "" {
		cmdutil.Paragraph(w, "warning     ", v.StatsFault)
	}
	_, _ = fmt.Fprintf(w, "addresses   gRPC %s, Serf %s, HTTP %s\n",
		v.Offer.GRPCAddr, v.Offer.SerfAddr, v.Offer.HTTPAddr)
	if v.Recovered != (admin.Recovered{}) {
		_, _ = fmt.Fprintf(w, "last start  %s\n", formatAdoption(v.Recovered))
	}
	if len(v.Executors) == 0 {
		_, err := fmt.Fprintln(w, "executors   none")
		return err
	}
	_, _ = fmt.Fprintln(w)
	t := cmdutil.NewTable(w, "EXECUTOR", "STATE", "PID", "CPU USED", "MEM USED", "SCRATCH")
	for _, e := range v.Executors {
		cores, memory, disk := usedTexts(e.Used)
		if e.Cores > 0 { // it has not exited
			cores, memory = fmt.Sprintf("%s of %d", cores, e.Cores), memory+" of "+cmdutil.Size(e.MemoryMiB)
		}
		t.Row(e.ID, e.State, e.PID, cores, memory, disk)
	}
	return t.Flush()
}

// usedTexts formats each value of u, or returns "-" for one that is not measured.
func usedTexts(u api.UsedView) (cores, memory, disk string) {
	return cmdutil.OrDash(cmdutil.UsedCores(u.Cores)),
		cmdutil.OrDash(cmdutil.UsedSize(u.MemoryMiB)), cmdutil.OrDash(cmdutil.UsedSize(u.DiskMiB))
}

func formatAdoption(h admin.Recovered) string {
	return fmt.Sprintf("%s adopted, %d already exited", model.Plural(h.Adopted, "executor"), h.Ended)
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

func newWorkerRestart(s cmdutil.Streams) *cobra.Command {
	var flags workerFlags
	var handover handoverFlags
	var out cmdutil.Output
	cmd := &cobra.Command{
		Use:   "restart",
		Short: "Restart the local worker without stopping executors",
		Long: `Re-execute the local worker to load a new binary or configuration. The worker
and its executors keep their PIDs. The command returns when the worker has
reconnected to the leader.

The worker is RESTARTING for up to --window. If it does not return in time, its
executors are killed and replaced. Executors with the singleton disconnect
policy are killed after half the window.

The restart is rejected if the new binary does not start, the configuration is
invalid, or the worker has executors and no leader. --force skips the leader
check, but a newly elected leader may then declare the worker dead and replace
its executors. To change worker.work_dir, drain the worker first.`,
		Example: "  install -m 755 hearth-1.1 /usr/bin/hearth && hearth worker restart --data-dir /var/lib/hearth",
		Args:    cobra.NoArgs,
	}
	flags.bind(cmd)
	handover.bind(cmd.Flags())
	out.Bind(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := handover.check(); err != nil {
			return err
		}
		control, err := flags.control(cmd, s)
		if err != nil {
			return err
		}
		before, err := control.Restart(cmd.Context(), handover.handover())
		if err != nil {
			return err
		}
		v, err := awaitSuccessor(cmd.Context(), control, before, handover.window)
		if err != nil {
			return err
		}
		return out.Print(s.Out, v, func(w io.Writer) error {
			_, err := fmt.Fprintf(w, "%s restarted: incarnation %d, %s\n",
				v.Worker, v.Incarnation, formatAdoption(v.Recovered))
			return err
		})
	}
	return cmd
}

// awaitSuccessor waits for a new incarnation of the worker. If the old one had a leader session, it
// also waits for the new session.
func awaitSuccessor(
	ctx context.Context, control admin.Client, before admin.Status, window time.Duration,
) (admin.Status, error) {
	var last admin.Status
	err := pollWorker(ctx, window, func(ctx context.Context) (bool, error) {
		v, err := control.Status(ctx)
		if errors.Is(err, admin.ErrNotRunning) {
			return false, nil
		}
		last = v
		restarted := v.Incarnation > before.Incarnation
		awaitsLeader := before.Leader != "" && v.Leader == ""
		return restarted && !awaitsLeader, err
	})
	switch {
	case err == nil:
		return last, nil
	case last.Incarnation > before.Incarnation:
		return last, fmt.Errorf("worker restarted (%s) but has no leader session yet: %w",
			formatAdoption(last.Recovered), err)
	}
	return last, fmt.Errorf("worker did not come back (check its log); "+
		"its executors are killed unless it starts within %s of the restart: %w", model.FormatDuration(window), err)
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

func newWorkerStop(s cmdutil.Streams) *cobra.Command {
	var flags workerFlags
	var handover handoverFlags
	var keep bool
	cmd := &cobra.Command{
		Use:   "stop",
		Short: "Stop the local worker",
		Long: `Stop the local worker and wait for it to exit. As on SIGTERM, it stops its
executors and leaves the cluster.

With --keep-executors, they keep running and the next worker process adopts them.
If none starts within --window, they are killed and replaced.`,
		Example: "  hearth worker stop --data-dir /var/lib/hearth --keep-executors --window 5m",
		Args:    cobra.NoArgs,
	}
	flags.bind(cmd)
	handover.bind(cmd.Flags())
	cmd.Flags().BoolVar(&keep, "keep-executors", false, "leave executors running for the next worker process to adopt")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		hasHandoverFlags := cmd.Flags().Changed("window") || handover.force
		if hasHandoverFlags && !keep {
			return cmdutil.Usagef("worker stop: --window and --force require --keep-executors")
		}
		if err := handover.check(); err != nil {
			return err
		}
		control, err := flags.control(cmd, s)
		if err != nil {
			return err
		}
		stop := control.Stop
		if keep {
			stop = func(ctx context.Context) (admin.Status, error) {
				return control.StopKeepingExecutors(ctx, handover.handover())
			}
		}
		v, err := stop(cmd.Context())
		if err != nil {
			return err
		}
		err = pollWorker(cmd.Context(), workerd.MaxStopTime+stopWait, func(context.Context) (bool, error) {
			running, err := supervisor.IsRunning(v.Process)
			return !running, err
		})
		if err != nil {
			return fmt.Errorf("worker process %d is still running: %w", v.Process.PID, err)
		}
		what := "terminated "
		if keep {
			what = "start it within " + model.FormatDuration(handover.window) + " to adopt "
		}
		what += model.Plural(len(liveExecutors(v)), "executor")
		_, err = fmt.Fprintf(s.Out, "%s stopped: %s\n", v.Worker, what)
		return err
	}
	return cmd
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

// DrainSelf makes the local worker ask the leader to drain it, and prints the result. cmd must have --config and the
// worker's --data-dir. With wait, it blocks until the worker is empty and its logs are archived, or until ctx ends.
func DrainSelf(
	ctx context.Context, cmd *cobra.Command, s cmdutil.Streams, out cmdutil.Output, terms model.DrainTerms, wait bool,
) error {
	flags := workerFlags{file: cmd.Flag("config").Value.String()}
	control, err := flags.control(cmd, s)
	if err != nil {
		return err
	}
	v, err := control.Decommission(ctx, terms)
	if err != nil {
		return err
	}
	result := "is draining and runs " + model.Plural(len(liveExecutors(v)), "executor")
	if wait {
		v, err = awaitEmpty(ctx, control, v)
		if err != nil {
			return err
		}
		result = "is drained"
	}
	return out.Print(s.Out, v, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, v.Worker, result)
		return err
	})
}

// awaitEmpty waits until the worker, whose latest status is v, has no executors and no logs left to archive. It fails
// if the worker's process exits. A restart keeps the process.
func awaitEmpty(ctx context.Context, control admin.Client, v admin.Status) (admin.Status, error) {
	exited := false
	err := pollUntil(ctx, func(ctx context.Context) (bool, error) {
		now, err := control.Status(ctx)
		if err == nil {
			v = now
			return len(liveExecutors(v)) == 0 && !v.Archiving, nil
		}
		if running, checkErr := supervisor.IsRunning(v.Process); checkErr == nil && !running {
			exited = true
			return true, nil
		}
		return false, err
	})
	left := len(liveExecutors(v))
	switch {
	case exited:
		return v, fmt.Errorf("%s stopped before its drain was complete", v.Worker)
	case err == nil:
		return v, nil
	case left == 0 && v.Archiving:
		return v, fmt.Errorf("%s has not archived its logs yet (see the alarms in hearth status): %w", v.Worker, err)
	}
	return v, fmt.Errorf("%s is draining and still runs %s: %w", v.Worker, model.Plural(left, "executor"), err)
}
