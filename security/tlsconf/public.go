package tlsconf

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"sync"

	"github.com/hashicorp/go-hclog"
)

// PublicCert is a server certificate from a CA that browsers trust. It is safe for concurrent use.
type PublicCert struct {
	files Files
	log   hclog.Logger

	mu    sync.Mutex
	stamp stamp
	cert  *tls.Certificate
}

// LoadPublic reads a certificate chain and its key. It returns nil if certFile is empty. It accepts
// an expired certificate, which must not keep a master from starting.
func LoadPublic(certFile, keyFile string, log hclog.Logger) (*PublicCert, error) {
	if certFile == "" {
		return nil, nil
	}
	p := &PublicCert{files: Files{CertFile: certFile, KeyFile: keyFile}, log: log}
	if err := p.load(); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *PublicCert) load() error {
	p.stamp = stampOf(p.files)
	certText, certErr := readFile("cert_file", p.files.CertFile)
	keyText, keyErr := readFile("key_file", p.files.KeyFile)
	cert, err := tls.X509KeyPair(certText, keyText)
	if err := cmp.Or(certErr, keyErr, err); err != nil {
		return fmt.Errorf("http.cert_file %s and http.key_file %s: "+
			"must be a certificate and its private key in PEM form: %w", p.files.CertFile, p.files.KeyFile, err)
	}
	if err := checkPrivate(p.files.KeyFile); err != nil {
		return fmt.Errorf("http.%w", err)
	}
	p.cert = &cert
	return nil
}

// current rereads the files if they have changed, and returns the last valid certificate.
func (p *PublicCert) current() *tls.Certificate {
	p.mu.Lock()
	defer p.mu.Unlock()
	if stampOf(p.files) != p.stamp {
		if err := p.load(); err != nil {
			p.log.Error("failed to reload HTTP certificate; keeping the previous one", "err", err)
		}
	}
	return p.cert
}

// HTTPS returns an [Optional] server config for browsers, or nil for a nil Source. It presents
// public, which may be nil, to clients that dial one of its names, and the cluster certificate to
// all others.
func (s *Source) HTTPS(public *PublicCert) *tls.Config {
	if s == nil {
		return nil
	}
	cfg := Optional(s.Server())
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c := Optional(s.Server())
		// Without this hint, a browser asks its user to choose among unrelated client certificates.
		c.ClientCAs = s.state.Load().pool
		if public == nil {
			return c, nil
		}
		if cert := public.current(); cert.Leaf.VerifyHostname(dialedHost(hello)) == nil {
			c.GetCertificate, c.Certificates = nil, []tls.Certificate{*cert}
		}
		return c, nil
	}
	return cfg
}

// dialedHost returns the SNI name or, because SNI omits IP addresses, the local address.
func dialedHost(hello *tls.ClientHelloInfo) string {
	if hello.ServerName != "" {
		return hello.ServerName
	}
	host, _, _ := net.SplitHostPort(hello.Conn.LocalAddr().String())
	return host
}
