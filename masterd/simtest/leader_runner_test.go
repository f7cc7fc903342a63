package simtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/wire"
)

// Timings that these tests expect of the Runner.
const (
	syncInterval     = time.Second
	transferTimeout  = 5 * time.Second
	handOverInterval = 4 * time.Second
)

// setups records term setups across a cluster.
type setups struct {
	mu      sync.Mutex
	running map[uint64]int
	most    int                             // peak concurrency within one term
	entered map[string]map[uint64]time.Time // start time by host and term
}

func newSetups() *setups {
	return &setups{running: map[uint64]int{}, entered: map[string]map[uint64]time.Time{}}
}

// enter records that host is setting up a term, until leave is called.
func (s *setups) enter(host string, term uint64) (leave func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running[term]++
	s.most = max(s.most, s.running[term])
	if s.entered[host] == nil {
		s.entered[host] = map[uint64]time.Time{}
	}
	if _, again := s.entered[host][term]; !again {
		s.entered[host][term] = time.Now()
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.running[term]--
	}
}

// peak returns the highest number of concurrent setups of one term.
func (s *setups) peak() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.most
}

// led returns the number of terms that host started after since.
func (s *setups) led(host string, since time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := 0
	for _, at := range s.entered[host] {
		if at.After(since) {
			out++
		}
	}
	return out
}

// monitorTerms samples the masters until stop is called. It measures the longest disagreement
// between a leader.Runner and Raft, and the longest stall of a Runner.
func monitorTerms(c *testcluster.Cluster, every time.Duration) (stop func() (differed, stalled time.Duration)) {
	quit, done := make(chan struct{}), make(chan struct{})
	var differed, stalled time.Duration
	masters := c.Masters()
	go func() {
		defer close(done)
		equal := make(map[*testcluster.Master]time.Time)
		for {
			for _, m := range masters {
				term, leads := m.Node.LeaderState()
				running := m.Runner.RunningTerm()
				now := time.Now()
				if _, seen := equal[m]; !seen || leads == (running != 0) && (!leads || running == term) {
					equal[m] = now
				}
				differed = max(differed, now.Sub(equal[m]))
				if id, _ := m.Node.Leader(); id != "" {
					stalled = max(stalled, m.Runner.SinceLeaderSeen())
				}
			}
			select {
			case <-quit:
				return
			case <-time.After(every):
			}
		}
	}()
	return func() (time.Duration, time.Duration) {
		close(quit)
		<-done
		return differed, stalled
	}
}

// raftLeader returns the Raft leader, which may not be serving yet.
func raftLeader(c *testcluster.Cluster) *testcluster.Master {
	for _, m := range c.Masters() {
		if _, leads := m.Node.LeaderState(); leads {
			return m
		}
	}
	return nil
}

// Setup takes longer than most terms last. This test is too slow for several seeds;
// test/testcluster has a multi-seed variant.
func TestLeader_FlappingRunsOneSetupPerTerm(t *testing.T) {
	testtier.Long(t)
	testcluster.RunSeed(t, 9, func(t *testing.T, c *testcluster.Cluster) {
		const flaps = 500
		seen := newSetups()
		c.Tune = func(host string, _ *masterd.Config, d *masterd.Deps) {
			d.Hooks.SetUp = func(ctx context.Context, term uint64) error {
				defer seen.enter(host, term)()
				select {
				case <-time.After(2 * time.Second):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			}
		}
		c.StartMasters(3)
		c.Settled(40 * time.Second)
		stop := monitorTerms(c, 10*time.Millisecond)
		moved := 0
		for range flaps {
			if m := raftLeader(c); m != nil {
				ctx, cancel := context.WithTimeout(context.Background(), transferTimeout)
				if err := m.Node.TransferLeadership(ctx, ""); err == nil {
					moved++
				}
				cancel()
			}
			time.Sleep(time.Duration(c.Rand.Int63n(int64(50 * time.Millisecond))))
		}
		submitted := time.Now()
		c.SubmitWithin(2*time.Second, testcluster.Sleepers("after the last flap", 1))
		took := time.Since(submitted)
		differed, stalled := stop()
		t.Logf("%d of %d transfers moved leadership; loop and raft differed for at most %s; a registration after the last took %s",
			moved, flaps, differed, took)
		if moved < flaps*9/10 {
			t.Errorf("only %d of %d transfers moved leadership", moved, flaps)
		}
		if differed > time.Second {
			t.Errorf("a loop differed from raft for %s, want at most 1 s", differed)
		}
		if stalled > 10*time.Second {
			t.Errorf("leader runner stalled for %s", stalled)
		}
		if most := seen.peak(); most != 1 {
			t.Errorf("%d concurrent setups in one term, want 1", most)
		}
		c.Settled(10 * time.Second)
		c.Agree()
	})
}

// A leader with a hung disk still sends heartbeats, so followers do not detect the fault.
func TestSimLeader_ReplacedWhenDiskHangs(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		old := c.Settled(20 * time.Second)
		release := c.HangDisk(old.Host)
		defer release()
		// The first write hangs on the disk. The second is still queued when Raft shuts down.
		first, second := make(chan error, 1), make(chan error, 1)
		register := func(name string, result chan<- error) {
			_, err := old.Services.Cluster.SubmitJob(context.Background(), rpc.CallInfo{RequestID: name}, testcluster.Sleepers(name, 1))
			result <- err
		}
		go register("hung", first)
		time.Sleep(time.Millisecond)
		go register("queued", second)
		differed := map[*testcluster.Master]int{}
		for range 35 {
			time.Sleep(time.Second)
			for _, m := range c.Masters() {
				_, leads := m.Node.LeaderState()
				if leads == (m.Runner.RunningTerm() != 0) {
					differed[m] = 0
				} else if differed[m]++; differed[m] > 5 {
					t.Fatalf("%s: raft leads %v, its loop runs %v, for %d s", m.Host, leads, !leads, differed[m])
				}
			}
		}
		release()
		submitted := time.Now()
		c.SubmitWithin(10*time.Second, testcluster.Sleepers("after", 1))
		took := time.Since(submitted)
		t.Logf("a registration after the release took %s", took)
		if err := <-first; !errors.Is(err, model.ErrOutcomeUnknown) {
			t.Errorf("in-flight registration: got %v, want ErrOutcomeUnknown", err)
		}
		if err := <-second; err == nil {
			t.Error("queued registration succeeded")
		}
		if now, err := c.Leader(old); err != nil || now == old {
			t.Errorf("no other master leads: %v", err)
		}
		if c.AwaitExit(old) == nil {
			t.Errorf("%s exited without an error", old.Host)
		}
	})
}

func TestSimLeader_TransfersWhenSetupFails(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		var bad atomic.Value // a host name
		seen := newSetups()
		c.Tune = func(host string, _ *masterd.Config, d *masterd.Deps) {
			d.Hooks.SetUp = func(_ context.Context, term uint64) error {
				defer seen.enter(host, term)()
				if bad.Load() == host {
					return errors.New("injected failure")
				}
				return nil
			}
		}
		c.StartMasters(3)
		good := c.Settled(20 * time.Second)
		m1 := c.Masters(good)[0]
		bad.Store(m1.Host)
		began := time.Now()
		for time.Since(began) < time.Minute {
			if err := good.Transfer(context.Background(), m1.ID()); err != nil {
				t.Fatalf("make %s the leader: %v", m1.Host, err)
			}
			elected := time.Now()
			c.Until("another master leads", 5*time.Second, func() (err error) {
				good, err = c.Leader(m1)
				return err
			})
			t.Logf("%s had handed over after %s", m1.Host, time.Since(elected))
			submitted := time.Now()
			c.SubmitWithin(5*time.Second, testcluster.Sleepers(fmt.Sprint("at ", elected), 1), c.Masters(m1)...)
			took := time.Since(submitted)
			t.Logf("a registration took %s", took)
			time.Sleep(25 * time.Second)
		}
		if led := seen.led(m1.Host, began); led > 3 {
			t.Errorf("%s has led %d times in a minute, want at most 3", m1.Host, led)
		}
		c.Agree()
	})
}

// If setup fails on all masters, leadership must not rotate at network speed.
func TestSimLeader_TransfersAreRateLimited(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		var broken atomic.Bool
		seen := newSetups()
		c.Tune = func(host string, _ *masterd.Config, d *masterd.Deps) {
			d.Hooks.SetUp = func(_ context.Context, term uint64) error {
				defer seen.enter(host, term)()
				if broken.Load() {
					return errors.New("injected failure")
				}
				return nil
			}
		}
		c.StartMasters(3)
		leader := c.Settled(20 * time.Second)
		broken.Store(true)
		began := time.Now()
		if err := leader.Transfer(context.Background(), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		for _, m := range c.Masters() {
			if led := seen.led(m.Host, began); led > int(time.Minute/handOverInterval)+1 {
				t.Errorf("%s has led %d terms in a minute", m.Host, led)
			}
		}
		broken.Store(false)
		c.Until("a leader once set-up works", 5*time.Second, func() error {
			_, err := c.Leader()
			return err
		})
	})
}

func TestSimLeader_PartitionedSendsNoRequests(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		old := c.Settled(20 * time.Second)
		// The worker acknowledges no request, so an active leader keeps resending them.
		worker := c.StartFakeWorker("w1")
		requestsSince := func(since time.Time) int {
			all := worker.Arrivals(func(d wire.WorkerDown) bool { return d.Launch != nil || d.Kill != nil })
			return len(slices.DeleteFunc(all, func(at time.Time) bool { return !at.After(since) }))
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		cl := c.Client(old)
		spec := testcluster.Sleepers("placed", 4)
		app, err := cl.SubmitJob(ctx, spec)
		if err != nil {
			t.Fatal(err)
		}
		c.Until("launch requests", 10*time.Second, func() error {
			if n := requestsSince(time.Time{}); n < 4 {
				return fmt.Errorf("got %d", n)
			}
			return nil
		})
		// The unacknowledged launches are resent every 5 s.
		time.Sleep(time.Duration(c.Rand.Int63n(int64(5 * time.Second))))

		for _, m := range c.Masters() {
			if m != old {
				c.Net.Partition(old.Host, m.Host)
			}
		}
		cut := time.Now()
		direct := rpc.ClusterClient(c.Dial("client", old))
		time.Sleep(time.Until(cut.Add(time.Second)))
		var writes sync.WaitGroup
		for n := range 48 {
			if old.Runner.Leading() {
				t.Errorf("still leading %s after the partition", time.Since(cut))
			}
			writes.Go(func() {
				id := fmt.Sprintf("write-%d", n)
				call, stop := context.WithTimeout(ctx, 10*time.Second)
				defer stop()
				var err error
				if n%2 == 0 {
					_, err = direct.SubmitJob(call, rpc.CallInfo{RequestID: id}, testcluster.Sleepers(id, 1))
				} else {
					err = direct.KillJob(call, rpc.CallInfo{RequestID: id}, app.Job, "cut off")
				}
				if !errors.Is(err, model.ErrNotLeader) && !errors.Is(err, model.ErrNoLeader) {
					t.Errorf("write %d: got %v, want ErrNotLeader or ErrNoLeader", n, err)
				}
			})
			time.Sleep(250 * time.Millisecond)
		}
		writes.Wait()
		if n := requestsSince(cut.Add(time.Second)); n > 0 {
			t.Errorf("sent %d requests more than 1 s after the partition", n)
		}
		c.Net.Heal()
		c.Agree()
		for _, m := range c.Masters() {
			if n := m.View().CountActiveApps(); n != 1 {
				t.Errorf("%s has %d applications, want 1", m.Host, n)
			}
		}
	})
}

// entries is a log sink that records each attempt to establish leadership.
type entries struct {
	mu sync.Mutex
	at []time.Time
}

func (e *entries) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if bytes.Contains(p, []byte("establishing leadership")) {
		e.at = append(e.at, time.Now())
	}
	return len(p), nil
}

// A sole master that is marked as removed can neither establish nor transfer leadership.
func TestLeader_SetupRetriesAreRateLimited(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m := c.Settled(testTimeout)
		err := command.Commit(t.Context(), m.Node, command.RemoveMaster(m.ID()))
		if err != nil {
			t.Fatal(err)
		}
		c.StopMaster(m)
		log := &entries{}
		c.Tune = func(_ string, _ *masterd.Config, d *masterd.Deps) {
			d.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: log})
		}
		c.RestartMaster(m)
		c.Until("three attempts", testTimeout, func() error {
			log.mu.Lock()
			defer log.mu.Unlock()
			if len(log.at) < 3 {
				return errors.New("too few attempts")
			}
			if got := log.at[2].Sub(log.at[0]); got < syncInterval {
				t.Errorf("three attempts within %s, want them %s apart", got, syncInterval)
			}
			return nil
		})
		c.DropMaster(m)
	})
}
