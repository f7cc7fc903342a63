package operator

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/security/secretkeys"
)

func newSecretKeys(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use: "secrets", Short: "Manage the key that encrypts users' secrets", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	keygen := &cobra.Command{
		Use:   "keygen FILE",
		Short: "Create a key file, or add a new key to one",
		Long: `Write a new key as the first line of FILE, which keeps its other keys. Copy the
file to all masters as secrets.key_file. They read changes without a restart.
Keep another copy apart from your backups, whose secrets are lost without it.`,
		Example: "  hearth operator secrets keygen secrets.key",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			id, err := secretkeys.AddKey(args[0])
			if err == nil {
				_, err = fmt.Fprintf(s.Out, "added key %s to %s\n", id, args[0])
			}
			return err
		},
	}
	rekey := cmdutil.ClientCommand(s, &cobra.Command{
		Use:   "rekey KEY_ID",
		Short: "Encrypt all secrets under the newest key",
		Long: `Encrypt all secrets under the first key in the leader's secrets.key_file. Copy
the file to all masters first. Afterwards, only older backups need the other keys.
The command fails unless that key is KEY_ID, which keygen has printed.`,
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		id, err := c.RekeySecrets(ctx)
		if err != nil {
			return nil, nil, err
		}
		if id != args[0] {
			return nil, nil, fmt.Errorf("the secrets are under key %s, which is the leader's first; "+
				"install the new key file on all masters, and repeat", id)
		}
		return cmdutil.Done("all secrets are encrypted under key %s", id)
	})
	cmd.AddCommand(keygen, rekey)
	return cmd
}
