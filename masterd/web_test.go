package masterd_test

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/support/testtier"
)

// securedWeb is a two-master TLS cluster whose web UI needs no client certificate.
type securedWeb struct {
	standby *masterd.Master
	client  *client.Client // of the operator alice
	alice   *tls.Config
	tokens  map[string]string // by name
}

func startSecuredWeb(ctx context.Context, t *testing.T) securedWeb {
	t.Helper()
	ca := testca.New(t)
	src := ca.Source(t, tlsconf.RoleMaster, "m1")
	cfg := masterd.Config{BootstrapExpect: 2, HTTPCertOptional: true, SparkProxy: masterd.SparkPort{Open: true}}
	var ms []*masterd.Master
	for range 2 {
		ms = append(ms, startMaster(t, cfg, func(d *masterd.Deps) { d.ServerTLS, d.ClientTLS = src.Server(), src.Client() }))
		cfg.Join = []string{ms[0].SerfAddr()}
	}
	s := securedWeb{alice: ca.Source(t, tlsconf.RoleClient, "alice").Client(), tokens: make(map[string]string)}
	var err error
	if s.client, err = client.New(client.Config{Masters: []string{ms[0].GRPCAddr()}, TLS: s.alice}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.client.Close() })
	for name, role := range map[string]model.Role{"vic": model.RoleViewer, "alice": model.RoleSubmitter, "bob": model.RoleSubmitter} {
		secret, err := model.NewBearer(rand.Reader)
		if err == nil {
			err = s.client.CreateToken(ctx, api.CreateTokenRequest{Name: name, Role: role, Hash: model.HashBearer(secret)})
		}
		if err != nil {
			t.Fatal(err)
		}
		s.tokens[name] = secret.Reveal()
	}
	s.standby = ms[0]
	if leads(ms[0]) {
		s.standby = ms[1]
	}
	return s
}

// browse sends a request to the standby with a user's token, and follows redirects. The user
// "certificate" presents alice's certificate instead.
func (s securedWeb) browse(ctx context.Context, t *testing.T, user, method, path string) (code int, host string) {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, method, "https://"+s.standby.HTTPAddr()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	conf := tlsconf.ForHost(s.alice, "127.0.0.1").Clone()
	if user != "certificate" {
		conf.Certificates, conf.GetClientCertificate = nil, nil
	}
	if token := s.tokens[user]; token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	return resp.StatusCode, resp.Request.URL.Host
}

func TestHTTP_StandbyKillsAndProxiesAsTheViewer(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	s := startSecuredWeb(ctx, t)
	ui := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	defer ui.Close()
	driver, err := s.client.SubmitJob(ctx, model.JobSpec{
		Name: "d", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	app, err := s.client.SubmitJob(ctx, model.JobSpec{
		Name: "a", Kind: model.KindSpark, Executors: 1, Profile: model.Profile{MemoryMiB: 64}, DriverAddr: ui.Listener.Addr().String(),
		Spark: &model.SparkSpec{MainClass: "Main", Identity: "a", UIURL: ui.URL, PeerHost: "0.0.0.0"}, // the leader corrects PeerHost
	})
	if err != nil {
		t.Fatal(err)
	}
	standbyHas := func(state model.JobState) {
		eventually(t, "the standby applies the change", func() error {
			if a, ok := s.standby.Parts.FSM.View().Job(app.Job); !ok || a.State != state {
				return fmt.Errorf("the application is not %s", state)
			}
			return nil
		})
	}
	standbyHas(model.JobWaiting)
	proxy := "/proxy/" + string(app.Job) + "/"
	for _, user := range []string{"anonymous", "vic", "bob"} {
		if code, _ := s.browse(ctx, t, user, http.MethodGet, proxy); code != http.StatusForbidden {
			t.Errorf("proxy as %s: status %d, want 403", user, code)
		}
	}
	if code, host := s.browse(ctx, t, "certificate", http.MethodGet, proxy); code != http.StatusTeapot || host == s.standby.HTTPAddr() {
		t.Errorf("proxy: status %d from %s, want the driver's 418 from another port", code, host)
	}
	if code, _ := s.browse(ctx, t, "alice", http.MethodGet, proxy); code != http.StatusTeapot {
		t.Errorf("proxy as the owner: status %d, want the driver's 418", code)
	}
	killApp, killDriver := "/app/kill/?terminate=true&id="+string(app.Job), "/driver/kill/?terminate=true&id="+string(driver.Job)
	for _, step := range []struct {
		user, path string
		code       int
	}{
		{"anonymous", killApp, 403},
		{"vic", killApp, 403},
		{"bob", killApp, 403},
		{"bob", killDriver, 403},
		{"alice", "/workers/kill/?host=none", 403},
		{"certificate", "/workers/kill/?host=none", 404},
		{"certificate", killDriver, 200},
		{"alice", killApp, 200},
	} {
		if code, _ := s.browse(ctx, t, step.user, http.MethodPost, step.path); code != step.code {
			t.Errorf("POST %s as %s: status %d, want %d", step.path, step.user, code, step.code)
		}
	}
	standbyHas(model.JobKilled)
	if code, _ := s.browse(ctx, t, "vic", http.MethodGet, proxy); code != http.StatusNotFound {
		t.Errorf("proxy after the kill: status %d, want 404", code)
	}
	audit := s.standby.Parts.FSM.View().Audit(0)
	if !slices.ContainsFunc(audit, func(l model.AuditLine) bool {
		return l.Action == "kill job" && !l.Refused() && l.Principal == "alice" && strings.HasPrefix(l.Credential, "tok")
	}) {
		t.Errorf("the audit log lacks the kill with alice's token: %+v", audit)
	}
}

func TestHTTP_RoleOfEachCredential(t *testing.T) {
	testtier.Real(t)
	ca := testca.New(t)
	master := ca.Source(t, tlsconf.RoleMaster, "m1")
	clients := map[string]*tls.Config{
		"anonymous": {InsecureSkipVerify: true},
		"client":    ca.Source(t, tlsconf.RoleClient, "alice").Client(),
		"worker":    ca.Source(t, tlsconf.RoleWorker, "w1").Client(),
	}
	const viewers, operators = "/v1/openapi.json", "/debug/pprof/cmdline"
	for _, tc := range []struct {
		certOptional bool
		want         map[string]int // by client and path
	}{
		{false, map[string]int{"anonymous /healthz": 200, "anonymous " + viewers: 401, "worker " + viewers: 403, "client " + operators: 200}},
		{true, map[string]int{"anonymous " + viewers: 200, "anonymous " + operators: 403, "worker " + viewers: 403}},
	} {
		m := startMaster(t, masterd.Config{HTTPCertOptional: tc.certOptional},
			func(d *masterd.Deps) { d.ServerTLS, d.ClientTLS = master.Server(), master.Client() })
		for request, want := range tc.want {
			who, path, _ := strings.Cut(request, " ")
			transport := &http.Transport{TLSClientConfig: tlsconf.ForHost(clients[who], "127.0.0.1"), DisableKeepAlives: true}
			resp, err := (&http.Client{Transport: transport, Timeout: testTimeout}).Get("https://" + m.HTTPAddr() + path)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode != want {
				t.Errorf("certificate optional: %t: %s: got status %d, want %d", tc.certOptional, request, resp.StatusCode, want)
			}
		}
	}
}

// The guides for dbt and JDBC trust only the cluster's CA.
func TestConnect_IgnoresTheCertificateForBrowsers(t *testing.T) {
	testtier.Real(t)
	const name = "hearth.example.org"
	master := testca.New(t).Source(t, tlsconf.RoleMaster, "cluster", name)
	files := testca.Files(testca.Of(t, "public").Issue(t, tlsconf.RoleMaster, "browsers", time.Hour, name))
	public, err := tlsconf.LoadPublic(files.CertFile, files.KeyFile, nil)
	if err != nil {
		t.Fatal(err)
	}
	var cfg masterd.Config
	cfg.Spark.RPC.Open, cfg.Spark.Connect.Port.Open = true, true
	m := startMaster(t, cfg, func(d *masterd.Deps) {
		d.ServerTLS, d.ClientTLS, d.HTTPTLS = master.Server(), master.Client(), master.HTTPS(public)
	})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(master.Authorities())
	dialer := tls.Dialer{Config: &tls.Config{ServerName: name, RootCAs: roots, NextProtos: []string{"h2", "http/1.1"}}}
	for addr, wantTrusted := range map[string]bool{m.SparkConnectAddr(): true, m.HTTPAddr(): false} {
		conn, err := dialer.DialContext(t.Context(), "tcp", addr)
		if err == nil {
			_ = conn.Close()
		}
		if (err == nil) != wantTrusted {
			t.Errorf("%s: got %v, want the cluster's certificate: %t", addr, err, wantTrusted)
		}
	}
}
