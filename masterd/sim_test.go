package masterd

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/leaktest"
	"github.com/hearthd/hearth/test/simnet"
)

// simSeeds is how many seeds each simulated scenario runs with.
func simSeeds(t *testing.T) int {
	t.Helper()
	v := os.Getenv("HEARTH_SIM_SEEDS")
	if v == "" {
		return 3
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < 1 {
		t.Fatalf("HEARTH_SIM_SEEDS=%q: want a number from 1", v)
	}
	return n
}

// simCluster runs masters on a simulated network in virtual time, with production timeouts and
// on-disk stores. It is for scenarios that need a master's internals. Others belong in
// test/testcluster, which would be an import cycle here.
type simCluster struct {
	t    *testing.T
	rnd  *rand.Rand
	net  *simnet.Network
	dirs []string
	log  hclog.Logger
	ms   []*simMaster
	// deps, if set, modifies each master's Deps.
	deps func(n int, d *Deps)
	// conf, if set, modifies each master's Config.
	conf func(*Config)
}

type simMaster struct {
	*Master
	host   string
	cancel context.CancelFunc
	done   chan error
	fails  bool // Run is expected to return an error
}

// simulate runs a scenario once per seed, each in its own synctest bubble.
func simulate(t *testing.T, scenario func(t *testing.T, c *simCluster)) {
	t.Helper()
	for seed := range simSeeds(t) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) { simulateSeed(t, int64(seed), scenario) })
	}
}

// simulateLeaving is simulate for scenarios that leak library goroutines, blocked in the named functions.
func simulateLeaving(t *testing.T, leaked []string, scenario func(t *testing.T, c *simCluster)) {
	t.Helper()
	for seed := range simSeeds(t) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) { simulateSeed(t, int64(seed), scenario, leaked...) })
	}
}

// simulateSeed runs a scenario once.
func simulateSeed(t *testing.T, seed int64, scenario func(t *testing.T, c *simCluster), leaked ...string) {
	t.Helper()
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	leaktest.Bubble(t, func(t *testing.T) {
		rnd := rand.New(rand.NewSource(seed))
		c := &simCluster{t: t, rnd: rnd, net: simnet.New(rand.New(rand.NewSource(seed))), dirs: dirs, log: testLogger(t)}
		defer c.stop()
		scenario(t, c)
	}, leaked...)
}

func hostName(n int) string { return fmt.Sprintf("m%d", n+1) }

// addr returns the IP address of master n. Host names would need the system resolver, which runs
// outside the bubble.
func (c *simCluster) addr(n int) string { return c.net.Host(hostName(n)).IP().String() }

// start starts master n with all masters as join addresses.
func (c *simCluster) start(n int) *simMaster {
	c.t.Helper()
	host := c.net.Host(hostName(n))
	var join []string
	for i := range c.dirs {
		join = append(join, c.addr(i)+":7072")
	}
	deps := Deps{Logger: c.log, Network: host}
	if c.deps != nil {
		c.deps(n, &deps)
	}
	conf := Config{
		DataDir: c.dirs[n], Bind: c.addr(n), Join: join, BootstrapExpect: len(c.dirs),
		GRPCPort: 7070, RaftPort: 7071, SerfPort: 7072, HTTPPort: 8080,
	}
	if c.conf != nil {
		c.conf(&conf)
	}
	m, err := New(conf, deps)
	if err != nil {
		c.t.Fatalf("start %s: %v", hostName(n), err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	sm := &simMaster{Master: m, host: hostName(n), cancel: cancel, done: make(chan error, 1)}
	go func() { sm.done <- m.Run(ctx) }()
	c.ms = append(c.ms, sm)
	return sm
}

func (c *simCluster) stop() {
	for _, m := range c.ms {
		m.cancel()
	}
	for _, m := range c.ms {
		if err := <-m.done; (err != nil) != m.fails {
			c.t.Errorf("master %s: %v", m.host, err)
		}
	}
}

// until polls in virtual time.
func (c *simCluster) until(what string, limit time.Duration, ok func() error) time.Duration {
	c.t.Helper()
	began := time.Now()
	for {
		err := ok()
		if err == nil {
			return time.Since(began)
		}
		if time.Since(began) > limit {
			c.t.Fatalf("%s within %s: %v", what, limit, err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// leader returns the leader with the highest term. Just after an election, the previous leader may
// not have stepped down yet.
func (c *simCluster) leader(except ...*simMaster) (*simMaster, error) {
	var leader *simMaster
	var term uint64
	for _, m := range c.ms {
		if l := m.leader.Current(); l != nil && l.Number > term && !slices.Contains(except, m) {
			leader, term = m, l.Number
		}
	}
	if leader == nil {
		return nil, errors.New("no leader")
	}
	return leader, nil
}

// client returns a client on a separate simulated host.
func (c *simCluster) client(masters ...*simMaster) *client.Client {
	c.t.Helper()
	var addrs []string
	for _, m := range masters {
		addrs = append(addrs, m.GRPCAddr())
	}
	cl, err := client.New(client.Config{Masters: addrs, Dialer: rpc.DialFunc(c.net.Host("client").Dial)})
	if err != nil {
		c.t.Fatal(err)
	}
	return cl
}

// settled waits for one leader and one cluster id on all masters.
func (c *simCluster) settled(limit time.Duration) (*simMaster, time.Duration) {
	c.t.Helper()
	var leader *simMaster
	took := c.until("one cluster with a leader", limit, func() (err error) {
		if leader, err = c.leader(); err != nil {
			return err
		}
		for _, m := range c.ms {
			if m.id.Joined() != leader.id.Joined() {
				return fmt.Errorf("%s belongs to %s", m.host, m.id.Joined())
			}
		}
		servers, _, err := leader.node.Servers()
		if err != nil {
			return err
		}
		if len(servers) != len(c.dirs) {
			return fmt.Errorf("%d servers", len(servers))
		}
		return nil
	})
	return leader, took
}

// agree waits until all masters have the same index and state hash.
func (c *simCluster) agree() {
	c.t.Helper()
	c.until("equal state hashes", 30*time.Second, func() error {
		index, hash := c.ms[0].StateHash()
		for _, m := range c.ms[1:] {
			if i, h := m.StateHash(); i != index || h != hash {
				return fmt.Errorf("%s is at %d %s, %s at %d %s", c.ms[0].host, index, hash, m.host, i, h)
			}
		}
		return nil
	})
}

// simWorker is a fake worker that sends heartbeats and ignores requests.
type simWorker struct {
	c      *simCluster
	id     model.WorkerID
	grpc   string
	serf   string
	lis    []net.Listener
	apps   []model.AppID          // sent in the Hello
	has    []model.ExecutorReport // inventory sent in the Hello
	name   string                 // sent in the Hello
	fault  string                 // disk fault sent in the Hello
	up     chan model.WorkerUp    // outgoing messages other than heartbeats
	seq    uint64                 // last report sequence number
	got    func(model.WorkerDown) // optional callback for incoming messages
	cancel context.CancelFunc
	ended  sync.WaitGroup
}

func newSimWorker(c *simCluster, id string) *simWorker {
	c.t.Helper()
	w := &simWorker{c: c, id: model.WorkerID(id), up: make(chan model.WorkerUp)}
	for _, port := range []string{"7073", "7074"} { // so that probes succeed
		l, err := c.net.Host(id).Listen(":" + port)
		if err != nil {
			c.t.Fatal(err)
		}
		w.lis = append(w.lis, l)
	}
	ip := c.net.Host(id).IP().String()
	w.grpc, w.serf = ip+":7073", ip+":7074"
	return w
}

// connect opens a session with the leader, closing any previous one.
func (w *simWorker) connect() {
	w.c.t.Helper()
	if w.cancel != nil {
		w.cancel()
	}
	leader, err := w.c.leader()
	if err != nil {
		w.c.t.Fatal(err)
	}
	conn, err := rpc.Dial(leader.GRPCAddr(), rpc.DialConfig{Dial: w.c.net.Host(string(w.id)).Dial})
	if err != nil {
		w.c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	s, err := rpc.OpenWorkerSession(ctx, conn)
	if err != nil {
		w.c.t.Fatal(err)
	}
	err = s.Send(model.WorkerUp{Hello: &model.WorkerHello{
		Worker: w.id, Incarnation: 1, BootID: "boot", Apps: w.apps, Inventory: w.has, ReportSeq: w.seq,
		Offer: model.Offer{Hostname: string(w.id), GRPCAddr: w.grpc, SerfAddr: w.serf, Cores: 8, MemoryMiB: 8192, DiskFault: w.fault, Name: w.name},
	}})
	if err != nil {
		w.c.t.Fatal(err)
	}
	welcome, err := s.Recv()
	if err != nil || welcome.Welcome == nil {
		w.c.t.Fatalf("worker %s got %+v, %v", w.id, welcome, err)
	}
	w.ended.Go(func() {
		for {
			d, err := s.Recv()
			if err != nil {
				return
			}
			if w.got != nil {
				w.got(d)
			}
		}
	})
	w.ended.Go(func() {
		defer func() { _ = conn.Close() }()
		msg := model.WorkerUp{Heartbeat: &model.Heartbeat{Number: 1}}
		heartbeats := time.NewTicker(time.Second)
		defer heartbeats.Stop()
		for n := uint64(2); s.Send(msg) == nil; n++ {
			select {
			case <-ctx.Done():
				return
			case <-heartbeats.C:
				msg = model.WorkerUp{Heartbeat: &model.Heartbeat{Number: n}}
			case msg = <-w.up:
			}
		}
	})
}

func (w *simWorker) report(reports ...model.ExecutorReport) {
	w.seq++
	w.up <- model.WorkerUp{Report: &model.WorkerReport{Incarnation: 1, Seq: w.seq, Executors: reports}}
}

func (w *simWorker) stop() {
	w.cancel()
	w.ended.Wait()
	for _, l := range w.lis {
		_ = l.Close()
	}
}
