package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// maxFileBytes limits each file. A CA bundle is typically a few KiB.
const maxFileBytes = 1 << 20

// Files holds the paths of a process's PEM files. The zero value disables TLS. A client that
// authenticates with a token may set only CAFile.
type Files struct {
	CAFile   string
	CertFile string
	KeyFile  string
}

// Source supplies reloadable TLS material to any number of tls.Configs. It is safe for concurrent
// use.
type Source struct {
	files  Files
	now    func() time.Time
	reload sync.Mutex // serializes reloads
	state  atomic.Pointer[material]
}

// material is an immutable snapshot of the files.
type material struct {
	pool        *x509.CertPool
	authorities []*x509.Certificate // the certificates in pool
	cert        *tls.Certificate    // empty if there is only a CAFile
	self        Identity
	revoked     revoked
	stamp       stamp
}

// Load reads and validates the files, reporting all errors together. For the zero Files it returns
// a nil Source, whose methods return nil configs.
func Load(files Files) (*Source, error) {
	if files == (Files{}) {
		return nil, nil //nolint:nilnil // a nil Source means TLS is disabled
	}
	s := &Source{files: files, now: time.Now}
	if err := s.Reload(); err != nil {
		return nil, err
	}
	return s, nil
}

// Reload rereads the files. New handshakes use the new material, and MonitorPeer rechecks open
// connections against it. On error the old material stays in use. The certificate's cluster and
// role must not change.
func (s *Source) Reload() error {
	if s == nil {
		return nil
	}
	s.reload.Lock()
	defer s.reload.Unlock()
	m, err := read(s.files, s.now())
	if err != nil {
		return err
	}
	if old := s.state.Load(); old != nil {
		if old.self.Cluster != m.self.Cluster || old.self.Role != m.self.Role {
			return fmt.Errorf("cert_file %s: must remain a %s certificate for cluster %s, got %s",
				s.files.CertFile, old.self.Role, old.self.Cluster, m.self)
		}
	}
	s.state.Store(m)
	return nil
}

// Identity returns the local identity, or the zero value for a nil Source.
func (s *Source) Identity() Identity {
	if s == nil {
		return Identity{}
	}
	return s.state.Load().self
}

// Require checks that the local certificate has the given role and is not revoked, so that a daemon
// fails at startup instead of being rejected by every peer. A nil Source passes.
func (s *Source) Require(role Role) error {
	if s == nil {
		return nil
	}
	if m := s.state.Load(); m.cert.Leaf != nil && m.revoked.has(m.cert.Leaf) {
		return fmt.Errorf("cert_file %s: is revoked in %s: create a new one with hearth operator ca issue %s/NAME",
			s.files.CertFile, revokedPath(s.files.CAFile), role)
	}
	if s.Identity().Role == role {
		return nil
	}
	return fmt.Errorf("cert_file %s: must be a certificate for a %s, got %s: "+
		"create one with hearth operator ca issue %s/NAME",
		s.files.CertFile, role, s.Identity(), role)
}

// Validity returns the local certificate's validity period, or zero times if there is none.
func (s *Source) Validity() (from, until time.Time) {
	if s.Identity() == (Identity{}) {
		return time.Time{}, time.Time{}
	}
	leaf := s.state.Load().cert.Leaf
	return leaf.NotBefore, leaf.NotAfter
}

// Server returns a TLS 1.3 server config that requires a client certificate from this cluster, with
// any role. Use Only to restrict roles and Optional to allow anonymous clients. Identify the client
// with RoleOf; VerifiedChains stays empty. The config tracks Reload. It is nil for a nil Source.
func (s *Source) Server() *tls.Config {
	if s == nil {
		return nil
	}
	// ClientCAs cannot be reloaded, and GetConfigForClient would drop the ALPN protocols that gRPC
	// and net/http add, so VerifyConnection does the full verification. Session tickets are
	// disabled so that every connection presents a certificate.
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		DynamicRecordSizingDisabled: true, // small initial records only help browsers
		ClientAuth:                  tls.RequireAnyClientCert,
		SessionTicketsDisabled:      true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return s.state.Load().cert, nil
		},
		VerifyConnection: func(cs tls.ConnectionState) error {
			if err := s.verify(cs.PeerCertificates, "", x509.ExtKeyUsageClientAuth); err != nil {
				return fmt.Errorf("verify client: %w", err)
			}
			return nil
		},
	}
}

// Client returns a TLS 1.3 client config that presents the local certificate and verifies the
// server against the cluster's CA and ServerName. Set ServerName on a clone, or use ForHost. Use
// Only to restrict roles. The config tracks Reload. It is nil for a nil Source.
func (s *Source) Client() *tls.Config {
	if s == nil {
		return nil
	}
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		DynamicRecordSizingDisabled: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return s.state.Load().cert, nil
		},
		// RootCAs cannot be reloaded, so VerifyConnection does the full verification.
		InsecureSkipVerify: true, //nolint:gosec // verified below
		VerifyConnection: func(cs tls.ConnectionState) error {
			if cs.ServerName == "" {
				return errors.New("verify server: no server name was set to verify against")
			}
			if err := s.verify(cs.PeerCertificates, cs.ServerName, x509.ExtKeyUsageServerAuth); err != nil {
				return fmt.Errorf("verify server %s: %w", cs.ServerName, err)
			}
			return nil
		},
	}
}

// LocalCert returns the certificate that cfg currently presents, or nil. The pointer changes on
// every reload.
func LocalCert(cfg *tls.Config) *x509.Certificate {
	if cfg == nil {
		return nil
	}
	var cert *tls.Certificate
	var err error
	switch {
	case cfg.GetClientCertificate != nil:
		cert, err = cfg.GetClientCertificate(&tls.CertificateRequestInfo{})
	case cfg.GetCertificate != nil:
		cert, err = cfg.GetCertificate(&tls.ClientHelloInfo{})
	}
	if err != nil || cert == nil {
		return nil
	}
	return cert.Leaf
}

// Authorities returns the trusted CA certificates as PEM, for use as a client's ca_file. It returns
// nil for a nil Source.
func (s *Source) Authorities() []byte {
	if s == nil {
		return nil
	}
	var out []byte
	for _, a := range s.state.Load().authorities {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.Raw})...)
	}
	return out
}
