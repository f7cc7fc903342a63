package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/raftnode"
)

// Daemon ports.
const (
	masterGRPC = 7070
	masterRaft = 7071
	masterSerf = 7072
	masterHTTP = 8080
	workerGRPC = 7073
	workerSerf = 7074
	workerHTTP = 8081
)

// Master is a master across restarts. The embedded fields belong to the most recent instance.
type Master struct {
	*masterd.Master
	masterd.Parts
	// Host is the simnet host name.
	Host string

	dir       string
	heartbeat time.Duration // that it expects of workers
	proc      *process      // nil while it is down
}

// Up reports whether the master was started and has not been stopped or killed.
func (m *Master) Up() bool { return m.proc != nil }

// DataDir returns the master's current data directory.
func (m *Master) DataDir() string { return m.dir }

// AwaitExit waits for a master to stop by itself and returns its error.
func (c *Cluster) AwaitExit(m *Master) error {
	c.t.Helper()
	p := m.proc
	m.proc = nil
	return p.join(c.t)
}

// StartMasters starts n masters that bootstrap a cluster. It does not wait for a leader.
func (c *Cluster) StartMasters(n int) {
	c.t.Helper()
	c.Expect = n
	for i := range n {
		c.StartMaster(i)
	}
}

// StartMaster starts or restarts master i, counted from 0.
func (c *Cluster) StartMaster(i int) *Master {
	c.t.Helper()
	for len(c.masters) <= i {
		host := fmt.Sprintf("m%d", len(c.masters)+1)
		c.masters = append(c.masters, &Master{Host: host, dir: c.dataDir(host)})
	}
	m := c.masters[i]
	if m.Up() {
		c.t.Fatalf("start master: %s runs", m.Host)
	}
	host := c.Net.Restart(c.Net.Host(m.Host).Name())
	var err error
	cfg := masterd.Config{
		DataDir: m.dir, Bind: c.Addr(m.Host), Join: c.seeds(), BootstrapExpect: c.Expect,
		GRPCPort: masterGRPC, RaftPort: masterRaft, SerfPort: masterSerf, HTTPPort: masterHTTP,
	}
	deps := masterd.Deps{Logger: c.log.Named(m.Host), Network: host, Disk: func(string) error { return c.disks.access(m.Host) }}
	if c.Tune != nil {
		c.Tune(m.Host, &cfg, &deps)
	}
	m.Master, err = masterd.New(cfg, deps)
	if err != nil {
		c.t.Fatalf("start master %s: %v", m.Host, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	current, onRestart := m.Master, c.OnRestart
	m.Parts, m.heartbeat = current.Parts, cmp.Or(cfg.WorkerHeartbeat, time.Second)
	m.proc = begin(m.Host, cancel, func() error {
		if onRestart != nil {
			return masterd.Serve(ctx, current, onRestart)
		}
		return current.Run(ctx)
	})
	return m
}

// Addr returns a host's IP address. Names cannot be used because the system resolver runs outside
// the bubble.
func (c *Cluster) Addr(host string) string { return c.Net.Host(host).IP().String() }

// seeds are the gossip addresses of all masters.
func (c *Cluster) seeds() []string {
	var out []string
	for i := range max(c.Expect, len(c.masters)) {
		out = append(out, fmt.Sprintf("%s:%d", c.Addr(fmt.Sprintf("m%d", i+1)), masterSerf))
	}
	return out
}

// Master returns master i, counted from 0.
func (c *Cluster) Master(i int) *Master { return c.masters[i] }

// Masters returns the running masters that are not in except.
func (c *Cluster) Masters(except ...*Master) []*Master {
	var out []*Master
	for _, m := range c.masters {
		skip := !m.Up()
		for _, x := range except {
			skip = skip || x == m
		}
		if !skip {
			out = append(out, m)
		}
	}
	return out
}

// StopMaster simulates SIGTERM and waits for the master to exit.
func (c *Cluster) StopMaster(m *Master) {
	c.t.Helper()
	p := m.proc
	m.proc = nil
	p.cancel()
	if err := p.join(c.t); err != nil && !expectedExit(err) {
		c.t.Errorf("stop master %s: %v", m.Host, err)
	}
}

// expectedExit reports whether a master exits with err by design: its disk has failed, or it needs
// the restart that masterd.Serve performs.
func expectedExit(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, raftnode.ErrStuck)
}

// restartExitedMasters acts as the service manager for masters that have exited by design.
func (c *Cluster) restartExitedMasters() {
	c.t.Helper()
	for _, m := range c.Masters() {
		if m.proc.ended() && expectedExit(m.proc.err) {
			c.Logf("%s has exited: %v", m.Host, m.proc.err)
			m.proc = nil
			c.RestartMaster(m)
		}
	}
}

// KillMaster simulates SIGKILL.
func (c *Cluster) KillMaster(m *Master) {
	c.t.Helper()
	synctest.Wait() // let file writes finish
	m.dir = c.copyDir(m.Host, m.dir)
	c.Net.Crash(m.Host)
	c.abandon(m.proc)
	m.proc = nil
}

// RestartMaster restarts a master, powering its host on if needed.
func (c *Cluster) RestartMaster(m *Master) {
	c.t.Helper()
	c.powerOn(m.Host)
	for i := range c.masters {
		if c.masters[i] == m {
			c.StartMaster(i)
		}
	}
}

// PowerOff kills everything on a host without resetting its connections.
func (c *Cluster) PowerOff(host string) {
	c.t.Helper()
	c.Net.Isolate(host)
	c.poweredOff[host] = true
	for _, m := range c.masters {
		if m.Host == host && m.Up() {
			c.KillMaster(m)
		}
	}
	for _, w := range c.workers {
		if w.Host == host && w.Up() {
			w.procs.vanish()
			c.KillWorker(w)
		}
	}
	c.Net.Crash(host)
}

// powerOn reconnects a host if it was powered off.
func (c *Cluster) powerOn(host string) {
	if c.poweredOff[host] {
		delete(c.poweredOff, host)
		c.Net.Rejoin(host)
	}
}

// WipeMaster gives a stopped master an empty data directory, and so a new identity. It returns the
// old directory.
func (c *Cluster) WipeMaster(m *Master) (disk string) {
	c.t.Helper()
	if m.Up() {
		c.t.Fatalf("wipe master: %s runs", m.Host)
	}
	disk, m.dir = m.dir, c.dataDir(m.Host)
	return disk
}

// StartMasterOn starts a master on a new host with an existing data directory.
func (c *Cluster) StartMasterOn(disk string) *Master {
	c.t.Helper()
	m := &Master{Host: fmt.Sprintf("m%d", len(c.masters)+1), dir: disk}
	c.masters = append(c.masters, m)
	return c.StartMaster(len(c.masters) - 1)
}

// DropMaster stops a master and excludes it from later restarts and checks.
func (c *Cluster) DropMaster(m *Master) {
	c.t.Helper()
	if m.Up() {
		c.StopMaster(m)
	}
	c.masters = slices.DeleteFunc(c.masters, func(x *Master) bool { return x == m })
}
