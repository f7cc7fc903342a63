package gateway

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/submit"
)

const (
	// frameTimeout limits the time from a frame's first byte to its last.
	frameTimeout = 30 * time.Second
	// Frames above smallFrame share maxBufferedBytes until they have been handled.
	smallFrame       = 16 << 10
	maxBufferedBytes = 128 << 20
)

// maxDrivers is the number of connections, inbound or dialed, that users share. Each takes a descriptor,
// and a session on the gateway's one connection to the leader.
func maxDrivers() int { return min(rpc.MaxStreamsPerConn, limit.OpenFiles()/8) }

// unidentified returns the share of peers without a secret of their own.
func (g *Gateway) unidentified() limit.User {
	if g.cfg.ClusterTLS {
		return limit.Unverified
	}
	return limit.Operator
}

// userOf returns the share of a peer with a secret of its own.
func (g *Gateway) userOf(ctx context.Context, token model.Secret) limit.User {
	name, err := g.cfg.Secrets.SparkUser(ctx, token)
	if err != nil {
		return limit.Unverified // an application outlives the expiry of its token
	}
	if ref, err := model.ParseExecutorRef(model.SparkCredential(token)); err == nil {
		if _, verified, _ := g.cfg.Secrets.Driver(ctx, model.DriverRefName(ref)); !verified {
			return limit.Unverified
		}
	}
	return limit.User(name)
}

// admit sets c.user and counts c against that user's share until release. c has completed its handshake.
func (g *Gateway) admit(ctx context.Context, c *conn) (release func(), err error) {
	release, c.user = func() {}, g.unidentified()
	if token := c.token(); token != "" { // the shared secret tells no users apart
		c.user = g.userOf(ctx, token)
	}
	if c.user != limit.Operator {
		release, err = g.drivers.Take(c.user, 1)
		if err != nil {
			return nil, err
		}
	}
	if err := limit.ConnOf(c.nc.LocalAddr()).Admit(c.user); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// pace waits for the turn of c's user, and charges that user cost. Spark repeats no message that is refused,
// so pace waits for as long as it takes. It fails only if ctx is done.
func (g *Gateway) pace(ctx context.Context, c *conn, cost time.Duration) error {
	return g.turns.Pace(ctx, c.user.Named(c.host), cost)
}

// costOf estimates the CPU time for handling a decoded message of the given size in bytes.
func costOf(content any, size int) time.Duration {
	switch content.(type) {
	case message.RegisterApplication, message.RequestSubmitDriver, message.RequestDriverStatus,
		message.RequestKillDriver:
		// Each opens a connection with the sender's credential.
		return limit.ConnectionCost + time.Duration(size)*submit.ByteCost
	}
	return limit.CommitCost
}

// refuse fails the first request on an inbound connection, which puts reason in the peer's log.
func (c *conn) refuse(reason error) {
	if c.dialed || c.nc.SetReadDeadline(time.Now().Add(frameTimeout)) != nil {
		return
	}
	if f, err := frame.Read(c.nc, smallFrame); err == nil && f.Type == frame.Request {
		c.write(frame.Frame{Type: frame.Failure, ID: f.ID, Body: []byte("Hearth: " + reason.Error())})
	}
}

// heldFrame counts against its sender's share until release.
type heldFrame struct {
	frame.Frame
	release func()
}

// readFrame reads c's next frame. It has no deadline until the first byte, because drivers send no
// heartbeats.
func (g *Gateway) readFrame(c *conn) (f heldFrame, err error) {
	f.release = func() {}
	var length [8]byte
	if _, err := io.ReadFull(c.nc, length[:1]); err != nil {
		return f, err
	}
	defer time.AfterFunc(frameTimeout, c.close).Stop()
	if _, err := io.ReadFull(c.nc, length[1:]); err != nil {
		return f, err
	}
	if size := binary.BigEndian.Uint64(length[:]); size > smallFrame && size <= maxFrameBytes {
		f.release, err = g.buffered.Take(c.user, int(size))
		if err != nil {
			return f, err
		}
	}
	f.Frame, err = frame.Read(io.MultiReader(bytes.NewReader(length[:]), c.nc), maxFrameBytes)
	if err != nil {
		f.release()
	}
	return f, err
}
