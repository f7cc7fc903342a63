//go:build e2e

package cli

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// runDiagnoseSection runs the shell blocks of one section of the runbook in dir.
func runDiagnoseSection(t *testing.T, c *e2e.Cluster, dir, heading string, env ...string) e2e.Result {
	t.Helper()
	return runDiagnoseSteps(t, c, dir, e2e.DocBlocks(t, e2e.RepoPath("docs/operators/diagnose.md"), heading, "sh"), env...)
}

func runDiagnoseSteps(t *testing.T, c *e2e.Cluster, dir string, steps []string, env ...string) e2e.Result {
	t.Helper()
	script := "set -euo pipefail\nPATH=" + filepath.Dir(e2e.Binary) + ":$PATH\n" + strings.Join(steps, "")
	script = strings.ReplaceAll(script, "seconds=30", "seconds=1")
	return e2e.StartWith(t, dir, "bash", c.Env(c.MasterList, env...), "", "-c", script).Wait(t)
}

func TestRunbook_Diagnose(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 1})
	dir := t.TempDir()

	t.Run("profiles", func(t *testing.T) {
		master, worker := c.Masters[0], c.Workers[0]
		steps := e2e.DocBlocks(t, e2e.RepoPath("deploy/README.md"), "## Profiling a daemon", "sh")
		runDiagnoseSteps(t, c, dir, steps, "MASTER="+master.HTTP, "WORKER="+worker.ID,
			config.EnvTokenFile+"="+filepath.Join(localcluster.TLSDir(c.Dir, "client"), "token")).WantCode(t, 0)
		const gzip = "\x1f\x8b"
		for name, want := range map[string]string{"master-cpu.pprof": gzip, "worker-heap.pprof": gzip, "master-stacks.txt": "goroutine "} {
			if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !strings.HasPrefix(string(got), want) {
				t.Errorf("%s starts with %.40q (%v), want %q", name, got, err, want)
			}
		}

		token := filepath.Join(dir, "ann.token")
		c.Run(t, "operator", "token", "create", "--role", "submitter", "--user", "ann", "--out", token).WantCode(t, 0)
		submitter := e2e.Access{TLS: c.Access.TLS, Token: e2e.ReadToken(t, token)}
		const heap = "/debug/pprof/heap"
		leader := c.Leader(t) // it already knows the token
		for _, tc := range []struct {
			with       e2e.Access
			addr, path string
			want       int
		}{
			{e2e.Access{TLS: c.Access.TLS}, leader.HTTP, heap, http.StatusUnauthorized},
			{submitter, leader.HTTP, heap, http.StatusForbidden},
			{submitter, leader.HTTP, "/workers/" + worker.ID + heap, http.StatusForbidden},
			{c.Access, worker.HTTP, heap, http.StatusForbidden},
			{c.Access, leader.HTTP, "/workers/nobody" + heap, http.StatusNotFound},
		} {
			resp, err := tc.with.Get(t.Context(), tc.addr, tc.path)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode != tc.want {
				t.Errorf("GET %s%s: status %d, want %d", tc.addr, tc.path, resp.StatusCode, tc.want)
			}
		}
	})

	t.Run("terminations", func(t *testing.T) {
		app := string(c.Run(t, "submit", "--wait", "--", "sh", "-c", "exit 7").WantCode(t, 7).App(t))
		want := []string{
			"executor terminated: .* app=" + app + " executor=0 worker=" + c.Workers[0].ID + " state=FAILED cause=app exit_code=7 ",
			"application terminated: .* app=" + app + " state=FAILED exit_code=7 reason=",
		}
		e2e.Eventually(t, e2e.SettleWithin, "the leader logs both terminations", func() string {
			steps := e2e.DocBlocks(t, e2e.RepoPath("deploy/README.md"), "## Finding out why a process terminated", "sh")
			r := runDiagnoseSteps(t, c, c.Dir, steps, "ID="+app)
			if !regexp.MustCompile("(?s)" + strings.Join(want, ".*")).MatchString(r.Stdout) {
				return r.Stdout + r.Stderr
			}
			t.Log(r.Stdout)
			return ""
		})
	})

	t.Run("lost quorum", func(t *testing.T) {
		runDiagnoseSection(t, c, dir, "## Check the cluster").WantCode(t, 0)
		c.SameState(t) // the survivor knows the token
		c.NoQuorum = true
		want := []string{"no leader", "1 of 3 voters reachable", "docs/operators/backup.md"}
		for _, m := range c.Masters[1:] {
			m.Proc.Kill9(t)
			want = append(want, m.ID+" at "+m.GRPC)
		}
		for _, run := range []func() e2e.Result{
			func() e2e.Result { return runDiagnoseSection(t, c, dir, "## Check the cluster") },
			func() e2e.Result { return c.Run(t, "submit", "--timeout", "1s", "--", "true") },
		} {
			e2e.Eventually(t, e2e.SettleWithin, "the error describes the quorum", func() string {
				r := run()
				if r.Code != 3 || slices.ContainsFunc(want, func(s string) bool { return !strings.Contains(r.Stderr, s) }) {
					return fmt.Sprintf("exit code %d: %s", r.Code, r.Stderr)
				}
				t.Log(r.Stderr)
				return ""
			})
		}
		resp, err := c.Access.Get(t.Context(), c.Masters[0].HTTP, "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), "1 of 3 voters reachable, but") {
			t.Errorf("/readyz: got %q, want the count without addresses", body)
		}
	})
}
