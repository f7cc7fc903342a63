package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
)

// Config configures a Client.
type Config struct {
	// Masters holds the gRPC address of at least one master.
	Masters []string
	TLS     *tls.Config                                              // nil disables TLS
	Dialer  func(ctx context.Context, addr string) (net.Conn, error) // nil uses TCP
	Logger  hclog.Logger                                             // nil discards logs
	// Rand generates jitter and request IDs. The client takes ownership of it. If nil, a securely
	// seeded generator is used.
	Rand *rand.Rand
	// Principal identifies the caller if it has no certificate or token.
	Principal string
	// Token is the access token, if the cluster requires one. Logger gets one warning if it expires soon.
	Token model.Secret
	// Gateway is only for a master's Spark gateway; see rpc.DialConfig.
	Gateway bool
	// Driver and Attempt identify the cluster-mode driver that this process belongs to, if any (see
	// DriverFromEnv). Applications it registers terminate with that attempt.
	Driver  model.JobID
	Attempt int
}

// maxConns allows a connection to every seed and to a few leader hints.
const maxConns = MaxSeeds + 8

// Client is a Hearth API client. It is safe for concurrent use.
//
// Calls are retried with backoff until they complete or their context is done, so always set a
// deadline. A write reuses one request ID across retries and takes effect at most once. If the
// context is done first, the error wraps the context's error and one of:
//
//   - model.ErrOutcomeUnknown if the call may have taken effect,
//   - model.ErrOverloaded, and with it model.ErrUnavailable, if the masters kept asking for a later retry,
//   - model.ErrNoLeader if masters responded but there was no leader,
//   - model.ErrUnavailable if no master responded in time, or if one could not reach a worker. Responded and
//     OutOfTime tell these apart.
//
// Unless documented otherwise, any master may serve a read, so results can be stale.
type Client struct {
	cfg    Config
	log    hclog.Logger
	leader *LeaderFinder // for leader-only calls
	reader *LeaderFinder // for reads; sticks to the last master that responded
	// unwatch stops the TLS file watcher, if there is one. It is idempotent.
	unwatch func()
	warned  sync.Once // that the token expires soon

	onUnreachable func()      // may be nil
	responded     atomic.Bool // a call has succeeded

	mu    sync.Mutex
	rnd   *rand.Rand
	conns map[string]*rpc.Conn
	// watches holds the active stall detectors by master address.
	watches map[string]*stuckWatch
	base    uint64 // highest applied index seen
	closed  bool
}

// New returns a client. It connects lazily.
func New(cfg Config) (*Client, error) {
	cfg.Masters = slices.DeleteFunc(slices.Clone(cfg.Masters), func(s string) bool { return s == "" })
	if len(cfg.Masters) == 0 {
		return nil, fmt.Errorf("cluster client: %w: no master address given", model.ErrInvalid)
	}
	if len(cfg.Masters) > MaxSeeds {
		return nil, fmt.Errorf("cluster client: %w: %d master addresses, the limit is %d",
			model.ErrInvalid, len(cfg.Masters), MaxSeeds)
	}
	// Workers and clients have certificates from the same CA, so check the server's role.
	cfg.TLS = tlsconf.Only(cfg.TLS, tlsconf.RoleMaster)
	c := &Client{
		cfg:     cfg,
		log:     cfg.Logger,
		rnd:     cfg.Rand,
		conns:   map[string]*rpc.Conn{},
		watches: map[string]*stuckWatch{},
	}
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	if c.rnd == nil {
		c.rnd = newRand()
	}
	c.leader = NewLeaderFinder(cfg.Masters, c.childRand())
	c.reader = NewLeaderFinder(cfg.Masters, c.childRand())
	return c, nil
}

// Close closes every connection; calls in flight fail. Idempotent.
func (c *Client) Close() error {
	if c.unwatch != nil {
		c.unwatch()
	}
	c.mu.Lock()
	conns := c.conns
	c.conns, c.closed = nil, true
	c.mu.Unlock()
	var errs []error
	for _, conn := range conns {
		errs = append(errs, conn.Close())
	}
	return errors.Join(errs...)
}

// AddMasters adds master addresses for later calls to try.
func (c *Client) AddMasters(addrs []string) {
	c.leader.AddSeeds(addrs)
	c.reader.AddSeeds(addrs)
}

// NewRequestID returns a random 128-bit ID for SubmitJobWithID.
func (c *Client) NewRequestID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintf("req-%016x%016x", c.rnd.Uint64(), c.rnd.Uint64())
}

func (c *Client) childRand() *rand.Rand {
	c.mu.Lock()
	defer c.mu.Unlock()
	return rand.New(rand.NewPCG(c.rnd.Uint64(), c.rnd.Uint64()))
}

var errClosed = fmt.Errorf("%w: the client is closed", model.ErrRejected)

// conn returns a cached or new connection to addr. It replaces a failed connection to bypass gRPC's
// reconnect backoff, because LeaderFinder already backs off.
func (c *Client) conn(addr string) (*rpc.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, errClosed
	}
	if conn := c.conns[addr]; conn != nil {
		if !conn.Failed() {
			return conn, nil
		}
		c.dropLocked(addr, conn)
	}
	conn, err := rpc.Dial(addr, rpc.DialConfig{
		TLS: c.cfg.TLS, Dial: c.cfg.Dialer, Principal: c.cfg.Principal, Token: c.cfg.Token, Gateway: c.cfg.Gateway,
		OnExpiry: c.warnExpiry, SlowHandshakes: true,
	})
	if err != nil {
		return nil, err
	}
	if len(c.conns) >= maxConns {
		c.evictLocked()
	}
	c.conns[addr] = conn
	return conn, nil
}

func (c *Client) warnExpiry(left time.Duration) {
	c.warned.Do(func() {
		c.log.Warn("the access token expires soon; run `hearth login`, with single sign-on or an operator's new file",
			"token", string(model.HashBearer(c.cfg.Token).ID()), "left", left.Round(time.Second).String())
	})
}

// evictLocked closes one connection to a discovered master. Calls using it are retried.
func (c *Client) evictLocked() {
	for addr, conn := range c.conns {
		if slices.Contains(c.cfg.Masters, addr) {
			continue
		}
		c.dropLocked(addr, conn)
		return
	}
}

func (c *Client) dropLocked(addr string, conn *rpc.Conn) {
	delete(c.conns, addr)
	if err := conn.Close(); err != nil {
		c.log.Debug("failed to close connection", "addr", addr, "err", err)
	}
}

func (c *Client) knownBase() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.base
}

func (c *Client) sawIndex(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base = max(c.base, index)
}
