package client

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// Status returns an overview of the cluster.
func (c *Client) Status(ctx context.Context) (api.ClusterView, error) {
	return read(ctx, c, "cluster status", func(ctx context.Context, m rpc.MasterClient) (api.ClusterView, error) {
		return m.Status(ctx)
	})
}

// Staleness returns the leader and the responding master's replication lag.
func (c *Client) Staleness(ctx context.Context) (api.Staleness, error) {
	return read(ctx, c, "query master state", func(ctx context.Context, m rpc.MasterClient) (api.Staleness, error) {
		return m.Staleness(ctx)
	})
}

// Workers lists workers.
func (c *Client) Workers(ctx context.Context) (api.WorkersResponse, error) {
	return read(ctx, c, "list workers", func(ctx context.Context, m rpc.MasterClient) (api.WorkersResponse, error) {
		return m.Workers(ctx)
	})
}

// DrainWorkers takes workers out of service. It replaces the options of an existing drain.
func (c *Client) DrainWorkers(ctx context.Context, req api.DrainRequest) (api.DrainResponse, error) {
	return write(ctx, c, "drain workers", c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (api.DrainResponse, error) {
			return m.DrainWorkers(ctx, info, req)
		})
}

// UndrainWorkers returns workers to service.
func (c *Client) UndrainWorkers(ctx context.Context, workers api.WorkerChoice) (api.DrainResponse, error) {
	return write(ctx, c, "undrain workers", c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (api.DrainResponse, error) {
			return m.UndrainWorkers(ctx, info, workers)
		})
}

// Settings returns the cluster settings.
func (c *Client) Settings(ctx context.Context) (model.Settings, error) {
	return read(ctx, c, "read settings", func(ctx context.Context, m rpc.MasterClient) (model.Settings, error) {
		return m.Settings(ctx)
	})
}

// SetSettings updates the given cluster settings.
func (c *Client) SetSettings(ctx context.Context, values map[string]string) error {
	return c.mutate(ctx, "set settings", c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.SetSettings(ctx, info, values)
		})
}

// RaftServers returns the leader's Raft configuration.
func (c *Client) RaftServers(ctx context.Context) ([]api.MasterView, error) {
	const what = "list Raft servers"
	return readLeader(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) ([]api.MasterView, error) {
		return m.RaftServers(ctx)
	})
}

// RemoveMaster removes a master from the Raft configuration.
func (c *Client) RemoveMaster(ctx context.Context, id model.MasterID) error {
	return c.mutate(ctx, "remove master "+string(id), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.RemoveMaster(ctx, info, id)
		})
}

// TransferLeadership transfers leadership to a master, or to the most up-to-date follower if to is
// empty. It has no request ID, so it is not retried after an ambiguous failure.
func (c *Client) TransferLeadership(ctx context.Context, to model.MasterID) error {
	return c.loop(ctx, c.leader, call{
		what: "transfer leadership", timeout: transferTimeout,
		fn: func(ctx context.Context, m rpc.MasterClient) error { return m.TransferLeadership(ctx, to) },
	})
}

// FinalizeUpgrade raises the cluster's feature level to the highest that the leader supports, and
// returns it. Older masters cannot run afterwards. It returns model.ErrRejected if a master is too
// old or unreachable.
func (c *Client) FinalizeUpgrade(ctx context.Context) (uint32, error) {
	return readFrom(ctx, c, c.leader, call{what: "finalize upgrade", timeout: transferTimeout},
		func(ctx context.Context, m rpc.MasterClient) (uint32, error) { return m.FinalizeUpgrade(ctx) })
}

// GossipMembers lists the Serf members known to the responding master.
func (c *Client) GossipMembers(ctx context.Context) ([]api.GossipMemberView, error) {
	const what = "list gossip members"
	return read(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) ([]api.GossipMemberView, error) {
		return m.GossipMembers(ctx)
	})
}

// GossipKeys queries the keyrings of all Serf members.
func (c *Client) GossipKeys(ctx context.Context) (api.GossipKeysView, error) {
	return read(ctx, c, "list gossip keys", func(ctx context.Context, m rpc.MasterClient) (api.GossipKeysView, error) {
		return m.GossipKeys(ctx)
	})
}

// ChangeGossipKeys installs, activates or removes a gossip key on all members. It is idempotent and
// needs no leader, so it is retried like a read.
func (c *Client) ChangeGossipKeys(ctx context.Context, change api.GossipKeyChange) (api.GossipKeysView, error) {
	what := string(change.Action) + " a gossip key"
	return read(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) (api.GossipKeysView, error) {
		return m.ChangeGossipKeys(ctx, change)
	})
}
