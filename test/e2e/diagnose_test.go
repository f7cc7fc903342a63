//go:build e2e

package e2e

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

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/localcluster"
)

// runDiagnoseSection runs the shell blocks of one section of the runbook in dir.
func runDiagnoseSection(t *testing.T, c *cluster, dir, heading string, env ...string) result {
	t.Helper()
	steps := blocks(t, filepath.Join("..", "..", "docs", "runbooks", "diagnose.md"), heading, "sh")
	script := "set -euo pipefail\nPATH=" + filepath.Dir(hearthBinary) + ":$PATH\n" + strings.Join(steps, "")
	script = strings.ReplaceAll(script, "seconds=30", "seconds=1")
	return startWith(t, dir, "bash", c.env(c.masterList, env...), "", "-c", script).wait(t)
}

func TestRunbook_Diagnose(t *testing.T) {
	t.Setenv(secureVariable, "1")
	c := newCluster(t, size{workers: 1, cores: 1})
	dir := t.TempDir()

	t.Run("profiles", func(t *testing.T) {
		master, worker := c.masters[0], c.workers[0]
		runDiagnoseSection(t, c, dir, "## Profile a daemon", "MASTER="+master.HTTP, "WORKER="+worker.ID,
			config.EnvTokenFile+"="+filepath.Join(localcluster.TLSDir(c.dir, "client"), "token")).wantCode(t, 0)
		const gzip = "\x1f\x8b"
		for name, want := range map[string]string{"master-cpu.pprof": gzip, "worker-heap.pprof": gzip, "master-stacks.txt": "goroutine "} {
			if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !strings.HasPrefix(string(got), want) {
				t.Errorf("%s starts with %.40q (%v), want %q", name, got, err, want)
			}
		}

		token := filepath.Join(dir, "ann.token")
		c.run(t, "token", "create", "--role", "submitter", "--name", "ann", "--out", token).wantCode(t, 0)
		submitter := access{tls: c.access.tls, token: readToken(t, token)}
		const heap = "/debug/pprof/heap"
		leader := c.leader(t) // it already knows the token
		for _, tc := range []struct {
			with       access
			addr, path string
			want       int
		}{
			{access{tls: c.access.tls}, leader.HTTP, heap, http.StatusUnauthorized},
			{submitter, leader.HTTP, heap, http.StatusForbidden},
			{submitter, leader.HTTP, "/workers/" + worker.ID + heap, http.StatusForbidden},
			{c.access, worker.HTTP, heap, http.StatusForbidden},
			{c.access, leader.HTTP, "/workers/nobody" + heap, http.StatusNotFound},
		} {
			resp, err := tc.with.get(t.Context(), tc.addr, tc.path)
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
		app := string(c.run(t, "submit", "--wait", "--", "sh", "-c", "exit 7").wantCode(t, 7).app(t))
		want := []string{
			"executor terminated: .* app=" + app + " executor=0 worker=" + c.workers[0].ID + " state=FAILED cause=app exit_code=7 ",
			"application terminated: .* app=" + app + " state=FAILED exit_code=7 reason=",
		}
		eventually(t, settleWithin, "the leader logs both terminations", func() string {
			r := runDiagnoseSection(t, c, c.dir, "## Find out why something terminated", "ID="+app)
			if !regexp.MustCompile("(?s)" + strings.Join(want, ".*")).MatchString(r.stdout) {
				return r.stdout + r.stderr
			}
			t.Log(r.stdout)
			return ""
		})
	})

	t.Run("lost quorum", func(t *testing.T) {
		runDiagnoseSection(t, c, dir, "## Check the cluster").wantCode(t, 0)
		c.sameState(t) // the survivor knows the token
		c.noQuorum = true
		want := []string{"no leader", "1 of 3 voters reachable", "docs/runbooks/lost-quorum.md"}
		for _, m := range c.masters[1:] {
			m.proc.kill9(t)
			want = append(want, m.ID+" at "+m.GRPC)
		}
		for _, run := range []func() result{
			func() result { return runDiagnoseSection(t, c, dir, "## Check the cluster") },
			func() result { return c.run(t, "submit", "--timeout", "1s", "--", "true") },
		} {
			eventually(t, settleWithin, "the error describes the quorum", func() string {
				r := run()
				if r.code != 3 || slices.ContainsFunc(want, func(s string) bool { return !strings.Contains(r.stderr, s) }) {
					return fmt.Sprintf("exit code %d: %s", r.code, r.stderr)
				}
				t.Log(r.stderr)
				return ""
			})
		}
		resp, err := c.access.get(t.Context(), c.masters[0].HTTP, "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), "1 of 3 voters reachable, but") {
			t.Errorf("/readyz: got %q, want the count without addresses", body)
		}
	})
}
