//go:build e2e

package security

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// rotation returns the certificate lifetime and the number of renewals. Certificates are renewed at
// half their lifetime.
func rotation() (lifetime time.Duration, rounds int) {
	if testtier.Full() {
		return time.Minute, 60
	}
	return 20 * time.Second, 4
}

// renew issues new certificates to every daemon and the client.
func renew(t testing.TB, c *e2e.Cluster, lifetime time.Duration) {
	t.Helper()
	a, err := ca.Open(localcluster.TLSDir(c.Dir, "authority"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(namesOf(c.Nodes()), "client") {
		if _, err := a.Renew(localcluster.TLSDir(c.Dir, name), lifetime); err != nil {
			t.Fatal(err)
		}
	}
}

func namesOf(nodes []*e2e.Node) []string {
	out := make([]string, len(nodes))
	for i, n := range nodes {
		out[i] = n.Name
	}
	return out
}

// clientSource loads the CLI's certificate.
func clientSource(t testing.TB, c *e2e.Cluster) *tlsconf.Source {
	t.Helper()
	var files tlsconf.Files
	files.CAFile, files.CertFile, files.KeyFile = config.TLS{Dir: localcluster.TLSDir(c.Dir, "client")}.Paths()
	src, err := tlsconf.Load(files)
	if err != nil {
		t.Fatal(err)
	}
	return src
}

// Restarts every daemon with short-lived certificates and renews them over several lifetimes.
// Requests on both long-lived and new connections must succeed without retries. A worker that is
// paused until its certificate expires must reconnect unaided.
func TestTLS_RenewalWithoutDowntime(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	lifetime, rounds := rotation()
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 1})
	renew(t, c, lifetime)
	for _, n := range c.Nodes() {
		n.Proc.Kill9(t)
		n.Proc.AwaitEnd(t, e2e.SettleWithin)
		renew(t, c, lifetime) // a restart may take a while
		c.Restart(t, n)
	}
	renew(t, c, lifetime)
	src := clientSource(t, c)
	ctx, cancel := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	asking.Go(func() { src.Watch(ctx, hclog.NewNullLogger()) })
	var asked, failed atomic.Int64
	var first atomic.Pointer[string]
	ask := func(conn *rpc.Conn) {
		bounded, stop := context.WithTimeout(ctx, 30*time.Second)
		defer stop()
		asked.Add(1)
		if _, err := rpc.ClusterClient(conn).Status(bounded); err != nil && ctx.Err() == nil {
			failed.Add(1)
			text := err.Error()
			first.CompareAndSwap(nil, &text)
		}
	}
	for _, m := range c.Masters {
		lasting, err := rpc.Dial(m.GRPC, rpc.DialConfig{TLS: src.Client(), Token: c.Access.Token})
		if err != nil {
			t.Fatal(err)
		}
		asking.Go(func() {
			defer func() { _ = lasting.Close() }()
			tick := time.NewTicker(200 * time.Millisecond)
			defer tick.Stop()
			for n := 0; ctx.Err() == nil; n++ {
				ask(lasting)
				if n%5 == 0 {
					if fresh, err := rpc.Dial(m.GRPC, rpc.DialConfig{TLS: src.Client(), Token: c.Access.Token}); err == nil {
						ask(fresh)
						_ = fresh.Close()
					}
				}
				select {
				case <-tick.C:
				case <-ctx.Done():
				}
			}
		})
	}
	before := statusNow(t, c)
	slept := c.Workers[1]
	slept.Stop(t)
	for range rounds {
		pause(t, c, lifetime/2)
		renew(t, c, lifetime)
	}
	slept.Cont(t)
	woken := time.Now()
	e2e.Promptly(t, 10*time.Second, "the worker whose certificate expired reconnects", func() string {
		for _, w := range statusNow(t, c).Workers {
			if string(w.ID) == slept.ID && w.State == model.WorkerAlive {
				return ""
			}
		}
		return "not ALIVE"
	})
	after := statusNow(t, c)
	cancel()
	asking.Wait()
	if failed.Load() > 0 || asked.Load() == 0 {
		t.Errorf("%d of %d calls failed, the first with: %s", failed.Load(), asked.Load(), *first.Load())
	}
	if before.Staleness.Term != after.Staleness.Term || before.Staleness.Leader != after.Staleness.Leader {
		testtier.Timed(t).Errorf("the leader changed from %s (term %d) to %s (term %d)",
			before.Staleness.Leader, before.Staleness.Term, after.Staleness.Leader, after.Staleness.Term)
	}
	for _, w := range after.Workers {
		if string(w.ID) != c.Workers[0].ID {
			continue
		}
		if w.State.Gone() {
			t.Errorf("worker %s is %s: %s", w.ID, w.State, w.Reason)
		} else if w.State != model.WorkerAlive {
			testtier.Timed(t).Errorf("worker %s is %s: %s", w.ID, w.State, w.Reason)
		}
	}
	t.Logf("%d calls over %d certificates of %s; the worker was back %s after it woke", asked.Load(), rounds+1,
		lifetime, time.Since(woken).Round(time.Millisecond))
}

// pause waits in real time, the only way to make a certificate expire.
func pause(t testing.TB, c *e2e.Cluster, d time.Duration) {
	t.Helper()
	select {
	case <-time.After(d):
	case <-t.Context().Done():
		t.Fatal("test canceled")
	}
}

// statusNow reads the status through the CLI, which loads the current certificate.
func statusNow(t testing.TB, c *e2e.Cluster) api.ClusterView {
	t.Helper()
	var v api.ClusterView
	c.Run(t, "status", "-o", "json").WantCode(t, 0).Decode(t, &v)
	return v
}

// Tries every kind of certificate on the ports of a master and a worker. Per-method authorization
// is tested in package rpc.
func TestTLS_ListenersCheckCertificateRole(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 1})
	m, w := c.Masters[0], c.Workers[0]
	configs := map[string]*tls.Config{}
	for _, role := range tlsconf.Roles() {
		_, configs[string(role)] = c.Issue(t, role, "test-"+string(role))
	}
	strangers := filepath.Join(t.TempDir(), "strangers")
	if _, err := ca.Init(strangers, "demo", ca.DefaultCALifetime); err != nil {
		t.Fatal(err)
	}
	_, configs["stranger"] = e2e.IssueFrom(t, strangers, tlsconf.RoleMaster, "stranger", "127.0.0.1")
	expired, err := ca.Open(localcluster.TLSDir(c.Dir, "authority"))
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "expired")
	if _, err := expired.Issue(dir, ca.Request{
		Role: tlsconf.RoleMaster, Name: "expired", SANs: []string{"127.0.0.1"},
		Lifetime: ca.MinLifetime,
	}); err != nil {
		t.Fatal(err)
	}
	var files tlsconf.Files
	files.CAFile, files.CertFile, files.KeyFile = config.TLS{Dir: dir}.Paths()
	src, err := tlsconf.Load(files)
	if err != nil {
		t.Fatal(err)
	}
	configs["expired"] = src.Client()
	configs["none"] = &tls.Config{MinVersion: tls.VersionTLS13}
	pause(t, c, ca.MinLifetime+time.Second)
	for _, listener := range []struct {
		name, addr string
		opens      string // accepted roles
	}{
		{"a master's Raft", m.Raft, "master"},
		{"a master's gRPC", m.GRPC, "master worker client none"}, // every call then needs a token
		{"a worker's gRPC", w.GRPC, "master"},
	} {
		for who, cfg := range configs {
			want := strings.Contains(listener.opens, who)
			if got, why := accepts(t, listener.addr, cfg, want); got != want {
				t.Errorf("%s for %s: accepted %v, want %v (%v)", listener.name, who, got, want, why)
			}
		}
		if plain, why := accepts(t, listener.addr, nil, false); plain {
			t.Errorf("%s accepted a plaintext connection (%v)", listener.name, why)
		}
	}
	for _, addr := range []string{m.HTTP, w.HTTP} {
		for _, test := range []struct {
			who, path string
			want      int
		}{
			{"none", "/healthz", http.StatusOK},
			{"none", "/readyz", http.StatusOK},
			{"none", "/json", http.StatusUnauthorized},
			{"none", "/metrics", http.StatusUnauthorized},
			{"stranger", "/json", 0},
			{"expired", "/json", 0},
		} {
			if got := c.Fetch(t, addr, test.path, configs[test.who]); got != test.want {
				t.Errorf("https://%s%s for %s: got %d, want %d", addr, test.path, test.who, got, test.want)
			}
		}
	}
	for n, listeners := range map[*e2e.Node][]string{m: {".raft", ".rpc", ".http"}, w: {".rpc", ".web"}} {
		for _, listener := range listeners {
			e2e.Eventually(t, e2e.SettleWithin, n.Name+listener+" logs why it rejected a certificate", func() string {
				if c.LogLines(t, n, "[WARN]", listener, "connection rejected", "certificate expired") == 0 {
					return "it has not"
				}
				return ""
			})
		}
	}
}

// accepts reports whether a listener keeps the connection open, either by sending data or by
// waiting for it. If want is false, it waits longer for the rejection.
func accepts(t *testing.T, addr string, cfg *tls.Config, want bool) (bool, error) {
	t.Helper()
	conn, err := net.DialTimeout("tcp", addr, e2e.RequestTimeout)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if cfg != nil {
		cfg = cfg.Clone()
		cfg.InsecureSkipVerify, cfg.VerifyConnection = true, nil // only the server's check is under test
		cfg.NextProtos = []string{"h2"}
		secured := tls.Client(conn, cfg)
		_ = secured.SetDeadline(time.Now().Add(e2e.RequestTimeout))
		if err := secured.Handshake(); err != nil {
			return false, err
		}
		conn = secured
	} else if _, err := conn.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")); err != nil {
		return false, err
	}
	const rejectedWithin = 2 * time.Second
	began, wait := time.Now(), e2e.RequestTimeout
	if want {
		wait = rejectedWithin
	}
	_ = conn.SetReadDeadline(began.Add(wait))
	response := make([]byte, 1)
	n, err := conn.Read(response)
	if took := time.Since(began); !want && took > rejectedWithin {
		if cfg != nil && errors.Is(err, io.EOF) {
			return true, err // no TLS alert: the listener accepted the connection and closed it when it stayed idle
		}
		testtier.Timed(t).Errorf("%s responded after %s, want at most %s", addr, took, rejectedWithin)
	}
	if cfg == nil && n > 0 {
		return response[0] == 0, fmt.Errorf("received %x", response) // an HTTP/2 frame, not a TLS alert
	}
	return n > 0 || errors.Is(err, os.ErrDeadlineExceeded), err
}

// Runs a job under umask 0, then checks all command lines and file modes.
func TestSecrets_CommandLinesAndFileModes(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	defer syscall.Umask(syscall.Umask(0))
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 1})
	go1 := filepath.Join(t.TempDir(), "go")
	job := c.Start(t, "run", "-j", "1", ": {}; touch "+go1+"; while test -e "+go1+"; do sleep 0.1; done", ":::", "x")
	e2e.Eventually(t, e2e.SettleWithin, "the task runs", func() string {
		if _, err := os.Stat(go1); err != nil {
			return err.Error()
		}
		return ""
	})
	secrets := secretsOf(t, c)
	for _, kind := range []string{".hearth-secret", "gossip.key", "key.pem", "token"} {
		found := false
		for path := range secrets {
			found = found || strings.HasSuffix(path, kind)
		}
		if !found {
			t.Errorf("no secret of the kind %s is in use", kind)
		}
	}
	looked := 0
	dirs, err := os.ReadDir("/proc")
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range dirs {
		if _, err := strconv.Atoi(d.Name()); err != nil {
			continue
		}
		line, err := os.ReadFile(filepath.Join("/proc", d.Name(), "cmdline"))
		if err != nil {
			continue // the process exited
		}
		looked++
		for path, secret := range secrets {
			if strings.Contains(string(line), secret) {
				t.Errorf("the secret in %s appears in the command line of process %s", path, d.Name())
			}
		}
	}
	files := 0
	err = filepath.WalkDir(c.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			return err
		}
		info, err := d.Info()
		if err != nil || d.Type()&fs.ModeSymlink != 0 {
			return nil //nolint:nilerr // gone in the meantime
		}
		files++
		if perm := info.Mode().Perm(); perm&0o077 != 0 {
			t.Errorf("%s has mode %04o, want no group or other access", path, perm)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("looked for %d secrets in %d command lines, and at the modes of %d files", len(secrets), looked, files)
	if err := os.Remove(go1); err != nil {
		t.Fatal(err)
	}
	job.Wait(t).WantCode(t, 0)
}

// secretsOf returns the cluster's secrets by file path.
func secretsOf(t *testing.T, c *e2e.Cluster) map[string]string {
	t.Helper()
	out := map[string]string{}
	err := filepath.WalkDir(c.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		switch name := d.Name(); name {
		case ".hearth-secret", "gossip.key", "token", "key.pem", "ca-key.pem":
			text, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			if block, _ := pem.Decode(text); block != nil {
				out[path] = strings.Split(string(text), "\n")[1]
				return nil
			}
			out[path] = strings.TrimSpace(string(text))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestDaemon_RejectsWorldWritableDataDir(t *testing.T) {
	for _, daemon := range []string{"master", "worker"} {
		dir := filepath.Join(t.TempDir(), "data")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(dir, 0o777); err != nil { //nolint:gosec // that is the point
			t.Fatal(err)
		}
		e2e.Hearth(t, daemon, "--data-dir", dir, "--grpc-port", "0", "--serf-port", "0", "--http-port", "0").
			WantCode(t, 1).WantStderr(t, dir, "chmod 700")
	}
}
