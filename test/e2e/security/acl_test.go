//go:build e2e

package security

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
)

func TestACL_RolesAndAuditLogSurviveFailover(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{})
	vera, sam, olga := c.CreateToken(t, model.RoleViewer, "vera"), c.CreateToken(t, model.RoleSubmitter, "sam"),
		c.CreateToken(t, model.RoleOperator, "olga")

	others := c.As(t, olga, "submit", "--service", "--detach", "--name", "others", "--", "sleep", "1000").WantCode(t, 0).App(t)
	own := c.As(t, sam, "submit", "--service", "--detach", "--name", "own", "--", "sleep", "1000").WantCode(t, 0).App(t)
	c.As(t, vera, "status").WantCode(t, 0)
	c.As(t, vera, "job", "show", string(own)).WantCode(t, 0)

	want := []string{
		"olga: submit job " + string(others) + ": ok",
		"sam: submit job " + string(own) + ": ok",
	}
	refused := func(file, name string, line string, args ...string) {
		t.Helper()
		c.As(t, file, args...).WantCode(t, e2e.RefusedCode).WantStderr(t, name)
		want = append(want, name+": "+line+": refused")
	}
	refused(vera, "vera", "kill job "+string(own), "kill", string(own))
	refused(vera, "vera", "submit job ", "submit", "--", "true")
	refused(vera, "vera", "set settings ", "settings", "set", "default_cores=3")
	refused(vera, "vera", "audit ", "operator", "audit")
	refused(sam, "sam", "kill job "+string(others), "kill", string(others))
	refused(sam, "sam", "set settings ", "settings", "set", "default_cores=3")
	refused(sam, "sam", "transfer leadership ", "operator", "raft", "transfer")
	refused(sam, "sam", "tokens ", "operator", "token", "list")
	refused(sam, "sam", "create token sam", "operator", "token", "create", "--role", "operator", "--user", "sam")

	// A worker certificate grants no user access.
	dir, _ := c.Issue(t, tlsconf.RoleWorker, "eve")
	e2e.StartHearth(t, []string{config.EnvMasters + "=" + c.MasterList, config.EnvTLSDir + "=" + dir}, "", "kill",
		string(others)).Wait(t).WantCode(t, e2e.RefusedCode)
	// A revoked token is rejected even with a valid certificate.
	gone := c.CreateToken(t, model.RoleOperator, "gone")
	var tokens struct {
		Tokens []api.TokenView `json:"tokens"`
	}
	// A standby may not have applied the new token yet.
	e2e.Eventually(t, e2e.SettleWithin, "the new token is listed", func() string {
		c.Run(t, "operator", "token", "list", "-o", "json").WantCode(t, 0).Decode(t, &tokens)
		if !slices.ContainsFunc(tokens.Tokens, func(v api.TokenView) bool { return v.Name == "gone" }) {
			return fmt.Sprintf("%d tokens are listed", len(tokens.Tokens))
		}
		return ""
	})
	for _, tok := range tokens.Tokens {
		if tok.Name == "gone" {
			c.Run(t, "operator", "token", "revoke", string(tok.ID)).WantCode(t, 0)
			want = append(want, principalOf(t, c)+": revoke operator token of gone "+string(tok.ID)+": ok")
		}
	}
	c.As(t, gone, "kill", string(others)).WantCode(t, e2e.RefusedCode).WantStderr(t, "token")

	c.As(t, sam, "kill", string(own)).WantCode(t, 0)
	c.As(t, olga, "settings", "set", "default_cores=3").WantCode(t, 0)
	want = append(want, "sam: kill job "+string(own)+": ok", "olga: set setting default_cores=3: ok")

	leader := c.Leader(t)
	e2e.Eventually(t, e2e.SettleWithin, "the leader's audit log is complete", func() string { return e2e.MissingAudit(c.AuditLog(t, leader), want) })
	leader.Proc.Kill9(t)
	for _, m := range e2e.Living(c.Masters) {
		e2e.Eventually(t, e2e.SettleWithin, "the audit log is complete on "+m.Name+" after the leader's death",
			func() string { return e2e.MissingAudit(c.AuditLog(t, m), want) })
		e2e.Eventually(t, e2e.SettleWithin, m.Name+" has logged an event", func() string {
			if !strings.Contains(e2e.ReadText(t, c.DataDir(m)+".log"), "default_cores=3") {
				return "its log lacks olga's change"
			}
			return ""
		})
	}
	back := c.Restart(t, leader)
	e2e.Eventually(t, e2e.SettleWithin, "the restarted master's audit log is complete",
		func() string { return e2e.MissingAudit(c.AuditLog(t, back), want) })

	for _, l := range c.AuditLog(t, back, "--user", "sam") {
		if l.Principal != "sam" || l.From != "127.0.0.1" || !strings.HasPrefix(l.Credential, "token-") {
			t.Errorf("--user sam shows %+v", l)
		}
	}
	if lines := c.AuditLog(t, back, "--job", string(others)); e2e.MissingAudit(lines, []string{want[0], want[6]}) != "" {
		t.Errorf("--job shows %+v", lines)
	}
	c.As(t, olga, "kill", string(others)).WantCode(t, 0)
}

// principalOf returns the principal that the harness authenticates as.
func principalOf(t *testing.T, c *e2e.Cluster) string {
	t.Helper()
	for _, l := range c.AuditLog(t, c.Leader(t)) {
		if l.Action == "create viewer token for vera" {
			return l.Principal
		}
	}
	t.Fatal("no audit event for the creation of vera's token")
	return ""
}

// With tokens required, a new master writes the first operator token to its data directory and
// rejects requests without a token, even on loopback.
func TestACL_BootstrapToken(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "master")
	m := e2e.StartHearth(t, nil, "", "master", "--data-dir", dir, "--tokens", "required",
		"--grpc-port", "0", "--raft-port", "0", "--serf-port", "0", "--http-port", "0")
	defer func() {
		_ = m.Cmd.Process.Signal(os.Interrupt)
		m.Wait(t).WantStderr(t, "access.tokens is required without TLS")
	}()
	var where endpointfile.Endpoints
	file := filepath.Join(dir, "operator.token")
	e2e.Eventually(t, e2e.SettleWithin, "the master is ready and has written a token", func() string {
		var err error
		if where, err = endpointfile.Read(dir, endpointfile.Ready, m.Cmd.Process.Pid); err != nil {
			return err.Error()
		}
		if _, err = os.Stat(file); err != nil {
			return err.Error()
		}
		return ""
	})
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("token file: %v, %v", info, err)
	}
	env := []string{config.EnvMasters + "=" + where.GRPC}
	for _, args := range [][]string{
		{"status"},
		{"submit", "--detach", "--", "true"},
		{"operator", "token", "list"},
		{"operator", "audit"},
		{"settings", "set", "default_cores=1"},
	} {
		e2e.StartHearth(t, env, "", args...).Wait(t).WantCode(t, e2e.RefusedCode).WantStderr(t, "HEARTH_TOKEN_FILE")
		if r := e2e.StartHearth(t, append(env, config.EnvTokenFile+"="+file), "", args...).Wait(t); args[0] != "submit" {
			r.WantCode(t, 0)
		}
	}
	if err := os.Chmod(file, 0o644); err != nil {
		t.Fatal(err)
	}
	e2e.StartHearth(t, env, "", "status", "--token-file", file).Wait(t).WantCode(t, 2).WantStderr(t, "chmod 600")
}

// Searches logs, HTTP responses, CLI output, command lines and a goroutine dump for known secrets.
func TestSecrets_NeverInOutput(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{})
	secrets := map[string]string{}
	for _, role := range model.Roles() {
		file := c.CreateToken(t, role, "p-"+string(role))
		secrets["token of "+string(role)] = e2e.ReadToken(t, file).Reveal()
		c.As(t, file, "status", "--timeout", "20s").WantCode(t, 0)
		c.As(t, file, "settings", "set", "default_cores=nonsense") // provokes an error, which may be logged
	}
	bad := filepath.Join(t.TempDir(), "bad.token")
	stranger := "hearth_" + strings.Repeat("Zx9-", 10) + "abDMz5mH" // valid checksum
	if err := os.WriteFile(bad, []byte(stranger), 0o600); err != nil {
		t.Fatal(err)
	}
	secrets["unknown token"] = stranger
	refusal := c.As(t, bad, "status")
	refusal.WantCode(t, e2e.RefusedCode)
	texts := map[string]string{"an error": refusal.Stderr}

	// An application with a driver adds session tokens and executor secrets.
	d := c.LocalDriver(t, "driver")
	d.Next(t, tasksched.EventExecutorReady, e2e.SettleWithin)
	app := d.App()
	v := c.AwaitRunning(t, app, 1)
	_, file := e2e.ProcessCredentials(t, e2e.RunningExecutors(v)[0].PID, t.TempDir())
	secrets["secret of an executor"] = strings.TrimSpace(e2e.ReadText(t, file))
	registered, err := c.Client.SubmitJob(t.Context(), model.JobSpec{
		Name: "no driver", Kind: model.KindTasks, DriverAddr: "127.0.0.1:9", Profile: model.Profile{Cores: 1, MemoryMiB: 64},
	})
	if err != nil {
		t.Fatal(err)
	}
	secrets["session token"] = registered.Token.Reveal()
	if err := c.Client.SetTargets(t.Context(), api.SetTargetsRequest{
		App: registered.Job, Token: registered.Token,
		Totals: map[int]int{7: 1},
	}); err == nil {
		t.Error("SetTargets accepted an unknown profile")
	} else {
		texts["an error about targets"] = err.Error()
	}
	// A cluster-mode driver adds its secret and the key derived from it.
	r := c.Run(t, "submit", "--deploy-mode", "cluster", "--memory", "64m", "--", "sleep", "600").WantCode(t, 0)
	clusterMode := c.AwaitAttempt(t, strings.TrimSpace(r.Stdout), 1)
	_, file = e2e.ProcessCredentials(t, clusterMode.PID, t.TempDir())
	secrets["secret of a driver"] = strings.TrimSpace(e2e.ReadText(t, file))
	secrets["key of a driver"] = strings.Split(e2e.ReadText(t, filepath.Join(driverFiles(t, clusterMode.PID), "key.pem")), "\n")[1]
	for _, path := range e2e.Glob(t, c.Dir, "tls/*/gossip.key") {
		for n, key := range strings.Fields(e2e.ReadText(t, path)) {
			secrets[fmt.Sprintf("gossip key %d of %s", n, path)] = key
		}
	}
	for _, path := range e2e.Glob(t, c.Dir, "tls/*/key.pem") {
		secrets[path] = strings.Split(e2e.ReadText(t, path), "\n")[1]
	}
	for _, args := range [][]string{
		{"status", "-o", "json"},
		{"job", "list", "--all", "-o", "json"},
		{"job", "show", string(app), "-o", "json"},
		{"worker", "list", "-o", "json"},
		{"job", "show", strings.TrimSpace(r.Stdout), "-o", "json"},
		{"operator", "audit", "--limit", "0", "-o", "json"},
		{"operator", "token", "list", "-o", "json"},
		{"settings", "get", "-o", "json"},
		{"operator", "raft", "list", "-o", "json"},
		{"operator", "gossip", "members", "-o", "json"},
	} {
		r := c.Run(t, args...).WantCode(t, 0)
		texts["hearth "+strings.Join(args, " ")] = r.Stdout + r.Stderr
	}
	for _, n := range c.Nodes() {
		for _, path := range []string{
			"/", "/json", "/metrics", "/healthz", "/readyz", "/v1/cluster", "/v1/jobs",
			"/v1/workers", "/v1/jobs/" + string(app),
		} {
			if text, there := bodyOf(t, c, n, path); there {
				texts[n.Name+path] = text
			}
		}
	}
	for pid, line := range commandLines(t) {
		texts["command line of "+pid] = line
	}
	quitDaemon(t, c, c.Leader(t))
	for _, path := range e2e.Glob(t, c.Dir, "*.log") {
		texts[path] = e2e.ReadText(t, path)
	}
	if len(texts) < 30 || len(secrets) < 8 {
		t.Errorf("only %d texts were searched for %d secrets", len(texts), len(secrets))
	}
	for where, text := range texts {
		for what, secret := range secrets {
			if len(secret) < 16 {
				t.Fatalf("%s is too short to search for: %d bytes", what, len(secret))
			}
			if strings.Contains(text, secret) {
				t.Errorf("%s is shown in %s", what, where)
			}
		}
	}
	t.Logf("%d secrets are in none of %d texts", len(secrets), len(texts))
	c.Run(t, "kill", strings.TrimSpace(r.Stdout)).WantCode(t, 0)
}

// quitDaemon makes a daemon dump its goroutines to its log, as a crash would, and restarts it.
func quitDaemon(t *testing.T, c *e2e.Cluster, n *e2e.Node) {
	t.Helper()
	n.Proc.Signal(t, syscall.SIGQUIT)
	n.Proc.AwaitEnd(t, e2e.SettleWithin)
	c.Restart(t, n)
}

// bodyOf returns up to 4 MiB of a daemon's HTTP response, or false if the request fails.
func bodyOf(t *testing.T, c *e2e.Cluster, n *e2e.Node, path string) (string, bool) {
	t.Helper()
	resp, err := c.Access.Get(t.Context(), n.HTTP, path)
	if err != nil {
		return "", false
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 4<<20))
	if err != nil {
		t.Fatal(err)
	}
	return string(text), true
}

// commandLines returns the command line of every process on this machine, by PID.
func commandLines(t *testing.T) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, path := range e2e.Glob(t, "/proc", "[0-9]*/cmdline") {
		if text, err := os.ReadFile(path); err == nil && len(text) > 0 { // the process may have exited
			out[filepath.Base(filepath.Dir(path))] = string(text)
		}
	}
	return out
}
