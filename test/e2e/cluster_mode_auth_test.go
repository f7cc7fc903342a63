//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/localcluster"
	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testtier"
)

// A cluster-mode driver needs no user token. It authenticates with a credential that is valid for
// one attempt, and its actions are audited under the submitter's name.
func TestClusterMode_AttemptCredential(t *testing.T) {
	testtier.Long(t)
	t.Setenv(secureVariable, "1")
	c := newCluster(t, size{masters: 3, workers: 2, cores: 4})
	ann := c.createToken(t, model.RoleSubmitter, "ann")

	r := c.as(t, ann, "driver", "submit", "--wait", "--memory", "64m", "--artifact", "file://"+hearthBinary+"#name=hearth", "--",
		"./hearth", "run", "--private-dir", "--keep-order", "echo task {}", ":::", "1", "2").wantCode(t, 0)
	id := strings.TrimSpace(r.stdout)
	if out := c.run(t, "driver", "logs", "--stdout", id).wantCode(t, 0).stdout; !strings.Contains(out, "task 1\ntask 2\n") {
		t.Errorf("hearth run in a driver wrote %q", out)
	}
	if v := c.driver(t, id); v.State != model.DriverFinished {
		t.Errorf("its driver is %s (%s)", v.State, v.Reason)
	}
	registered := ""
	for _, l := range c.auditLog(t, c.leader(t)) {
		if l.Action == "register app" && l.Credential == id+"/1" && l.Principal == "ann" {
			registered = l.Object
		}
	}
	if registered == "" {
		t.Error("no audit event for attempt 1 registering an application as ann")
	}

	r = c.as(t, ann, "driver", "submit", "--supervise", "--memory", "64m", "--artifact", "file://"+hearthBinary+"#name=hearth", "--",
		"sh", "-c", "./hearth submit --service --private-dir --detach --name own -- sleep 600; sleep 600").wantCode(t, 0)
	id = strings.TrimSpace(r.stdout)
	first := c.awaitAttempt(t, id, 1)
	dir := driverFiles(t, first.PID)
	c.awaitDriverApps(t, id, 1)
	as := func(dir string, args ...string) result {
		return startHearth(t, []string{config.EnvMasters + "=" + c.masterList, config.EnvTLSDir + "=" + dir}, "", args...).wait(t)
	}
	as(dir, "status").wantCode(t, 0)
	if r := as(dir, "settings", "set", "default_cores=1").wantCode(t, refusedCode); !strings.Contains(r.stderr, "SetSettings is not allowed for drivers in cluster mode") {
		t.Errorf("settings set as a driver: %q", r.stderr)
	}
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
	second := c.awaitAttempt(t, id, 2)
	for _, args := range [][]string{{"apps"}, {"submit", "--detach", "--", "true"}} {
		if r := as(kept, args...).wantCode(t, refusedCode); !strings.Contains(r.stderr, "attempt 1 of driver "+id+" has ended") {
			t.Errorf("%s with the first attempt's credential: %q", args[0], r.stderr)
		}
	}
	as(driverFiles(t, second.PID), "apps").wantCode(t, 0)
	c.as(t, ann, "driver", "kill", id).wantCode(t, 0)
	c.run(t, "driver", "wait", id).wantCode(t, 130)
}

// Regression test: a driver kept the CA bundle from its launch and trusted no master after a CA
// rotation.
func TestClusterMode_CARotation(t *testing.T) {
	testtier.Long(t)
	t.Setenv(secureVariable, "1")
	c := newCluster(t, size{masters: 1, workers: 1})
	id := strings.TrimSpace(c.run(t, "driver", "submit", "--memory", "64m", "--", "sleep", "600").wantCode(t, 0).stdout)
	file := filepath.Join(driverFiles(t, c.awaitAttempt(t, id, 1).PID), "ca.pem")
	hearth(t, "ca", "rotate", "start", localcluster.TLSDir(c.dir, "authority")).wantCode(t, 0)
	c.renew(t, time.Hour)
	eventually(t, 2*tlsconf.WatchInterval+settleWithin, "the driver trusts both CAs", func() string {
		text, err := os.ReadFile(file)
		if n := strings.Count(string(text), "BEGIN CERTIFICATE"); n != 2 {
			return fmt.Sprintf("%d CAs (%v)", n, err)
		}
		return ""
	})
	c.run(t, "driver", "kill", id).wantCode(t, 0)
}

// awaitDriverApps waits until a driver has registered the given number of applications.
func (c *cluster) awaitDriverApps(t *testing.T, id string, apps int) {
	t.Helper()
	eventually(t, settleWithin, fmt.Sprintf("%d applications of %s", apps, id), func() string {
		if v := c.driver(t, id); len(v.Apps) != apps {
			return fmt.Sprintf("%s has %v (%s)", v.State, v.Apps, v.Reason)
		}
		return ""
	})
}

// driverFiles returns the TLS directory of a driver process.
func driverFiles(t *testing.T, pid int) string {
	t.Helper()
	env, _ := processCredentials(t, pid, t.TempDir())
	for _, kv := range env {
		if dir, ok := strings.CutPrefix(kv, config.EnvTLSDir+"="); ok {
			return dir
		}
	}
	t.Fatalf("process %d has no %s", pid, config.EnvTLSDir)
	return ""
}
