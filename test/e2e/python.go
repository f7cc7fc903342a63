//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// PythonEnv returns the absolute directory of a virtual environment with the packages of
// tools/python/NAME.txt. The first call installs them, which can take minutes. Concurrent calls are
// safe. The hosts of the Spark tests' rig have the directory at the same path, for all users.
func PythonEnv(t testing.TB, name string) string {
	t.Helper()
	install := exec.Command(RepoPath("tools/install-python.sh"), name)
	install.Stderr = os.Stderr
	dir, err := install.Output()
	if err != nil {
		t.Fatalf("install tools/python/%s.txt: %v", name, err)
	}
	return strings.TrimSpace(string(dir))
}
