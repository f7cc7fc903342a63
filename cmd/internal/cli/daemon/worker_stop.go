package daemon

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// stopWait is how long to wait for a worker beyond its own shutdown deadline.
const stopWait = 10 * time.Second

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
