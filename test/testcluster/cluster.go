package testcluster

import (
	"bytes"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd"
)

const (
	defaultSeeds = 3
	// stopTimeout limits a daemon's shutdown, in virtual time.
	stopTimeout = 2 * time.Minute
	// quiesceTimeout limits recovery after all faults are healed.
	quiesceTimeout = 90 * time.Second
	// poll is the polling interval of Until.
	poll = 10 * time.Millisecond
	// maxLogBytes limits the log printed on failure.
	maxLogBytes = 1 << 20

	defaultLatency = simnet.DefaultLatency
)

func newRand(seed int64) *rand.Rand { return rand.New(rand.NewSource(seed)) }

// Cluster is a simulated cluster. Unless noted otherwise, its methods must be called from the
// scenario's goroutine.
type Cluster struct {
	// Net is the network; hosts are "m1"… for masters, "w1"… for workers, "client", "d1"… for drivers.
	Net *simnet.Network
	// Rand is the seeded source for the scenario's random choices.
	Rand *rand.Rand
	// Seed is the seed of Rand and of the network.
	Seed int64
	// Expect is the masters' bootstrap_expect. StartMasters sets it.
	Expect int
	// FailedTimeout, UnreachableTimeout and SingletonLease are the masters' default worker timeouts.
	FailedTimeout, UnreachableTimeout, SingletonLease time.Duration
	// ClockRate is the speed of CLOCK_BOOTTIME, which leases use, on workers created from now on. 1
	// means no drift.
	ClockRate float64
	// Serial is a counter for use by scenarios.
	Serial int
	// Environ is the environment of workers started from now on.
	Environ []string
	// Tune, if set, adjusts a master's configuration before each start.
	Tune func(host string, cfg *masterd.Config, deps *masterd.Deps)
	// TuneWorker is like Tune for a worker.
	TuneWorker func(host string, deps *workerd.Deps)
	// OnRestart, if set, runs the masters started from now on under masterd.Serve, which calls it
	// on its own goroutine.
	OnRestart func(*masterd.Master)

	t          *testing.T
	log        hclog.Logger
	dir        string
	dirs       int // counts data directories
	masters    []*Master
	workers    []*Worker
	fakes      []*FakeWorker
	drivers    []*Driver
	relays     []*Relay
	clients    []*client.Client
	conns      []*rpc.Conn
	killed     []*process      // killed daemons that may still be shutting down
	poweredOff map[string]bool // by host name
	disks      diskFaults
	history    observations
	queues     []string // that the load submits to, if any
}

// Run runs a scenario once per seed, each in its own synctest bubble, and then checks the cluster's
// invariants. Goroutines that are blocked in the functions named by leaked may outlive the scenario.
func Run(t *testing.T, scenario func(t *testing.T, c *Cluster), leaked ...string) {
	t.Helper()
	first, n := Seeds(t, defaultSeeds)
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) { RunSeed(t, int64(seed), scenario, leaked...) })
	}
}

// RunSeed is Run with one fixed seed.
func RunSeed(t *testing.T, seed int64, scenario func(t *testing.T, c *Cluster), leaked ...string) {
	t.Helper()
	dir := t.TempDir()
	log := NewLog(t)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("to reproduce: HEARTH_SIM_FIRST_SEED=%d HEARTH_SIM_SEEDS=1 go test -run '%s' (in this package)", seed, topLevel(t.Name()))
		}
	})
	leaktest.Bubble(t, func(t *testing.T) {
		c := &Cluster{
			t: t, dir: dir, log: log,
			Net:           simnet.New(newRand(seed)),
			Rand:          newRand(seed),
			Seed:          seed,
			poweredOff:    make(map[string]bool),
			FailedTimeout: 4 * time.Second, UnreachableTimeout: time.Minute, SingletonLease: 10 * time.Second, ClockRate: 1,
		}
		c.history.init()
		// A failing scenario exits through runtime.Goexit, and the bubble waits for all goroutines.
		defer c.shutdown()
		scenario(t, c)
		if !t.Failed() {
			c.Quiesce()
			c.Check()
		}
	}, leaked...)
}

// Seeds returns the first seed and the number of seeds from the environment.
func Seeds(t *testing.T, otherwise int) (first, n int) {
	t.Helper()
	return int(testtier.FirstSeed(t)), number(t, "HEARTH_SIM_SEEDS", otherwise, 1)
}

func number(t *testing.T, name string, otherwise, low int) int {
	t.Helper()
	v := os.Getenv(name)
	if v == "" {
		return otherwise
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < low {
		t.Fatalf("%s=%q: want an integer of at least %d", name, v, low)
	}
	return n
}

func topLevel(name string) string {
	for i, r := range name {
		if r == '/' {
			return "^" + name[:i] + "$"
		}
	}
	return "^" + name + "$"
}

// process is a daemon that runs in this bubble.
type process struct {
	name   string
	cancel func()
	done   chan struct{}
	err    error // read after done
}

func begin(name string, cancel func(), run func() error) *process {
	p := &process{name: name, cancel: cancel, done: make(chan struct{})}
	go func() {
		p.err = run()
		close(p.done)
	}()
	return p
}

// ended reports whether the daemon has exited.
func (p *process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// join waits for a canceled daemon to exit.
func (p *process) join(t *testing.T) error {
	t.Helper()
	timer := time.NewTimer(stopTimeout)
	defer timer.Stop()
	select {
	case <-p.done:
		return p.err
	case <-timer.C:
		panic(fmt.Sprintf("%s does not stop within %s", p.name, stopTimeout)) // prints the stacks
	}
}

// abandon cancels a killed daemon without waiting. Its host must have crashed already, so that
// peers see no graceful shutdown.
func (c *Cluster) abandon(p *process) {
	p.cancel()
	c.killed = append(c.killed, p)
}

// shutdown stops all daemons concurrently and waits for them.
func (c *Cluster) shutdown() {
	c.Net.Heal()
	c.disks.repairAll()
	for _, w := range c.fakes {
		w.Die()
	}
	var all []*process
	for _, d := range c.drivers {
		all = append(all, d.proc)
	}
	for _, w := range c.workers {
		if w.Up() {
			all = append(all, w.proc)
		}
		w.procs.shutdown()
	}
	for _, m := range c.masters {
		if m.Up() {
			all = append(all, m.proc)
		}
	}
	for _, r := range c.relays {
		all = append(all, r.proc)
	}
	for _, p := range all {
		p.cancel()
	}
	for _, p := range all {
		if err := p.join(c.t); err != nil && !c.t.Failed() && !isDriver(c, p) && !expectedExit(err) {
			c.t.Errorf("%s: %v", p.name, err)
		}
	}
	for _, p := range c.killed {
		_ = p.join(c.t)
	}
	for _, conn := range c.conns {
		_ = conn.Close() // the scenario may have closed it
	}
	for _, cl := range c.clients {
		if err := cl.Close(); err != nil {
			c.t.Error(err)
		}
	}
}

func isDriver(c *Cluster, p *process) bool {
	for _, d := range c.drivers {
		if d.proc == p {
			return true
		}
	}
	return false
}

// dataDir returns a new directory.
func (c *Cluster) dataDir(host string) string {
	c.dirs++
	return filepath.Join(c.dir, fmt.Sprintf("%s-%d", host, c.dirs))
}

// Fatalf fails the test and stops the scenario.
func (c *Cluster) Fatalf(format string, args ...any) {
	c.t.Helper()
	c.t.Fatalf(format, args...)
}

// Logf writes a line to the log shared by all daemons.
func (c *Cluster) Logf(format string, args ...any) {
	c.log.Info("scenario: " + fmt.Sprintf(format, args...))
}

// tail keeps the newest part of a log.
type tail struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *tail) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.buf.Len()+len(p) > maxLogBytes {
		l.buf.Next(max(len(p), maxLogBytes/4))
	}
	return l.buf.Write(p)
}

// NewLog returns a logger whose output is printed only if the test fails.
func NewLog(t *testing.T) hclog.Logger {
	t.Helper()
	level := hclog.LevelFromString(os.Getenv("HEARTH_SIM_LOG"))
	if level == hclog.NoLevel {
		level = hclog.Info
	}
	out := &tail{}
	t.Cleanup(func() {
		if t.Failed() {
			out.mu.Lock()
			defer out.mu.Unlock()
			t.Logf("log:\n%s", out.buf.String())
		}
	})
	return hclog.New(&hclog.LoggerOptions{Level: level, Output: out, TimeFormat: "15:04:05.000"})
}
