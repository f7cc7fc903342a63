package operator

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cluster"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/user"
	"github.com/hearthd/hearth/model"
)

// RaftView is the output of `hearth operator raft list -o json`.
type RaftView struct {
	Version int              `json:"version"`
	Masters []api.MasterView `json:"masters"`
}

// NewOperator returns the `hearth operator` command.
func NewOperator(s cmdutil.Streams) *cobra.Command {
	help := func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd := &cobra.Command{
		Use:   "operator",
		Short: "Manage backups, tokens, certificates, the audit log, upgrades and Raft",
		Args:  cobra.NoArgs,
		RunE:  help,
	}
	raft := &cobra.Command{Use: "raft", Short: "List, remove or fail over masters", Args: cobra.NoArgs, RunE: help}
	gossip := &cobra.Command{
		Use:   "gossip",
		Short: "Inspect gossip members and manage encryption keys",
		Args:  cobra.NoArgs,
		RunE:  help,
	}
	raft.AddCommand(newRaftList(s), newRaftTransfer(s), newRaftLeave(s))
	gossip.AddCommand(newGossipMembers(s), newGossipKeys(s))
	snapshot := &cobra.Command{
		Use:   "snapshot",
		Short: "Back up and restore the cluster's state",
		Args:  cobra.NoArgs,
		RunE:  help,
	}
	snapshot.AddCommand(newSnapshotSave(s), newSnapshotInspect(s), newSnapshotRestore(s))
	cmd.AddCommand(raft, gossip, snapshot, newSimulate(s), newSecretKeys(s), newUpgrade(s),
		newCA(s), user.NewToken(s), newAudit(s))
	return cmd
}

func newRaftList(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(s, &cobra.Command{
		Use: "list", Short: "List the masters", Args: cobra.NoArgs,
	}, func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		masters, err := c.RaftServers(ctx)
		if err != nil {
			return nil, nil, err
		}
		v := RaftView{Version: api.ViewVersion, Masters: masters}
		return v, func(w io.Writer) error { return cluster.MastersTable(w, v.Masters) }, nil
	})
}

func newRaftTransfer(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ClientCommand(s, &cobra.Command{
		Use:   "transfer [MASTER]",
		Short: "Transfer leadership to the given or most up-to-date master",
		Long: `Transfer leadership to MASTER, an ID or a name, or else to the most up-to-date
master.`,
		Args: cobra.MaximumNArgs(1),
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		var to model.MasterID
		if len(args) == 1 {
			var err error
			to, err = resolveMaster(ctx, c, args[0])
			if err != nil {
				return nil, nil, err
			}
		}
		if err := c.TransferLeadership(ctx, to); err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("leadership transferred")
	})
}

func newRaftLeave(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ClientCommand(s, &cobra.Command{
		Use:   "leave MASTER",
		Short: "Permanently remove a master",
		Long: `Remove a master from the Raft configuration. It cannot rejoin with the same ID.
To reuse the machine, restart the master with an empty data directory.
MASTER is an ID or a name.

The leader first copies the master's files, and refuses if the others would have
no quorum. Until you stop it, the master sends its clients to the others. To
retire a host that was installed from a bundle, use "hearth cluster remove".`,
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		id, err := resolveMaster(ctx, c, args[0])
		if err != nil {
			return nil, nil, err
		}
		if err := c.RemoveMaster(ctx, id); err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("removed master %s from the cluster", id)
	})
}

// resolveMaster returns the ID of the Raft member with this ID or name, ignoring the name's case.
// Anything else is left for the leader to judge. The client resolves the name once, so that a retried
// removal cannot hit a replacement with the same name.
func resolveMaster(ctx context.Context, c *cmdutil.Session, arg string) (model.MasterID, error) {
	masters, err := c.RaftServers(ctx)
	if err != nil {
		return "", err
	}
	var named []model.MasterID
	for _, m := range masters {
		if string(m.ID) == arg {
			return m.ID, nil
		}
		if m.Name != "" && strings.EqualFold(m.Name, arg) {
			named = append(named, m.ID)
		}
	}
	switch len(named) {
	case 0:
		return model.MasterID(arg), nil
	case 1:
		return named[0], nil
	}
	return "", cmdutil.Usagef(
		"%d masters are named %q, including %s and %s: use an ID, or give them different names with --name",
		len(named), arg, named[0], named[1])
}
