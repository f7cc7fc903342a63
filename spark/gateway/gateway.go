package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/auth"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/submit"
)

const (
	// scanInterval is how often the gateway looks for applications that registered elsewhere.
	scanInterval = 500 * time.Millisecond
	// acceptPause follows a failed Accept, such as when file descriptors are exhausted.
	acceptPause = 100 * time.Millisecond
)

// Config configures a Gateway.
type Config struct {
	// Listener accepts Spark RPC connections, and should come from limit.Listen. Run closes it.
	Listener net.Listener
	// Address is the listener's advertised address.
	Address message.Address
	// WebUIURL is the address of this master's web UI.
	WebUIURL string
	// ProxiesUIs is set if the web UI proxies the UIs of drivers.
	ProxiesUIs bool
	Secrets    Secrets
	// TLS, if not nil, makes Spark RPC use TLS.
	TLS *tls.Config
	// ClusterTLS is set if Hearth's own ports require certificates.
	ClusterTLS bool

	// Dial connects to a driver.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Connect returns a client that presents token. If token is empty, user is the caller's
	// unverified name.
	Connect func(token model.Secret, user string) (*client.Client, error)
	// Apps lists the active Spark applications in the local replica, which may be stale. The
	// gateway does not modify them.
	Apps func() []*model.Job
	// App looks up one application or driver in the same replica.
	App func(model.JobID) (*model.Job, bool)
	// Site returns what a tenant's executors can use, from the same replica.
	Site func(model.Tenant) sizing.Site
	// ChoosesSize reports whether executors get a default size.
	ChoosesSize func() bool
	// TimeZone, if set, returns the cluster's setting of that name.
	TimeZone func() string
	// Drivers handles submissions in cluster mode.
	Drivers submit.Service
	REST    REST
	Log     hclog.Logger
	// Limited is told when a limit closes a connection.
	Limited limit.Observer
}

// Gateway serves Spark's RPC protocol on one master.
type Gateway struct {
	cfg     Config
	cluster *client.Client // for calls that an application's session token authorizes
	// ctx is Run's context. Links and dialed connections outlive the request that starts them.
	ctx   context.Context //nolint:containedctx // see above
	tasks sync.WaitGroup

	drivers, buffered *limit.Pool
	turns             *limit.Queue

	mu    sync.Mutex
	links map[model.JobID]*link
}

// New returns a gateway. Call Run once.
func New(cfg Config) *Gateway {
	return &Gateway{
		cfg: cfg, links: map[model.JobID]*link{},
		drivers:  limit.NewPool("Spark drivers", maxDrivers(), cfg.Limited),
		buffered: limit.NewPool("Spark frame bytes", maxBufferedBytes, cfg.Limited),
		turns:    limit.NewQueue("Spark messages", cfg.Limited),
	}
}

// Run serves until ctx is canceled, then closes all connections. Applications keep running, and
// another master takes them over.
func (g *Gateway) Run(ctx context.Context) (err error) {
	g.cluster, err = g.cfg.Connect("", "")
	if err != nil {
		return fmt.Errorf("start Spark gateway: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	g.ctx = ctx
	g.tasks.Go(func() { g.scan(ctx) })
	var restErr error
	if g.cfg.REST.Listener != nil {
		g.tasks.Go(func() {
			defer cancel()
			restErr = g.accept(ctx, g.cfg.REST.Listener, g.serveREST)
		})
	}
	err = g.accept(ctx, g.cfg.Listener, g.serveInbound)
	cancel()
	g.tasks.Wait()
	return errors.Join(err, restErr, g.cluster.Close())
}

func (g *Gateway) accept(ctx context.Context, l net.Listener, serve func(context.Context, net.Conn)) error {
	context.AfterFunc(ctx, func() { _ = l.Close() }) // unblocks Accept
	for {
		nc, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed) && ctx.Err() == nil:
			return fmt.Errorf("accept Spark connections: %w", err)
		case err != nil && ctx.Err() != nil:
			return nil //nolint:nilerr // Run has closed the listener
		case err != nil:
			g.cfg.Log.Warn("failed to accept Spark connection", "err", err)
			sleep(ctx, acceptPause)
			continue
		}
		g.tasks.Go(func() { serve(ctx, nc) })
	}
}

func (g *Gateway) serveInbound(ctx context.Context, nc net.Conn) {
	var who auth.Peer
	var isREST bool
	c, err := open(ctx, nc, func(nc net.Conn) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		limit.ConnOf(nc.LocalAddr()).CancelOnClose(cancel)
		nc, first, err := sniff(nc)
		isREST = g.cfg.REST.OnRPCPort != nil && isHTTP(first)
		if err == nil && !isREST {
			nc, who, err = auth.Accept(nc, g.inboundAuth(ctx))
		}
		return nc, err
	})
	switch {
	case err != nil:
		g.logClosed(nc.RemoteAddr(), err)
	case isREST:
		g.serveHTTP(ctx, c.nc, g.cfg.REST.OnRPCPort)
	default:
		c.auth = who
		g.serve(ctx, c)
	}
}

// scan starts a link for each application in the local replica, and marks the links of others.
func (g *Gateway) scan(ctx context.Context) {
	var previous map[model.JobID]*link
	for sleep(ctx, scanInterval) {
		active := map[model.JobID]*link{}
		for _, a := range g.cfg.Apps() {
			l := previous[a.ID] // not restarted if it has seen the application end before the replica
			if l == nil {
				l = g.link(a, nil)
			}
			active[a.ID] = l
		}
		g.mu.Lock()
		for id, l := range g.links {
			l.unlisted.Store(active[id] == nil)
		}
		g.mu.Unlock()
		previous = active
	}
}

// link returns the application's link, starting it if needed. registered is the connection on which
// the driver registered with this master, or nil.
func (g *Gateway) link(a *model.Job, registered *conn) *link {
	g.mu.Lock()
	defer g.mu.Unlock()
	l, running := g.links[a.ID]
	if !running {
		l = newLink(g, a)
		g.links[l.id] = l
	}
	if registered != nil {
		l.offer(registered)
	}
	if !running {
		g.tasks.Go(func() {
			defer close(l.done)
			l.run(g.ctx)
			g.mu.Lock()
			defer g.mu.Unlock()
			delete(g.links, l.id)
		})
	}
	return l
}

// find returns the link of an application, or nil.
func (g *Gateway) find(id model.JobID) *link {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.links[id]
}

func (g *Gateway) countLinks() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.links)
}

// sleep waits for d and reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration) bool { return retry.Sleep(ctx, d) == nil }
