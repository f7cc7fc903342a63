package client

import (
	"context"
	"time"

	"github.com/hearthd/hearth/rpc"
)

// snapshotTimeout limits one attempt to transfer a snapshot. It is generous, because the link may be slow, and
// keepalives detect a master that has gone.
const snapshotTimeout = 24 * time.Hour

// SaveSnapshot returns a checksummed backup that includes every acknowledged write. With stale set,
// any master may respond, even without a quorum. The backup contains secrets.
func (c *Client) SaveSnapshot(ctx context.Context, stale bool) ([]byte, error) {
	from := c.leader
	if stale {
		from = c.reader
	}
	return readFrom(ctx, c, from, call{what: "save snapshot", timeout: snapshotTimeout},
		func(ctx context.Context, m rpc.MasterClient) ([]byte, error) { return m.SaveSnapshot(ctx, stale) })
}

// RestoreSnapshot replaces the cluster's state with a backup. An interrupted restore is repeated,
// so writes made before this call returns may be lost.
func (c *Client) RestoreSnapshot(ctx context.Context, snapshot []byte) error {
	return c.loop(ctx, c.leader, call{
		what: "restore snapshot", timeout: snapshotTimeout, idempotent: true,
		fn: func(ctx context.Context, m rpc.MasterClient) error { return m.RestoreSnapshot(ctx, snapshot) },
	})
}
