package client

import (
	"context"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/rpc"
)

// Stall detection timing.
const (
	recheckAfter   = 200 * time.Millisecond
	recheckTimeout = 500 * time.Millisecond
	// An election can finish at any moment, so the first quickRechecks polls are recheckEvery
	// apart. Later ones are recheckAfter apart.
	recheckEvery  = 20 * time.Millisecond
	quickRechecks = 50
	// unresponsiveAfter is how long a probe may be outstanding before the master counts as stalled.
	// Probing overlaps the election, so it adds no failover latency.
	unresponsiveAfter = 100 * time.Millisecond
	// maxLeaderLag is the maximum staleness of a master whose leader hint is trusted. An older hint
	// may point to the failed leader.
	maxLeaderLag = 500 * time.Millisecond
)

// watchAttempt detects a leader-only call that is stalled at a frozen or partitioned master. After
// recheckAfter it probes addr. If addr is unresponsive or has no leader, and another master reports
// a different leader, it redirects f and calls giveUp. It does not interrupt a slow leader or a
// standby that is waiting for an election.
//
// stop cancels the watch and waits for it. A fast call costs only one timer.
func (c *Client) watchAttempt(
	ctx context.Context, f *LeaderFinder, addr string, giveUp context.CancelFunc,
) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(recheckAfter, func() {
		defer close(done)
		w := c.joinWatch(ctx, f, addr)
		defer c.leaveWatch(w)
		select {
		case <-ctx.Done():
		case <-w.done:
			if w.next != "" {
				f.Failed(addr, rpc.NotLeader(w.next))
				giveUp()
			}
		}
	})
	return func() {
		cancel()
		if !timer.Stop() {
			<-done
		}
	}
}

// stuckWatch shares one awaitStuck among all slow calls to a master, so that an overloaded master
// is not probed once per call.
type stuckWatch struct {
	addr    string
	members int // guarded by Client.mu
	cancel  context.CancelFunc
	done    chan struct{}
	next    string // read after done
}

// joinWatch returns the watch for addr, starting it if necessary. The watch runs until it finds a
// new leader or its last member leaves.
func (c *Client) joinWatch(ctx context.Context, f *LeaderFinder, addr string) *stuckWatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.watches[addr]
	if w == nil {
		wctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		w = &stuckWatch{addr: addr, cancel: cancel, done: make(chan struct{})}
		c.watches[addr] = w
		go func() {
			defer close(w.done)
			w.next = c.awaitStuck(wctx, f, addr)
			c.endWatch(w)
		}()
	}
	w.members++
	return w
}

// endWatch unregisters w so that later calls start a new watch.
func (c *Client) endWatch(w *stuckWatch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.watches[w.addr] == w {
		delete(c.watches, w.addr)
	}
}

// leaveWatch releases w. The last member stops it and waits for it to exit.
func (c *Client) leaveWatch(w *stuckWatch) {
	c.mu.Lock()
	w.members--
	last := w.members == 0
	if last && c.watches[w.addr] == w {
		delete(c.watches, w.addr)
	}
	c.mu.Unlock()
	if last {
		w.cancel()
		<-w.done
	}
}

// pollOthers returns a leader other than addr as reported by the other masters, or "".
func (c *Client) pollOthers(ctx context.Context, f *LeaderFinder, addr string) string {
	for _, other := range f.Seeds() {
		if other == addr || ctx.Err() != nil {
			continue
		}
		if st, err := c.probe(ctx, other); err == nil && st.LeaderAddr != "" && st.LeaderAddr != addr &&
			st.LagMs <= maxLeaderLag.Milliseconds() {
			return st.LeaderAddr
		}
	}
	return ""
}

// awaitStuck blocks until addr is unresponsive or leaderless and another master reports a new
// leader. It returns that leader's address, or "" if ctx is done.
func (c *Client) awaitStuck(ctx context.Context, f *LeaderFinder, addr string) string {
	ctx, cancel := context.WithCancel(ctx)
	var probes sync.WaitGroup
	defer probes.Wait()
	defer cancel()
	var asked time.Time
	var healthy chan bool // result of the outstanding probe, if any
	for n := 0; ctx.Err() == nil; n++ {
		if healthy == nil {
			result := make(chan bool, 1)
			asked, healthy = time.Now(), result
			probes.Go(func() {
				st, err := c.probe(ctx, addr)
				result <- err == nil && st.LeaderAddr != ""
			})
		}
		next := c.pollOthers(ctx, f, addr)
		stuck := time.Since(asked) >= unresponsiveAfter
		select {
		case ok := <-healthy:
			stuck, healthy = !ok, nil
		default:
		}
		if next != "" && stuck && ctx.Err() == nil {
			return next
		}
		delay := recheckAfter
		if n < quickRechecks {
			delay = recheckEvery
		}
		_ = retry.Sleep(ctx, delay) // the loop condition checks ctx
	}
	return ""
}

func (c *Client) probe(ctx context.Context, addr string) (api.Staleness, error) {
	conn, err := c.conn(addr)
	if err != nil {
		return api.Staleness{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	return rpc.ClusterClient(conn).Staleness(ctx)
}
