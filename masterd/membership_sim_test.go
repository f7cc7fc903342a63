package masterd

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/membership"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testca"
)

// sortByID creates the masters' identities and orders the data directories by
// master ID, which makes master 0 the bootstrap proposer.
func (c *simCluster) sortByID() {
	c.t.Helper()
	ids := make(map[string]model.MasterID)
	for _, dir := range c.dirs {
		id, err := membership.OpenIdentity(dir)
		if err != nil {
			c.t.Fatal(err)
		}
		ids[dir] = id.ID()
		id.Close()
	}
	slices.SortFunc(c.dirs, func(a, b string) int { return strings.Compare(string(ids[a]), string(ids[b])) })
}

// The link between the other two masters is slow. The proposer asks for their
// promises before they have authenticated each other, and is rejected.
func TestSimBootstrap_RejectedPromiseIsRetriedPromptly(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.sortByID()
		c.net.SetLinkLatency(hostName(1), hostName(2), 80*time.Millisecond)
		c.net.SetLinkLatency(hostName(2), hostName(1), 80*time.Millisecond)
		for n := range c.dirs {
			c.start(n)
		}
		const early = 100 * time.Millisecond // less than a round trip on the slow link
		time.Sleep(early)
		first := c.ms[0].id.Promised()
		if first == nil || c.ms[0].local.HasState() {
			t.Errorf("after %s: promise = %v, bootstrapped = %t; want a rejected attempt", early, first, c.ms[0].local.HasState())
			return
		}
		leader, took := c.settled(time.Minute)
		if took += early; took >= 2*time.Second {
			t.Errorf("bootstrap took %s, want under 2s", took)
		}
		if got := leader.id.Joined(); got != first.Cluster {
			t.Errorf("cluster = %s, want %s from the first attempt", got, first.Cluster)
		}
	})
}

// Workers can still gossip the killed masters of a previous cluster as alive.
func TestSimBootstrap_ExpectOneJoinsExistingCluster(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.conf = func(conf *Config) { conf.BootstrapExpect = 1 }
		c.dirs = c.dirs[:2]
		first := c.start(0)
		c.until("first cluster", time.Minute, func() error { _, err := c.leader(); return err })
		second := c.start(1)
		time.Sleep(10 * time.Second)
		if got, want := second.Cluster(), first.Cluster(); got != want {
			t.Errorf("the second master is in cluster %v, want %v", got, want)
		}
	})
}

func TestSimStaleness_RestartedStandbyReportsCatchingUp(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		for n := range c.dirs {
			c.start(n)
		}
		leader, _ := c.settled(time.Minute)
		n := slices.IndexFunc(c.ms, func(m *simMaster) bool { return m != leader })
		c.halt(c.ms[n])
		c.submit("missed", 10*time.Second, leader)
		c.deps = func(_ int, d *Deps) {
			d.Disk = func(string) error { time.Sleep(time.Second); return nil }
		}
		standby := c.start(n)
		for _, want := range []bool{true, false} {
			c.until("staleness", time.Minute, func() error {
				if st, err := standby.services.Cluster.Staleness(t.Context()); err != nil || st.Leader == "" || st.CatchingUp != want {
					return fmt.Errorf("got %+v, %w; want a leader and CatchingUp = %t", st, err, want)
				}
				return nil
			})
		}
	})
}

func TestSimBootstrap_StaleGossipKeepsPromise(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.sortByID()
		c.net.SetLinkLatency(hostName(1), hostName(2), 80*time.Millisecond)
		c.net.SetLinkLatency(hostName(2), hostName(1), 80*time.Millisecond)
		for n := range c.dirs {
			c.start(n)
		}
		time.Sleep(100 * time.Millisecond) // the proposer has promised, but was rejected
		proposer, closed := c.ms[0], c.net.Host("old").IP().String()+":7070"
		first := proposer.id.Promised()
		old := c.rogue("old", proposer, "master-old", closed, closed)
		tags := proposer.local.Tags()
		tags.ID, tags.GRPCAddr, tags.RaftAddr = "master-old", closed, closed
		tags.Cluster, tags.Bootstrapped = membership.NewCluster(), true
		if err := old.SetTags(tags); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		old.end()
		leader, took := c.settled(time.Minute)
		if got := leader.id.Joined(); first == nil || got != first.Cluster || took >= promiseExpiry {
			t.Errorf("bootstrapped %s after %s, want the promised %v before a promise expires", got, took, first)
		}
	})
}

// rogue is a gossip member that has the gossip key and poses as a master.
type rogue struct {
	*gossip.Gossip
	end func()
}

// rogue joins gossip from a new host, advertising the given ID and addresses.
func (c *simCluster) rogue(host string, like *simMaster, id model.MasterID, grpc, raft string) *rogue {
	c.t.Helper()
	tags := like.local.Tags()
	tags.ID, tags.GRPCAddr, tags.RaftAddr = string(id), grpc, raft
	h := c.net.Host(host)
	g, err := gossip.New(gossip.Config{
		NodeID: string(id), BindHost: h.IP().String(), BindPort: 7072, Tags: tags, Join: []string{like.SerfAddr()},
		Keys: like.deps.GossipKeys, Transport: h, Logger: c.log.Named(host),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	if err := g.Start(); err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := g.Run(ctx); err != nil {
			c.t.Errorf("rogue %s: %v", host, err)
		}
	})
	running.Go(func() {
		for range g.Events() {
		}
	})
	return &rogue{Gossip: g, end: func() {
		cancel()
		if err := g.Close(); err != nil {
			c.t.Errorf("rogue %s: %v", host, err)
		}
		running.Wait()
	}}
}

// awaitRejection waits until m fails to authenticate id with an error containing reason.
func (c *simCluster) awaitRejection(m *simMaster, id model.MasterID, reason string) {
	c.t.Helper()
	c.until(fmt.Sprintf("%s rejects the claim of %s", m.host, id), 30*time.Second, func() error {
		if got := m.verifier.LastError(id); !strings.Contains(got, reason) {
			return fmt.Errorf("last error is %q", got)
		}
		return nil
	})
}

func (c *simCluster) voters(m *simMaster) []raftnode.Server {
	c.t.Helper()
	servers, _, err := m.node.Servers()
	if err != nil {
		c.t.Fatal(err)
	}
	return servers
}

// formed starts three masters and waits until all are registered.
func (c *simCluster) formed() (leader *simMaster, standbys []*simMaster) {
	c.t.Helper()
	for n := range c.dirs {
		c.start(n)
	}
	c.until("a cluster", time.Minute, func() error {
		var err error
		if leader, err = c.leader(); err != nil {
			return err
		}
		for _, m := range c.ms {
			if rec, ok := leader.fsm.View().Master(m.ID()); !ok || rec.Key == "" {
				return fmt.Errorf("%s has no registered key", m.host)
			}
		}
		return nil
	})
	for _, m := range c.ms {
		if m != leader {
			standbys = append(standbys, m)
		}
	}
	return leader, standbys
}

// A member with the gossip key but no master certificate can neither become a voter nor change a
// voter's address.
func TestSimVerifier_GossipKeyIsNotEnough(t *testing.T) {
	simulateSeed(t, 1, func(t *testing.T, c *simCluster) {
		ca := testca.New(t)
		c.deps = func(n int, d *Deps) {
			src := ca.Source(t, tlsconf.RoleMaster, hostName(n), c.addr(n))
			d.ServerTLS, d.ClientTLS = src.Server(), src.Client()
			d.GossipKeys = [][]byte{[]byte("0123456789abcdef0123456789abcdef")}
		}
		leader, standbys := c.formed()
		before := c.voters(leader)
		gone := standbys[0]
		gone.cancel()

		local := c.net.Host("r1")
		listener, err := local.Listen(net.JoinHostPort(local.IP().String(), "7070"))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = listener.Close() }()
		at := func(host string, port int) string { return fmt.Sprintf("%s:%d", c.net.Host(host).IP(), port) }
		for _, r := range []*rogue{
			c.rogue("r1", leader, "master-r1", at("r1", 7070), at("r1", 7071)),
			c.rogue("r2", leader, "master-r2", standbys[1].GRPCAddr(), at("r2", 7071)),
			c.rogue("r3", leader, gone.ID(), at("r3", 7070), at("r3", 7071)),
		} {
			defer r.end()
		}
		c.awaitRejection(leader, "master-r1", "authenticate master at")
		c.awaitRejection(leader, "master-r2", fmt.Sprintf("%q responded", standbys[1].ID()))
		c.awaitRejection(leader, gone.ID(), "authenticate master at")
		time.Sleep(20 * time.Second)

		if now, err := c.leader(gone); err != nil || now != leader {
			t.Errorf("the leader has changed: %v", err)
		}
		for _, m := range []*simMaster{leader, standbys[1]} {
			if diff := cmp.Diff(before, c.voters(m)); diff != "" {
				t.Errorf("members of Raft at %s (-before +now):\n%s", m.host, diff)
			}
			if addr, _ := m.directory.RaftAddr(gone.ID()); addr != gone.RaftAddr() {
				t.Errorf("%s resolves the stopped master to %s", m.host, addr)
			}
			if _, known := m.fsm.View().Master("master-r1"); known {
				t.Errorf("%s registered a rogue master", m.host)
			}
		}
		rec := leader.local.Record
		rec.Version = "after"
		if err := command.Commit(t.Context(), leader.node, command.RegisterMaster(rec)); err != nil {
			t.Errorf("commit after the attack: %v", err)
		}
	})
}

// impostor uses a master's ID with a different key.
type impostor struct {
	rpc.PeerService
	as  model.Master
	key ed25519.PrivateKey
}

func (i impostor) Authenticate(_ context.Context, q model.AuthenticateRequest) (model.AuthenticateResponse, error) {
	r := model.AuthenticateResponse{Master: i.as}
	r.Signature = ed25519.Sign(i.key, membership.Statement(q.Nonce, r))
	return r, nil
}

// Without TLS, the key in the data directory distinguishes a master from an impostor.
func TestSimVerifier_RejectsWrongKeyWithoutTLS(t *testing.T) {
	simulateSeed(t, 1, func(t *testing.T, c *simCluster) {
		leader, standbys := c.formed()
		before := c.voters(leader)
		gone := standbys[0]
		gone.cancel()

		public, private, err := ed25519.GenerateKey(nil)
		if err != nil {
			t.Fatal(err)
		}
		h := c.net.Host("r1")
		grpc, raft := h.IP().String()+":7070", h.IP().String()+":7071"
		fake := impostor{key: private, as: model.Master{ID: gone.ID(), GRPCAddr: grpc, RaftAddr: raft, HTTPAddr: gone.HTTPAddr(), Key: string(public)}}
		listener, err := h.Listen(grpc)
		if err != nil {
			t.Fatal(err)
		}
		server := rpc.NewServer(rpc.ServerConfig{Listener: listener, Logger: c.log}, rpc.Services{Peer: fake})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- server.Run(ctx) }()
		defer func() {
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}()
		r := c.rogue("r1", leader, gone.ID(), grpc, raft)
		c.awaitRejection(leader, gone.ID(), "different key")
		time.Sleep(20 * time.Second)
		for _, m := range []*simMaster{leader, standbys[1]} {
			if diff := cmp.Diff(before, c.voters(m)); diff != "" {
				t.Errorf("members of Raft at %s (-before +now):\n%s", m.host, diff)
			}
		}
		r.end()
	})
}
