package acl

import (
	"context"
	"fmt"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

const (
	// cutOffAfter is how long a master without a leader trusts its own copy of the tokens and groups. It is the
	// longest time for which a revoked token can read users' data, and it is long enough to restart a master.
	cutOffAfter = 5 * time.Minute
	// catchUpRetry is the longest pause between two attempts to catch up.
	catchUpRetry = 250 * time.Millisecond
)

var errCutOff = fmt.Errorf("%w: this master is cut off from the leader, so it cannot tell whether your access was "+
	"revoked, and serves no logs, downloads or notebooks; use another master, or try again once "+
	"`hearth status` shows a leader", model.ErrUnavailable)

// CheckCutOff returns an error that wraps model.ErrUnavailable if who must not read users' data through this master,
// because the master may have missed a revocation. Operators are exempt, since they need the logs to end an outage.
// So are drivers, since an outage of the masters must not affect running jobs. It does not block.
func (a *Policy) CheckCutOff(who api.Reader) error {
	if a.current.Load() || who.Role == model.RoleOperator || who.OnlyDriver != "" {
		return nil
	}
	return errCutOff
}

// WatchLeader decides the result of CheckCutOff until ctx is canceled. sinceLeader returns the time since this master
// last knew a leader.
//
// A master counts as cut off from its start, because it may have been down during a revocation. It stays cut off until
// it has caught up with a leader. Knowing the leader is not enough, because heartbeats resume before replication does.
func (a *Policy) WatchLeader(ctx context.Context, sinceLeader func() time.Duration) error {
	for ctx.Err() == nil {
		pause := cutOffAfter - sinceLeader()
		if pause <= 0 {
			a.current.Store(false)
		}
		var applied <-chan struct{}
		if !a.current.Load() {
			applied, pause = a.Applied.Next(), catchUpRetry
			a.current.Store(a.CatchUp(ctx) == nil)
		}
		select {
		case <-ctx.Done():
		case <-applied:
		case <-time.After(pause):
		}
	}
	return nil
}
