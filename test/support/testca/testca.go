package testca

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
)

// Cluster is the cluster name that New uses.
const Cluster = "prod"

// Authority is a CA stored in a test's temporary directory.
type Authority struct {
	*ca.Authority
	Dir string // the CA's directory
}

// New creates a CA for Cluster.
func New(t testing.TB) *Authority { return Of(t, Cluster) }

// Of creates a CA for the named cluster.
func Of(t testing.TB, cluster string) *Authority {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "ca")
	a, err := ca.Init(dir, cluster, ca.DefaultCALifetime)
	if err != nil {
		t.Fatal(err)
	}
	return &Authority{Authority: a, Dir: dir}
}

// Issue creates a certificate for loopback and any additional hosts, and returns its directory.
func (a *Authority) Issue(t testing.TB, role tlsconf.Role, name string, lifetime time.Duration, more ...string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), name)
	req := ca.Request{Role: role, Name: name, Lifetime: lifetime, SANs: append([]string{"localhost", "127.0.0.1", "::1"}, more...)}
	if _, err := a.Authority.Issue(dir, req); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Source issues a certificate for an hour and loads it.
func (a *Authority) Source(t testing.TB, role tlsconf.Role, name string, more ...string) *tlsconf.Source {
	t.Helper()
	return Load(t, a.Issue(t, role, name, time.Hour, more...))
}

// RevokeAt revokes the certificate of holder, such as "client/ann". It copies the CRL to dir and
// reloads source, which was loaded from there.
func (a *Authority) RevokeAt(t testing.TB, holder, dir string, source *tlsconf.Source) {
	t.Helper()
	if _, err := a.Revoke(holder); err != nil {
		t.Fatal(err)
	}
	list, err := os.ReadFile(filepath.Join(a.Dir, tlsconf.RevokedFile))
	if err := errors.Join(err, os.WriteFile(filepath.Join(dir, tlsconf.RevokedFile), list, 0o600), source.Reload()); err != nil {
		t.Fatal(err)
	}
}

// Files returns the paths of the TLS files in dir.
func Files(dir string) tlsconf.Files {
	return tlsconf.Files{
		CAFile: filepath.Join(dir, ca.BundleFile), CertFile: filepath.Join(dir, ca.NodeCertFile), KeyFile: filepath.Join(dir, ca.NodeKeyFile),
	}
}

// Load loads the TLS files in dir.
func Load(t testing.TB, dir string) *tlsconf.Source {
	t.Helper()
	s, err := tlsconf.Load(Files(dir))
	if err != nil {
		t.Fatal(err)
	}
	return s
}
