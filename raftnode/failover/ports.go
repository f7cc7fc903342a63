package failover

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/transport"
)

// portProbe dials the leader's Raft and gRPC ports. Concurrent callers share one probe, and its
// result is cached for a few milliseconds.
type portProbe struct {
	dial  transport.DialFunc
	ports func(model.MasterID) (raft, grpc string, ok bool)
	limit time.Duration
	ctx   func() (context.Context, context.CancelFunc)
	log   hclog.Logger

	mu   sync.Mutex
	last *probe
}

// probe is one pair of dials.
type probe struct {
	target      suspect
	invalidated bool          // a connection has closed since it began; guarded by portProbe.mu
	done        chan struct{} // closed when the fields below are set
	refused     bool
	at          time.Time
}

// freshLocked reports whether the probe's result can be reused.
func (p *probe) freshLocked(now time.Time) bool {
	select {
	case <-p.done:
	default:
		return true // in flight
	}
	if p.refused {
		return now.Sub(p.at) < refusedPortTTL
	}
	return !p.invalidated && now.Sub(p.at) < OpenPortTTL
}

// invalidate discards a cached "port open" result after a connection from peer has closed.
func (p *portProbe) invalidate(peer model.MasterID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last != nil && p.last.target.leader == peer {
		p.last.invalidated = true
	}
}

// refused reports whether both ports return ECONNREFUSED, which means that the host is up and the
// process is gone. A timeout or an unknown address is not evidence. It blocks at most until ctx is
// done.
func (p *portProbe) refused(ctx context.Context, target suspect, start func(func())) bool {
	p.mu.Lock()
	at := p.last
	if at == nil || at.target != target || !at.freshLocked(time.Now()) {
		at = &probe{target: target, done: make(chan struct{})}
		p.last = at
		start(func() { p.run(at) }) //nolint:contextcheck // the probe is shared with other callers
	}
	p.mu.Unlock()
	select {
	case <-at.done:
		return at.refused
	case <-ctx.Done():
		return false
	}
}

func (p *portProbe) run(at *probe) {
	defer close(at.done)
	defer func() { at.at = time.Now() }()
	raftAddr, grpcAddr, ok := p.ports(at.target.leader)
	if !ok {
		return
	}
	ctx, cancel := p.ctx()
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, p.limit)
	defer cancel()
	var grpc error
	var other sync.WaitGroup
	other.Go(func() { grpc = p.dialPort(ctx, grpcAddr) })
	raft := p.dialPort(ctx, raftAddr)
	other.Wait()
	at.refused = errors.Is(raft, syscall.ECONNREFUSED) && errors.Is(grpc, syscall.ECONNREFUSED)
	p.log.Debug("probed the leader's ports",
		"leader", string(at.target.leader), "refused", at.refused, "raft", raft, "grpc", grpc)
}

func (p *portProbe) dialPort(ctx context.Context, addr string) error {
	conn, err := p.dial(ctx, addr)
	if err == nil {
		_ = conn.Close() // nothing was written
	}
	return err
}
