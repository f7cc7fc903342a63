package membership_test

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/membership"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/wire"
)

// rogue is a gossip member that has the gossip key and poses as a master.
type rogue struct {
	*gossip.Gossip
	end func()
}

// startRogue joins gossip from a new host, advertising the given ID and addresses.
func startRogue(
	t *testing.T, c *testcluster.Cluster, host string, like *testcluster.Master,
	id model.MasterID, grpc, raft string, keys ...[]byte,
) *rogue {
	t.Helper()
	tags := like.Local.Tags()
	tags.ID, tags.GRPCAddr, tags.RaftAddr = string(id), grpc, raft
	h := c.Net.Host(host)
	g, err := gossip.New(gossip.Config{
		NodeID: string(id), BindHost: h.IP().String(), BindPort: 7072, Tags: tags, Join: []string{like.SerfAddr()},
		Keys: keys, Transport: h, Logger: testcluster.NewLog(t).Named(host),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Start(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := g.Run(ctx); err != nil {
			t.Errorf("rogue %s: %v", host, err)
		}
	})
	running.Go(func() {
		for range g.Events() {
		}
	})
	return &rogue{Gossip: g, end: func() {
		cancel()
		if err := g.Close(); err != nil {
			t.Errorf("rogue %s: %v", host, err)
		}
		running.Wait()
	}}
}

// awaitRejection waits until m fails to authenticate id with an error containing reason.
func awaitRejection(t *testing.T, c *testcluster.Cluster, m *testcluster.Master, id model.MasterID, reason string) {
	t.Helper()
	c.Until(fmt.Sprintf("%s rejects the claim of %s", m.Host, id), 30*time.Second, func() error {
		if got := m.Verifier.LastError(id); !strings.Contains(got, reason) {
			return fmt.Errorf("last error is %q", got)
		}
		return nil
	})
}

func votersOf(t *testing.T, m *testcluster.Master) []raftnode.Server {
	t.Helper()
	servers, _, err := m.Node.Servers()
	if err != nil {
		t.Fatal(err)
	}
	return servers
}

// formed starts three masters and waits until all are registered.
func formed(t *testing.T, c *testcluster.Cluster) (leader *testcluster.Master, standbys []*testcluster.Master) {
	t.Helper()
	c.StartMasters(3)
	c.Until("a cluster", time.Minute, func() error {
		var err error
		if leader, err = c.Leader(); err != nil {
			return err
		}
		for _, m := range c.Masters() {
			if rec, ok := leader.View().Master(m.ID()); !ok || rec.Key == "" {
				return fmt.Errorf("%s has no registered key", m.Host)
			}
		}
		return nil
	})
	return leader, c.Masters(leader)
}

// A member with the gossip key but no master certificate can neither become a voter nor change a
// voter's address.
func TestSimVerifier_GossipKeyIsNotEnough(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		ca, key := testca.New(t), []byte("0123456789abcdef0123456789abcdef")
		c.Tune = func(host string, _ *masterd.Config, d *masterd.Deps) {
			src := ca.Source(t, tlsconf.RoleMaster, host, c.Addr(host))
			d.ServerTLS, d.ClientTLS = src.Server(), src.Client()
			d.GossipKeys = [][]byte{key}
		}
		leader, standbys := formed(t, c)
		before := votersOf(t, leader)
		gone := standbys[0]
		c.StopMaster(gone)

		local := c.Net.Host("r1")
		listener, err := local.Listen(net.JoinHostPort(local.IP().String(), "7070"))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = listener.Close() }()
		at := func(host string, port int) string { return fmt.Sprintf("%s:%d", c.Net.Host(host).IP(), port) }
		for _, r := range []*rogue{
			startRogue(t, c, "r1", leader, "master-r1", at("r1", 7070), at("r1", 7071), key),
			startRogue(t, c, "r2", leader, "master-r2", standbys[1].GRPCAddr(), at("r2", 7071), key),
			startRogue(t, c, "r3", leader, gone.ID(), at("r3", 7070), at("r3", 7071), key),
		} {
			defer r.end()
		}
		awaitRejection(t, c, leader, "master-r1", "authenticate master at")
		awaitRejection(t, c, leader, "master-r2", fmt.Sprintf("%q responded", standbys[1].ID()))
		awaitRejection(t, c, leader, gone.ID(), "authenticate master at")
		time.Sleep(20 * time.Second)

		if now, err := c.Leader(gone); err != nil || now != leader {
			t.Errorf("the leader has changed: %v", err)
		}
		for _, m := range []*testcluster.Master{leader, standbys[1]} {
			if diff := cmp.Diff(before, votersOf(t, m)); diff != "" {
				t.Errorf("members of Raft at %s (-before +now):\n%s", m.Host, diff)
			}
			if addr, _ := m.Directory.RaftAddr(gone.ID()); addr != gone.RaftAddr() {
				t.Errorf("%s resolves the stopped master to %s", m.Host, addr)
			}
			if _, known := m.View().Master("master-r1"); known {
				t.Errorf("%s registered a rogue master", m.Host)
			}
		}
		rec := leader.Local.Record
		rec.Version = "after"
		if err := command.Commit(t.Context(), leader.Node, command.RegisterMaster(rec)); err != nil {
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

func (i impostor) Authenticate(_ context.Context, q wire.AuthenticateRequest) (wire.AuthenticateResponse, error) {
	r := wire.AuthenticateResponse{Master: i.as}
	r.Signature = ed25519.Sign(i.key, membership.Statement(q.Nonce, r))
	return r, nil
}

// Without TLS, the key in the data directory distinguishes a master from an impostor.
func TestSimVerifier_RejectsWrongKeyWithoutTLS(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader, standbys := formed(t, c)
		before := votersOf(t, leader)
		gone := standbys[0]
		c.StopMaster(gone)

		public, private, err := ed25519.GenerateKey(nil)
		if err != nil {
			t.Fatal(err)
		}
		h := c.Net.Host("r1")
		grpc, raft := h.IP().String()+":7070", h.IP().String()+":7071"
		fake := impostor{key: private, as: model.Master{ID: gone.ID(), GRPCAddr: grpc, RaftAddr: raft, HTTPAddr: gone.HTTPAddr(), Key: string(public)}}
		listener, err := h.Listen(grpc)
		if err != nil {
			t.Fatal(err)
		}
		server := rpc.NewServer(rpc.ServerConfig{Listener: listener, Logger: testcluster.NewLog(t)}, rpc.Services{Peer: fake})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- server.Run(ctx) }()
		defer func() {
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}()
		r := startRogue(t, c, "r1", leader, gone.ID(), grpc, raft)
		awaitRejection(t, c, leader, gone.ID(), "different key")
		time.Sleep(20 * time.Second)
		for _, m := range []*testcluster.Master{leader, standbys[1]} {
			if diff := cmp.Diff(before, votersOf(t, m)); diff != "" {
				t.Errorf("members of Raft at %s (-before +now):\n%s", m.Host, diff)
			}
		}
		r.end()
	})
}
