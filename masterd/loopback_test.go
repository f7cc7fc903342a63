package masterd_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
)

// testTimeout bounds every real-time wait.
const testTimeout = 30 * time.Second

// startMaster runs a master until the test ends, on ephemeral loopback ports. It is for tests of what
// depends on the operating system's sockets. All others use test/testcluster.
func startMaster(t *testing.T, cfg masterd.Config, change ...func(*masterd.Deps)) *masterd.Master {
	t.Helper()
	cfg.DataDir = t.TempDir()
	deps := masterd.Deps{Logger: testcluster.NewLog(t)}
	for _, f := range change {
		f(&deps)
	}
	m, err := masterd.New(cfg, deps)
	if err != nil {
		t.Fatalf("start master: %v", err)
	}
	done := make(chan error, 1)
	go func() { done <- m.Run(t.Context()) }()
	t.Cleanup(func() {
		select {
		case err := <-done:
			if err != nil {
				t.Errorf("master %s: %v", m.ID(), err)
			}
		case <-time.After(testTimeout):
			t.Errorf("master %s did not stop within %s", m.ID(), testTimeout)
		}
	})
	return m
}

// startLeader starts a single master and waits until it leads.
func startLeader(t *testing.T) *masterd.Master {
	t.Helper()
	m := startMaster(t, masterd.Config{})
	eventually(t, "a leader", func() error {
		if !leads(m) {
			return errors.New("no leader")
		}
		return nil
	})
	return m
}

func leads(m *masterd.Master) bool { return m.Parts.Runner.Leading() }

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

func TestCluster_MutualTLS(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	ca := testca.New(t)
	src, user := ca.Source(t, tlsconf.RoleMaster, "m1"), ca.Source(t, tlsconf.RoleClient, "alice")
	secure := func(d *masterd.Deps) { d.ServerTLS, d.ClientTLS = src.Server(), src.Client() }
	first := startMaster(t, masterd.Config{BootstrapExpect: 2}, secure)
	second := startMaster(t, masterd.Config{BootstrapExpect: 2, Join: []string{first.SerfAddr()}}, secure)
	for _, m := range []*masterd.Master{first, second} {
		select {
		case <-m.Ready():
		case <-time.After(testTimeout):
			t.Fatalf("master %s is not ready after %s", m.ID(), testTimeout)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for _, m := range []*masterd.Master{first, second} {
		c, err := client.New(client.Config{Masters: []string{m.GRPCAddr()}, TLS: user.Client()})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.SubmitJob(ctx, testcluster.Sleepers("secure", 1)); err != nil {
			t.Errorf("register through %s: %v", m.ID(), err)
		}
		_ = c.Close()
	}
	plain, err := client.New(client.Config{Masters: []string{first.GRPCAddr()}})
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	short, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := plain.Status(short); err == nil {
		t.Error("client without a certificate was accepted")
	}
	eventually(t, "equal state hashes at an equal index", func() error {
		a, b := first.Parts.FSM.View(), second.Parts.FSM.View()
		if a.Index() != b.Index() || a.HashString() != b.HashString() {
			return fmt.Errorf("%s at index %d and %s at index %d", a.HashString(), a.Index(), b.HashString(), b.Index())
		}
		return nil
	})
}
