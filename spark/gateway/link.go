package gateway

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/auth"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/wire"
)

const (
	dialTimeout = 3 * time.Second
	// A refused or reset dial is repeated, because an exiting driver can still accept connections.
	dialAttempts = 3
	dialPause    = 50 * time.Millisecond
	// redialInterval separates attempts to reach a driver that this master has no connection to.
	redialInterval = 2 * time.Second
	// stopGrace is the time a driver gets to disconnect after its application has ended.
	stopGrace = time.Second
)

// link connects one application's driver to its session on the leader.
type link struct {
	g     *Gateway
	id    model.JobID
	token model.Secret
	spec  model.JobSpec
	log   hclog.Logger
	// credential has registered the application, and selects its Spark secret.
	credential string
	owner      limit.User

	next     chan *conn  // a connection to use when there is no other
	unlisted atomic.Bool // the application is not active in the local replica
	done     chan struct{}

	// wasConnected is set once a connection to the driver has closed. It is owned by run.
	wasConnected bool
}

func newLink(g *Gateway, a *model.Job) *link {
	owner := g.unidentified()
	if a.Verified {
		owner = limit.User(a.Principal)
	}
	return &link{
		g: g, id: a.ID, token: a.Token, spec: a.Spec, credential: a.Credential,
		log:   g.cfg.Log.With("app", string(a.ID)),
		owner: owner, next: make(chan *conn, 1), done: make(chan struct{}),
	}
}

// offer gives the link a connection on which the driver has registered.
func (l *link) offer(c *conn) { trySend(l.next, c) }

// run serves the application until it ends or ctx is canceled.
func (l *link) run(ctx context.Context) {
	for c := l.connect(ctx); c != nil; c = l.connect(ctx) {
		ended := l.serve(ctx, c)
		if ended == nil {
			l.wasConnected = true
			continue
		}
		l.notifyEnded(ctx, c, *ended)
		return
	}
}

// connect runs the disconnected state. It returns a connection to the driver, or nil if none is needed
// any more. If no master can connect, the leader fails the application after the driver timeout.
func (l *link) connect(ctx context.Context) *conn {
	pause := scanInterval // a new driver is probably about to register here too
	if l.wasConnected {
		pause = dialPause
	}
	for warned := false; ; pause = redialInterval {
		select {
		case c := <-l.next:
			return c
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
		if l.unlisted.Load() {
			return nil
		}
		if l.g.cfg.Secrets.Revoked(l.credential) && l.finishGone(ctx, model.JobFailed, revokedReason) {
			return nil
		}
		c, err := l.dial(ctx)
		switch {
		case err == nil:
			return c
		case driverGone(err) && l.wasConnected:
			// Without an earlier connection, a refusal may only mean that this master has no
			// route to the driver.
			if l.finishIfUnowned(ctx) {
				return nil
			}
		case !warned && ctx.Err() == nil:
			warned = true
			l.log.Warn("cannot connect to Spark driver; this master cannot take it over (check spark.driver.host)",
				"err", err)
		}
	}
}

// driverGone reports whether a dial error shows that no driver runs at its address.
func driverGone(err error) bool { return errors.Is(err, errNoDriver) }

// dial connects to the driver's advertised host or, failing that, to the IP address that it
// registered from.
func (l *link) dial(ctx context.Context) (*conn, error) {
	c, err := l.dialAddr(ctx, l.spec.DriverAddr)
	host, port, _ := net.SplitHostPort(l.spec.DriverAddr) // validated at registration
	if err == nil || l.spec.Spark.PeerHost == "" || l.spec.Spark.PeerHost == host {
		return c, err
	}
	c, second := l.dialAddr(ctx, net.JoinHostPort(l.spec.Spark.PeerHost, port))
	if second == nil || !driverGone(second) {
		return c, second
	}
	return nil, err
}

func (l *link) dialAddr(ctx context.Context, addr string) (c *conn, err error) {
	for range dialAttempts {
		c, err = l.dialOnce(ctx, addr)
		if err == nil || errors.Is(err, context.DeadlineExceeded) || !sleep(ctx, dialPause) {
			break
		}
	}
	if errors.Is(err, unix.ECONNREFUSED) {
		err = errNoDriver
	}
	if err != nil {
		return nil, fmt.Errorf("connect to driver at %s: %w", addr, err)
	}
	return c, nil
}

func (l *link) dialOnce(ctx context.Context, addr string) (*conn, error) {
	dialect, err := message.DialectOf(l.spec.Spark.DriverRef)
	if err != nil {
		return nil, err
	}
	who := auth.Peer{Mode: auth.Mode(l.spec.Spark.Security), Secret: l.g.cfg.Secrets.SparkSecret(l.credential)}
	if who.Secret == "" && l.g.cfg.Secrets.SparkAuthenticates() {
		return nil, errors.New("the application's Spark secret is no longer accepted; " +
			"restart it with that of `hearth spark properties`")
	}
	release, err := l.g.drivers.Take(l.owner, 1) // until serve counts the connection
	if err != nil {
		return nil, err
	}
	c, err := l.g.connect(ctx, addr, who)
	release()
	if err != nil {
		return nil, err
	}
	c.dialed, c.auth = true, who
	c.peer = peer{expected: &l.spec, dialect: dialect, addr: AddressOf(addr), master: l.g.cfg.Address}
	l.g.tasks.Go(func() { l.g.serve(l.g.ctx, c) }) // the connection can outlive the link
	probeCtx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := c.probe(probeCtx); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// connect dials a driver and authenticates to it. Nothing reads from the connection yet.
func (g *Gateway) connect(ctx context.Context, addr string, who auth.Peer) (*conn, error) {
	dialCtx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	nc, err := g.cfg.Dial(dialCtx, addr)
	if err != nil {
		return nil, err
	}
	return open(ctx, nc, func(nc net.Conn) (net.Conn, error) {
		return auth.Connect(nc, auth.Config{Secret: who.Secret.Reveal(), TLS: g.cfg.TLS, Master: true}, who.Mode)
	})
}

// AddressOf converts a valid host:port to Spark's form.
func AddressOf(addr string) message.Address {
	_, text, _ := net.SplitHostPort(addr)
	port, _ := parseInt(text)
	return message.Address{Host: model.SparkHost(addr), Port: port}
}

func (l *link) finish(ctx context.Context, state model.JobState, reason string) error {
	req := api.FinishAppRequest{App: l.id, Token: l.token, State: state, Reason: reason, ExitCode: model.ExitUnknown}
	if state == model.JobFailed {
		req.ExitCode = model.ExitDriverLost
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return l.g.cluster.FinishApp(ctx, req)
}

// finishGone ends the application of a driver that no longer exists, and reports whether it is over.
func (l *link) finishGone(ctx context.Context, state model.JobState, reason string) bool {
	err := l.finish(ctx, state, reason)
	if err != nil && !errors.Is(err, model.ErrEnded) && !errors.Is(err, model.ErrNotFound) {
		l.log.Warn("failed to end application of lost Spark driver", "err", err)
		return false
	}
	return true
}

// notifyEnded stops the driver of an application that was killed or has failed.
func (l *link) notifyEnded(ctx context.Context, c *conn, ended wire.DriverEnded) {
	if ended.State == model.JobKilled || ended.State == model.JobFailed {
		l.g.identify(ctx, c) // the session's holder may have died before it told the driver
		if p := c.state(); p.app == l.id {
			c.send(p.dialect.ApplicationRemoved(fmt.Sprintf("%s: %s", ended.State, ended.Reason)))
		}
	}
	if c.dialed && c.state().app == "" {
		c.close()
	}
}

// identify asks a driver that should be stopping for its application ID, which is empty if it is
// waiting to register. running is false if it has stopped or if this master already knows the ID.
func (g *Gateway) identify(ctx context.Context, c *conn) (id model.JobID, running bool) {
	if c.state().app != "" || !sleep(ctx, stopGrace) {
		return "", false
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if c.probe(ctx) != nil {
		return "", false
	}
	id, err := c.takeOver(ctx, g.cfg.WebUIURL)
	return id, err == nil
}

// adopt lets the driver on c control the application that it has named in an acknowledgment. That
// may be a successor of the expected application on the same port, but must have the same secret:
// anyone can copy a registration.
func (g *Gateway) adopt(c *conn, id model.JobID) {
	l, want := g.find(id), c.state().expected
	if l == nil || want == nil || !c.auth.Secret.Is(g.cfg.Secrets.SparkSecret(l.credential)) {
		return
	}
	samePort := l.spec.DriverAddr == want.DriverAddr && l.spec.Spark.PeerHost == want.Spark.PeerHost
	calledBack := c.dialed && samePort
	if l.spec.Spark.Identity == want.Spark.Identity || calledBack {
		c.update(func(p *peer) { p.app = id })
	}
}
