package daemon

import (
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// NewSupervisor returns the hidden command that a worker starts.
func NewSupervisor(s cmdutil.Streams) *cobra.Command {
	var stateDir, workerID string
	cmd := &cobra.Command{
		Use:    "supervisor --state-dir DIR --worker-id ID",
		Short:  "Supervise a worker's processes (internal)",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case !filepath.IsAbs(stateDir):
				return cmdutil.Usagef("--state-dir %q: must be an absolute path", stateDir)
			case workerID == "":
				return cmdutil.Usagef("--worker-id: must be set")
			}
			setGCPercent(s.Env, workerGCPercent)
			log := newLogger("hearth.supervisor", config.DefaultWorker().Log, s.Err)
			conf := supervisor.Config{StateDir: stateDir, WorkerID: workerID, Logger: log}
			return supervisor.Main(cmd.Context(), conf)
		},
	}
	cmd.Flags().StringVar(&stateDir, "state-dir", "", "directory for the socket, lock and exit files")
	cmd.Flags().StringVar(&workerID, "worker-id", "", "ID of the owning worker")
	return cmd
}
