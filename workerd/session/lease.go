//go:build linux

package session

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/workerd/supervisor"
)

// Deadlines in tenths of singleton_lease, measured from when the last acknowledged message was
// sent. The leader waits the full lease from when it received that message before it replaces a
// singleton. The margin covers clock drift and slow process exit.
const (
	singletonTermTenths = 5 // SIGTERM
	singletonKillTenths = 7 // SIGKILL
	leaderTimeoutTenths = 3 // reconnect if the leader is unresponsive
)

const maxUnackedHeartbeats = 1024

// Enforcer kills singletons when their lease expires. *supervisor.Client implements it.
type Enforcer interface {
	Lease(ctx context.Context, l supervisor.Lease) error
}

// LeaseTracker derives the lease for executors with the "singleton" disconnect policy from the
// leader's acks. The supervisor enforces the lease. Safe for concurrent use.
type LeaseTracker struct {
	// now reads CLOCK_BOOTTIME.
	now func() time.Duration
	// changed signals a change of lease. It has capacity 1.
	changed chan struct{}
	needed  atomic.Bool

	mu         sync.Mutex
	sent       time.Duration    // send time of the newest acknowledged message
	timeout    time.Duration    // singleton_lease of the leader that acknowledged it
	lease      supervisor.Lease // zero before the first ack
	handedOver bool             // a planned restart has frozen the lease

	renewMu sync.Mutex // keeps renewals in order
}

// NewLeaseTracker returns a tracker with no lease. A nil now selects CLOCK_BOOTTIME.
func NewLeaseTracker(now func() time.Duration) *LeaseTracker {
	if now == nil {
		now = supervisor.SinceBoot
	}
	return &LeaseTracker{now: now, changed: make(chan struct{}, 1)}
}

// Now reads the lease clock.
func (c *LeaseTracker) Now() time.Duration { return c.now() }

// LastAck returns when the newest acknowledged message was sent, on the lease clock.
func (c *LeaseTracker) LastAck() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sent
}

// Need records that the worker runs a process that may be a singleton.
func (c *LeaseTracker) Need() { c.needed.Store(true) }

// Needed reports whether Need was ever called. Until then the supervisor needs no renewals.
func (c *LeaseTracker) Needed() bool { return c.needed.Load() }

// Expired reports whether the worker has had a lease and no longer has one.
func (c *LeaseTracker) Expired() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lease.TermAt != 0 && c.now() >= c.lease.TermAt
}

// Changed receives a value when the caller should call Renew.
func (c *LeaseTracker) Changed() <-chan struct{} { return c.changed }

// leaseFrom returns the lease for a message sent at sent to a leader that waits for timeout.
func leaseFrom(sent, timeout time.Duration) supervisor.Lease {
	return supervisor.Lease{
		TermAt: sent + timeout*singletonTermTenths/10,
		KillAt: sent + timeout*singletonKillTenths/10,
	}
}

// acked extends the lease after a leader has acknowledged a message sent at sent. timeout is
// that leader's singleton_lease.
func (c *LeaseTracker) acked(sent, timeout time.Duration) {
	c.mu.Lock()
	if c.handedOver || sent <= c.sent {
		c.mu.Unlock()
		return
	}
	c.sent, c.timeout, c.lease = sent, timeout, leaseFrom(sent, timeout)
	c.mu.Unlock()
	c.Notify()
}

// HandOver switches to the restart window that the leader granted for a request sent at sent. Later
// acks do not change the lease.
func (c *LeaseTracker) HandOver(sent, window time.Duration) {
	c.mu.Lock()
	c.handedOver, c.lease = true, leaseFrom(sent, window)
	c.mu.Unlock()
}

// Resume undoes HandOver and restores the lease of the last ack, because the leader cancels the
// restart window on the next Hello.
func (c *LeaseTracker) Resume() {
	c.mu.Lock()
	if c.handedOver {
		c.handedOver, c.lease = false, leaseFrom(c.sent, c.timeout)
	}
	c.mu.Unlock()
	c.Notify()
}

// Notify signals Changed. It never blocks.
func (c *LeaseTracker) Notify() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// Renew sends the current lease, if there is one, to enforcer.
func (c *LeaseTracker) Renew(ctx context.Context, enforcer Enforcer) error {
	c.renewMu.Lock()
	defer c.renewMu.Unlock()
	c.mu.Lock()
	lease := c.lease
	c.mu.Unlock()
	if lease == (supervisor.Lease{}) {
		return nil
	}
	return enforcer.Lease(ctx, lease)
}

// heartbeats records the send times of a session's heartbeats. Not safe for concurrent use.
type heartbeats struct {
	number uint64
	sentAt map[uint64]time.Duration
}

// next records a heartbeat sent at now and returns its number.
func (b *heartbeats) next(now time.Duration) uint64 {
	if b.sentAt == nil {
		b.sentAt = make(map[uint64]time.Duration)
	}
	b.number++
	b.sentAt[b.number] = now
	// Bound the map in case the leader responds but acknowledges the wrong numbers.
	delete(b.sentAt, b.number-maxUnackedHeartbeats)
	return b.number
}

// acked returns a heartbeat's send time. ok is false for an unknown, duplicate or superseded
// ack.
func (b *heartbeats) acked(number uint64) (sent time.Duration, ok bool) {
	sent, ok = b.sentAt[number]
	if ok {
		for n := range b.sentAt {
			if n <= number {
				delete(b.sentAt, n)
			}
		}
	}
	return sent, ok
}
