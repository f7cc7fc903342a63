//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
)

// SecureVariable enables mTLS, gossip encryption and tokens in every test cluster.
const SecureVariable = "HEARTH_E2E_SECURE"

// Secure reports whether clusters use mTLS, gossip encryption and tokens.
func Secure() bool { return os.Getenv(SecureVariable) != "" }

// Access holds client credentials. The zero value suits an insecure cluster.
type Access struct {
	Env   []string // for CLI commands
	TLS   *tls.Config
	Token model.Secret
	// Dialer replaces TCP from the test's own network namespace, for gRPC and floods.
	Dialer rpc.DialFunc
}

// accessOf loads credentials from the environment that hearth demo printed.
func accessOf(t testing.TB, dir string, env map[string]string) Access {
	t.Helper()
	var a Access
	for name, value := range env {
		if name != config.EnvMasters {
			a.Env = append(a.Env, name+"="+value)
		}
	}
	slices.Sort(a.Env)
	if Secure() {
		var err error
		if a.TLS, err = localcluster.ClientTLS(dir, localcluster.ClientName); err != nil {
			t.Fatal(err)
		}
	}
	if path := env[config.EnvTokenFile]; path != "" {
		a.Token = ReadToken(t, path)
	}
	return a
}

// ReadToken reads a token file.
func ReadToken(t testing.TB, path string) model.Secret {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return model.Secret(strings.TrimSpace(string(text)))
}

// Client returns a new client. The caller must close it.
func (a Access) Client(principal string, masters ...string) (*client.Client, error) {
	return client.New(client.Config{Masters: masters, Principal: principal, TLS: a.TLS, Token: a.Token, Dialer: a.Dialer})
}

// Dial returns a new connection. The caller must close it.
func (a Access) Dial(addr, principal string) (*rpc.Conn, error) {
	return rpc.Dial(addr, rpc.DialConfig{TLS: a.TLS, Principal: principal, Token: a.Token, Dial: a.Dialer})
}

// Get sends an HTTP GET to a daemon. The caller must close the body.
func (a Access) Get(ctx context.Context, addr, path string) (*http.Response, error) {
	scheme, own := "http", (*tls.Config)(nil)
	if a.TLS != nil {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		scheme, own = "https", tlsconf.ForHost(a.TLS, host)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+addr+path, nil)
	if err != nil {
		return nil, err
	}
	if a.Token != "" {
		req.Header.Set("Authorization", "Bearer "+a.Token.Reveal())
	}
	tr := &http.Transport{DisableKeepAlives: true, TLSClientConfig: own}
	if a.Dialer != nil {
		tr.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) { return a.Dialer(ctx, addr) }
	}
	return (&http.Client{Transport: tr}).Do(req)
}

// ServerCertificate returns the verified certificate of a master's HTTP port.
func (a Access) ServerCertificate(t testing.TB, addr string) *x509.Certificate {
	t.Helper()
	resp, err := a.Get(t.Context(), addr, "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.TLS.PeerCertificates[0]
}

// PassOn returns submit flags that pass the credentials to the submitted command.
func (a Access) PassOn() []string {
	var out []string
	for _, kv := range a.Env {
		out = append(out, "--env", kv)
	}
	return out
}

// TakeToken switches the client and the CLI to the bootstrap token of a new cluster.
func (c *Cluster) TakeToken(t testing.TB) {
	t.Helper()
	if !Secure() {
		return
	}
	dir := localcluster.TLSDir(c.Dir, "client")
	path := filepath.Join(dir, "token")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	Eventually(t, SettleWithin, "there is a token", func() string {
		if err := localcluster.CopyToken(c.Dir); err != nil {
			return err.Error()
		}
		return ""
	})
	c.Access.Token = ReadToken(t, path)
	c.RefreshClient(t)
}

// TLSArgs returns a daemon's security flags.
func (c *Cluster) TLSArgs(n *Node) []string {
	if !Secure() {
		return nil
	}
	args := []string{"--tls-dir", localcluster.TLSDir(c.Dir, n.Name)}
	if strings.HasPrefix(n.Name, "master") {
		args = append(args, "--tokens", "required")
	}
	return args
}

// Issue creates a loopback certificate from the cluster's CA and returns its directory and client
// configuration.
func (c *Cluster) Issue(t testing.TB, role tlsconf.Role, name string) (dir string, client *tls.Config) {
	t.Helper()
	return IssueFrom(t, localcluster.TLSDir(c.Dir, "authority"), role, name, "127.0.0.1")
}

// IssueFrom is Cluster.Issue for the CA in caDir and the given hosts.
func IssueFrom(t testing.TB, caDir string, role tlsconf.Role, name string, hosts ...string) (dir string, client *tls.Config) {
	t.Helper()
	a, err := ca.Open(caDir)
	if err != nil {
		t.Fatal(err)
	}
	dir = filepath.Join(filepath.Dir(caDir), name)
	if _, err := a.Issue(dir, ca.Request{Role: role, Name: name, SANs: hosts, Lifetime: 7 * 24 * time.Hour}); err != nil {
		t.Fatal(err)
	}
	var files tlsconf.Files
	files.CAFile, files.CertFile, files.KeyFile = config.TLS{Dir: dir}.Paths()
	source, err := tlsconf.Load(files)
	if err != nil {
		t.Fatal(err)
	}
	return dir, source.Client()
}

// RefusedCode is the exit code for a denied request.
const RefusedCode = 4

// CreateToken creates an access token and returns the path of its file.
func (c *Cluster) CreateToken(t *testing.T, role model.Role, name string) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), name+".token")
	c.Run(t, "operator", "token", "create", "--role", string(role), "--user", name, "--out", file).WantCode(t, 0)
	info, err := os.Stat(file)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the token of %s: %v, %v", name, info, err)
	}
	return file
}

// As runs a command with the given token file.
func (c *Cluster) As(t *testing.T, file string, args ...string) Result {
	t.Helper()
	return StartHearth(t, c.Env(c.MasterList, config.EnvTokenFile+"="+file), "", args...).Wait(t)
}

// AuditLog reads one master's audit log as an operator.
func (c *Cluster) AuditLog(t *testing.T, m *Node, args ...string) []api.AuditView {
	t.Helper()
	var v struct {
		Lines []api.AuditView `json:"lines"`
	}
	c.Via(t, m, append([]string{"operator", "audit", "--limit", "0", "-o", "json"}, args...)...).WantCode(t, 0).Decode(t, &v)
	return v.Lines
}

// MissingAudit reports the first wanted event that is not in lines. Events have the form "principal:
// action object: outcome".
func MissingAudit(lines []api.AuditView, want []string) string {
	have := map[string]bool{}
	for _, l := range lines {
		have[fmt.Sprintf("%s: %s %s: %s", l.Principal, l.Action, l.Object, l.Outcome)] = true
	}
	for _, w := range want {
		if !have[w] {
			return fmt.Sprintf("%q is not among %d lines: %v", w, len(lines), have)
		}
	}
	return ""
}
