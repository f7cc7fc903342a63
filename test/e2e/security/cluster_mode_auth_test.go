//go:build e2e

package security

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// A cluster-mode driver needs no user token. It authenticates with a credential that is valid for
// one attempt, and its actions are audited under the submitter's name.
func TestClusterMode_AttemptCredential(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Masters: 3, Workers: 2, Cores: 4})
	ann := c.CreateToken(t, model.RoleSubmitter, "ann")

	r := c.As(t, ann, "submit", "--deploy-mode", "cluster", "--wait", "--memory", "64m", "--artifact", "file://"+e2e.Binary+"#name=hearth", "--",
		"./hearth", "run", "--private-dir", "--keep-order", "echo task {}", ":::", "1", "2").WantCode(t, 0)
	id := strings.TrimSpace(r.Stdout)
	if out := c.Run(t, "logs", "--stdout", id).WantCode(t, 0).Stdout; !strings.Contains(out, "task 1\ntask 2\n") {
		t.Errorf("hearth run in a driver wrote %q", out)
	}
	if v := c.Driver(t, id); v.State != model.JobFinished {
		t.Errorf("its driver is %s (%s)", v.State, v.Reason)
	}
	registered := ""
	for _, l := range c.AuditLog(t, c.Leader(t)) {
		if l.Action == "submit job" && l.Credential == id+"/1" && l.Principal == "ann" {
			registered = l.Object
		}
	}
	if registered == "" {
		t.Error("no audit event for attempt 1 registering an application as ann")
	}

	r = c.As(t, ann, "submit", "--deploy-mode", "cluster", "--supervise", "--memory", "64m", "--artifact", "file://"+e2e.Binary+"#name=hearth", "--",
		"sh", "-c", "./hearth submit --service --private-dir --detach --name own -- sleep 600; sleep 600").WantCode(t, 0)
	id = strings.TrimSpace(r.Stdout)
	first := c.AwaitAttempt(t, id, 1)
	dir := driverFiles(t, first.PID)
	awaitDriverApps(t, c, id, 1)
	as := func(dir string, args ...string) e2e.Result {
		return e2e.StartHearth(t, []string{config.EnvMasters + "=" + c.MasterList, config.EnvTLSDir + "=" + dir}, "", args...).Wait(t)
	}
	as(dir, "status").WantCode(t, 0)
	const denied = "SetSettings is not allowed for drivers in cluster mode"
	if r := as(dir, "settings", "set", "default_cores=1").WantCode(t, e2e.RefusedCode); !strings.Contains(r.Stderr, denied) {
		t.Errorf("settings set as a driver: %q", r.Stderr)
	}
	submitDriver := []string{"submit", "--deploy-mode", "cluster", "--detach", "--memory", "64m", "--", "true"}
	if r := as(dir, submitDriver...).WantCode(t, e2e.RefusedCode); !strings.Contains(r.Stderr, model.DriverTokenFix) {
		t.Errorf("a driver's own submission of a driver: %q", r.Stderr)
	}
	as(dir, slices.Insert(submitDriver, 1, "--token-file", ann)...).WantCode(t, 0)
	kept := filepath.Join(t.TempDir(), "kept")
	if err := os.CopyFS(kept, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"ca.pem", "cert.pem", "key.pem"} {
		if err := os.Chmod(filepath.Join(kept, name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := exec.Command("kill", "-9", fmt.Sprint(first.PID)).Run(); err != nil {
		t.Fatal(err)
	}
	second := c.AwaitAttempt(t, id, 2)
	for _, args := range [][]string{{"job", "list"}, {"submit", "--detach", "--", "true"}} {
		if r := as(kept, args...).WantCode(t, e2e.RefusedCode); !strings.Contains(r.Stderr, "attempt 1 of driver "+id+" has ended") {
			t.Errorf("%s with the first attempt's credential: %q", args[0], r.Stderr)
		}
	}
	as(driverFiles(t, second.PID), "job", "list").WantCode(t, 0)
	c.As(t, ann, "kill", id).WantCode(t, 0)
	c.Run(t, "wait", id).WantCode(t, 130)
}

// A driver that kept the CA bundle from its launch would trust no master after a CA rotation.
func TestClusterMode_CARotation(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	id := strings.TrimSpace(c.Run(t, "submit", "--deploy-mode", "cluster", "--memory", "64m", "--", "sleep", "600").WantCode(t, 0).Stdout)
	file := filepath.Join(driverFiles(t, c.AwaitAttempt(t, id, 1).PID), "ca.pem")
	e2e.Hearth(t, "operator", "ca", "rotate", "start", localcluster.TLSDir(c.Dir, "authority")).WantCode(t, 0)
	renew(t, c, time.Hour)
	e2e.Eventually(t, 2*tlsconf.WatchInterval+e2e.SettleWithin, "the driver trusts both CAs", func() string {
		text, err := os.ReadFile(file)
		if n := strings.Count(string(text), "BEGIN CERTIFICATE"); n != 2 {
			return fmt.Sprintf("%d CAs (%v)", n, err)
		}
		return ""
	})
	c.Run(t, "kill", id).WantCode(t, 0)
}

// awaitDriverApps waits until a driver has registered the given number of applications.
func awaitDriverApps(t *testing.T, c *e2e.Cluster, id string, apps int) {
	t.Helper()
	e2e.Eventually(t, e2e.SettleWithin, fmt.Sprintf("%d applications of %s", apps, id), func() string {
		list, err := e2e.AppRecords(t.Context(), c.Client, api.JobsRequest{All: true})
		own := slices.DeleteFunc(list.Jobs, func(a api.JobView) bool { return string(a.Ownership().Driver) != id })
		if len(own) != apps {
			v := c.Driver(t, id)
			return fmt.Sprintf("%s has %d (%s; %v)", v.State, len(own), v.Reason, err)
		}
		return ""
	})
}

// driverFiles returns the TLS directory of a driver process.
func driverFiles(t *testing.T, pid int) string {
	t.Helper()
	env, _ := e2e.ProcessCredentials(t, pid, t.TempDir())
	for _, kv := range env {
		if dir, ok := strings.CutPrefix(kv, config.EnvTLSDir+"="); ok {
			return dir
		}
	}
	t.Fatalf("process %d has no %s", pid, config.EnvTLSDir)
	return ""
}
