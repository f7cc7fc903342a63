package peer

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/raftnode/failover"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// warmTick is how often broken connections to other voters are redialed.
const warmTick = time.Second

// Node is the subset of *raftnode.Node that this package uses.
type Node interface {
	Servers() ([]raftnode.Server, uint64, error)
}

// Voters keeps connections to the other voters open, so that a failover never waits for a dial.
// It is safe for concurrent use.
type Voters struct {
	self    model.MasterID
	resolve func(model.MasterID) string
	log     hclog.Logger

	// The pools are separate so that failover requests never queue behind client traffic.
	failovers *Pool
	forwards  *Pool
}

var _ failover.PeerAsker = (*Voters)(nil)

// NewVoters returns a Voters without connections. resolve maps a master to its gRPC address.
func NewVoters(
	self model.MasterID, resolve func(model.MasterID) string, dial rpc.DialConfig, log hclog.Logger,
) *Voters {
	return &Voters{self: self, resolve: resolve, log: log, failovers: NewPool(dial, log), forwards: NewPool(dial, log)}
}

// ForwardConn returns the connection for forwarding client calls to addr.
func (v *Voters) ForwardConn(addr string) (*rpc.Conn, error) { return v.forwards.Get(addr) }

// Connected reports whether the connection to another voter is established. It notices a crash
// seconds before gossip does.
func (v *Voters) Connected(id model.MasterID) bool {
	conn, err := v.failovers.Get(v.resolve(id))
	return err == nil && conn.Connected()
}

// Close closes all connections.
func (v *Voters) Close() error { return errors.Join(v.failovers.Close(), v.forwards.Close()) }

// KeepWarm maintains connections to the other voters until ctx is canceled.
func (v *Voters) KeepWarm(ctx context.Context, node Node) error {
	tick := time.NewTicker(warmTick)
	defer tick.Stop()
	for {
		v.warm(node)
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (v *Voters) warm(node Node) {
	servers, _, err := node.Servers()
	if err != nil {
		return // retried on the next tick
	}
	present := make(map[string]bool)
	for _, s := range servers {
		if addr := v.resolve(s.ID); s.Voter && s.ID != v.self && addr != "" {
			present[addr] = true
		}
	}
	for _, conns := range []*Pool{v.failovers, v.forwards} {
		conns.keep(present)
		for addr := range present {
			conn, err := conns.Get(addr)
			if err != nil {
				v.log.Debug("no connection to a voter", "addr", addr, "err", err)
				continue
			}
			conn.Warm()
		}
	}
}

// AskLeaderGone implements failover.PeerAsker. It redials and retries once, because a connection
// that predates the peer's restart fails immediately.
func (v *Voters) AskLeaderGone(
	ctx context.Context, peer model.MasterID, q failover.Request,
) (failover.Response, error) {
	conn, err := v.failovers.Get(v.resolve(peer))
	if err != nil {
		return failover.Response{}, err
	}
	req := wire.LeaderGoneRequest{
		From: q.From, Cluster: q.Cluster, Leader: q.Leader, Term: q.Term,
		LastIndex: q.Last.Index, LastTerm: q.Last.Term, Silent: q.Silent,
	}
	resp, err := rpc.PeerClient(conn).LeaderGone(ctx, req)
	if errors.Is(err, model.ErrUnavailable) && ctx.Err() == nil {
		conn.Warm()
		resp, err = rpc.PeerClient(conn).LeaderGone(ctx, req)
	}
	if err != nil {
		return failover.Response{}, err
	}
	return failover.Response{
		ID: resp.ID, Gone: resp.Gone, Reason: resp.Reason, Begun: resp.Begun,
		Last: failover.LogEnd{Index: resp.LastIndex, Term: resp.LastTerm},
	}, nil
}
