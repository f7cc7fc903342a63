//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/internal/dirtree"
)

// DevUser is a user of `hearth dev` with a new home directory.
type DevUser struct {
	Home string
	Env  []string
}

// NewDevUser returns a user whose commands get env. The test fails if a process of their cluster outlives it.
func NewDevUser(t *testing.T, env ...string) DevUser {
	t.Helper()
	u := DevUser{Home: filepath.Join(t.TempDir(), "home")}
	if err := os.Mkdir(u.Home, 0o700); err != nil {
		t.Fatal(err)
	}
	u.Env = append([]string{"HOME=" + u.Home, "XDG_CONFIG_HOME=", "XDG_STATE_HOME=", "SPARK_HOME=", "DEV_USER=" + u.Home}, env...)
	t.Cleanup(func() {
		u.AwaitNoProcess(t)
		_ = dirtree.RemovePath(u.Home) // TempDir cannot remove a read-only Python environment
	})
	return u
}

// Start runs `hearth dev` on ports of the kernel's choice, and waits until it is ready.
func (u DevUser) Start(t *testing.T, flags ...string) *LoggedProcess {
	t.Helper()
	p := StartLogged(t, "hearth dev", u.Env, append([]string{Binary, "dev", "--port", "0"}, flags...)...)
	p.AwaitLog(t, "The cluster is ready")
	return p
}

// Stop signals `hearth dev` as a terminal does, and checks that it succeeds and leaves no process.
func (u DevUser) Stop(t *testing.T, dev *LoggedProcess, sig syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(-dev.Cmd.Process.Pid, sig); err != nil {
		t.Fatal(err)
	}
	dev.Succeed(t)
	if left := u.Processes(); len(left) > 0 {
		t.Errorf("processes have outlived hearth dev:\n%s", ListProcs(left))
	}
}

// Run runs a command without any flag that names the cluster.
func (u DevUser) Run(t *testing.T, stdin string, args ...string) Result {
	t.Helper()
	return StartWith(t, u.Home, Binary, u.Env, stdin, args...).Wait(t)
}

// Processes returns the user's commands, daemons and jobs.
func (u DevUser) Processes() []FoundProc {
	return ScanProcs(map[string]bool{"DEV_USER=" + u.Home: true})
}

// AwaitNoProcess waits until Processes is empty.
func (u DevUser) AwaitNoProcess(t *testing.T) {
	t.Helper()
	Eventually(t, 2*SettleWithin, "all processes have exited", func() string { return ListProcs(u.Processes()) })
}
