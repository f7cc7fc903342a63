//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/ca"
	"github.com/hearthd/hearth/internal/localcluster"
	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// secureVariable enables mTLS, gossip encryption and tokens in every test cluster.
const secureVariable = "HEARTH_E2E_SECURE"

func secure() bool { return os.Getenv(secureVariable) != "" }

// access holds client credentials. The zero value suits an insecure cluster.
type access struct {
	env   []string // for CLI commands
	tls   *tls.Config
	token model.Secret
}

// accessOf loads credentials from the environment that hearth demo printed.
func accessOf(t testing.TB, dir string, env map[string]string) access {
	t.Helper()
	var a access
	for name, value := range env {
		if name != config.EnvMasters {
			a.env = append(a.env, name+"="+value)
		}
	}
	slices.Sort(a.env)
	if secure() {
		var err error
		if a.tls, err = localcluster.ClientTLS(dir); err != nil {
			t.Fatal(err)
		}
	}
	if path := env[config.EnvTokenFile]; path != "" {
		a.token = readToken(t, path)
	}
	return a
}

func readToken(t testing.TB, path string) model.Secret {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return model.Secret(strings.TrimSpace(string(text)))
}

// client returns a new client. The caller must close it.
func (a access) client(principal string, masters ...string) (*client.Client, error) {
	return client.New(client.Config{Masters: masters, Principal: principal, TLS: a.tls, Token: a.token})
}

// dial returns a new connection. The caller must close it.
func (a access) dial(addr, principal string) (*rpc.Conn, error) {
	return rpc.Dial(addr, rpc.DialConfig{TLS: a.tls, Principal: principal, Token: a.token})
}

// get sends an HTTP GET to a daemon. The caller must close the body.
func (a access) get(ctx context.Context, addr, path string) (*http.Response, error) {
	scheme, own := "http", (*tls.Config)(nil)
	if a.tls != nil {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		scheme, own = "https", tlsconf.ForHost(a.tls, host)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+addr+path, nil)
	if err != nil {
		return nil, err
	}
	if a.token != "" {
		req.Header.Set("Authorization", "Bearer "+a.token.Reveal())
	}
	tr := &http.Transport{DisableKeepAlives: true, TLSClientConfig: own}
	return (&http.Client{Transport: tr}).Do(req)
}

// passOn returns submit flags that pass the credentials to the submitted command.
func (a access) passOn() []string {
	var out []string
	for _, kv := range a.env {
		out = append(out, "--env", kv)
	}
	return out
}

// takeToken switches the client and the CLI to the bootstrap token of a new cluster.
func (c *cluster) takeToken(t testing.TB) {
	t.Helper()
	if !secure() {
		return
	}
	dir := localcluster.TLSDir(c.dir, "client")
	path := filepath.Join(dir, "token")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	eventually(t, settleWithin, "there is a token", func() string {
		if err := localcluster.CopyToken(c.dir); err != nil {
			return err.Error()
		}
		return ""
	})
	c.access.token = readToken(t, path)
	c.refreshClient(t)
}

// tlsArgs returns a daemon's security flags.
func (c *cluster) tlsArgs(n *node) []string {
	if !secure() {
		return nil
	}
	args := []string{"--tls-dir", localcluster.TLSDir(c.dir, n.name)}
	if strings.HasPrefix(n.name, "master") {
		args = append(args, "--tokens", "required")
	}
	return args
}

// issue creates a loopback certificate from the cluster's CA and returns its directory and client
// configuration.
func (c *cluster) issue(t testing.TB, role tlsconf.Role, name string) (dir string, client *tls.Config) {
	t.Helper()
	return issueFrom(t, localcluster.TLSDir(c.dir, "authority"), role, name, "127.0.0.1")
}

func issueFrom(t testing.TB, caDir string, role tlsconf.Role, name string, hosts ...string) (dir string, client *tls.Config) {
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

// The secure suite is only meaningful if secureVariable really enables every protection.
func TestHarness_SecureMode(t *testing.T) {
	t.Setenv(secureVariable, "1")
	c := newCluster(t, size{workers: 1, cores: 1})
	c.run(t, "run", "true", ":::", "1").wantCode(t, 0)
	var keys model.GossipKeysView
	c.run(t, "operator", "gossip", "keys", "list", "-o", "json").wantCode(t, 0).decode(t, &keys)
	if len(keys.Keys) == 0 {
		t.Errorf("gossip has no key: %+v", keys)
	}
	for _, tc := range []struct {
		who  string
		with access
		want int
	}{
		{"without TLS", access{}, http.StatusBadRequest},
		{"without a token", access{tls: c.access.tls}, http.StatusUnauthorized},
		{"with both", c.access, http.StatusOK},
	} {
		resp, err := tc.with.get(t.Context(), c.masters[0].HTTP, "/json")
		if err != nil {
			t.Fatalf("%s: %v", tc.who, err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != tc.want {
			t.Errorf("%s: status %d, want %d", tc.who, resp.StatusCode, tc.want)
		}
	}
}
