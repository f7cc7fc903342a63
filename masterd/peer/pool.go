package peer

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

const (
	maxPeerConns = 1024
	// forgetAfter is how long the pool keeps a connection that is neither requested nor established.
	forgetAfter = time.Hour
)

// Pool caches one gRPC connection per address. It is safe for concurrent use.
type Pool struct {
	dial rpc.DialConfig
	log  hclog.Logger

	mu     sync.Mutex
	conns  map[string]*pooled
	closed bool
}

type pooled struct {
	*rpc.Conn
	requested time.Time
}

// NewPool returns an empty pool that connects with dial.
func NewPool(dial rpc.DialConfig, log hclog.Logger) *Pool {
	return &Pool{dial: dial, log: log, conns: make(map[string]*pooled)}
}

// Get returns the connection for addr, which dials lazily. A full pool evicts an arbitrary
// connection, failing the calls in flight on it.
func (p *Pool) Get(addr string) (*rpc.Conn, error) {
	if addr == "" {
		return nil, fmt.Errorf("%w: no address known", model.ErrUnavailable)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, fmt.Errorf("%w: this master is stopping", model.ErrUnavailable)
	}
	if c, ok := p.conns[addr]; ok {
		c.requested = time.Now()
		return c.Conn, nil
	}
	p.makeRoomLocked()
	c, err := rpc.Dial(addr, p.dial)
	if err != nil {
		return nil, err
	}
	p.conns[addr] = &pooled{c, time.Now()}
	return c, nil
}

// makeRoomLocked drops the connections to peers that have gone, and one more if the pool is still full.
func (p *Pool) makeRoomLocked() {
	for addr, c := range p.conns {
		if time.Since(c.requested) > forgetAfter && !c.Connected() {
			p.evictLocked(addr)
		}
	}
	for addr := range p.conns {
		if len(p.conns) < maxPeerConns {
			return
		}
		p.evictLocked(addr)
	}
}

func (p *Pool) evictLocked(addr string) {
	if err := p.conns[addr].Close(); err != nil {
		p.log.Debug("failed to close evicted connection", "addr", addr, "err", err)
	}
	delete(p.conns, addr)
}

// keep closes connections to addresses not in present, which gRPC would otherwise redial forever.
func (p *Pool) keep(present map[string]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for addr := range p.conns {
		if !present[addr] {
			p.evictLocked(addr)
		}
	}
}

// Close closes all connections. It is idempotent.
func (p *Pool) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	var errs []error
	for addr, c := range p.conns {
		errs = append(errs, c.Close())
		delete(p.conns, addr)
	}
	return errors.Join(errs...)
}
