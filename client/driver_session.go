package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/wire"
)

// Driver session timing.
const (
	// DefaultHeartbeatTimeout is how long a driver waits for a message from the leader before it
	// reconnects.
	DefaultHeartbeatTimeout = 5 * time.Second
	// defaultHeartbeat is the heartbeat interval until the leader sets one, which is clamped to
	// minHeartbeat.
	defaultHeartbeat = time.Second
	minHeartbeat     = 10 * time.Millisecond
	// undialableFor is how long to proxy through a standby before dialing an unreachable leader
	// again.
	undialableFor = 30 * time.Second
	// A disconnected driver logs a warning after disconnectWarnAfter, then every
	// disconnectWarnEvery.
	disconnectWarnAfter = 10 * time.Second
	disconnectWarnEvery = time.Minute
	// lockedOutAfter is how long a disconnected driver waits for its expired certificate to be
	// renewed.
	lockedOutAfter = 2 * time.Minute
)

// DriverHandler receives application events. Run calls its methods sequentially; they must not
// block.
type DriverHandler interface {
	// ExecutorChanged reports a new or updated executor. An executor that terminated while the
	// driver was disconnected is reported as LOST.
	ExecutorChanged(e wire.DriverExecutor)
	// Ended is called once when the application terminates, just before Run returns.
	Ended(e wire.DriverEnded)
}

// DriverConfig describes one application's driver session.
type DriverConfig struct {
	App   model.JobID
	Token model.Secret
	// Addr is where executors reach the driver.
	Addr    string
	Handler DriverHandler
	// Linked, if set, is called with true once a session has delivered the executor list and with
	// false when the session is lost. It must not block.
	Linked func(up bool)
	// Acquired, if set, is called at the start of each session, before its executors are reported.
	// resumed is false if this is certainly the application's first session. A Spark application
	// has one session at a time, and other callers wait in Run. Acquired must not block.
	Acquired func(resumed bool)
	// WorkerLost, if set, receives the lost workers of a Spark application. It must not block.
	WorkerLost func(wire.DriverWorkerLost)
	// HeartbeatTimeout defaults to DefaultHeartbeatTimeout.
	HeartbeatTimeout time.Duration
}

// DriverSession maintains an application's session with the leader across failovers.
type DriverSession struct {
	c      *Client
	cfg    DriverConfig
	log    hclog.Logger
	finder *LeaderFinder

	wake chan struct{} // signals a new entry in pending

	mu      sync.Mutex
	pending map[model.ExecutorID]bool // confirmed but not yet RUNNING; true until first sent

	// Owned by Run.
	known      map[model.ExecutorID]wire.DriverExecutor
	undialable map[string]time.Time // leader address -> when it failed
	connected  bool
	warnAt     time.Time // when to warn if still disconnected
}

// OpenDriver creates a driver session. Call Run to connect it.
func (c *Client) OpenDriver(cfg DriverConfig) (*DriverSession, error) {
	if cfg.App == "" || cfg.Handler == nil {
		return nil, fmt.Errorf("open driver session: %w: App and Handler are required", model.ErrInvalid)
	}
	if cfg.HeartbeatTimeout <= 0 {
		cfg.HeartbeatTimeout = DefaultHeartbeatTimeout
	}
	f := NewLeaderFinder(c.cfg.Masters, c.childRand())
	f.AddSeeds(c.leader.Seeds())
	f.Hint(c.leader.Leader())
	return &DriverSession{
		c: c, cfg: cfg, finder: f,
		log:        c.log.With("app", string(cfg.App)),
		wake:       make(chan struct{}, 1),
		pending:    map[model.ExecutorID]bool{},
		known:      map[model.ExecutorID]wire.DriverExecutor{},
		undialable: map[string]time.Time{},
	}, nil
}

// Confirm reports to the leader that executors have registered with the driver. The session resends
// the report until they are RUNNING or terminated. Confirm does not block and is safe for
// concurrent use.
func (d *DriverSession) Confirm(ids ...model.ExecutorID) {
	d.mu.Lock()
	for _, id := range ids {
		d.pending[id] = true
	}
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// Run maintains the session and returns nil when the application terminates. It returns an error if
// ctx is done, the leader rejects the session (model.ErrUnauthenticated, ErrNotFound, ErrEnded,
// ErrInvalid), or the client certificate expires without renewal (ErrUnauthenticated). Call it
// once.
func (d *DriverSession) Run(ctx context.Context) error {
	d.warnAt = time.Now().Add(disconnectWarnAfter)
	for {
		addr := d.finder.Next()
		err := d.tryDirect(ctx, addr)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("driver session of %s: %w", d.cfg.App, ctx.Err())
		case rejected(err):
			return fmt.Errorf("driver session of %s: %w", d.cfg.App, err)
		}
		if own := tlsconf.LocalCert(d.c.cfg.TLS); own != nil && time.Since(own.NotAfter) > lockedOutAfter {
			return fmt.Errorf("driver session of %s: %w: client certificate expired at %s: "+
				"renew it before expiry with hearth operator ca renew",
				d.cfg.App, model.ErrUnauthenticated, own.NotAfter.UTC().Format(time.RFC3339))
		}
		d.finder.Failed(addr, err)
		d.handleDisconnect(err)
		if err := d.finder.Wait(ctx); err != nil {
			return fmt.Errorf("driver session of %s: %w", d.cfg.App, err)
		}
	}
}

// rejected reports whether err is permanent, so that reconnecting cannot help.
func rejected(err error) bool {
	if errors.Is(err, errClosed) {
		return true
	}
	if !rpc.FromService(err) || classify(err) != permanent {
		return false
	}
	refusals := []error{
		model.ErrUnauthenticated, model.ErrNotFound, model.ErrEnded, model.ErrInvalid, model.ErrRejected,
	}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

// handleDisconnect marks the session as down and logs, with rate limiting.
func (d *DriverSession) handleDisconnect(err error) {
	switch now := time.Now(); {
	case d.connected:
		d.link(false)
		d.warnAt = now.Add(disconnectWarnAfter)
		d.log.Info("driver session lost; reconnecting to the leader", "err", err)
	case now.After(d.warnAt):
		d.warnAt = now.Add(disconnectWarnEvery)
		d.log.Warn("driver has no session with a leader; retrying", "err", err)
	default:
		d.log.Trace("no driver session yet", "err", err)
	}
}

// tryDirect runs a session at addr, following one leader hint. If the hinted leader is unreachable,
// it asks the standby at addr to proxy the session.
func (d *DriverSession) tryDirect(ctx context.Context, addr string) error {
	err := d.session(ctx, addr, false)
	hint, ok := rpc.LeaderHint(err)
	if !ok {
		return err
	}
	since, bad := d.undialable[hint]
	if !bad || time.Since(since) > undialableFor {
		delete(d.undialable, hint)
		herr := d.session(ctx, hint, false)
		if herr == nil || rpc.FromService(herr) || d.connected || ctx.Err() != nil {
			return herr
		}
	}
	err = d.session(ctx, addr, true)
	if d.connected && !bad { // the leader is up, but only the standby can reach it
		d.undialable[hint] = time.Now()
	}
	return err
}

// session runs one stream to addr. It returns nil when the application terminates.
func (d *DriverSession) session(ctx context.Context, addr string, proxy bool) error {
	conn, err := d.c.conn(addr)
	if err != nil {
		return err
	}
	s, err := rpc.OpenDriverSession(ctx, conn, proxy)
	if err != nil {
		return err
	}
	l := &driverStream{
		d:         d,
		s:         s,
		r:         newReceiver(s),
		addr:      addr,
		proxy:     proxy,
		heartbeat: time.NewTicker(defaultHeartbeat),
	}
	defer l.r.stop()
	defer l.heartbeat.Stop()
	hello := wire.DriverHello{App: d.cfg.App, Token: d.cfg.Token, Addr: d.cfg.Addr}
	if err := s.Send(wire.DriverUp{Hello: &hello}); err != nil {
		return l.r.reason(err, d.cfg.HeartbeatTimeout)
	}
	return l.run(ctx)
}

// driverStream is the state of one connection of a DriverSession. Only Run accesses it.
type driverStream struct {
	d         *DriverSession
	s         rpc.DriverSessionClient
	r         *receiver
	addr      string
	proxy     bool
	heartbeat *time.Ticker
	number    uint64 // of the last heartbeat
	listed    bool   // the initial executor list has arrived
}

// run returns nil when the application terminates.
func (l *driverStream) run(ctx context.Context) error {
	limit := l.d.cfg.HeartbeatTimeout
	lastHeard := time.Now()
	idle := time.NewTimer(limit)
	defer idle.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-idle.C:
			left := limit - time.Since(lastHeard)
			if left <= 0 {
				return fmt.Errorf("%w: master %s has not responded for %s", model.ErrUnavailable, l.addr, limit)
			}
			idle.Reset(left)
		case <-l.heartbeat.C:
			l.number++
			err = l.s.Send(wire.DriverUp{Heartbeat: &wire.Heartbeat{Number: l.number}})
			if err == nil {
				err = l.confirm(true)
			}
		case <-l.d.wake:
			err = l.confirm(false)
		case in := <-l.r.ch:
			if in.err != nil {
				return in.err
			}
			lastHeard = time.Now()
			if in.msg.Ended != nil {
				l.d.cfg.Handler.Ended(*in.msg.Ended)
				return nil
			}
			err = l.handle(in.msg)
		}
		if err != nil {
			return l.r.reason(err, limit)
		}
	}
}

// handle processes any message except Ended.
func (l *driverStream) handle(m wire.DriverDown) error {
	if m.Change != nil {
		l.d.change(*m.Change)
	}
	if m.WorkerLost != nil && l.d.cfg.WorkerLost != nil {
		l.d.cfg.WorkerLost(*m.WorkerLost)
	}
	list := m.Executors
	if list == nil {
		return nil
	}
	l.listed = true
	l.d.established(l.addr, l.proxy)
	if l.d.cfg.Acquired != nil {
		l.d.cfg.Acquired(list.Resumed)
	}
	if list.HeartbeatMs > 0 {
		l.heartbeat.Reset(max(minHeartbeat, time.Duration(list.HeartbeatMs)*time.Millisecond))
	}
	l.d.replace(*list)
	return l.confirm(true)
}

// confirm sends the unsent confirmations, or all pending ones. It does nothing until the executor
// list has arrived.
func (l *driverStream) confirm(all bool) error {
	if !l.listed {
		return nil
	}
	return l.d.sendConfirm(l.s, all)
}

func (d *DriverSession) established(addr string, proxy bool) {
	if !d.connected {
		d.log.Info("driver session established", "master", addr, "proxied", proxy)
	}
	d.link(true)
	d.finder.Reached(addr)
}

func (d *DriverSession) link(up bool) {
	if d.connected != up && d.cfg.Linked != nil {
		d.cfg.Linked(up)
	}
	d.connected = up
}

// replace reconciles the known executors with a full list from the leader.
func (d *DriverSession) replace(l wire.DriverExecutors) {
	listed := make(map[model.ExecutorID]bool, len(l.Executors))
	for _, e := range l.Executors {
		listed[e.ID] = true
		d.change(e)
	}
	var gone []model.ExecutorID
	for id := range d.known {
		if !listed[id] {
			gone = append(gone, id)
		}
	}
	slices.Sort(gone)
	for _, id := range gone {
		e := d.known[id]
		e.State, e.Terminal, e.Cause, e.Index = model.ExecutorLost, true, model.CauseInfra, l.Index
		e.Reason = "terminated while the driver was disconnected from the leader"
		d.change(e)
	}
}

// change notifies the handler unless e is a duplicate, and stops tracking terminated executors.
func (d *DriverSession) change(e wire.DriverExecutor) {
	old, have := d.known[e.ID]
	if have && e.Index <= old.Index && e.State == old.State && e.Overdue == old.Overdue {
		d.dropConfirmation(e)
		return
	}
	if e.Ended() {
		delete(d.known, e.ID)
	} else {
		d.known[e.ID] = e
	}
	d.dropConfirmation(e)
	d.cfg.Handler.ExecutorChanged(e)
}

// dropConfirmation drops the pending confirmation once e is confirmed or terminated.
func (d *DriverSession) dropConfirmation(e wire.DriverExecutor) {
	if !e.Ended() && !e.State.Confirmed() {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.pending, e.ID)
}

func (d *DriverSession) sendConfirm(s rpc.DriverSessionClient, all bool) error {
	d.mu.Lock()
	ids := make([]model.ExecutorID, 0, len(d.pending))
	for id, unsent := range d.pending {
		if _, known := d.known[id]; !known {
			continue // the executor has terminated, or has not been announced yet
		}
		if all || unsent {
			ids = append(ids, id)
			d.pending[id] = false
		}
	}
	d.mu.Unlock()
	slices.Sort(ids)
	for part := range slices.Chunk(ids, rpc.MaxConfirm) {
		if err := s.Send(wire.DriverUp{Confirm: part}); err != nil {
			return err
		}
	}
	return nil
}

type received struct {
	msg wire.DriverDown
	err error
}

// receiver delivers a stream's messages on a channel.
type receiver struct {
	s    rpc.DriverSessionClient
	ch   chan received
	quit chan struct{}
	done chan struct{}
}

func newReceiver(s rpc.DriverSessionClient) *receiver {
	r := &receiver{s: s, ch: make(chan received), quit: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(r.done)
		for {
			msg, err := s.Recv()
			select {
			case r.ch <- received{msg, err}:
			case <-r.quit:
				return
			}
			if err != nil {
				return
			}
		}
	}()
	return r
}

// stop closes the session and waits for the goroutine.
func (r *receiver) stop() {
	close(r.quit)
	_ = r.s.Close() // only frees the stream
	<-r.done
}

// reason returns the server's error after a failed Send. gRPC reports it only through Recv.
func (r *receiver) reason(sendErr error, limit time.Duration) error {
	t := time.NewTimer(limit)
	defer t.Stop()
	for {
		select {
		case in := <-r.ch:
			if in.err != nil {
				return in.err
			}
		case <-t.C:
			return sendErr
		}
	}
}
