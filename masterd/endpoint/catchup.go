package endpoint

import (
	"context"
	"time"

	"github.com/hearthd/hearth/masterd/watch"
)

// catchUpTimeout bounds the delay of a read on a standby that lags or has lost its leader.
const catchUpTimeout = 250 * time.Millisecond

// CatchUp delays reads on a standby so that they reflect recent writes.
type CatchUp struct {
	Node    Node
	Applied *watch.Signal // fired after each applied entry
}

// Wait blocks until a standby has applied the commands it has already received.
//
// hashicorp/raft sends an entry immediately, but announces its commit up to 100 ms later. Without
// this wait, `hearth job list` on a standby would usually miss the preceding `hearth submit`. The read
// is still not linearizable: callers that need that ask the leader.
func (c *CatchUp) Wait(ctx context.Context) {
	received := c.Node.ReceivedIndex()
	if c.Node.AppliedIndex() >= received {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for applied := c.Applied.Next(); c.Node.AppliedIndex() < received; applied = c.Applied.Next() {
		select {
		case <-applied:
		case <-ctx.Done():
			return
		}
	}
}
