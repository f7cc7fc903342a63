//go:build linux

package launcher

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/workdir"
)

const app1 = model.JobID("app-20261130061500-0001")

func ref(n int) model.ExecutorRef {
	return model.ExecutorRef{Job: app1, Executor: model.ExecutorID(n)}
}

func testWorkDir(t *testing.T) *workdir.Dir {
	t.Helper()
	w, err := workdir.Open(filepath.Join(t.TempDir(), "work"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Close() })
	return w
}

func entries(t *testing.T, dir string) []string {
	t.Helper()
	list, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, e := range list {
		if e.Name() != "lock" {
			out = append(out, e.Name())
		}
	}
	return out
}

// sh runs a script that must succeed.
func sh(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-exc", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
}
