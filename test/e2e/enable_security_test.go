//go:build e2e

package e2e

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
	"github.com/hearthd/hearth/internal/ca"
	"github.com/hearthd/hearth/internal/localcluster"
	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/testtier"
)

// hardening is an insecure cluster on which a test follows the security runbook.
type hardening struct {
	*deployment
	settings  map[string]map[string]string // HCL blocks by daemon and block name
	rec       *history.Recorder
	unchanged func() // checks that the long-running executors still run
}

func newHardening(t *testing.T) *hardening {
	t.Helper()
	testtier.Long(t)
	t.Setenv(secureVariable, "")
	h := &hardening{
		deployment: newDeployment(t, "enable-security.md", hearthBinary, size{workers: 2, cores: 32}),
		settings:   map[string]map[string]string{}, rec: history.NewRecorder(),
	}
	for _, n := range h.nodes() {
		h.settings[n.name] = map[string]string{}
		n.flags = []string{"--config", h.write(t, n, "hearth.hcl", "")}
		n.Spark, n.SparkREST = "", "" // with fixed ports, a secured master would refuse to close them
	}
	// A reload keeps the command line, so workers must be started with --config.
	for _, w := range slices.Clone(h.workers) {
		h.awaitReady(t, h.systemctl(t, w, "restart"))
		h.awaitWorker(t, w, model.WorkerAlive)
	}
	h.unchanged = h.startLongRunning(t)
	return h
}

// write creates a private file in a daemon's /etc/hearth.
func (h *hardening) write(t *testing.T, n *node, name, content string) string {
	t.Helper()
	path := filepath.Join(h.etc(n), name)
	if err := os.MkdirAll(h.etc(n), 0o700); err != nil {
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
	return blocks(t, h.page, "## "+heading, "hcl")[0]
}

// configure adds or replaces an HCL block.
func (h *hardening) configure(t *testing.T, nodes []*node, block string) {
	t.Helper()
	for _, n := range nodes {
		own := h.settings[n.name]
		own[strings.Fields(block)[0]] = h.localize(n, block)
		h.write(t, n, "hearth.hcl", strings.Join(slices.Collect(maps.Values(own)), "\n"))
	}
}

func (h *hardening) rollMasters(t *testing.T, l *load) {
	t.Helper()
	for _, m := range slices.Clone(h.masters) {
		l.more()
		h.on(t, m, h.step(t, "Rolling restart", 0))
	}
	h.unchanged()
}

func (h *hardening) rollWorkers(t *testing.T) {
	t.Helper()
	h.onEach(t, h.workers, h.step(t, "Rolling restart", 1))
	h.unchanged()
}

// createToken makes the test's clients present an operator token.
func (h *hardening) createToken(t *testing.T) {
	t.Helper()
	h.on(t, h.masters[0], h.step(t, "Tokens", 0))
	path := filepath.Join(h.dir, "admin.token")
	h.access.token, h.access.env = readToken(t, path), append(h.access.env, config.EnvTokenFile+"="+path)
	h.refreshClient(t)
}

// httpStatus returns the status of a master's API, or 0 if the request fails.
func (h *hardening) httpStatus(t *testing.T, with access) int {
	t.Helper()
	resp, err := with.get(t.Context(), h.masters[0].HTTP, "/v1/cluster")
	if err != nil {
		return 0
	}
	defer func() { _ = resp.Body.Close() }()
	return resp.StatusCode
}

func TestEnableSecurity_GossipKeyAndTokens(t *testing.T) {
	h := newHardening(t)
	finishTask := h.startTask(t) // its driver has no token
	h.createToken(t)
	l := startLoad(t, h.cluster, h.rec, 1, 2)
	defer l.end(t)

	h.configure(t, h.nodes(), h.setting(t, "Gossip key"))
	hearth(t, "worker", "restart", "--data-dir", h.dataDir(h.workers[0])).wantCode(t, 4).wantStderr(t, "gossip.key")
	key := h.on(t, h.masters[0], h.step(t, "Gossip key", 0)+"cat gossip.key")
	for _, n := range h.nodes() {
		h.write(t, n, "gossip.key", key)
	}
	h.rollMasters(t, l)
	h.rollWorkers(t)
	eventually(t, settleWithin, "all nodes gossip with the key", func() string {
		if v, err := h.client.GossipKeys(t.Context()); err != nil || v.Responded != len(h.nodes()) {
			return fmt.Sprintf("got %+v, %v", v, err)
		}
		return ""
	})

	h.configure(t, h.masters, h.setting(t, "Tokens"))
	h.rollMasters(t, l)
	if got := h.httpStatus(t, access{}); got != http.StatusUnauthorized {
		t.Errorf("without a token: got status %d, want 401", got)
	}
	finishTask()
	l.end(t)
	wantNoOutage(t, h.rec)
	h.verify(t, newMonitor(t), h.rec, "")
}

func TestEnableSecurity_TLSAndSpark(t *testing.T) {
	h := newHardening(t)
	h.enableTLS(t)
	l := startLoad(t, h.cluster, h.rec, 1, 2)
	defer l.end(t)

	anonymous := access{tls: &tls.Config{InsecureSkipVerify: true}}
	if got := h.httpStatus(t, anonymous); got != http.StatusOK {
		t.Errorf("with optional certificates: got status %d, want 200", got)
	}
	h.configure(t, h.nodes(), h.setting(t, "HTTP client certificates"))
	spark := h.setting(t, "Spark secret and TLS")
	h.configure(t, h.masters, spark)
	h.configure(t, h.workers, regexp.MustCompile(`.*tls_.*\n`).ReplaceAllString(spark, ""))
	for _, n := range h.nodes() {
		h.write(t, n, "spark.secret", "0123456789abcdef0123456789abcdef")
	}
	h.rollMasters(t, l)
	h.rollWorkers(t)
	if got := h.httpStatus(t, anonymous); got == http.StatusOK {
		t.Error("a client without a certificate was accepted")
	}
	m := h.masters[0]
	at, err := localcluster.ReadEndpoints(h.dataDir(m), localcluster.ListeningFile, m.proc.pid)
	if err != nil || at.Spark == "" {
		t.Errorf("got %+v, %v; want an open Spark port", at, err)
	}
	l.end(t)
	wantNoOutage(t, h.rec)
	h.verify(t, newMonitor(t), h.rec, "")
}

// enableTLS turns on TLS and gossip encryption, but waives HTTP client certificates.
func (h *hardening) enableTLS(t *testing.T) {
	t.Helper()
	caDir := filepath.Join(h.dir, "ca")
	authority, err := ca.Init(caDir, "prod", 365*24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range h.nodes() {
		role, _, _ := strings.Cut(n.name, "-")
		req := ca.Request{Role: tlsconf.Role(role), Name: n.name, SANs: []string{"127.0.0.1"}, Lifetime: time.Hour}
		if _, err := authority.Issue(filepath.Join(h.etc(n), "tls"), req); err != nil {
			t.Fatal(err)
		}
	}
	h.configure(t, h.nodes(), h.setting(t, "TLS"))
	h.configure(t, h.nodes(), `http { client_auth = "optional" }`)

	h.onEach(t, h.workers, h.step(t, "TLS", 0))
	for _, w := range h.workers {
		h.ports.keep(t, w)
	}
	h.onEach(t, h.masters, h.step(t, "TLS", 1))
	h.onEach(t, h.workers, h.step(t, "TLS", 2))

	dir, conf := issueFrom(t, caDir, tlsconf.RoleClient, "me")
	h.access = access{tls: conf, env: []string{config.EnvTLSDir + "=" + dir}}
	h.refreshClient(t)
	for _, w := range h.workers {
		h.awaitWorker(t, w, model.WorkerAlive)
	}
	h.unchanged()
}

func TestEnableSecurity_RunAs(t *testing.T) {
	if _, err := user.Lookup("nobody"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs root, and the user nobody")
	}
	h := newHardening(t)
	for _, path := range []string{h.binary, filepath.Dir(h.binary), h.dir, filepath.Dir(h.dir), filepath.Dir(filepath.Dir(h.dir))} {
		if err := os.Chmod(path, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	h.configure(t, h.workers, strings.ReplaceAll(h.setting(t, "run_as"), "hearth-jobs", "nobody"))
	for n := range h.workers {
		h.on(t, h.workers[n], h.step(t, "run_as", 0))
		h.on(t, h.workers[n], h.step(t, "run_as", 1))
		h.awaitWorker(t, h.workers[n], model.WorkerAlive)
	}
	service := h.status(t).Apps[0]
	for _, pid := range pids(h.awaitRunning(t, service.ID, service.Target)) {
		if info, err := os.Stat(fmt.Sprint("/proc/", pid)); err != nil || info.Sys().(*syscall.Stat_t).Uid == 0 {
			t.Errorf("executor process %d runs as root or is gone: %v", pid, err)
		}
	}
}
