package gateway

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/auth"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
)

const (
	handshakeTimeout = 30 * time.Second
	// writeTimeout is Spark's default spark.network.timeout.
	writeTimeout = 2 * time.Minute
	// A peer whose kernel does not respond for unreachableAfter is disconnected. Drivers send no
	// heartbeats, and unlike an RPC, TCP keep-alive succeeds during a garbage collection pause.
	unreachableAfter  = 20 * time.Second
	keepAliveInterval = 5 * time.Second
)

var (
	errClosed = errors.New("connection closed")
	// errNoDriver means that the peer has no AppClient endpoint: its SparkContext has stopped.
	errNoDriver = errors.New("no SparkContext is running at this address")
)

// conn is a Spark RPC connection in either direction. Gateway.read reads from it. Its methods are
// safe for concurrent use.
type conn struct {
	nc     net.Conn
	host   string // of the peer
	auth   auth.Peer
	user   limit.User
	dialed bool
	closed chan struct{} // closed once every received message has been handled

	// replies and acks hold at most one response each; calling serializes their use.
	calling sync.Mutex
	replies chan frame.Frame
	acks    chan model.JobID
	// expectsLongReply keeps the next reply from being truncated.
	expectsLongReply atomic.Bool

	writing sync.Mutex

	mu   sync.Mutex
	peer peer
}

// peer is what the gateway knows about the other end of a connection.
type peer struct {
	dialect message.Dialect
	addr    message.Address
	// master is the address by which the peer knows this master.
	master message.Address
	// expected is the registration that the peer sent or was dialed for, or nil.
	expected *model.JobSpec
	// leadersWarning is that of the response to the peer's registration.
	leadersWarning string
	// app is the application whose driver uses this connection as its master.
	app model.JobID
	// sentKill is set once the peer has asked to kill a driver.
	sentKill bool
	// hangUp closes the connection after the next response.
	hangUp bool
}

// open runs an authentication handshake on nc. It closes nc on error.
func open(ctx context.Context, nc net.Conn, handshake func(net.Conn) (net.Conn, error)) (*conn, error) {
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer stop()
	var secured net.Conn
	err := errors.Join(keepAlive(nc), nc.SetDeadline(time.Now().Add(handshakeTimeout)))
	if err == nil {
		secured, err = handshake(nc)
	}
	if err == nil {
		err = nc.SetDeadline(time.Time{})
	}
	if err != nil {
		_ = nc.Close()
		return nil, err
	}
	return &conn{
		nc: secured, host: hostOf(nc), closed: make(chan struct{}),
		replies: make(chan frame.Frame, 1), acks: make(chan model.JobID, 1),
	}, nil
}

// keepAlive makes the kernel close nc after unreachableAfter, whether or not it has data in flight.
func keepAlive(nc net.Conn) error {
	tcp, ok := limit.TCP(nc)
	if !ok {
		return nil
	}
	return errors.Join(limit.SetAckTimeout(tcp, unreachableAfter),
		tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: keepAliveInterval, Interval: keepAliveInterval}))
}

// hostOf returns the IP address of nc's peer.
func hostOf(nc net.Conn) string {
	host, _, _ := net.SplitHostPort(nc.RemoteAddr().String())
	return host
}

func (c *conn) close() { _ = c.nc.Close() }

func (c *conn) state() peer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.peer
}

func (c *conn) update(change func(*peer)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.peer)
}

// write sends f. A failure closes the connection, so callers only need to watch c.closed.
func (c *conn) write(f frame.Frame) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.nc.SetWriteDeadline(time.Now().Add(writeTimeout)) != nil || frame.Write(c.nc, f) != nil {
		c.close()
	}
}

func (c *conn) envelope(endpoint string, content []byte) []byte {
	p := c.state()
	return message.Envelope{Sender: p.master, Receiver: p.addr, Endpoint: endpoint, Content: content}.Marshal()
}

// send sends a one-way message to the driver's StandaloneAppClient.
func (c *conn) send(content []byte) {
	c.write(frame.Frame{Type: frame.OneWay, Body: c.envelope(message.EndpointAppClient, content)})
}

// probe checks that the peer runs a SparkContext. It returns errNoDriver if not.
func (c *conn) probe(ctx context.Context) error {
	c.calling.Lock()
	defer c.calling.Unlock()
	check := c.state().dialect.CheckExistence(message.EndpointAppClient)
	request := frame.Frame{Type: frame.Request, Body: c.envelope(message.EndpointVerifier, check)}
	reply, err := roundTrip(ctx, c, c.replies, request)
	if err != nil {
		return err
	}
	if reply.Type == frame.Failure {
		return fmt.Errorf("driver responded with an error: %.200q", reply.Body)
	}
	exists, err := message.Decode(reply.Body)
	if yes, _ := exists.(bool); err == nil && !yes {
		return errNoDriver
	}
	return err
}

// takeOver makes this master the driver's master and returns the driver's application ID, which is
// empty if it is still waiting to register.
func (c *conn) takeOver(ctx context.Context, webUIURL string) (model.JobID, error) {
	c.calling.Lock()
	defer c.calling.Unlock()
	p := c.state()
	changed := p.dialect.MasterChanged(p.master, webUIURL)
	notice := frame.Frame{Type: frame.OneWay, Body: c.envelope(message.EndpointAppClient, changed)}
	return roundTrip(ctx, c, c.acks, notice)
}

// roundTrip writes f and waits for the next response.
func roundTrip[T any](ctx context.Context, c *conn, responses chan T, f frame.Frame) (response T, err error) {
	select {
	case <-responses: // left by a canceled call
	default:
	}
	c.write(f)
	select {
	case response = <-responses:
		return response, nil
	case <-c.closed:
		return response, errClosed
	case <-ctx.Done():
		return response, ctx.Err()
	}
}

// trySend sends v unless ch is full.
func trySend[T any](ch chan<- T, v T) {
	select {
	case ch <- v:
	default:
	}
}
