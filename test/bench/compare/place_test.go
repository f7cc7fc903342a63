//go:build e2e

package compare

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// A smoke test: the run is too small for its measurements to mean anything.
func TestBenchPlace_WithoutEtcd(t *testing.T) {
	testtier.Long(t)
	cmd := exec.Command(buildBench(t), "place", "--hearth", e2e.Binary, "-o", "json", "--dir", t.TempDir(),
		"--pairs", "1", "--saturated", "130", "--check")
	cmd.Env = []string{"PATH=/usr/bin:/bin"}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if code := cmd.ProcessState.ExitCode(); code != 1 {
		t.Fatalf("--check without etcd: exit code %d, %v:\n%s", code, err, stderr.String())
	}
	var r bench.Report
	if err := json.Unmarshal(out, &r); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	measured := map[string]bool{}
	for _, f := range r.Figures {
		measured[f.Name] = f.Median > 0
	}
	for _, name := range []string{"placements, 1 executor per app", "placements, 64 executors per app"} {
		if !measured[name] {
			t.Errorf("no result for %q in:\n%s", name, out)
		}
	}
	missing := 0
	for _, c := range r.Claims {
		if strings.HasPrefix(c.Missing, "peer missing") && !c.Met {
			missing++
		}
	}
	if missing == 0 {
		t.Errorf("no claim reports the missing peer:\n%s", out)
	}
}

func TestBenchPlace_RejectsTmpfs(t *testing.T) {
	out, err := exec.Command(buildBench(t), "place", "--hearth", e2e.Binary, "--dir", "/dev/shm").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "--dir") {
		t.Errorf("got %v:\n%s", err, out)
	}
}

// buildBench builds hearth-bench and returns its path.
func buildBench(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "hearth-bench")
	if out, err := exec.Command("go", "build", "-o", path, "github.com/hearthd/hearth/test/bench/hearth-bench").CombinedOutput(); err != nil {
		t.Fatalf("build hearth-bench: %v\n%s", err, out)
	}
	return path
}
