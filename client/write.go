package client

import (
	"context"
	"errors"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// maxRenewals limits how often an expired request is retried with a newer base index.
const maxRenewals = 3

// mutate retries a write at the leader under one request ID.
func (c *Client) mutate(
	ctx context.Context, what, requestID string, fn func(context.Context, rpc.MasterClient, rpc.CallInfo) error,
) error {
	for renewal := 0; ; renewal++ {
		base, err := c.ensureBase(ctx, what, renewal > 0)
		if err != nil {
			return err
		}
		info := rpc.CallInfo{RequestID: requestID, Base: base, Principal: c.cfg.Principal}
		err = c.loop(ctx, c.leader, call{
			what: what, timeout: AttemptTimeout, idempotent: true,
			fn: func(ctx context.Context, m rpc.MasterClient) error { return fn(ctx, m, info) },
		})
		// An idle client has an old base. Renewing it is safe only if no attempt took effect.
		canRenew := errors.Is(err, model.ErrRequestExpired) && !errors.Is(err, model.ErrOutcomeUnknown)
		if !canRenew || renewal >= maxRenewals {
			return err
		}
	}
}

// write is mutate for calls that return a value.
func write[V any](
	ctx context.Context, c *Client, what, requestID string,
	fn func(context.Context, rpc.MasterClient, rpc.CallInfo) (V, error),
) (V, error) {
	var out V
	err := c.mutate(ctx, what, requestID, func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (err error) {
		out, err = fn(ctx, m, info)
		return err
	})
	return out, err
}

// ensureBase returns an applied index that precedes the call. The FSM uses it to reject requests
// that are older than its deduplication window.
func (c *Client) ensureBase(ctx context.Context, what string, renew bool) (uint64, error) {
	if base := c.knownBase(); base > 0 && !renew {
		return base, nil
	}
	began := time.Now()
	st, err := read(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) (api.Staleness, error) {
		return m.Staleness(ctx)
	})
	if err == nil {
		c.sawIndex(st.AppliedIndex)
		// Without a leader, start at the master that responded, because the others may be frozen. Do the same
		// after a slow response, because a second connection costs more than the forwarding that it saves.
		if st.LeaderAddr == "" || time.Since(began) >= recheckAfter {
			st.LeaderAddr = c.reader.Leader()
		}
		c.leader.Hint(st.LeaderAddr)
	}
	return c.knownBase(), err
}
