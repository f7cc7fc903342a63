package masterd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testca"
)

// testTimeout bounds every real-time wait.
const testTimeout = 30 * time.Second

// testMaster is an in-process master with real Raft, Serf and gRPC on loopback.
type testMaster struct {
	*Master
	dir    string
	cancel context.CancelFunc
	done   chan error
}

// logBuffer collects a test's log and prints it only on failure.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func testLogger(t *testing.T) hclog.Logger {
	t.Helper()
	buf := &logBuffer{}
	t.Cleanup(func() {
		if t.Failed() {
			buf.mu.Lock()
			defer buf.mu.Unlock()
			t.Logf("log:\n%s", buf.b.String())
		}
	})
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: buf})
}

// startMaster starts a master on ephemeral ports and stops it when the test ends.
func startMaster(t *testing.T, dir string, join []string, expect int, change ...func(*Deps)) *testMaster {
	t.Helper()
	return startConfigured(t, Config{DataDir: dir, Join: join, BootstrapExpect: expect}, change...)
}

func startConfigured(t *testing.T, cfg Config, change ...func(*Deps)) *testMaster {
	t.Helper()
	deps := Deps{Logger: testLogger(t)}
	for _, f := range change {
		f(&deps)
	}
	m, err := New(cfg, deps)
	if err != nil {
		t.Fatalf("start master: %v", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	tm := &testMaster{Master: m, dir: cfg.DataDir, cancel: cancel, done: make(chan error, 1)}
	go func() { tm.done <- m.Run(ctx) }()
	t.Cleanup(func() { tm.stop(t) })
	return tm
}

// stop shuts the master down and waits for it. It is idempotent.
func (m *testMaster) stop(t *testing.T) {
	t.Helper()
	m.cancel()
	select {
	case err := <-m.done:
		m.done <- nil
		if err != nil {
			t.Errorf("master %s: %v", m.ID(), err)
		}
	case <-time.After(testTimeout):
		t.Errorf("master %s did not stop within %s", m.ID(), testTimeout)
	}
}

// eventually polls until ok returns nil, and fails with its last error.
func eventually(t *testing.T, what string, ok func() error) {
	t.Helper()
	deadline := time.NewTimer(testTimeout)
	defer deadline.Stop()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		err := ok()
		if err == nil {
			return
		}
		select {
		case <-deadline.C:
			t.Fatalf("%s: %v", what, err)
		case <-tick.C:
		}
	}
}

// startCluster bootstraps a cluster of n masters.
func startCluster(t *testing.T, n int) []*testMaster {
	t.Helper()
	var ms []*testMaster
	var seeds []string
	for range n {
		m := startMaster(t, t.TempDir(), seeds, n)
		ms = append(ms, m)
		seeds = append(seeds, m.SerfAddr())
	}
	t.Cleanup(func() { // stop concurrently, because leaving gossip is slow
		for _, m := range ms {
			m.cancel()
		}
	})
	for _, m := range ms {
		select {
		case <-m.Ready():
		case <-time.After(testTimeout):
			t.Fatalf("master %s is not ready after %s", m.ID(), testTimeout)
		}
	}
	eventually(t, "a leader", func() error {
		if leaderOf(ms) == nil {
			return errors.New("no leader")
		}
		return nil
	})
	return ms
}

func leaderOf(ms []*testMaster) *testMaster {
	for _, m := range ms {
		if m.leader.Leading() {
			return m
		}
	}
	return nil
}

func newClient(t *testing.T, ms ...*testMaster) *client.Client {
	t.Helper()
	var addrs []string
	for _, m := range ms {
		addrs = append(addrs, m.GRPCAddr())
	}
	c, err := client.New(client.Config{Masters: addrs})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

func sleeper(name string) model.AppSpec {
	return model.AppSpec{
		Name: name, Kind: model.AppKindCommand, Executors: 1, Restart: model.RestartAlways,
		Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		Command: model.Command{Argv: []string{"sleep", "600"}},
	}
}

func TestCluster_SurvivesLeaderShutdown(t *testing.T) {
	t.Parallel()
	ms := startCluster(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()

	clusters := map[string]bool{}
	for _, m := range ms {
		eventually(t, "cluster identity", func() error {
			if m.id.Joined().IsZero() {
				return errors.New("no cluster yet")
			}
			return nil
		})
		clusters[m.id.Joined().ID] = true
	}
	if len(clusters) != 1 {
		t.Fatalf("got clusters %v, want one", clusters)
	}

	leader := leaderOf(ms)
	var standbys []*testMaster
	for _, m := range ms {
		if m != leader {
			standbys = append(standbys, m)
		}
	}
	c := newClient(t, standbys...)
	first, err := c.RegisterApp(ctx, sleeper("before"))
	if err != nil {
		t.Fatalf("register through a standby: %v", err)
	}
	leader.stop(t)
	second, err := c.RegisterApp(ctx, sleeper("after"))
	if err != nil {
		t.Fatalf("register after leader shutdown: %v", err)
	}
	if first.App == second.App {
		t.Fatalf("both registrations got %s", first.App)
	}
	for _, m := range standbys {
		eventually(t, "standby has both applications", func() error {
			v := m.fsm.View()
			for _, id := range []model.AppID{first.App, second.App} {
				if _, ok := v.App(id); !ok {
					return fmt.Errorf("%s lacks %s", m.ID(), id)
				}
			}
			return nil
		})
	}
	sameHashes(t, standbys)
}

// sameHashes waits until all masters have the same index and state hash.
func sameHashes(t *testing.T, ms []*testMaster) {
	t.Helper()
	eventually(t, "equal state hashes at an equal index", func() error {
		index, hash := ms[0].StateHash()
		for _, m := range ms[1:] {
			i, h := m.StateHash()
			if i != index {
				return fmt.Errorf("indexes %d and %d", index, i)
			}
			if h != hash {
				return fmt.Errorf("hashes %s and %s at index %d", hash, h, i)
			}
		}
		return nil
	})
}

func TestCluster_MasterRejoinsAtNewAddress(t *testing.T) {
	t.Parallel()
	ms := startCluster(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	c := newClient(t, ms...)
	resp, err := c.RegisterApp(ctx, sleeper("kept"))
	if err != nil {
		t.Fatal(err)
	}
	leader := leaderOf(ms)
	old := leader.ID()
	leader.stop(t)
	var seeds []string
	var rest []*testMaster
	for _, m := range ms {
		if m != leader {
			seeds = append(seeds, m.SerfAddr())
			rest = append(rest, m)
		}
	}
	back := startMaster(t, leader.dir, seeds, 3)
	if back.ID() != old {
		t.Fatalf("returned as %s, want %s", back.ID(), old)
	}
	eventually(t, "the returned master has the state", func() error {
		if _, ok := back.fsm.View().App(resp.App); !ok {
			return errors.New("application is missing")
		}
		return nil
	})
	if _, err := c.RegisterApp(ctx, sleeper("more")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "raft knows the new address", func() error {
		l := leaderOf(append(rest, back))
		if l == nil {
			return errors.New("no leader")
		}
		servers, _, err := l.node.Servers()
		if err != nil {
			return err
		}
		for _, s := range servers {
			if s.ID == old && s.Addr != back.RaftAddr() {
				return fmt.Errorf("raft has %s at %s, want %s", s.ID, s.Addr, back.RaftAddr())
			}
		}
		return nil
	})
	sameHashes(t, append(rest, back))
}

func TestCluster_StoppedMasterRemainsVoter(t *testing.T) {
	t.Parallel()
	ms := startCluster(t, 3)
	gone := ms[2]
	gone.stop(t)
	eventually(t, "the others see it as left", func() error {
		for _, mb := range ms[0].goss.Masters() {
			if mb.ID == string(gone.ID()) && mb.Status != gossip.StatusLeft {
				return fmt.Errorf("status %s", mb.Status)
			}
		}
		return nil
	})
	eventually(t, "raft keeps it as a voter", func() error {
		l := leaderOf(ms[:2])
		if l == nil {
			return errors.New("no leader")
		}
		servers, err := l.Servers()
		if err == nil && !slices.ContainsFunc(servers, func(s raftnode.Server) bool { return s.ID == gone.ID() && s.Voter }) {
			return fmt.Errorf("servers are %v", servers)
		}
		return err
	})
}

// The client prefixes errors with the operation, so the master must not.
func TestErrors_NameOperationOnce(t *testing.T) {
	c := newClient(t, startCluster(t, 1)...)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	lost := sleeper("lost")
	lost.Queue = "none"
	_, register := c.RegisterApp(ctx, lost)
	_, drain := c.DrainWorkers(ctx, model.DrainRequest{Workers: model.WorkerChoice{IDs: []string{"worker-none"}}})
	_, undrain := c.UndrainWorkers(ctx, model.WorkerChoice{IDs: []string{"worker-none"}})
	_, keys := c.ChangeGossipKeys(ctx, model.GossipKeyChange{Action: model.GossipKeyInstall, Key: "short"})
	for what, err := range map[string]error{
		"register application": register,
		"drain workers":        drain,
		"undrain workers":      undrain,
		"a gossip key":         keys,
		"set settings":         c.SetSettings(ctx, map[string]string{"none": "1"}),
		"kill application":     c.KillApp(ctx, "app-20261130061500-0009", "test"),
		"kill executors":       c.KillExecutors(ctx, model.KillExecutorsRequest{App: "app-20261130061500-0009", Executors: []model.ExecutorID{0}}),
		"targets of":           c.SetTargets(ctx, model.SetTargetsRequest{App: "app-20261130061500-0009", Token: "t", Totals: map[int]int{0: 1}}),
		"finish application":   c.FinishApp(ctx, model.FinishAppRequest{App: "app-20261130061500-0009", Token: "t", State: model.AppFinished}),
		"kill driver":          c.KillDriver(ctx, "driver-20261130061500-0009", "test"),
		"revoke":               c.RevokeToken(ctx, "none"),
		"remove master":        c.RemoveMaster(ctx, "master-2f0c51a9be47"),
	} {
		if err == nil || strings.Count(err.Error(), what) != 1 {
			t.Errorf("%v: want %q in it once", err, what)
		}
	}
}

func TestCluster_MutualTLS(t *testing.T) {
	t.Parallel()
	ca := testca.New(t)
	src, user := ca.Source(t, tlsconf.RoleMaster, "m1"), ca.Source(t, tlsconf.RoleClient, "alice")
	secure := func(d *Deps) { d.ServerTLS, d.ClientTLS = src.Server(), src.Client() }
	first := startMaster(t, t.TempDir(), nil, 2, secure)
	second := startMaster(t, t.TempDir(), []string{first.SerfAddr()}, 2, secure)
	for _, m := range []*testMaster{first, second} {
		select {
		case <-m.Ready():
		case <-time.After(testTimeout):
			t.Fatalf("master %s is not ready after %s", m.ID(), testTimeout)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for _, m := range []*testMaster{first, second} {
		c, err := client.New(client.Config{Masters: []string{m.GRPCAddr()}, TLS: user.Client()})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.RegisterApp(ctx, sleeper("secure")); err != nil {
			t.Errorf("register through %s: %v", m.ID(), err)
		}
		_ = c.Close()
	}
	plain := newClient(t, first)
	short, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := plain.Status(short); err == nil {
		t.Error("client without a certificate was accepted")
	}
	sameHashes(t, []*testMaster{first, second})
}

func TestRegisterApp_ChecksTheRequestID(t *testing.T) {
	m, ctx := startOne(t)
	base := m.fsm.View().Index()
	register := func(id string, base uint64, spec model.AppSpec) (model.RegisterAppResponse, error) {
		return m.services.Cluster.RegisterApp(ctx, rpc.CallInfo{Principal: "ann", RequestID: id, Base: base}, spec)
	}
	var apps []model.AppID
	for _, id := range []string{"r-1", "r-1", "r-2"} {
		got, err := register(id, base, sleeper(id))
		if err != nil || got.App == "" || got.Token == "" || got.LeaderAddr != m.GRPCAddr() {
			t.Fatalf("request %s: got %+v, %v", id, got, err)
		}
		apps = append(apps, got.App)
	}
	if apps[0] != apps[1] || apps[0] == apps[2] {
		t.Errorf("a repeated request id got %s after %s; another one got %s", apps[1], apps[0], apps[2])
	}
	if _, err := register("", base, sleeper("nameless")); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("no request id: got %v, want it invalid", err)
	}
	if _, err := register("r-3", base+1000, sleeper("early")); !errors.Is(err, model.ErrRequestExpired) {
		t.Errorf("a base that does not exist: got %v", err)
	}
	if a, ok := m.fsm.View().App(apps[0]); !ok || a.Principal != "ann" || a.RequestID != "r-1" {
		t.Errorf("the state has %+v", a)
	}
}
