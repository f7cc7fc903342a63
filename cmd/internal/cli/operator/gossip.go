package operator

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/gossip/keyfile"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
)

const maxKeyInput = 4 << 10

// GossipKeysView is the output of `hearth operator gossip keys -o json`.
type GossipKeysView struct {
	Version int `json:"version"`
	api.GossipKeysView
}

func newGossipKeys(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Manage gossip encryption keys",
		Long: `List and rotate gossip encryption keys on a running cluster. Keys are identified
by a prefix of their SHA-256 hash.

To rotate, generate a key, install it, use it, and remove the old one. A step
that would disconnect a member is rejected unless --force is set. Update the key
file of new members and of members that were down.`,
		Example: "  hearth operator gossip keys generate > new.key && chmod 600 new.key\n" +
			"  hearth operator gossip keys install new.key\n" +
			"  hearth operator gossip keys use 5d41402abc4b\n" +
			"  hearth operator gossip keys remove 98f13708210f",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newGossipKeysList(s), newGossipKeysGenerate(s), newGossipKeysInstall(s),
		newGossipKeysChange(s, api.GossipKeyUse, "Make an installed key the primary encryption key"),
		newGossipKeysChange(s, api.GossipKeyRemove, "Remove a key from all members"))
	return cmd
}

func newGossipKeysGenerate(s cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use: "generate", Short: "Generate and print a new key", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			key, err := ca.NewGossipKey()
			if err != nil {
				return err
			}
			return cmdutil.PrintLine(s, "%s", key)
		},
	}
}

func newGossipKeysList(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(s, &cobra.Command{
		Use: "list", Short: "List installed keys", Args: cobra.NoArgs,
	}, func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		v, err := c.GossipKeys(ctx)
		return gossipKeysResult(v, err)
	})
}

func newGossipKeysInstall(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ClientCommand(s, &cobra.Command{
		Use: "install FILE", Short: "Install a key on all members (- reads stdin)", Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		key, err := readKeyInput(s, args[0])
		if err != nil {
			return nil, nil, err
		}
		v, err := c.ChangeGossipKeys(ctx, api.GossipKeyChange{Action: api.GossipKeyInstall, Key: key})
		return gossipKeysResult(v, err)
	})
}

func newGossipKeysChange(s cmdutil.Streams, action api.GossipKeyAction, short string) *cobra.Command {
	var force bool
	cmd := cmdutil.ClientCommand(s, &cobra.Command{
		Use: string(action) + " ID", Short: short, Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		v, err := c.ChangeGossipKeys(ctx, api.GossipKeyChange{Action: action, ID: args[0], Force: force})
		return gossipKeysResult(v, err)
	})
	cmd.Flags().BoolVar(&force, "force", false, "proceed even if a member lacks the key or is unreachable")
	return cmd
}

// readKeyInput reads a key from a file or stdin, which keeps it out of the process list.
func readKeyInput(s cmdutil.Streams, path string) (model.Secret, error) {
	in := s.In
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return "", fmt.Errorf("read gossip key: %w", err)
		}
		defer f.Close()
		in = f
	}
	text, err := usertext.Read(in, maxKeyInput, usertext.HashComment)
	if err != nil {
		return "", cmdutil.Usagef("%s: %v", path, err)
	}
	keys, err := keyfile.Parse([]byte(text))
	wrongCount := err == nil && len(keys) != 1
	switch {
	case wrongCount:
		return "", cmdutil.Usagef("%s: must contain exactly one gossip key", path)
	case err != nil:
		return "", cmdutil.Usagef("%s: %v", path, err)
	}
	return model.Secret(strings.TrimSpace(text)), nil
}

func gossipKeysResult(got api.GossipKeysView, err error) (any, func(io.Writer) error, error) {
	if err != nil {
		return nil, nil, err
	}
	return GossipKeysView{Version: api.ViewVersion, GossipKeysView: got}, func(w io.Writer) error {
		t := cmdutil.NewTable(w, "KEY", "INSTALLED", "PRIMARY")
		for _, k := range got.Keys {
			t.Row(k.ID, fmt.Sprintf("%d of %d", k.Holders, got.Members), k.Primary)
		}
		if err := t.Flush(); err != nil {
			return err
		}
		var notes []string
		if got.Responded < got.Members {
			silent := got.Members - got.Responded
			notes = append(notes, fmt.Sprintf("%d of %d members did not respond; try again", silent, got.Members))
		}
		notes = append(notes, got.Problems...)
		for _, id := range got.Absent {
			notes = append(notes, id+" has failed and was not updated; "+
				"add the primary key to its key file before restarting it")
		}
		for _, n := range notes {
			cmdutil.Paragraph(w, "", n)
		}
		return nil
	}, nil
}

// GossipView is the output of `hearth operator gossip members -o json`.
type GossipView struct {
	Version int                    `json:"version"`
	Members []api.GossipMemberView `json:"members"`
}

func newGossipMembers(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(s, &cobra.Command{
		Use: "members", Short: "List gossip members as seen by one master", Args: cobra.NoArgs,
	}, func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		members, err := c.GossipMembers(ctx)
		if err != nil {
			return nil, nil, err
		}
		v := GossipView{Version: api.ViewVersion, Members: members}
		return v, func(w io.Writer) error {
			t := cmdutil.NewTable(w, "MEMBER", "ROLE", "STATUS", "SERF", "GRPC").WideOnly("GRPC").Shorten("SERF")
			for _, m := range v.Members {
				t.Row(m.ID, m.Role, m.Status, m.SerfAddr, m.GRPCAddr)
			}
			return t.Flush()
		}, nil
	})
}
