package gateway

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/hearthd/hearth/spark/auth"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/sparkconf"
)

const (
	// gcmTimeout is how long a peer may stay silent before the master suspects its release.
	gcmTimeout = 10 * time.Second
	// gcmGrace is how long a driver may then take once it is known not to be stalled.
	gcmGrace = 5 * time.Second

	gcmProblem = "this Spark release loses messages with AES-GCM (SPARK-56227): " +
		"use 3.5.9, 4.0.4, 4.1.3 or a later patch release, or set " + sparkconf.Cipher + "=AES/CTR/NoPadding and " +
		sparkconf.AuthEngineVersion + "=1"
)

// confirmGCM reports whether the peer on the inbound connection c can read what the master sends. It blocks until
// that is known, c is closed or ctx is canceled.
//
// No message reveals Spark's patch release, so this tests for the fault itself. Without the fix for SPARK-56227, a JVM
// decrypts the first AES-GCM message of a connection and silently discards the others. The peer has had its first, the
// response to its CheckExistence, so a response to any request shows that it has the fix.
func (g *Gateway) confirmGCM(ctx context.Context, c *conn) bool {
	if c.auth.Mode != auth.GCMV1 && c.auth.Mode != auth.GCMV2 {
		return true
	}
	c.calling.Lock()
	defer c.calling.Unlock()
	p := c.state()
	// With a sender's address, spark-submit could count this master twice when it disconnects.
	check := p.dialect.CheckExistence(message.EndpointVerifier)
	env := message.Envelope{Receiver: p.addr, Endpoint: message.EndpointVerifier, Content: check}
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	g.tasks.Go(func() { g.refuseGCM(waiting, c) })
	_, err := roundTrip(ctx, c, c.replies, frame.Frame{Type: frame.Request, Body: env.Marshal()})
	return err == nil
}

// refuseGCM stops the driver on c with the reason, unless ctx is canceled first. The driver no longer reads c, so the
// reason is the first message of a new connection. That connection's handshake also shows that the driver is not just
// pausing for a garbage collection. A peer that cannot be told gives up by itself.
func (g *Gateway) refuseGCM(ctx context.Context, c *conn) {
	if !sleep(ctx, gcmTimeout) {
		return
	}
	g.cfg.Log.Warn("a Spark client does not respond over AES-GCM", "peer", c.nc.RemoteAddr().String(),
		"likely_cause", gcmProblem)
	p := c.state()
	if p.expected == nil {
		return // spark-submit in cluster mode has no endpoint that takes a reason
	}
	defer func() {
		if ctx.Err() == nil { // it has not responded
			c.close()
		}
	}()
	release, err := g.drivers.Take(c.user, 1)
	if err != nil {
		return
	}
	defer release()
	for _, addr := range []string{p.addr.String(), net.JoinHostPort(c.host, strconv.Itoa(p.addr.Port))} {
		back, err := g.connect(ctx, addr, c.auth)
		if err != nil {
			continue
		}
		back.peer = p
		if sleep(ctx, gcmGrace) {
			back.send(p.dialect.ApplicationRemoved("Hearth rejected the registration: " + gcmProblem))
		}
		back.close()
		return
	}
}
