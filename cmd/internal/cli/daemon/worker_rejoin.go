package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/state"
)

// clusterIDTimeout limits the request for the masters' cluster ID.
const clusterIDTimeout = 5 * time.Second

func newWorkerRejoin(s cmdutil.Streams) *cobra.Command {
	var flags workerFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "rejoin",
		Short: "Move the local worker to a new cluster",
		Long: `Clear the local worker's cluster ID so that it can join the cluster of its
current masters. The new leader kills all executors that it does not know.

A worker ignores masters with a different cluster ID, because they may have lost
their data or the addresses may be wrong. Use this command only if the old
cluster is permanently gone. It prompts for confirmation and also works on a
stopped worker.`,
		Example: "  hearth worker rejoin --data-dir /var/lib/hearth",
		Args:    cobra.NoArgs,
	}
	flags.bind(cmd, "masters", "tls-dir")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		conf, err := flags.load(cmd, s)
		if err != nil {
			return err
		}
		agree := func(own, theirs string, running int) error { return confirmRejoin(s, yes, own, theirs, running) }
		id, err := rejoinRunning(cmd.Context(), admin.NewClient(conf.DataDir), agree)
		if errors.Is(err, admin.ErrNotRunning) {
			id, err = rejoinStopped(cmd.Context(), conf, agree)
		}
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(s.Out, "left cluster %s\n", id)
		return err
	}
	return cmd
}

// rejoinRunning resets a running worker through its control socket.
func rejoinRunning(
	ctx context.Context, control admin.Client, agree func(own, theirs string, running int) error,
) (string, error) {
	v, err := control.Status(ctx)
	switch {
	case err != nil:
		return "", err
	case v.Cluster == "":
		return "", fmt.Errorf("%w: worker belongs to no cluster and will join one automatically", model.ErrRejected)
	case v.Leader != "":
		return "", fmt.Errorf("%w: worker is connected to its cluster %s: there is nothing to rejoin",
			model.ErrRejected, v.Cluster)
	case v.ForeignCluster == "":
		return "", fmt.Errorf("%w: worker of cluster %s has not been rejected by another cluster; "+
			"it is waiting for its masters", model.ErrRejected, v.Cluster)
	}
	if err := agree(v.Cluster, v.ForeignCluster, len(liveExecutors(v))); err != nil {
		return "", err
	}
	_, err = control.Rejoin(ctx, v.Cluster)
	return v.Cluster, err
}

// rejoinStopped resets the cluster ID in the data directory of a stopped worker.
func rejoinStopped(
	ctx context.Context, conf config.WorkerConfig, agree func(own, theirs string, running int) error,
) (id string, err error) {
	st, err := state.OpenStopped(conf.DataDir)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, st.Close()) }()
	own := st.Cluster()
	if own.IsZero() {
		return "", fmt.Errorf("%w: worker belongs to no cluster and will join one automatically", model.ErrRejected)
	}
	theirs, err := clusterOf(ctx, conf, st.Masters)
	if err != nil {
		theirs = "unknown (" + err.Error() + ")"
	}
	if theirs == own.ID {
		return "", fmt.Errorf("%w: masters and worker both belong to cluster %s: there is nothing to rejoin",
			model.ErrRejected, own.ID)
	}
	if err := agree(own.ID, theirs, 0); err != nil {
		return "", err
	}
	return own.ID, st.Forget()
}

// clusterOf returns the cluster ID reported by the configured or cached masters.
func clusterOf(ctx context.Context, conf config.WorkerConfig, remembered []string) (string, error) {
	masters := append(slices.Clone(conf.Worker.Masters), remembered...)
	source, err := tlsSource(conf.TLS)
	if err != nil {
		return "", err
	}
	c, err := client.New(client.Config{Masters: masters, TLS: source.Client(), Principal: client.UserName()})
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(ctx, clusterIDTimeout)
	defer cancel()
	v, err := c.Status(ctx)
	if err != nil {
		return "", err
	}
	return v.Cluster, nil
}

// confirmRejoin prints both cluster IDs and prompts for confirmation.
func confirmRejoin(s cmdutil.Streams, yes bool, own, theirs string, running int) error {
	_, _ = fmt.Fprintf(s.Err, "worker's cluster: %s\nmasters' cluster: %s\n", own, theirs)
	if running > 0 {
		_, _ = fmt.Fprintf(s.Err, "%s still running; the new leader kills executors it does not know\n",
			model.Plural(running, "executor"))
	}
	return cmdutil.Confirm(s, yes, "worker rejoin", "Leave cluster "+own+"?")
}
