package ca

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"io"
	"math/rand"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/simnet"
)

// monitoredConn is an established worker connection that the master wraps with MonitorPeer.
type monitoredConn struct {
	t        *testing.T
	a        *Authority
	master   *tlsconf.Source
	masterAt string
	workerAt string
	client   net.Conn // the worker's end
	ended    chan time.Time
}

// openMonitored opens an idle connection. Call it inside a synctest bubble.
func openMonitored(t *testing.T, lifetime time.Duration) *monitoredConn {
	t.Helper()
	s := &monitoredConn{t: t, a: newAuthority(t), ended: make(chan time.Time, 1)}
	dir := func(role tlsconf.Role, name string) string {
		out := filepath.Join(t.TempDir(), name)
		if _, err := s.a.Issue(out, Request{Role: role, Name: name, Lifetime: lifetime, SANs: []string{"m1"}}); err != nil {
			t.Fatal(err)
		}
		return out
	}
	s.masterAt, s.workerAt = dir(tlsconf.RoleMaster, "m1"), dir(tlsconf.RoleWorker, "w1")
	s.master = load(t, s.masterAt)
	network := simnet.New(rand.New(rand.NewSource(1)))
	m1 := network.Host("m1")
	lis, err := m1.Listen(net.JoinHostPort(m1.IP().String(), "7070"))
	if err != nil {
		t.Fatal(err)
	}
	cfg := s.master.Server()
	accepted := make(chan struct{})
	go func() {
		raw, err := lis.Accept()
		if err != nil {
			t.Error(err)
			return
		}
		conn := tls.Server(raw, cfg)
		if err := conn.Handshake(); err != nil {
			t.Error(err)
		}
		close(accepted)
		_, _ = io.Copy(io.Discard, tlsconf.MonitorPeer(conn, cfg, conn.ConnectionState))
		s.ended <- time.Now()
	}()
	raw, err := network.Host("w1").Dial(context.Background(), lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn := tls.Client(raw, tlsconf.ForHost(load(t, s.workerAt).Client(), "m1"))
	if err := conn.Handshake(); err != nil {
		t.Fatal(err)
	}
	<-accepted
	s.client = conn
	if err := lis.Close(); err != nil {
		t.Fatal(err)
	}
	return s
}

// wantOpenFor asserts that the connection stays open for d.
func (s *monitoredConn) wantOpenFor(d time.Duration) {
	s.t.Helper()
	select {
	case <-s.ended:
		s.t.Fatalf("connection closed within %s", d)
	case <-time.After(d):
	}
}

// wantClosedWithin asserts that the connection closes within d.
func (s *monitoredConn) wantClosedWithin(d time.Duration) {
	s.t.Helper()
	select {
	case <-s.ended:
	case <-time.After(d):
		s.t.Errorf("connection still open after %s", d)
	}
	_ = s.client.Close()
}

func TestMonitorPeer_ClosesOnExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openMonitored(t, time.Minute)
		s.wantOpenFor(59 * time.Second)
		s.wantClosedWithin(tlsconf.MonitorInterval*6/5 + time.Second)
	})
}

// A connection that never goes idle is still closed, two seconds later.
func TestMonitorPeer_ClosesBusyConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openMonitored(t, time.Minute)
		stop, wrote := time.Now().Add(80*time.Second), make(chan struct{})
		go func() {
			defer close(wrote)
			for time.Now().Before(stop) {
				if _, err := s.client.Write([]byte{1}); err != nil {
					return
				}
				time.Sleep(10 * time.Millisecond)
			}
		}()
		s.wantOpenFor(60 * time.Second)
		s.wantClosedWithin(tlsconf.MonitorInterval*6/5 + 3*time.Second)
		<-wrote
	})
}

func TestRevoke_ClosesAndRejectsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openMonitored(t, time.Hour)
		s.wantOpenFor(time.Minute)
		if _, err := s.a.Revoke("worker/w1"); err != nil {
			t.Fatal(err)
		}
		list, err := os.ReadFile(s.a.path(tlsconf.RevokedFile))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(s.masterAt, tlsconf.RevokedFile), list, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := s.master.Reload(); err != nil {
			t.Fatal(err)
		}
		s.wantClosedWithin(tlsconf.MonitorInterval * 6 / 5)
		leaf, err := readCerts(filepath.Join(s.workerAt, NodeCertFile))
		if err != nil {
			t.Fatal(err)
		}
		verify := s.master.Server().VerifyConnection
		if err := verify(tls.ConnectionState{PeerCertificates: leaf}); !errors.Is(err, tlsconf.ErrRevoked) ||
			!strings.Contains(err.Error(), "hearth://prod/worker/w1") {
			t.Errorf("new connection: %v, want ErrRevoked", err)
		}
		if _, err := s.a.Renew(s.workerAt, 0); err != nil {
			t.Fatal(err)
		}
		if leaf, err = readCerts(filepath.Join(s.workerAt, NodeCertFile)); err != nil {
			t.Fatal(err)
		}
		if err := verify(tls.ConnectionState{PeerCertificates: leaf}); err != nil {
			t.Errorf("renewed certificate was rejected: %v", err)
		}
	})
}

func TestRevoke_ByNamePathOrSerial(t *testing.T) {
	a := newAuthority(t)
	first, second := issue(t, a, tlsconf.RoleWorker, "w1"), issue(t, a, tlsconf.RoleWorker, "w2")
	serial := func(dir string) string {
		certs, err := readCerts(filepath.Join(dir, NodeCertFile))
		if err != nil {
			t.Fatal(err)
		}
		return certs[0].SerialNumber.Text(16)
	}
	old := serial(first)
	if _, err := a.Renew(first, 0); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what string
		want []string
	}{{"worker/w1", []string{old, serial(first)}}, {second, []string{serial(second)}}, {serial(second), []string{serial(second)}}} {
		got, err := a.Revoke(c.what)
		if err != nil {
			t.Fatal(err)
		}
		var serials []string
		for _, i := range got {
			serials = append(serials, i.Serial)
		}
		if strings.Join(serials, " ") != strings.Join(c.want, " ") {
			t.Errorf("%s: got %v, want %v", c.what, serials, c.want)
		}
	}
	for _, wrong := range []string{"worker/w3", "master/w1", "abc", a.path(BundleFile)} {
		if got, err := a.Revoke(wrong); err == nil {
			t.Errorf("%s: got %v, want an error", wrong, got)
		}
	}
	lists, err := a.readCRLs()
	if err != nil {
		t.Fatal(err)
	}
	if got := len(lists[hex.EncodeToString(a.signer.SubjectKeyId)].RevokedCertificateEntries); got != 3 {
		t.Errorf("revoked: got %d, want 3", got)
	}
}

// During a rotation each of the two CAs signs its own CRL.
func TestRevoke_DuringRotation(t *testing.T) {
	a := newAuthority(t)
	node, gone := issue(t, a, tlsconf.RoleMaster, "m1"), issue(t, a, tlsconf.RoleWorker, "w1")
	late := ""
	for _, step := range []func() error{
		func() error { return a.StartRotation(DefaultCALifetime) },
		func() error { _, err := a.Revoke(gone); return err },
		a.SwitchRotation,
		func() error { late = issue(t, a, tlsconf.RoleWorker, "w2"); return nil },
		func() error { _, err := a.Revoke(late); return err },
	} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Renew(node, 0); err != nil {
			t.Fatal(err)
		}
		load(t, node)
	}
	refused := func(dir string) bool {
		certs, err := readCerts(filepath.Join(dir, NodeCertFile))
		if err != nil {
			t.Fatal(err)
		}
		err = load(t, node).Server().VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{certs[0]}})
		return errors.Is(err, tlsconf.ErrRevoked)
	}
	if !refused(gone) || !refused(late) {
		t.Errorf("rejected: old CA %t, new CA %t, want both", refused(gone), refused(late))
	}
	if err := a.FinishRotation(); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Renew(node, 0); err != nil {
		t.Fatal(err)
	}
	if !refused(late) {
		t.Error("the new CA's CRL was lost")
	}
	lists, err := a.readCRLs()
	if err != nil || len(lists) != 1 {
		t.Errorf("got %d CRLs (%v), want only the new CA's", len(lists), err)
	}
}

// Certificates from the retired CA must not prevent revoking newer ones with the same name.
func TestRevoke_ByNameAfterRotation(t *testing.T) {
	a := newAuthority(t)
	node, idle := issue(t, a, tlsconf.RoleWorker, "w1"), issue(t, a, tlsconf.RoleWorker, "w2")
	for _, step := range []func() error{
		func() error { return a.StartRotation(DefaultCALifetime) },
		a.SwitchRotation,
		a.FinishRotation,
		func() error { _, err := a.Renew(node, 0); return err },
	} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := a.Revoke("worker/w1"); err != nil || len(got) != 1 {
		t.Errorf("renewed node: got %v (%v), want its certificate from the new CA", got, err)
	}
	if got, err := a.Revoke("worker/w2"); !errors.Is(err, ErrUnknownCertificate) {
		t.Errorf("%s was never renewed: got %v (%v), want ErrUnknownCertificate", idle, got, err)
	}
}

func TestReload_RejectsForeignCRL(t *testing.T) {
	a, other := newAuthority(t), newAuthority(t)
	node := issue(t, a, tlsconf.RoleMaster, "m1")
	if _, err := other.Revoke(issue(t, other, tlsconf.RoleMaster, "m1")); err != nil {
		t.Fatal(err)
	}
	source := load(t, node)
	for name, text := range map[string][]byte{"CRL from another CA": nil, "no list": []byte("hello"), "certificates": encodeCerts(a.bundle)} {
		if text == nil {
			var err error
			if text, err = os.ReadFile(other.path(tlsconf.RevokedFile)); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(node, tlsconf.RevokedFile), text, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := source.Reload(); err == nil || !strings.Contains(err.Error(), tlsconf.RevokedFile) {
			t.Errorf("%s: got %v, want an error that names the file", name, err)
		}
	}
}
