//go:build e2e

package masters

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testidp"
	"github.com/hearthd/hearth/test/support/testtier"
)

// eachStoringBinary runs test with the binary of each version that has a fixture in cmd/testdata/releases.
func eachStoringBinary(t *testing.T, test func(t *testing.T, old string)) {
	t.Helper()
	binaries := strings.Fields(os.Getenv("HEARTH_E2E_STORED_BY"))
	if len(binaries) == 0 {
		testtier.Elsewhere(t, "-C test/e2e upgrade")
	}
	for _, binary := range binaries {
		t.Run(filepath.Base(filepath.Dir(binary)), func(t *testing.T) { test(t, binary) })
	}
}

// signOnCluster is a secured cluster with single sign-on. Its commands run with the binary of its daemons.
type signOnCluster struct {
	*e2e.Cluster

	t      *testing.T
	caFile string
}

func newSignOnCluster(t *testing.T, binary string) signOnCluster {
	t.Helper()
	t.Setenv(e2e.SecureVariable, "1")
	c := signOnCluster{Cluster: e2e.NewClusterOf(t, binary, e2e.Size{Workers: 1}), t: t}
	dir, _ := c.Issue(t, tlsconf.RoleWorker, "provider")
	caFile, certFile, keyFile := config.TLS{Dir: dir}.Paths()
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{cert}})
	if err != nil {
		t.Fatal(err)
	}
	provider := testidp.Start(listener)
	t.Cleanup(provider.Stop)
	provider.Issuer, c.caFile = "https://"+listener.Addr().String(), caFile

	secretFile, confFile, keyRing := filepath.Join(dir, "secret"), filepath.Join(dir, "master.hcl"), filepath.Join(dir, "secrets.key")
	sparkSecret := filepath.Join(dir, "spark.secret")
	conf := fmt.Sprintf(`oidc {
		issuer = %q
		client_id = %q
		client_secret_file = %q
		ca_file = %q
		roles = { "staff" = "submitter" }
		groups = { "analysts" = "analysts" }
	}`, provider.Issuer, testidp.ClientID, secretFile, caFile)
	for path, text := range map[string]string{secretFile: testidp.ClientSecret, sparkSecret: rand.Text(), confFile: conf} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.must("", "operator", "secrets", "keygen", keyRing)
	for _, m := range slices.Clone(c.Masters) {
		c.RestartWith(t, m, "--config", confFile, "--spark-secret-file", sparkSecret, e2e.Key("secrets.key_file", keyRing))
	}
	e2e.NewMonitor(t).AwaitHealthy(t, c.Cluster)
	c.RestartWith(t, c.Workers[0], e2e.Key("worker.shared_secrets", "true"))
	return c
}

func (c signOnCluster) run(stdin string, args ...string) e2e.Result {
	c.t.Helper()
	return e2e.StartBinary(c.t, c.Binary, c.Env(c.MasterList), stdin, args...).Wait(c.t)
}

func (c signOnCluster) must(stdin string, args ...string) e2e.Result {
	c.t.Helper()
	return c.run(stdin, args...).WantCode(c.t, 0)
}

// signIn takes a new browser through the provider, and through the confirmation if this version has one.
func (c signOnCluster) signIn(person testidp.Claims) testidp.Page {
	c.t.Helper()
	roots, err := config.SystemRootsWith(c.caFile)
	if err != nil {
		c.t.Fatal(err)
	}
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	b := testidp.NewBrowser(c.t, person, roots, dial)
	page := b.Open((&url.URL{Scheme: "https", Host: c.Leader(c.t).HTTP, Path: "/signin"}).String())
	if strings.Contains(page.Text, `name="approval"`) {
		page = b.Confirm(page, "")
	}
	return page
}

// records returns what the leader reports about everything that users have stored.
func (c signOnCluster) records() map[string]any {
	c.t.Helper()
	c.SameState(c.t)
	all := map[string]any{}
	for _, command := range []string{
		"settings get", "queue list", "group list", "secret list", "schedule list", "operator token list", "job list --all",
		"operator audit --limit 0",
	} {
		var out any
		c.must("", append(strings.Fields(command), "-o", "json")...).Decode(c.t, &out)
		all[command] = out
	}
	return all
}

// wantRecords ignores clocks, wording, and the fields and list items that got has in addition.
func wantRecords(t *testing.T, got, want map[string]any) {
	t.Helper()
	changing := cmpopts.IgnoreMapEntries(func(key string, _ any) bool {
		return slices.Contains([]string{"staleness", "index", "reason", "wait", "used", "footprint", "expires_in_ms"}, key)
	})
	if diff := cmp.Diff(any(want), withoutAdditions(got, want), changing); diff != "" {
		t.Errorf("records differ (-before +after):\n%s", diff)
	}
}

func withoutAdditions(got, want any) any {
	switch got := got.(type) {
	case map[string]any:
		old, _ := want.(map[string]any)
		for key := range got {
			got[key] = withoutAdditions(got[key], old[key])
			if _, existed := old[key]; !existed {
				delete(got, key)
			}
		}
	case []any:
		old, _ := want.([]any)
		got = got[:min(len(got), len(old))]
		for i := range got {
			got[i] = withoutAdditions(got[i], old[i])
		}
		return got
	}
	return got
}

// takeOver stops all daemons, and starts the binary under test on their directories. It kills the first start of
// each master after the first write of a conversion.
func (c signOnCluster) takeOver() {
	t := c.t
	t.Helper()
	ports := e2e.NewReservation(t)
	for _, n := range slices.Concat(c.Workers, c.Masters) {
		n.Proc.Signal(t, syscall.SIGTERM)
		n.Proc.AwaitEnd(t, e2e.SettleWithin)
		ports.Keep(t, n)
	}
	c.Binary = e2e.Binary
	for _, m := range c.Masters {
		identity, format := filepath.Join(c.DataDir(m), "identity.json"), filepath.Join(c.DataDir(m), "raft", "format.json")
		before := e2e.ReadText(t, identity)
		converted := func() bool {
			_, err := os.Stat(format)
			return err == nil
		}
		m = c.LaunchOnSamePorts(t, m)
		for e2e.ReadText(t, identity) == before && !converted() { // a pause would miss the moment
			if !m.Proc.Alive() {
				t.Fatalf("%s has exited without converting its directory", m.Name)
			}
		}
		m.Proc.Kill9(t)
		t.Logf("%s was killed halfway: %t", m.Name, !converted())
	}
	for _, n := range c.Nodes() {
		c.LaunchOnSamePorts(t, n)
	}
	for _, n := range c.Nodes() {
		c.AwaitReady(t, n)
	}
	c.AwaitWorker(t, c.Workers[0], model.WorkerAlive)
}

// annsTwin has the same model.AllocatedUID as ann.
const annsTwin = "eve237932935"

func TestUpgrade_TakesOverStoredData(t *testing.T) {
	eachStoringBinary(t, func(t *testing.T, old string) {
		c, dir := newSignOnCluster(t, old), t.TempDir()
		ann, carl, backup := filepath.Join(dir, "ann"), filepath.Join(dir, "carl"), filepath.Join(dir, "backup")
		script := filepath.Join(dir, "job.py")
		if err := os.WriteFile(script, []byte("print(1)\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		c.must("", "operator", "token", "create", "--role", "submitter", "--user", "ann", "--out", ann)
		c.must("", "operator", "token", "create", "--role", "submitter", "--user", "carl", "--out", carl)
		c.must("", "group", "add", "oncall", "ann", "carl")
		c.must("hunter2", "secret", "set", "--token-file", ann, "db")
		c.must("shared", "secret", "set", "--group", "oncall", "pager")
		c.signIn(testidp.Person("bob", "staff", "analysts")).Want(http.StatusOK, "bob")
		c.must("", "submit", "--token-file", ann, "--name", "nightly", "--chdir", "/", "--schedule", "0 2 29 2 *",
			"--secret", "DB=db", "--", "sh", "-c", `test "$DB" = hunter2`)
		c.must("", "spark", "submit", "--token-file", ann, "--name", "waiting", "--driver-memory", "64g", "--detach", script)
		logged := string(c.must("", "submit", "--chdir", "/", "--wait", "--", "echo", "an archived line").App(t))
		e2e.Eventually(t, e2e.SettleWithin, "the log is archived", func() string {
			if copies, _ := filepath.Glob(filepath.Join(c.Dir, "master-*", "archive", logged, "*.gz")); len(copies) == 0 {
				return "no master has it"
			}
			return ""
		})
		c.must("", "operator", "snapshot", "save", backup) // only one master has a snapshot now
		c.signIn(testidp.Person("bob", "staff")).Want(http.StatusOK, "bob")
		c.signIn(testidp.Person("bob", "staff", "analysts")).Want(http.StatusOK, "bob")
		c.must("", "user", "remove", "carl", "--yes")
		c.must("later", "secret", "set", "--token-file", ann, "later")
		before := c.records()

		c.takeOver()
		wantRecords(t, c.records(), before)
		wantAccess := func() {
			t.Helper()
			c.must("", "schedule", "run", "--token-file", ann, "--wait", "nightly") // it compares the secret
			c.run("", "job", "list", "--token-file", carl).WantCode(t, e2e.RefusedCode)
			c.run("", "operator", "token", "create", "--role", "viewer", "--user", annsTwin).WantStderr(t, "same Unix UID as ann")
			c.signIn(testidp.Person("bob", "staff", "analysts")).Want(http.StatusOK, "bob")
			c.signIn(testidp.Person("ann", "staff")).Want(http.StatusForbidden)
			if out := c.must("", "job", "show", "--token-file", ann, "waiting").Stdout; !strings.Contains(out, "WAITING") {
				t.Errorf("the Spark job no longer waits:\n%s", out)
			}
			c.SameState(t)
		}
		wantAccess()
		if err := os.RemoveAll(filepath.Join(c.DataDir(c.Workers[0]), "work", logged)); err != nil {
			t.Fatal(err)
		}
		if out := c.must("", "logs", logged).Stdout; out != "an archived line\n" {
			t.Errorf("got the log %q, want the archived line", out)
		}

		c.must("", "operator", "upgrade", "finalize")
		c.must("", "operator", "snapshot", "restore", "--yes", backup)
		c.AwaitWorker(t, c.Workers[0], model.WorkerAlive)
		wantAccess()
		c.must("", "kill", "--token-file", ann, "waiting")
	})
}

func TestUpgrade_DevKeepsItsDataAndItsLogin(t *testing.T) {
	eachStoringBinary(t, func(t *testing.T, old string) {
		u := e2e.NewDevUser(t)
		withOld := func(stdin string, args ...string) e2e.Result {
			return e2e.StartWith(t, u.Home, old, u.Env, stdin, args...).Wait(t).WantCode(t, 0)
		}
		dev := e2e.StartLogged(t, "old hearth dev", u.Env, old, "dev", "--port", "0")
		dev.AwaitLog(t, "The cluster is ready")
		withOld("hunter2", "secret", "set", "db")
		withOld("", "submit", "--name", "nightly", "--schedule", "0 2 29 2 *", "--secret", "DB=db", "--", "sh", "-c", `test "$DB" = hunter2`)
		logged := string(withOld("", "submit", "--wait", "--", "echo", "an old line").App(t))
		withOld("", "operator", "snapshot", "save", "backup")
		u.Run(t, "", "job", "show", logged).WantCode(t, 0) // with the login that the old version has stored
		u.Stop(t, dev, syscall.SIGINT)

		dev = u.Start(t)
		u.Run(t, "", "schedule", "run", "--wait", "nightly").WantCode(t, 0)
		if out := u.Run(t, "", "logs", logged).WantCode(t, 0).Stdout; out != "an old line\n" {
			t.Errorf("got the log %q, want the old line", out)
		}
		if out := u.Run(t, "", "status").Stdout; strings.Contains(out, "finalize") {
			t.Errorf("hearth dev has left the upgrade to the user:\n%s", out)
		}
		u.Stop(t, dev, syscall.SIGINT)
	})
}
