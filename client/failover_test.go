package client

import (
	"math/rand"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/simnet"
)

// noPause is longer than a simulated round trip and shorter than any backoff.
const noPause = time.Millisecond

// simulated runs test in virtual time, where a round trip takes microseconds. A simulation never
// waits, so in parallel it would starve the tests that use real time.
func simulated(t *testing.T, test func(t *testing.T, fc *fakeCluster)) {
	t.Helper()
	leaktest.Bubble(t, func(t *testing.T) {
		fc := newFakeCluster()
		fc.sim = simnet.New(rand.New(rand.NewSource(1)))
		test(t, fc)
	})
}

func TestFailover_NoBackoffAfterLeaderCrash(t *testing.T) {
	simulated(t, func(t *testing.T, fc *fakeCluster) {
		old, next := fc.master(t, nil), fc.master(t, nil)
		fc.setLeader(old.addr)
		c := newClient(t, Config{Masters: []string{next.addr}, Dialer: fc.dialer(), Rand: seeded()})
		if _, err := c.SubmitJob(within(t, time.Minute), spec); err != nil {
			t.Fatal(err)
		}
		if c.leader.Leader() != old.addr {
			t.Fatalf("client's leader is %s", c.leader.Leader())
		}
		old.stop()
		fc.setLeader(next.addr)
		began := time.Now()
		if _, err := c.SubmitJob(within(t, time.Minute), spec); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > noPause {
			t.Errorf("completed after a pause of %s", took)
		}
	})
}

func TestFailover_CompletesWithElection(t *testing.T) {
	simulated(t, func(t *testing.T, fc *fakeCluster) {
		a, b := fc.master(t, nil), fc.master(t, nil)
		c := newClient(t, Config{Masters: []string{a.addr, b.addr}, Dialer: fc.dialer(), Rand: seeded()})
		const election = 1234567 * time.Microsecond
		began := time.Now()
		time.AfterFunc(election, func() { fc.setLeader(b.addr) })
		if _, err := c.SubmitJob(within(t, time.Minute), spec); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < election || took > election+noPause {
			t.Errorf("completed after %s, want %s", took, election)
		}
	})
}

// The partitioned standby would otherwise hold the call for rpc.CallHold.
func TestFailover_LeavesPartitionedStandby(t *testing.T) {
	simulated(t, func(t *testing.T, fc *fakeCluster) {
		leader, standby := fc.master(t, nil), fc.master(t, nil)
		blind := fc.master(t, func(m *fakeMaster) { m.blind = true })
		fc.setLeader(leader.addr)
		c := newClient(t, Config{Masters: []string{blind.addr, standby.addr}, Dialer: fc.dialer(), Rand: seeded()})
		for range 4 { // cover both seed orders
			c.leader = NewLeaderFinder([]string{blind.addr, standby.addr}, c.childRand())
			began := time.Now()
			if _, err := c.SubmitJob(within(t, time.Minute), spec); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > 2*recheckAfter {
				t.Errorf("completed after %s", took)
			}
		}
	})
}

// gRPC's reconnect backoff would fail calls for up to a second.
func TestFailover_RedialsRestartedMaster(t *testing.T) {
	simulated(t, func(t *testing.T, fc *fakeCluster) {
		fc.port = 7070
		m := fc.master(t, nil)
		m.stop()
		c := newClient(t, Config{Masters: []string{m.addr}, Dialer: fc.dialer(), Rand: seeded()})
		if _, err := c.Settings(within(t, 10*time.Second)); err == nil {
			t.Fatal("call to a stopped master succeeded")
		}
		fc.master(t, nil)
		began := time.Now()
		if _, err := c.Settings(within(t, 10*time.Second)); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > noPause {
			t.Errorf("completed after %s", took)
		}
	})
}
