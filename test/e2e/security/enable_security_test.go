//go:build e2e

package security

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/support/testtier"
)

// hardening is an insecure cluster on which a test follows the security runbook.
type hardening struct {
	*e2e.Deployment
	settings  map[string]map[string]string // HCL blocks by daemon and block name
	rec       *history.Recorder
	unchanged func() // checks that the long-running executors still run
}

func newHardening(t *testing.T) *hardening {
	t.Helper()
	t.Setenv(e2e.SecureVariable, "")
	h := &hardening{
		Deployment: e2e.NewDeployment(t, "examples/secure-by-hand/README.md", e2e.Binary, e2e.Size{Workers: 2, Cores: 32}),
		settings:   map[string]map[string]string{}, rec: history.NewRecorder(),
	}
	for _, n := range h.Nodes() {
		h.settings[n.Name] = map[string]string{}
		n.Flags = []string{"--config", h.write(t, n, "hearth.hcl", "")}
		n.Spark, n.SparkREST = "", "" // with fixed ports, a secured master would refuse to close them
	}
	// A reload keeps the command line, so workers must be started with --config.
	for _, w := range slices.Clone(h.Workers) {
		h.AwaitReady(t, h.Systemctl(t, w, "restart"))
		h.AwaitWorker(t, w, model.WorkerAlive)
	}
	h.unchanged = h.StartLongRunning(t)
	return h
}

// write creates a private file in a daemon's /etc/hearth.
func (h *hardening) write(t *testing.T, n *e2e.Node, name, content string) string {
	t.Helper()
	path := filepath.Join(h.Etc(n), name)
	if err := os.MkdirAll(h.Etc(n), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// setting returns the HCL block of a runbook section.
func (h *hardening) setting(t *testing.T, heading string) string {
	t.Helper()
	return e2e.DocBlocks(t, h.Page, "## "+heading, "hcl")[0]
}

// configure adds or replaces an HCL block.
func (h *hardening) configure(t *testing.T, nodes []*e2e.Node, block string) {
	t.Helper()
	for _, n := range nodes {
		own := h.settings[n.Name]
		own[strings.Fields(block)[0]] = h.Localize(n, block)
		h.write(t, n, "hearth.hcl", strings.Join(slices.Collect(maps.Values(own)), "\n"))
	}
}

func (h *hardening) rollMasters(t *testing.T, l *e2e.Load) {
	t.Helper()
	for _, m := range slices.Clone(h.Masters) {
		l.More()
		h.On(t, m, h.Step(t, "Rolling restart", 0))
	}
	h.unchanged()
}

func (h *hardening) rollWorkers(t *testing.T) {
	t.Helper()
	h.OnEach(t, h.Workers, h.Step(t, "Rolling restart", 1))
	h.unchanged()
}

// CreateToken makes the test's clients present an operator token.
func (h *hardening) createToken(t *testing.T) {
	t.Helper()
	h.On(t, h.Masters[0], h.Step(t, "Tokens", 0))
	path := filepath.Join(h.Dir, "admin.token")
	h.Access.Token, h.Access.Env = e2e.ReadToken(t, path), append(h.Access.Env, config.EnvTokenFile+"="+path)
	h.RefreshClient(t)
}

// httpStatus returns the status of a master's API, or 0 if the request fails.
func (h *hardening) httpStatus(t *testing.T, with e2e.Access) int {
	t.Helper()
	resp, err := with.Get(t.Context(), h.Masters[0].HTTP, "/v1/cluster")
	if err != nil {
		return 0
	}
	defer func() { _ = resp.Body.Close() }()
	return resp.StatusCode
}

func TestEnableSecurity_GossipKeyAndTokens(t *testing.T) {
	testtier.Long(t)
	h := newHardening(t)
	finishTask := h.StartTask(t) // its driver has no token
	h.createToken(t)
	l := e2e.StartLoad(t, h.Cluster, h.rec, 1, 2)
	defer l.End(t)

	h.configure(t, h.Nodes(), h.setting(t, "Gossip key"))
	e2e.Hearth(t, "worker", "restart", "--data-dir", h.DataDir(h.Workers[0])).WantCode(t, 4).WantStderr(t, "gossip.key")
	key := h.On(t, h.Masters[0], h.Step(t, "Gossip key", 0)+"cat gossip.key")
	for _, n := range h.Nodes() {
		h.write(t, n, "gossip.key", key)
	}
	h.rollMasters(t, l)
	h.rollWorkers(t)
	e2e.Eventually(t, e2e.SettleWithin, "all nodes gossip with the key", func() string {
		if v, err := h.Client.GossipKeys(t.Context()); err != nil || v.Responded != len(h.Nodes()) {
			return fmt.Sprintf("got %+v, %v", v, err)
		}
		return ""
	})

	h.configure(t, h.Masters, h.setting(t, "Tokens"))
	h.rollMasters(t, l)
	if got := h.httpStatus(t, e2e.Access{}); got != http.StatusUnauthorized {
		t.Errorf("without a token: got status %d, want 401", got)
	}
	finishTask()
	l.End(t)
	e2e.WantNoOutage(t, h.rec)
	h.Verify(t, e2e.NewMonitor(t), h.rec, "")
}

func TestEnableSecurity_TLSAndSpark(t *testing.T) {
	testtier.Long(t)
	h := newHardening(t)
	h.enableTLS(t)
	l := e2e.StartLoad(t, h.Cluster, h.rec, 1, 2)
	defer l.End(t)

	anonymous := e2e.Access{TLS: &tls.Config{InsecureSkipVerify: true}}
	if got := h.httpStatus(t, anonymous); got != http.StatusOK {
		t.Errorf("with optional certificates: got status %d, want 200", got)
	}
	h.configure(t, h.Nodes(), h.setting(t, "HTTP client certificates"))
	spark := h.setting(t, "Spark secret and TLS")
	h.configure(t, h.Masters, spark)
	h.configure(t, h.Workers, regexp.MustCompile(`.*tls_.*\n`).ReplaceAllString(spark, ""))
	for _, n := range h.Nodes() {
		h.write(t, n, "spark.secret", "0123456789abcdef0123456789abcdef")
	}
	h.rollMasters(t, l)
	h.rollWorkers(t)
	if got := h.httpStatus(t, anonymous); got == http.StatusOK {
		t.Error("a client without a certificate was accepted")
	}
	m := h.Masters[0]
	at, err := endpointfile.Read(h.DataDir(m), endpointfile.Listening, m.Proc.PID)
	if err != nil || at.Spark == "" {
		t.Errorf("got %+v, %v; want an open Spark port", at, err)
	}
	l.End(t)
	e2e.WantNoOutage(t, h.rec)
	h.Verify(t, e2e.NewMonitor(t), h.rec, "")
}

// enableTLS turns on TLS and gossip encryption, but waives HTTP client certificates.
func (h *hardening) enableTLS(t *testing.T) {
	t.Helper()
	caDir := filepath.Join(h.Dir, "ca")
	authority, err := ca.Init(caDir, "prod", 365*24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range h.Nodes() {
		role, _, _ := strings.Cut(n.Name, "-")
		req := ca.Request{Role: tlsconf.Role(role), Name: n.Name, SANs: []string{"127.0.0.1"}, Lifetime: time.Hour}
		if _, err := authority.Issue(filepath.Join(h.Etc(n), "tls"), req); err != nil {
			t.Fatal(err)
		}
	}
	h.configure(t, h.Nodes(), h.setting(t, "TLS"))
	h.configure(t, h.Nodes(), `http { client_auth = "optional" }`)

	h.OnEach(t, h.Workers, h.Step(t, "TLS", 0))
	for _, w := range h.Workers {
		h.Ports.Keep(t, w)
	}
	h.OnEach(t, h.Masters, h.Step(t, "TLS", 1))
	h.OnEach(t, h.Workers, h.Step(t, "TLS", 2))

	dir, conf := e2e.IssueFrom(t, caDir, tlsconf.RoleClient, "me")
	h.Access = e2e.Access{TLS: conf, Env: []string{config.EnvTLSDir + "=" + dir}}
	h.RefreshClient(t)
	for _, w := range h.Workers {
		h.AwaitWorker(t, w, model.WorkerAlive)
	}
	h.unchanged()
}

func TestEnableSecurity_RunAs(t *testing.T) {
	testtier.Long(t)
	if _, err := user.Lookup("nobody"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs root, and the user nobody")
	}
	h := newHardening(t)
	for _, path := range []string{h.Binary, filepath.Dir(h.Binary), h.Dir, filepath.Dir(h.Dir), filepath.Dir(filepath.Dir(h.Dir))} {
		if err := os.Chmod(path, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	h.configure(t, h.Workers, strings.ReplaceAll(h.setting(t, "run_as"), "hearth-jobs", "nobody"))
	for n := range h.Workers {
		h.On(t, h.Workers[n], h.Step(t, "run_as", 0))
		h.On(t, h.Workers[n], h.Step(t, "run_as", 1))
		h.AwaitWorker(t, h.Workers[n], model.WorkerAlive)
	}
	service := h.Status(t).Jobs[0]
	for _, pid := range e2e.PIDs(h.AwaitRunning(t, service.ID, service.Target)) {
		if info, err := os.Stat(fmt.Sprint("/proc/", pid)); err != nil || info.Sys().(*syscall.Stat_t).Uid == 0 {
			t.Errorf("executor process %d runs as root or is gone: %v", pid, err)
		}
	}
}
