package tlsconf

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/test/support/testtier"
)

// clockAt shifts a Source's clock by d.
func clockAt(s *Source, d time.Duration) *Source {
	s.now = func() time.Time { return time.Now().Add(d) }
	return s
}

// Each bad certificate is tried as client and as server. Both sides must report a useful error.
func TestVerify_RejectsBadCertificates(t *testing.T) {
	testtier.Real(t)
	ours, theirs := newAuthority(t, "ours"), newAuthority(t, "theirs")
	past, hour := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	issue := func(a *authority, host string, id Identity, from, until time.Time) *Source {
		return load(t, a.issue(t, t.TempDir(), host, id, from, until))
	}
	good := func() *Source { return issue(ours, "m1", Identity{"prod", RoleMaster, "m1"}, past, hour) }
	brief := time.Now().Add(time.Minute)
	for _, test := range []struct {
		name string
		bad  *Source
		at   time.Duration // clock offset of the verifier
		want error
		text string
	}{
		{"another CA", issue(theirs, "m1", Identity{"prod", RoleMaster, "m1"}, past, hour), 0, ErrUnknownAuthority, `is signed by "theirs", which is not in ca_file`},
		{
			"another cluster with the same CA", issue(ours, "m1", Identity{"test", RoleMaster, "m1"}, past, hour),
			0, ErrWrongCluster, "hearth://test/master/m1, local identity is hearth://prod/master/m1",
		},
		{"another role", issue(ours, "m1", Identity{"prod", RoleWorker, "m1"}, past, hour), 0, ErrWrongRole, "hearth://prod/worker/m1 is a worker, want master"},
		{
			"expired", issue(ours, "m1", Identity{"prod", RoleMaster, "m1"}, past, brief),
			10 * time.Minute, ErrExpired, "certificate of hearth://prod/master/m1 expired on ",
		},
		{"not valid yet", issue(ours, "m1", Identity{"prod", RoleMaster, "m1"}, time.Now().Add(-time.Minute), hour), -10 * time.Minute, ErrNotYetValid, "clock skew"},
	} {
		t.Run(test.name, func(t *testing.T) {
			judge := clockAt(good(), test.at)
			sErr, cErr := handshake(t, Only(judge.Server(), RoleMaster), test.bad.trusting(), "m1")
			if !errors.Is(sErr, test.want) || !strings.Contains(sErr.Error(), test.text) {
				t.Errorf("as a client: server error = %v, want %v with %q", sErr, test.want, test.text)
			}
			if got := Explain(test.bad.Client(), cErr); got == nil || !strings.Contains(got.Error(), "peer rejected our certificate ("+test.bad.Identity().String()) {
				t.Errorf("as a client: client error = %v, want its certificate named", got)
			}
			sErr, cErr = handshake(t, test.bad.trustingServer(), Only(judge.Client(), RoleMaster), "m1")
			if !errors.Is(cErr, test.want) || !strings.Contains(cErr.Error(), test.text) {
				t.Errorf("as a server: client error = %v, want %v with %q", cErr, test.want, test.text)
			}
			if got := Explain(test.bad.Server(), sErr); got == nil || !strings.Contains(got.Error(), "peer rejected our certificate ("+test.bad.Identity().String()) {
				t.Errorf("as a server: server error = %v, want its certificate named", got)
			}
		})
	}
}

// trusting returns a client config that skips server verification.
func (s *Source) trusting() *tls.Config {
	cfg := s.Client()
	cfg.VerifyConnection = nil
	return cfg
}

func (s *Source) trustingServer() *tls.Config {
	cfg := s.Server()
	cfg.VerifyConnection = nil
	return cfg
}

func TestLoad_RejectsUnknownRole(t *testing.T) {
	ca := newAuthority(t, "one")
	files := ca.issue(t, t.TempDir(), "m1", Identity{"prod", "root", "m1"}, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	if _, err := Load(files); !errors.Is(err, ErrNoIdentity) || !strings.Contains(err.Error(), files.CertFile) {
		t.Errorf("got error %v, want one about %s", err, files.CertFile)
	}
}

func TestRequire_RejectsWrongRole(t *testing.T) {
	ca := newAuthority(t, "one")
	s := load(t, ca.write(t, t.TempDir(), "m1", time.Now().Add(time.Hour)))
	if err := s.Require(RoleMaster); err != nil {
		t.Errorf("a master with a master's certificate: %v", err)
	}
	if err := s.Require(RoleWorker); err == nil || !strings.Contains(err.Error(), "hearth operator ca issue worker/NAME") {
		t.Errorf("a worker with a master's certificate: got error %v, want a hint", err)
	}
}

func TestReload_RejectsIdentityChange(t *testing.T) {
	ca := newAuthority(t, "one")
	dir := t.TempDir()
	s := load(t, ca.write(t, dir, "m1", time.Now().Add(time.Hour)))
	for _, id := range []Identity{{"prod", RoleWorker, "m1"}, {"test", RoleMaster, "m1"}} {
		ca.issue(t, dir, "m1", id, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
		if err := s.Reload(); err == nil || !strings.Contains(err.Error(), id.String()) {
			t.Errorf("reload of %s: got error %v, want a rejection", id, err)
		}
	}
	if got := s.Identity(); got.Role != RoleMaster || got.Cluster != "prod" {
		t.Errorf("identity changed to %s", got)
	}
}

func TestLoad_RejectsUntrustedLocalCert(t *testing.T) {
	one, two := newAuthority(t, "one"), newAuthority(t, "two")
	hour := time.Now().Add(time.Hour)
	files := one.write(t, t.TempDir(), "m1", hour)
	files.CAFile = two.write(t, t.TempDir(), "m1", hour).CAFile
	if _, err := Load(files); err == nil || !strings.Contains(err.Error(), "must be signed by a CA in ca_file "+files.CAFile) {
		t.Errorf("got error %v, want one that names both files", err)
	}
}

// Trust both CAs, replace the certificates one at a time, then drop the old CA.
func TestReload_CARotation(t *testing.T) {
	testtier.Real(t)
	one, two := newAuthority(t, "one"), newAuthority(t, "two")
	hour := time.Now().Add(time.Hour)
	aDir, bDir := t.TempDir(), t.TempDir()
	aFiles, bFiles := one.write(t, aDir, "m1", hour), one.write(t, bDir, "m1", hour)
	a, b := load(t, aFiles), load(t, bFiles)
	server, client := a.Server(), b.Client()
	both := func(step string) {
		t.Helper()
		for _, s := range []*Source{a, b} {
			if err := s.Reload(); err != nil {
				t.Fatalf("%s: %v", step, err)
			}
		}
		if sErr, cErr := handshake(t, server, client, "m1"); sErr != nil || cErr != nil {
			t.Fatalf("%s: got server error %v and client error %v, want none", step, sErr, cErr)
		}
	}
	both("one CA")
	for _, f := range []Files{aFiles, bFiles} {
		appendPEM(t, f.CAFile, two.cert.Raw)
	}
	both("two CAs")
	two.write(t, aDir, "m1", hour)
	appendPEM(t, aFiles.CAFile, one.cert.Raw)
	both("server renewed")
	two.write(t, bDir, "m1", hour)
	both("both renewed")
	two.write(t, aDir, "m1", hour)
	both("old CA removed")
}

// lines is a log buffer that is safe for concurrent use.
type lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

func TestWatch_ReloadsAndWarnsBeforeExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newAuthority(t, "one")
		dir := t.TempDir()
		files := ca.issue(t, dir, "m1", Identity{"prod", RoleMaster, "m1"}, time.Now(), time.Now().Add(10*time.Minute))
		s := load(t, files)
		var out lines
		log := hclog.New(&hclog.LoggerOptions{Output: &out})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); s.Watch(ctx, log) }()
		wantLogged := func(step, text string, times int) {
			t.Helper()
			synctest.Wait()
			if got := strings.Count(out.String(), text); got != times {
				t.Errorf("%s: %q was logged %d times, want %d:\n%s", step, text, got, times, out.String())
			}
		}
		time.Sleep(7 * time.Minute)
		wantLogged("after 7 minutes of 10", "expires soon", 0)
		time.Sleep(time.Minute + time.Second)
		wantLogged("after 8 minutes of 10", "expires soon", 1)
		time.Sleep(30 * time.Second)
		wantLogged("a little later", "expires soon", 1)
		time.Sleep(time.Minute)
		wantLogged("after 9 and a half minutes", "expires soon", 3)

		if err := os.WriteFile(files.KeyFile, []byte("half a key"), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(4 * WatchInterval)
		wantLogged("with a partial update", "failed to reload", 1)
		ca.issue(t, dir, "m1", Identity{"prod", RoleMaster, "m1"}, time.Now(), time.Now().Add(10*time.Minute))
		time.Sleep(2 * WatchInterval)
		wantLogged("with new files", "reloaded TLS files", 1)
		if _, until := s.Validity(); time.Until(until) < 9*time.Minute {
			t.Errorf("current certificate expires in %s, want the new one", time.Until(until))
		}
		time.Sleep(11 * time.Minute)
		wantLogged("after expiry", "has expired", 1)
		cancel()
		<-done
	})
}

func TestRequireClientCert_OpenPaths(t *testing.T) {
	ca := newAuthority(t, "one")
	s := load(t, ca.write(t, t.TempDir(), "localhost", time.Now().Add(time.Hour)))
	untrusted := load(t, newAuthority(t, "two").write(t, t.TempDir(), "localhost", time.Now().Add(time.Hour)))
	srv := httptest.NewUnstartedServer(RequireClientCert(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNoContent)
	}), "/healthz"))
	srv.TLS = Optional(s.Server())
	srv.Config.ErrorLog = hclog.NewNullLogger().StandardLogger(nil)
	srv.StartTLS()
	defer srv.Close()
	get := func(path string, cfg *tls.Config) int {
		transport := &http.Transport{TLSClientConfig: cfg}
		defer transport.CloseIdleConnections()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, srv.URL+path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := (&http.Client{Transport: transport}).Do(req)
		if err != nil {
			return 0
		}
		_ = resp.Body.Close()
		return resp.StatusCode
	}
	anonymous := ForHost(s.Client(), "localhost")
	anonymous.GetClientCertificate = nil
	for _, test := range []struct {
		name string
		path string
		cfg  *tls.Config
		want int
	}{
		{"health without a certificate", "/healthz", anonymous, http.StatusNoContent},
		{"protected path without a certificate", "/json", anonymous, http.StatusUnauthorized},
		{"path traversal", "/healthz/../json", anonymous, http.StatusUnauthorized},
		{"protected path with a certificate", "/json", ForHost(s.Client(), "localhost"), http.StatusNoContent},
		{"health with an untrusted certificate", "/healthz", ForHost(untrusted.trusting(), "localhost"), 0},
	} {
		if got := get(test.path, test.cfg); got != test.want {
			t.Errorf("%s: got %d, want %d", test.name, got, test.want)
		}
	}
}

// appendPEM adds a certificate to a bundle.
func appendPEM(t *testing.T, path string, der []byte) {
	t.Helper()
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	writePEM(t, path, "CERTIFICATE", der)
	after, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, append(before, after...), 0o600); err != nil {
		t.Fatal(err)
	}
}
