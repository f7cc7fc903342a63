package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/silence"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// readFunc makes one attempt at a read.
type readFunc[V any] func(context.Context, rpc.MasterClient) (V, error)

// read retries fn at any master. what describes the operation in errors.
func read[V any](ctx context.Context, c *Client, what string, fn readFunc[V]) (V, error) {
	return readFrom(ctx, c, c.reader, call{what: what, timeout: AttemptTimeout, failFast: true}, fn)
}

// readLeader retries fn at the leader.
func readLeader[V any](ctx context.Context, c *Client, what string, fn readFunc[V]) (V, error) {
	return readFrom(ctx, c, c.leader, call{what: what, timeout: AttemptTimeout}, fn)
}

func readFrom[V any](ctx context.Context, c *Client, f *LeaderFinder, k call, fn readFunc[V]) (V, error) {
	var out V
	k.readOnly = true
	k.fn = func(ctx context.Context, m rpc.MasterClient) (err error) {
		out, err = fn(ctx, m)
		return err
	}
	err := c.loop(ctx, f, k)
	return out, err
}

// ReadCurrent calls reads while the client uses a master that has applied all earlier writes, usually the
// leader. It calls reads again if the client has changed masters meanwhile. It needs a leader.
func (c *Client) ReadCurrent(ctx context.Context, reads func() error) error {
	var index uint64
	for began := time.Now(); ; {
		masters, err := c.RaftServers(ctx)
		if err != nil {
			return err
		}
		var leader model.MasterID
		for _, m := range masters {
			if m.Role == model.MasterLeader {
				leader, index = m.ID, cmp.Or(index, m.LastIndex)
				c.reader.Hint(m.GRPCAddr)
			}
		}
		st, err := c.Staleness(ctx)
		if err != nil {
			return err
		}
		caughtUp := st.Master == leader || st.AppliedIndex >= index
		if leader != "" && caughtUp {
			addr := c.reader.Leader()
			if err := reads(); err != nil || c.reader.Leader() == addr {
				return err
			}
		}
		err = retry.Sleep(ctx, RetryMax/2)
		if err == nil && !caughtUp && silence.Exceeds(ctx, time.Since(began)) {
			err = context.DeadlineExceeded
		}
		if err != nil {
			return fmt.Errorf("wait for %s to catch up with the leader: %w", st.Master, err)
		}
	}
}

// leaderKnows reports whether the job exists on the leader. If so, it also points
// c.leader at the leader.
func (c *Client) leaderKnows(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, AttemptTimeout)
	defer cancel()
	if _, err := c.jobFromLeader(ctx, api.JobRequest{ID: id}); err != nil {
		return false
	}
	// A standby may have forwarded the read.
	if st, err := c.Staleness(ctx); err == nil && st.LeaderAddr != "" {
		c.leader.Hint(st.LeaderAddr)
	}
	return true
}
