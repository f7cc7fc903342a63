package masterd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testtier"
)

// setups records term setups across a cluster.
type setups struct {
	mu      sync.Mutex
	running map[uint64]int
	most    int                          // peak concurrency within one term
	entered map[int]map[uint64]time.Time // start time by master and term
}

func newSetups() *setups {
	return &setups{running: map[uint64]int{}, entered: map[int]map[uint64]time.Time{}}
}

// enter records that master n is setting up a term, until leave is called.
func (s *setups) enter(n int, term uint64) (leave func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running[term]++
	s.most = max(s.most, s.running[term])
	if s.entered[n] == nil {
		s.entered[n] = map[uint64]time.Time{}
	}
	if _, again := s.entered[n][term]; !again {
		s.entered[n][term] = time.Now()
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

// led returns the number of terms that master n started after since.
func (s *setups) led(n int, since time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := 0
	for _, at := range s.entered[n] {
		if at.After(since) {
			out++
		}
	}
	return out
}

// monitorTerms samples the masters until stop is called. It measures the longest disagreement
// between a leader.Runner and Raft, and the longest stall of a Runner.
func (c *simCluster) monitorTerms(every time.Duration) (stop func() (differed, stalled time.Duration)) {
	quit, done := make(chan struct{}), make(chan struct{})
	var differed, stalled time.Duration
	go func() {
		defer close(done)
		equal := make(map[*simMaster]time.Time)
		for {
			for _, m := range c.ms {
				term, leads := m.node.LeaderState()
				running := m.leader.RunningTerm()
				now := time.Now()
				if _, seen := equal[m]; !seen || leads == (running != 0) && (!leads || running == term) {
					equal[m] = now
				}
				differed = max(differed, now.Sub(equal[m]))
				if id, _ := m.node.Leader(); id != "" {
					stalled = max(stalled, m.leader.SinceLeaderSeen())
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
func (c *simCluster) raftLeader() *simMaster {
	for _, m := range c.ms {
		if _, leads := m.node.LeaderState(); leads {
			return m
		}
	}
	return nil
}

// submit registers an application through any of the masters.
func (c *simCluster) submit(name string, limit time.Duration, through ...*simMaster) (model.AppID, time.Duration) {
	c.t.Helper()
	cl := c.client(through...)
	defer func() {
		if err := cl.Close(); err != nil {
			c.t.Error(err)
		}
	}()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	began := time.Now()
	resp, err := cl.RegisterApp(ctx, sleeper(name))
	if err != nil {
		c.t.Fatalf("submit %s within %s: %v", name, limit, err)
	}
	return resp.App, time.Since(began)
}

func (c *simCluster) others(than *simMaster) []*simMaster {
	var out []*simMaster
	for _, m := range c.ms {
		if m != than {
			out = append(out, m)
		}
	}
	return out
}

// Setup takes longer than most terms last. This test is too slow for several seeds;
// test/testcluster has a multi-seed variant.
func TestLeader_FlappingRunsOneSetupPerTerm(t *testing.T) {
	testtier.Long(t)
	simulateSeed(t, 9, func(t *testing.T, c *simCluster) {
		const flaps = 500
		seen := newSetups()
		c.deps = func(n int, d *Deps) {
			d.hooks.SetUp = func(ctx context.Context, term uint64) error {
				defer seen.enter(n, term)()
				select {
				case <-time.After(2 * time.Second):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			}
		}
		for n := range c.dirs {
			c.start(n)
		}
		c.settled(40 * time.Second)
		stop := c.monitorTerms(10 * time.Millisecond)
		moved := 0
		for range flaps {
			if m := c.raftLeader(); m != nil {
				ctx, cancel := context.WithTimeout(context.Background(), transferTimeout)
				if err := m.node.TransferLeadership(ctx, ""); err == nil {
					moved++
				}
				cancel()
			}
			time.Sleep(time.Duration(c.rnd.Int63n(int64(50 * time.Millisecond))))
		}
		_, took := c.submit("after the last flap", 2*time.Second, c.ms...)
		differed, stalled := stop()
		t.Logf("%d of %d transfers moved leadership; loop and raft differed for at most %s; a registration after the last took %s", moved, flaps, differed, took)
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
		c.settled(10 * time.Second)
		c.agree()
	})
}

// A leader with a hung disk still sends heartbeats, so followers do not detect the fault.
func TestSimLeader_ReplacedWhenDiskHangs(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		var stuck atomic.Int64 // master number + 1
		release := make(chan struct{})
		c.deps = func(n int, d *Deps) {
			d.Disk = func(string) error {
				if stuck.Load() == int64(n+1) {
					<-release
				}
				return nil
			}
		}
		for n := range c.dirs {
			c.start(n)
		}
		old, _ := c.settled(20 * time.Second)
		for n, m := range c.ms {
			if m == old {
				stuck.Store(int64(n + 1))
				m.fails = true
			}
		}
		// The first write hangs on the disk. The second is still queued when Raft shuts down.
		first, second := make(chan error, 1), make(chan error, 1)
		register := func(name string, result chan<- error) {
			_, err := old.services.Cluster.RegisterApp(context.Background(), rpc.CallInfo{RequestID: name}, sleeper(name))
			result <- err
		}
		go register("hung", first)
		time.Sleep(time.Millisecond)
		go register("queued", second)
		differed := map[*simMaster]int{}
		for range 35 {
			time.Sleep(time.Second)
			for _, m := range c.ms {
				_, leads := m.node.LeaderState()
				if leads == (m.leader.RunningTerm() != 0) {
					differed[m] = 0
				} else if differed[m]++; differed[m] > 5 {
					t.Fatalf("%s: raft leads %v, its loop runs %v, for %d s", m.host, leads, !leads, differed[m])
				}
			}
		}
		close(release)
		_, took := c.submit("after", 10*time.Second, c.ms...)
		t.Logf("a registration after the release took %s", took)
		if err := <-first; !errors.Is(err, model.ErrOutcomeUnknown) {
			t.Errorf("in-flight registration: got %v, want ErrOutcomeUnknown", err)
		}
		if err := <-second; err == nil {
			t.Error("queued registration succeeded")
		}
		if now, err := c.leader(old); err != nil || now == old {
			t.Errorf("no other master leads: %v", err)
		}
	})
}

func TestSimLeader_TransfersWhenSetupFails(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		var bad atomic.Int64 // master number + 1
		seen := newSetups()
		c.deps = func(n int, d *Deps) {
			d.hooks.SetUp = func(_ context.Context, term uint64) error {
				defer seen.enter(n, term)()
				if bad.Load() == int64(n+1) {
					return errors.New("injected failure")
				}
				return nil
			}
		}
		for n := range c.dirs {
			c.start(n)
		}
		good, _ := c.settled(20 * time.Second)
		m1, n1 := c.others(good)[0], 0
		for n, m := range c.ms {
			if m == m1 {
				n1 = n
			}
		}
		bad.Store(int64(n1 + 1))
		began := time.Now()
		for time.Since(began) < time.Minute {
			if err := good.Transfer(context.Background(), m1.ID()); err != nil {
				t.Fatalf("make %s the leader: %v", m1.host, err)
			}
			elected := time.Now()
			c.until("another master leads", 5*time.Second, func() (err error) {
				good, err = c.leader(m1)
				return err
			})
			t.Logf("%s had handed over after %s", m1.host, time.Since(elected))
			_, took := c.submit("through the others", 5*time.Second, c.others(m1)...)
			t.Logf("a registration took %s", took)
			time.Sleep(25 * time.Second)
		}
		if led := seen.led(n1, began); led > 3 {
			t.Errorf("%s has led %d times in a minute, want at most 3", m1.host, led)
		}
		c.agree()
	})
}

// If setup fails on all masters, leadership must not rotate at network speed.
func TestSimLeader_TransfersAreRateLimited(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		var broken atomic.Bool
		seen := newSetups()
		c.deps = func(n int, d *Deps) {
			d.hooks.SetUp = func(_ context.Context, term uint64) error {
				defer seen.enter(n, term)()
				if broken.Load() {
					return errors.New("injected failure")
				}
				return nil
			}
		}
		for n := range c.dirs {
			c.start(n)
		}
		leader, _ := c.settled(20 * time.Second)
		broken.Store(true)
		began := time.Now()
		if err := leader.Transfer(context.Background(), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		for n := range c.ms {
			if led := seen.led(n, began); led > int(time.Minute/handOverInterval)+1 {
				t.Errorf("%s has led %d terms in a minute", c.ms[n].host, led)
			}
		}
		broken.Store(false)
		c.until("a leader once set-up works", 5*time.Second, func() error {
			_, err := c.leader()
			return err
		})
	})
}

// tap is a fake worker that records requests without acknowledging them, so an active leader keeps
// resending.
type tap struct {
	conn   *rpc.Conn
	cancel context.CancelFunc
	ended  sync.WaitGroup

	mu       sync.Mutex
	requests []time.Time // launches and kills
}

// newTap opens a worker session with the leader.
func (c *simCluster) newTap(leader *simMaster) *tap {
	c.t.Helper()
	host := c.net.Host("w1")
	conn, err := rpc.Dial(leader.GRPCAddr(), rpc.DialConfig{Dial: host.Dial})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	session, err := rpc.OpenWorkerSession(ctx, conn)
	if err != nil {
		c.t.Fatal(err)
	}
	w := &tap{conn: conn, cancel: cancel}
	hello := &model.WorkerHello{Worker: "w1", Incarnation: 1, BootID: "boot", Offer: model.Offer{
		Hostname: "w1", GRPCAddr: host.IP().String() + ":7073", SerfAddr: host.IP().String() + ":7074", Cores: 8, MemoryMiB: 8192,
	}}
	if err := session.Send(model.WorkerUp{Hello: hello}); err != nil {
		c.t.Fatal(err)
	}
	w.ended.Go(func() {
		for {
			d, err := session.Recv()
			if err != nil {
				return
			}
			if d.Launch != nil || d.Kill != nil {
				w.mu.Lock()
				w.requests = append(w.requests, time.Now())
				w.mu.Unlock()
			}
		}
	})
	w.ended.Go(func() {
		for n := uint64(1); ctx.Err() == nil; n++ {
			if err := session.Send(model.WorkerUp{Heartbeat: &model.Heartbeat{Number: n}}); err != nil {
				return
			}
			time.Sleep(time.Second)
		}
	})
	return w
}

func (w *tap) close(t *testing.T) {
	t.Helper()
	w.cancel()
	w.ended.Wait()
	if err := w.conn.Close(); err != nil {
		t.Error(err)
	}
}

// since counts the requests received after at.
func (w *tap) since(at time.Time) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := 0
	for _, o := range w.requests {
		if o.After(at) {
			n++
		}
	}
	return n
}

func TestSimLeader_PartitionedSendsNoRequests(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		for n := range c.dirs {
			c.start(n)
		}
		old, _ := c.settled(20 * time.Second)
		worker := c.newTap(old)
		defer worker.close(t)
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		cl := c.client(old)
		defer func() {
			if err := cl.Close(); err != nil {
				t.Error(err)
			}
		}()
		spec := sleeper("placed")
		spec.Executors = 4
		app, err := cl.RegisterApp(ctx, spec)
		if err != nil {
			t.Fatal(err)
		}
		c.until("launch requests", 10*time.Second, func() error {
			if n := worker.since(time.Time{}); n < 4 {
				return fmt.Errorf("got %d", n)
			}
			return nil
		})
		// The unacknowledged launches are resent every 5 s.
		time.Sleep(time.Duration(c.rnd.Int63n(int64(5 * time.Second))))

		for _, m := range c.ms {
			if m != old {
				c.net.Partition(old.host, m.host)
			}
		}
		cut := time.Now()
		conn, err := rpc.Dial(old.GRPCAddr(), rpc.DialConfig{Dial: c.net.Host("client").Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := conn.Close(); err != nil {
				t.Error(err)
			}
		}()
		direct := rpc.ClusterClient(conn)
		time.Sleep(time.Until(cut.Add(time.Second)))
		var writes sync.WaitGroup
		for n := range 48 {
			if old.leader.Leading() {
				t.Errorf("still leading %s after the partition", time.Since(cut))
			}
			writes.Go(func() {
				id := fmt.Sprintf("write-%d", n)
				call, stop := context.WithTimeout(ctx, 10*time.Second)
				defer stop()
				var err error
				if n%2 == 0 {
					_, err = direct.RegisterApp(call, rpc.CallInfo{RequestID: id}, sleeper(id))
				} else {
					err = direct.KillApp(call, rpc.CallInfo{RequestID: id}, app.App, "cut off")
				}
				if !errors.Is(err, model.ErrNotLeader) && !errors.Is(err, model.ErrNoLeader) {
					t.Errorf("write %d: got %v, want ErrNotLeader or ErrNoLeader", n, err)
				}
			})
			time.Sleep(250 * time.Millisecond)
		}
		writes.Wait()
		if n := worker.since(cut.Add(time.Second)); n > 0 {
			t.Errorf("sent %d requests more than 1 s after the partition", n)
		}
		c.net.Heal()
		c.agree()
		for _, m := range c.ms {
			if n := m.fsm.View().CountActive(); n != 1 {
				t.Errorf("%s has %d applications, want 1", m.host, n)
			}
		}
	})
}
