package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/admin"
)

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
