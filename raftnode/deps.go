package raftnode

import (
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/failover"
	"github.com/hearthd/hearth/raftnode/transport"
)

// Server is a member of the Raft configuration.
type Server struct {
	ID    model.MasterID
	Addr  string // the Raft address at the time it was added
	Voter bool   // ignored by Bootstrap, which makes every server a voter
}

// Deps holds a Node's dependencies. FSM, Stream, Identity and Logger are required. The node takes
// ownership of FSM and Stream.
type Deps struct {
	FSM      *fsm.FSM
	Stream   transport.StreamLayer
	Identity transport.Identity
	// Resolve returns a member's current Raft address from gossip, which overrides the one in the
	// Raft configuration. It is called for every RPC and must not block.
	Resolve func(model.MasterID) (addr string, ok bool)
	// OnApplied is called on the FSM goroutine after each entry, in order, and must not block.
	// changes is nil after a snapshot restore, when anything may have changed, and non-nil
	// otherwise. It may be called before Open returns.
	OnApplied func(index uint64, changes []fsm.Change)
	// OnOutcome, if set, is like OnApplied for the entries that terminate or audit something.
	OnOutcome func(index uint64, outcome fsm.Outcome)
	// OnLeader is called on Raft's goroutine when the leader or the local state changes. It must
	// not block.
	OnLeader func()
	// Failover enables fast failover. If it is nil, only Raft's own timers start elections.
	Failover *failover.Network
	// Wall supplies the timestamps shown to users, never durations. It defaults to time.Now.
	Wall func() time.Time
	// Disk, if set, is called before each log or stable store write, and before each probe of a full
	// disk. Tests use it to inject delays and errors.
	Disk     func(what string) error
	Observer Observer
	Logger   hclog.Logger
}

func (d Deps) withDefaults() Deps {
	if d.Resolve == nil {
		d.Resolve = func(model.MasterID) (string, bool) { return "", false }
	}
	if d.OnApplied == nil {
		d.OnApplied = func(uint64, []fsm.Change) {}
	}
	if d.OnLeader == nil {
		d.OnLeader = func() {}
	}
	if d.Wall == nil {
		d.Wall = time.Now
	}
	if d.Disk == nil {
		d.Disk = func(string) error { return nil }
	}
	return d
}

func (d Deps) validate() error {
	if f := d.Failover; f != nil {
		if f.Peers == nil || f.Ports == nil || f.Dial == nil {
			return errors.New("raft node: fast failover requires Peers, Ports and Dial")
		}
	}
	if d.FSM == nil || d.Stream == nil || d.Identity == nil || d.Logger == nil {
		return errors.New("raft node: the state machine, the stream layer, the identity and the logger are required")
	}
	return nil
}
