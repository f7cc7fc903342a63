package client

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// Stall detection timing.
const (
	// A slow call's master is first probed after recheckAfter. While the master responds to the probes,
	// the interval doubles up to recheckMax. Jitter shortens each interval by up to half.
	recheckAfter = 200 * time.Millisecond
	recheckMax   = 1600 * time.Millisecond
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

// awaitStuck blocks until addr is unresponsive or leaderless and another master reports a new
// leader. It returns that leader's address, or "" if ctx is done.
func (c *Client) awaitStuck(ctx context.Context, f *LeaderFinder, addr string) string {
	intervals, rnd := retry.New(2*recheckAfter, recheckMax), c.childRand()
	for {
		if next := c.checkStuck(ctx, f, addr); next != "" {
			return next
		}
		if retry.Sleep(ctx, retry.Jitter(intervals.Next(), 0.5, rnd.Int64N)) != nil {
			return ""
		}
	}
}

// checkStuck probes addr once. Only if the probe is late or finds no leader, it asks each other master once to
// report a leader other than addr. It returns the first such leader. It returns "" if addr turns out to be
// working, or if no master reports another leader in time.
func (c *Client) checkStuck(ctx context.Context, f *LeaderFinder, addr string) string {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithTimeout(ctx, AttemptTimeout)
	defer cancel()
	suspect, failed := context.WithTimeout(ctx, unresponsiveAfter)
	defer failed()
	calls.Go(func() {
		if c.isWorking(ctx, addr) {
			cancel()
		}
		failed()
	})
	<-suspect.Done()
	if starved(ctx) || ctx.Err() != nil {
		return ""
	}
	others := slices.DeleteFunc(f.Seeds(), func(seed string) bool { return seed == addr })
	leaders := make(chan string, len(others))
	for _, other := range others {
		calls.Go(func() { leaders <- c.otherLeader(ctx, other, addr) })
	}
	for range others {
		if next := <-leaders; next != "" {
			return next
		}
	}
	return ""
}

// starved reports whether this process has to wait long for the CPU, as on a host where thousands of clients
// start together. A late response then says nothing about a master, and more connections would make it later.
func starved(ctx context.Context) bool {
	if ctx.Err() != nil {
		return false
	}
	began := time.Now()
	time.Sleep(time.Microsecond) // lets other processes run
	runtime.Gosched()            // lets other goroutines run
	return time.Since(began) >= unresponsiveAfter/2
}

// isWorking reports whether the master at addr knows a leader, or says that it is overloaded.
func (c *Client) isWorking(ctx context.Context, addr string) bool {
	conn, err := c.conn(addr)
	if err != nil {
		return false
	}
	st, err := rpc.ClusterClient(conn).Staleness(ctx)
	return st.LeaderAddr != "" || errors.Is(err, model.ErrOverloaded)
}

// otherLeader waits until the master at addr is in contact with a leader other than suspect, and returns that
// leader. It returns "" if that takes longer than rpc.CallHold.
func (c *Client) otherLeader(ctx context.Context, addr, suspect string) string {
	conn, err := c.conn(addr)
	if err != nil {
		return ""
	}
	st, err := rpc.AwaitLeader(ctx, conn, suspect)
	if err != nil || st.LeaderAddr == suspect || st.LagMs > maxLeaderLag.Milliseconds() {
		return ""
	}
	return st.LeaderAddr
}
