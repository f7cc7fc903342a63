package operator

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

func newUpgrade(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use: "upgrade", Short: "Complete a rolling upgrade", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(cmdutil.ClientCommand(s, &cobra.Command{
		Use:   "finalize",
		Short: "Enable the new version's features and rule out a rollback",
		Long: `Raise the cluster's feature level to the highest that the leader supports. All
masters must be running and must support it. Afterwards a master refuses to
start with a version that does not support the level. This cannot be undone.`,
		Args: cobra.NoArgs,
	}, func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		level, err := c.FinalizeUpgrade(ctx)
		if err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("the cluster is at feature level %d", level)
	}))
	return cmd
}
