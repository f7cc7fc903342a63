//go:build linux

package session

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

const (
	helloTimeout    = 8 * time.Second // for the handshake with one master
	identifyTimeout = 3 * time.Second
	reasonTimeout   = time.Second // for the stream's status after a failed Send
	backoffFirst    = 20 * time.Millisecond
	backoffMax      = time.Second

	dialFailuresBeforeProxy = 3
	missedAcks              = 3 // tolerated before reconnecting

	// Bounds on the values in a Welcome.
	minHeartbeat = 10 * time.Millisecond
	maxHeartbeat = time.Minute
	minLease     = 50 * time.Millisecond
	maxLease     = time.Hour
)

// Reasons for closing a session, other than stream errors and reregisterError.
var (
	errLeaderTimeout  = errors.New("timed out waiting for the leader")
	errSuspect        = errors.New("leader is unresponsive and gossip reports it failed")
	errUnexpected     = errors.New("unexpected message")
	errClosedByLeader = errors.New("leader closed the session")
	errReconnect      = errors.New("reconnect requested")
)

// reregisterError ends a session in which the leader asked for a new Hello.
type reregisterError struct{ request *wire.Reregister }

func (e *reregisterError) Error() string {
	return "leader requested re-registration: " + e.request.Reason
}

// Handler is the worker's side of a session. Its methods may block until ctx is canceled.
type Handler interface {
	// Hello returns the first message of a new session.
	Hello(ctx context.Context) (wire.WorkerHello, error)
	// Welcome validates the leader's response. If it returns nil, the handler may send on up until
	// Closed is called.
	Welcome(ctx context.Context, leader string, w *wire.WorkerWelcome, up chan<- wire.WorkerUp) error
	// Reregister starts a new incarnation for the next Hello.
	Reregister(ctx context.Context, r *wire.Reregister) error
	// Deliver handles all other messages except heartbeat acks.
	Deliver(ctx context.Context, down wire.WorkerDown) error
	// Closed is called when a welcomed session ends.
	Closed()
	// ForeignCluster records a rejection by another cluster's masters and returns the worker's own
	// cluster.
	ForeignCluster(ctx context.Context, theirs model.ClusterIdentity) model.ClusterIdentity
}

// opener opens a stream to a master. release closes the underlying connection.
type opener func(
	ctx context.Context, addr string, proxied bool,
) (stream rpc.WorkerSessionClient, release func() error, err error)

// dialOpener returns an opener that makes a new connection for each session. With proxied, the master at addr is a
// standby, and relays the stream to a leader that this worker cannot reach.
func dialOpener(cfg rpc.DialConfig) opener {
	return func(ctx context.Context, addr string, proxied bool) (rpc.WorkerSessionClient, func() error, error) {
		conn, err := rpc.Dial(addr, cfg)
		if err != nil {
			return nil, nil, err
		}
		open := rpc.OpenWorkerSession
		if proxied {
			open = rpc.OpenProxiedWorkerSession
		}
		s, err := open(ctx, conn)
		if err != nil {
			return nil, nil, errors.Join(err, conn.Close())
		}
		return s, conn.Close, nil
	}
}

// Manager maintains the worker's session with the leader, reconnecting as needed.
type Manager struct {
	log     hclog.Logger
	finder  *client.LeaderFinder
	open    opener
	handler Handler
	leases  *LeaseTracker
	// identify asks a master for its cluster.
	identify func(ctx context.Context, addr string) (model.ClusterIdentity, error)

	suspects      chan string    // gRPC addresses of failed masters; capacity 1
	reconnect     chan struct{}  // closes the current session; capacity 1
	loggedForeign bool           // a cluster mismatch was logged
	lastLogged    string         // suppresses duplicate log lines
	backoff       *retry.Backoff // between short-lived sessions
	slack         retry.Slack    // lengthens timeouts when the leader responds slowly

	hintedLeader string // leader named by a standby, "" = none
	dialFailures int    // consecutive failures to reach hintedLeader
}

// NewManager returns a Manager that connects to the masters known to finder, passes their messages
// to handler and records their acks in leases.
func NewManager(
	log hclog.Logger, finder *client.LeaderFinder, dial rpc.DialConfig, handler Handler, leases *LeaseTracker,
) *Manager {
	return &Manager{
		log: log, finder: finder, open: dialOpener(dial), identify: identifier(dial), handler: handler, leases: leases,
		suspects: make(chan string, 1), reconnect: make(chan struct{}, 1), backoff: retry.New(backoffFirst, backoffMax),
	}
}

// Suspect reports that gossip marked the master at addr as failed. If it is the leader and an ack
// is overdue, the session is closed immediately. It never blocks.
func (s *Manager) Suspect(addr string) {
	select {
	case s.suspects <- addr:
	default: // the session will time out instead
	}
}

// Reconnect closes the current session so that a new Hello is sent. It never blocks.
func (s *Manager) Reconnect() {
	select {
	case s.reconnect <- struct{}{}:
	default:
	}
}

// Run maintains a session until ctx is canceled.
func (s *Manager) Run(ctx context.Context) {
	for ctx.Err() == nil {
		addr := s.finder.Next()
		if addr == "" {
			s.logProblem(ctx, "no master is known yet", nil)
		} else {
			begun := time.Now()
			welcomed, err := s.attempt(ctx, addr)
			lived := time.Since(begun)
			// The leader closes the stream after Reregister, which cancels the attempt's context.
			// Use the outer context so that a busy handler does not miss the message.
			var reregister *reregisterError
			if errors.As(err, &reregister) {
				if refused := s.handler.Reregister(ctx, reregister.request); refused != nil {
					err = refused
				}
			}
			s.afterAttempt(ctx, addr, welcomed, lived, err)
		}
		if s.finder.Wait(ctx) != nil {
			return
		}
	}
}

// afterAttempt logs why a session with the master at addr has ended after the time lived, or has failed to open, and
// tells the finder. It then backs off if the leader keeps closing or rejecting sessions quickly.
func (s *Manager) afterAttempt(ctx context.Context, addr string, welcomed bool, lived time.Duration, err error) {
	if ctx.Err() != nil {
		return
	}
	var reregister *reregisterError
	helloRequested := errors.As(err, &reregister) || errors.Is(err, errReconnect)
	switch {
	case errors.Is(err, errReconnect):
		s.log.Info("reconnecting to leader", "leader", addr)
	case helloRequested:
		s.log.Warn("declared dead by the leader; re-registering", "leader", addr, "err", err)
	case welcomed:
		s.log.Warn("session lost, looking for the leader", "leader", addr, "err", err)
		s.finder.Failed(addr, err)
	case errors.Is(err, model.ErrForeignCluster), errors.Is(err, model.ErrStaleEpoch):
		s.logForeignCluster(ctx, addr, err)
		s.finder.Failed(addr, err)
	default:
		s.logProblem(ctx, "no session with a leader yet", fmt.Errorf("%s: %w", addr, err))
		s.finder.Failed(addr, err)
	}
	hint, hinted := rpc.LeaderHint(err)
	s.trackHint(addr, hint, welcomed, err)
	// Each Hello that the leader processes costs a Raft entry, even if it is rejected. After other failures,
	// including an overload, the finder backs off.
	processed := welcomed || helloRequested || errors.Is(err, model.ErrRejected)
	if hinted || !processed || lived > backoffMax {
		s.backoff.Reset()
		return
	}
	_ = retry.Sleep(ctx, retry.Jitter(s.backoff.Next(), 0.5, rand.Int64N))
}

// trackHint counts consecutive failures to dial the leader that standbys redirect to. addr is the master that was
// just tried, and hint the leader that it named, if any. After dialFailuresBeforeProxy failures, the next session is
// proxied through a standby.
func (s *Manager) trackHint(addr, hint string, welcomed bool, err error) {
	switch {
	case welcomed:
		s.hintedLeader, s.dialFailures = "", 0
	case hint != "" && hint != s.hintedLeader:
		s.hintedLeader, s.dialFailures = hint, 0
	case addr == s.hintedLeader && !rpc.FromService(err): // a transport error, not a response
		s.dialFailures++
	case addr != s.hintedLeader && hint == "":
		s.dialFailures = 0 // the standby could not proxy it either
	}
}

// logProblem logs a connection problem unless it repeats the previous one.
func (s *Manager) logProblem(ctx context.Context, what string, err error) {
	text := what
	if err != nil {
		text = err.Error()
	}
	if ctx.Err() != nil || s.lastLogged == text {
		return
	}
	// During an election every standby returns a different message. Log only the first.
	noLeaderHere := errors.Is(err, model.ErrNotLeader) || errors.Is(err, model.ErrNoLeader)
	if s.lastLogged != "" && noLeaderHere {
		return
	}
	s.lastLogged = text
	switch {
	case errors.Is(err, model.ErrRejected):
		s.log.Warn(what, "err", err)
	case err != nil:
		s.log.Info(what, "err", err)
	default:
		s.log.Info(what)
	}
}

// attempt runs one session with the master at addr until it closes. welcomed reports whether the
// handshake succeeded.
func (s *Manager) attempt(ctx context.Context, addr string) (welcomed bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	proxied := s.dialFailures >= dialFailuresBeforeProxy && addr != s.hintedLeader
	stream, release, err := s.open(ctx, addr, proxied)
	if err != nil {
		return false, err
	}
	down := make(chan wire.WorkerDown)
	var reader sync.WaitGroup
	reader.Go(func() { read(ctx, stream, down, cancel) })
	defer func() {
		cancel(nil)
		_ = stream.Close()
		_ = release()
		reader.Wait()
	}()
	// The watchdog unblocks every call below if the leader is unresponsive.
	watchdog := time.AfterFunc(s.handshakeTimeout(), func() { cancel(errLeaderTimeout) })
	defer watchdog.Stop()

	hello, err := s.handler.Hello(ctx)
	if err != nil {
		return false, err
	}
	sent := s.leases.Now()
	if err := stream.Send(wire.WorkerUp{Hello: &hello}); err != nil {
		return false, s.sendError(ctx, err)
	}
	welcome, err := s.awaitWelcome(ctx, down)
	if errors.Is(err, errLeaderTimeout) {
		s.slack.TimedOut(s.leases.Now() - sent)
	}
	if err != nil {
		return false, err
	}
	s.slack.Observe(s.leases.Now() - sent)
	up := make(chan wire.WorkerUp)
	if err := s.handler.Welcome(ctx, addr, welcome, up); err != nil {
		return false, err
	}
	defer s.handler.Closed()
	s.finder.Reached(addr)
	s.finder.AddSeeds(welcome.Masters)
	s.lastLogged, s.loggedForeign = "", false
	a := activeSession{
		Manager: s, addr: addr, stream: stream, down: down, up: up, watchdog: watchdog,
		heartbeatInterval: clampMs(welcome.HeartbeatMs, minHeartbeat, maxHeartbeat), lastContact: time.Now(),
		lease: clampMs(welcome.LeaseMs, minLease, maxLease),
	}
	a.timeout = leaderTimeout(a.heartbeatInterval, a.lease)
	s.leases.acked(sent, a.lease)
	return true, a.run(ctx)
}

// extraWait returns how much longer than usual to wait for a leader that has been slow. A worker with
// singletons cannot afford that: it must find another leader before their lease expires.
func (s *Manager) extraWait() time.Duration {
	if s.leases.Needed() {
		return 0
	}
	return s.slack.Extra()
}

// handshakeTimeout returns how long to wait for a Welcome. See extraWait for singletons.
func (s *Manager) handshakeTimeout() time.Duration {
	if s.leases.Needed() {
		return helloTimeout
	}
	return s.slack.Handshake(helloTimeout)
}

// awaitWelcome waits for the response to Hello.
func (s *Manager) awaitWelcome(ctx context.Context, down <-chan wire.WorkerDown) (*wire.WorkerWelcome, error) {
	select {
	case d := <-down:
		switch {
		case d.Welcome != nil:
			return d.Welcome, nil
		case d.Reregister != nil:
			return nil, &reregisterError{d.Reregister}
		}
		return nil, fmt.Errorf("response to Hello: %w", errUnexpected)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// sendError returns the cause of a failed Send. gRPC reports the stream's status through Recv, so it
// waits briefly for the reader.
func (s *Manager) sendError(ctx context.Context, err error) error {
	_ = retry.Sleep(ctx, reasonTimeout)
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// read forwards received messages to down and cancels ctx with the stream's error.
func read(
	ctx context.Context, stream rpc.WorkerSessionClient, down chan<- wire.WorkerDown, end context.CancelCauseFunc,
) {
	for {
		d, err := stream.Recv()
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = errClosedByLeader
			}
			end(err)
			return
		}
		select {
		case down <- d:
		case <-ctx.Done():
			return
		}
	}
}

// activeSession is a session after a successful handshake.
type activeSession struct {
	*Manager
	addr              string
	stream            rpc.WorkerSessionClient
	down              <-chan wire.WorkerDown
	up                <-chan wire.WorkerUp
	watchdog          *time.Timer
	heartbeatInterval time.Duration
	lease             time.Duration // singleton_lease
	timeout           time.Duration // see leaderTimeout
	lastContact       time.Time     // last message from the leader
	heartbeats        heartbeats
}

// leaderTimeout returns how long to wait for a silent leader before reconnecting. It tolerates a
// few late acks but leaves time to open another session before singletons are terminated.
func leaderTimeout(heartbeat, lease time.Duration) time.Duration {
	return min(lease/2, max(missedAcks*heartbeat, lease*leaderTimeoutTenths/10))
}

// run sends heartbeats and the handler's messages, and delivers the leader's, until the session ends. The watchdog
// ends it if the leader stays silent. It ends sooner if gossip reports the leader as failed and an ack is overdue.
func (a *activeSession) run(ctx context.Context) error {
	select {
	case <-a.reconnect: // meant for an earlier session
	default:
	}
	a.watchdog.Reset(a.timeout + a.extraWait())
	due := time.NewTicker(a.heartbeatInterval)
	defer due.Stop()
	for {
		var up wire.WorkerUp
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case d := <-a.down:
			a.lastContact = time.Now()
			if ack := d.HeartbeatAck; ack != nil {
				a.acked(ack.Number)
			}
			a.watchdog.Reset(a.timeout + a.extraWait())
			if err := a.received(ctx, d); err != nil {
				return err
			}
			continue
		case <-a.reconnect:
			return errReconnect
		case addr := <-a.suspects:
			ackOverdue := time.Since(a.lastContact) > a.heartbeatInterval+a.heartbeatInterval/2+a.extraWait()
			if addr == a.addr && ackOverdue {
				return errSuspect
			}
			continue
		case <-due.C:
			up = wire.WorkerUp{Heartbeat: &wire.Heartbeat{Number: a.heartbeats.next(a.leases.Now())}}
		case up = <-a.up:
		}
		if err := a.stream.Send(up); err != nil {
			return a.sendError(ctx, err)
		}
	}
}

func (a *activeSession) acked(heartbeat uint64) {
	if sent, ok := a.heartbeats.acked(heartbeat); ok {
		a.leases.acked(sent, a.lease)
		a.slack.Observe(a.leases.Now() - sent)
	}
}

func (a *activeSession) received(ctx context.Context, d wire.WorkerDown) error {
	switch {
	case d.HeartbeatAck != nil:
		return nil
	case d.Reregister != nil:
		return &reregisterError{d.Reregister}
	case d.Welcome != nil:
		return fmt.Errorf("second Welcome: %w", errUnexpected)
	}
	return a.handler.Deliver(ctx, d)
}

// logForeignCluster logs a rejection by masters of another cluster or an earlier epoch, once until
// the next successful session.
func (s *Manager) logForeignCluster(ctx context.Context, addr string, err error) {
	if s.loggedForeign {
		return
	}
	theirs, askErr := s.identify(ctx, addr)
	if askErr != nil { // try again on the next rejection
		s.log.Debug("failed to get master's cluster ID", "master", addr, "err", askErr)
		return
	}
	s.loggedForeign = true
	own := s.handler.ForeignCluster(ctx, theirs)
	s.log.Error(fmt.Sprintf("registration rejected: the masters belong to cluster %s, this worker to cluster %s; "+
		"executors keep running; if the worker's cluster is permanently gone, run `hearth worker rejoin`",
		theirs, own), "master", addr, "err", err)
}

// identifier returns a function that queries a master's cluster identity.
func identifier(cfg rpc.DialConfig) func(ctx context.Context, addr string) (model.ClusterIdentity, error) {
	return func(ctx context.Context, addr string) (model.ClusterIdentity, error) {
		ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
		defer cancel()
		conn, err := rpc.Dial(addr, cfg)
		if err != nil {
			return model.ClusterIdentity{}, err
		}
		v, err := rpc.ClusterClient(conn).Status(ctx)
		if err := errors.Join(err, conn.Close()); err != nil {
			return model.ClusterIdentity{}, fmt.Errorf("get cluster ID from %s: %w", addr, err)
		}
		return model.ClusterIdentity{ID: v.Cluster, Epoch: v.Epoch}, nil
	}
}

// clampMs converts untrusted milliseconds to a duration in [low, high]. Negative values map to high.
func clampMs(ms int64, low, high time.Duration) time.Duration {
	if ms < 0 || ms > high.Milliseconds() {
		ms = high.Milliseconds()
	}
	return max(low, time.Duration(ms)*time.Millisecond)
}
