package daemon

import (
	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/executor"
)

// NewExecutor returns the hidden command that a supervisor starts. Executors run user code, so they
// do not get cluster certificates.
func NewExecutor(s cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:    "executor",
		Short:  "Run tasks for a driver (internal)",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			conf, err := executor.ConfigFromEnv(s.Env)
			if err != nil {
				return &cmdutil.ExitError{Code: cmdutil.ExitFailed, Err: err}
			}
			conf.Logger = newLogger("hearth.executor", config.DefaultWorker().Log, s.Err)
			if err := executor.Run(cmd.Context(), conf); err != nil {
				return &cmdutil.ExitError{Code: cmdutil.ExitFailed, Err: err}
			}
			return nil
		},
	}
}
