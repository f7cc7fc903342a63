package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
)

// identityTick is the interval at which gossip tags and the identity file are resynchronized.
const identityTick = 5 * time.Second

// gossipLeaveTimeout bounds the graceful leave at shutdown.
const gossipLeaveTimeout = 3 * time.Second

// MemberLister lists the members of the gossip pool.
type MemberLister interface {
	Members() []gossip.Member
	Masters() []gossip.Member
}

// Announcer runs this master's gossip agent and keeps its tags in sync with the replicated state.
type Announcer struct {
	Local    *Local
	Verifier *Verifier
	Node     Node
	View     func() *fsm.View
	Hub      *watch.Hub
	Gossip   *gossip.Gossip
	Policy   model.SchedulingPolicy // configured for a new cluster
	Log      hclog.Logger
	// OnEvent is called for each gossip event. It must not block.
	OnEvent func(gossip.Event)
	// MarkReady closes Ready. It must be idempotent.
	MarkReady func()
	Ready     <-chan struct{}
}

// RunGossip gossips until ctx is canceled, then leaves gracefully so that peers do not report a
// failure. The master remains in the Raft configuration.
func (a *Announcer) RunGossip(ctx context.Context) error {
	if err := a.Gossip.Run(ctx); err != nil {
		return err
	}
	if !slices.ContainsFunc(a.Gossip.Members(), func(mb gossip.Member) bool {
		return mb.ID != string(a.Local.Record.ID) && mb.Status == gossip.StatusAlive
	}) {
		return nil // no live peers to notify
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), gossipLeaveTimeout)
	defer cancel()
	if err := a.Gossip.Leave(ctx); err != nil {
		a.Log.Warn("failed to leave gossip", "err", err)
	}
	return nil
}

// WatchEvents dispatches gossip events until ctx is canceled.
func (a *Announcer) WatchEvents(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case ev, ok := <-a.Gossip.Events():
			if !ok {
				return nil
			}
			if ev.Member.Role == gossip.RoleMaster { // both read the whole member list
				a.Verifier.RefreshDirectory()
				a.Verifier.wake.Notify()
			}
			a.Log.Debug("gossip event", "kind", string(ev.Kind), "member", ev.Member.ID, "role", string(ev.Member.Role))
			a.OnEvent(ev)
		}
	}
}

// SyncIdentity persists the cluster identity once it is replicated and keeps the gossip tags
// current, until ctx is canceled. It wakes on every entry until the master is ready, and afterwards
// only on changes to masters.
func (a *Announcer) SyncIdentity(ctx context.Context) error {
	wake, unwatch := a.Hub.WatchAny()
	defer func() { unwatch() }()
	ready := a.Ready
	tick := time.NewTicker(identityTick)
	defer tick.Stop()
	var sent gossip.Tags
	warned := false
	for {
		if c := a.View().Cluster(); !c.IsZero() {
			if err := a.Local.Identity.Join(c); errors.Is(err, model.ErrStaleEpoch) {
				return fmt.Errorf("an earlier recovery was interrupted; run `hearth operator recover` again: %w", err)
			} else if err != nil {
				return fmt.Errorf("persist cluster identity: %w", err)
			}
			a.markReadyIfLed()
			warned = warned || a.warnPolicy()
		}
		a.Verifier.RefreshDirectory()
		if want := a.Local.Tags(); want != sent {
			if err := a.Gossip.SetTags(want); err != nil {
				a.Log.Warn("failed to update gossip tags", "err", err)
			} else {
				sent = want
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ready:
			unwatch()
			wake, unwatch = a.Hub.WatchMasters()
			ready = nil
		case <-wake:
		case <-tick.C:
		}
	}
}

// warnPolicy warns if the configuration asks for a policy that is not in force.
func (a *Announcer) warnPolicy() bool {
	now := a.View().Settings().Policy
	if a.Policy != model.DefaultSettings().Policy && a.Policy != now {
		a.Log.Warn("ignoring cluster.policy, which applies only to a new cluster; use `hearth settings set`",
			"configured", string(a.Policy), "in_force", string(now))
	}
	return true
}

func (a *Announcer) markReadyIfLed() {
	if id, _ := a.Node.Leader(); id != "" {
		a.MarkReady()
	}
}
