//go:build linux

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/test/support/testtier"
)

// clockTick is the unit of start times.
const clockTick = 10 * time.Millisecond

// inOwnPIDNamespace reports whether this process is the first of its PID namespace. If it is not, it
// runs the test in one that is, and the caller must return.
func inOwnPIDNamespace(t *testing.T) bool {
	t.Helper()
	if os.Getpid() == 1 {
		if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
			t.Skipf("cannot mount /proc: %v", err)
		}
		return true
	}
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe",
		"-test.run=^"+t.Name()+"$", "-test.v", fmt.Sprint("-test.short=", testing.Short()))
	cmd.SysProcAttr = &unix.SysProcAttr{Cloneflags: unix.CLONE_NEWPID, Unshareflags: unix.CLONE_NEWNS}
	switch out, err := cmd.CombinedOutput(); {
	case cmd.Process == nil, err == nil && strings.Contains(string(out), "--- SKIP"):
		t.Skipf("cannot choose PIDs in a new namespace: %v\n%s", err, out)
	case err != nil:
		t.Errorf("%v\n%s", err, out)
	}
	return false
}

// nextPID asks the kernel to assign pid next. Call it only inOwnPIDNamespace: every other process in
// the namespace would see PIDs reused within milliseconds.
func nextPID(pid int) error {
	return os.WriteFile("/proc/sys/kernel/ns_last_pid", []byte(strconv.Itoa(pid-1)), 0o600)
}

// exitedProcess starts and reaps a process group leader and returns its identity.
func exitedProcess(t *testing.T) Proc {
	t.Helper()
	cmd := exec.Command("sleep", "300")
	cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := procOf(t, cmd.Process.Pid)
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	return p
}

// unrelatedProcess is a process unrelated to any worker.
type unrelatedProcess struct {
	cmd  *exec.Cmd
	Proc // the process that must survive
}

func (f unrelatedProcess) end() {
	_ = unix.Kill(-f.cmd.Process.Pid, unix.SIGKILL)
	_ = f.cmd.Process.Kill()
	_ = f.cmd.Wait()
}

// reuse starts a process with the PID of an exited one. With asGroup, that process exits too and
// leaves a child, so only the process group ID is reused.
func reuse(t *testing.T, asGroup bool) (unrelatedProcess, Proc) {
	t.Helper()
	const attempts = 1000 // each races with the new threads of this process
	for range attempts {
		stored := exitedProcess(t)
		cmd := exec.Command("sleep", "300")
		if asGroup {
			cmd = exec.Command("sh", "-c", "sleep 300 >&- 2>&- & echo $!")
		}
		cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
		cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true}
		// Make sure that the start times differ by at least one tick.
		<-time.After(2 * clockTick)
		if err := nextPID(stored.PID); err != nil {
			t.Skipf("cannot choose PIDs: %v", err)
		}
		f := unrelatedProcess{cmd: cmd}
		if !asGroup {
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			f.Proc = procOf(t, cmd.Process.Pid)
		} else {
			out, err := cmd.Output()
			if err != nil {
				t.Fatal(err)
			}
			pid, err := strconv.Atoi(strings.TrimSpace(string(out)))
			if err != nil {
				t.Fatal(err)
			}
			f.Proc = procOf(t, pid)
		}
		if cmd.Process.Pid == stored.PID { // otherwise another process took the PID
			return f, stored
		}
		f.end()
	}
	t.Fatalf("no PID was reused in %d attempts", attempts)
	return unrelatedProcess{}, Proc{}
}

// See https://github.com/hashicorp/nomad/issues/23969.
func TestKillOrphans_IgnoresReusedPID(t *testing.T) {
	testtier.Real(t)
	if !inOwnPIDNamespace(t) {
		return
	}
	for name, asGroup := range map[string]bool{"PID": false, "process group ID": true} {
		t.Run(name, func(t *testing.T) {
			for run := range testtier.Size(3, 100) {
				f, stored := reuse(t, asGroup)
				if group, err := unix.Getpgid(f.PID); err != nil || group != stored.PID {
					t.Fatalf("run %d: unrelated process is in group %d, want %d (%v)", run, group, stored.PID, err)
				}
				wantUnharmed(t, fmt.Sprintf("run %d", run), f.Proc, stored)
				f.end()
				if t.Failed() {
					return
				}
			}
		})
	}
}

// After a reboot, both the PID and the start time may match.
func TestKillOrphans_IgnoresOtherBoot(t *testing.T) {
	for run := range testtier.Size(3, 100) {
		unrelated := startUnrelated(t)
		rebooted := unrelated
		rebooted.BootID = "another"
		wantUnharmed(t, fmt.Sprintf("run %d", run), unrelated, rebooted)
	}
}

// wantUnharmed runs a worker's startup cleanup for stored and asserts that the other process survives.
func wantUnharmed(t *testing.T, run string, unrelated, stored Proc) {
	t.Helper()
	killed, err := KillOrphans(t.Context(), "worker-without-any", []Proc{stored})
	if err != nil || len(killed) > 0 {
		t.Errorf("%s: killed %v, %v, want nothing", run, killed, err)
	}
	if running, err := IsRunning(stored); running || err != nil {
		t.Errorf("%s: %+v was mistaken for %+v (%v)", run, unrelated, stored, err)
	}
	if stored.BootID == unrelated.BootID {
		if err := stored.id().Signal(unix.SIGKILL); !errors.Is(err, unix.ESRCH) && !proc.IsGone(err) {
			t.Errorf("%s: signal: %v, want %v", run, err, unix.ESRCH)
		}
	}
	if running, err := IsRunning(unrelated); !running || err != nil {
		t.Errorf("%s: unrelated process was killed (%v)", run, err)
	}
}

func TestKillOrphans_KillsKnownProcess(t *testing.T) {
	stored := startUnrelated(t)
	killed, err := KillOrphans(t.Context(), "worker-without-any", []Proc{stored})
	if err != nil {
		t.Error(err)
	}
	diff(t, "killed when all three values match", killed, []Proc{stored})
}
