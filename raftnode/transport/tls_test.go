package transport

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/test/support/testtier"
)

// openSecured listens on loopback with the given TLS configuration.
func openSecured(t *testing.T, id string, secure TLS) (*handshakeStream, *logBuffer) {
	t.Helper()
	log, out := newLog(t)
	listener := testport.Listen(t)
	s := newHandshakeStream(NewTCPStream(listener, "", secure), model.MasterID(id), ourCluster(), log)
	t.Cleanup(func() { _ = s.Close() })
	return s, out
}

func ends(src *tlsconf.Source) TLS {
	return TLS{Server: src.Server(), Client: src.Client()}
}

func TestTLS_RequiredOnBothEnds(t *testing.T) {
	authority := testca.New(t)
	a, _ := openSecured(t, "m1", ends(authority.Source(t, tlsconf.RoleMaster, "m1")))
	b, _ := openSecured(t, "m2", ends(authority.Source(t, tlsconf.RoleMaster, "m2")))
	plain, _ := openSecured(t, "m3", TLS{})
	conn, err := a.Dial(Route("m2", b.Addr().String()), 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := b.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 1)
	if _, err := io.ReadFull(accepted, got); err != nil || got[0] != 'x' {
		t.Errorf("first byte: got %q, %v", got, err)
	}
	if _, err := plain.Dial(Route("m2", b.Addr().String()), 5*time.Second); err == nil {
		t.Error("a master without TLS got through")
	}
}

// Both ends report the reason, and the master logs it only once.
func TestTLS_RejectsNonMasterCertificates(t *testing.T) {
	testtier.Real(t)
	ours, stranger, sister := testca.New(t), testca.New(t), testca.Of(t, "test")
	master := ours.Source(t, tlsconf.RoleMaster, "m1")
	for _, test := range []struct {
		name string
		bad  *tlsconf.Source
		why  string
	}{
		{"a worker", ours.Source(t, tlsconf.RoleWorker, "w1"), "is a worker, want master"},
		{"a client", ours.Source(t, tlsconf.RoleClient, "alice"), "is a client, want master"},
		{"a master of another authority", stranger.Source(t, tlsconf.RoleMaster, "m1"), "unknown authority"},
		{"a master of another cluster", sister.Source(t, tlsconf.RoleMaster, "m1"), "unknown authority"},
	} {
		t.Run(test.name, func(t *testing.T) {
			good, said := openSecured(t, "m1", ends(master))
			bad := TLS{Server: test.bad.Server(), Client: test.bad.Client()}
			bad.Server.VerifyConnection, bad.Client.VerifyConnection = nil, nil // accept any peer
			other, _ := openSecured(t, "m2", bad)
			for range 3 {
				_, err := other.Dial(Route("m1", good.Addr().String()), 30*time.Second)
				if err == nil || !strings.Contains(err.Error(), "rejected our certificate ("+test.bad.Identity().String()) {
					t.Fatalf("as a dialler: got error %v, want one that names the certificate", err)
				}
			}
			_, err := good.Dial(Route("m2", other.Addr().String()), 30*time.Second)
			if err == nil || !strings.Contains(err.Error(), "raft peer") {
				t.Errorf("as a listener: got error %v, want a rejection", err)
			}
			// The listener logs asynchronously.
			poll, limit := time.NewTicker(time.Millisecond), time.After(30*time.Second)
			defer poll.Stop()
			for !strings.Contains(said.String(), "connection rejected") {
				select {
				case <-poll.C:
					continue
				case <-limit:
					t.Fatal("the rejection was not logged")
				}
			}
			text := said.String()
			if strings.Count(text, "connection rejected") != 1 || !strings.Contains(text, test.why) {
				t.Errorf("the master's log has %q, want one refusal with %q", text, test.why)
			}
		})
	}
}
