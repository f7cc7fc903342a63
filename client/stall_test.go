package client

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// The standbys redirect the client to a frozen leader. The client must detect the stall during the
// election rather than after it.
func TestStall_FrozenLeader(t *testing.T) {
	const election = 600 * time.Millisecond
	simulated(t, func(t *testing.T, fc *fakeCluster) {
		frozen, err := fc.listen(t)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = frozen.Close() }()
		next, other := fc.master(t, nil), fc.master(t, nil)
		fc.setLeader(frozen.Addr().String())
		time.AfterFunc(election, func() { fc.setLeader(next.addr) })
		c := newClient(t, Config{Masters: []string{next.addr, other.addr}, Dialer: fc.dialer(), Rand: seeded()})
		began := time.Now()
		if _, err := c.SubmitJob(within(t, time.Minute), spec); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < election || took > election+noPause {
			t.Errorf("completed after %s, want at most %s after the election at %s", took, noPause, election)
		}
	})
}

func TestStall_SlowCallsShareProbes(t *testing.T) {
	const calls, slow = 200, 2 * time.Second
	simulated(t, func(t *testing.T, fc *fakeCluster) {
		var delay atomic.Int64
		leader := fc.master(t, func(m *fakeMaster) {
			m.afterCommit = func() error {
				<-time.After(time.Duration(delay.Load()))
				return nil
			}
		})
		other := fc.master(t, nil)
		fc.setLeader(leader.addr)
		c := newClient(t, Config{Masters: []string{leader.addr, other.addr}, Dialer: fc.dialer(), Rand: seeded()})
		if _, err := c.SubmitJob(within(t, time.Minute), spec); err != nil {
			t.Fatal(err)
		}
		fc.mu.Lock()
		leader.asked, other.asked = 0, 0
		fc.mu.Unlock()
		delay.Store(int64(slow))
		var all sync.WaitGroup
		for range calls {
			all.Go(func() {
				if _, err := c.SubmitJob(within(t, time.Minute), spec); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		fc.mu.Lock()
		defer fc.mu.Unlock()
		if leader.asked == 0 || leader.asked > 5 || other.asked > 0 {
			t.Errorf("probed the leader %d times and the standby %d times, want 1 to 5 and 0", leader.asked, other.asked)
		}
	})
}
