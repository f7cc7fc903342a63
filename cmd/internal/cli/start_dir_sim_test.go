//go:build linux

package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

func TestSimSubmit_RefusesPathThatMeansOtherFilesAtTheTop(t *testing.T) {
	below := filepath.Join(t.TempDir(), "conf")
	if err := os.Mkdir(below, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Chdir(below)
	for _, name := range []string{"rate.txt", "../rate.txt"} {
		if err := os.WriteFile(name, []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	runJobs(t, func(t *testing.T, s *simCLI) {
		s.match("submit --project .. -- cat rate.txt", cmdutil.ExitUsage, `"rate.txt" means other files`)
	})
}
