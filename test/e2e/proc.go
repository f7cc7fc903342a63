//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// GoneWithin guards the wait for a process's exit against hanging.
const GoneWithin = SettleWithin

// Proc is a process that need not be a child of the test. The handle is a pidfd, so signals are
// safe from PID reuse.
type Proc struct {
	PID    int
	Handle *os.Process
}

// OpenProc returns a handle to a process.
func OpenProc(t testing.TB, pid int) Proc {
	t.Helper()
	h, err := os.FindProcess(pid)
	if err != nil {
		t.Fatalf("find process %d: %v", pid, err)
	}
	return Proc{PID: pid, Handle: h}
}

// Signal fails the test if the process is gone.
func (p Proc) Signal(t testing.TB, sig syscall.Signal) {
	t.Helper()
	if err := p.Handle.Signal(sig); err != nil {
		t.Fatalf("send %s to process %d: %v", sig, p.PID, err)
	}
}

// Alive is false for zombies too.
func (p Proc) Alive() bool {
	return p.Handle.Signal(syscall.Signal(0)) == nil && !Zombie(p.PID)
}

// Kill9 sends SIGKILL and waits for the process to exit.
func (p Proc) Kill9(t testing.TB) {
	t.Helper()
	p.Signal(t, syscall.SIGKILL)
	p.AwaitEnd(t, GoneWithin)
}

// AwaitEnd waits for the process to exit and returns the elapsed time.
func (p Proc) AwaitEnd(t testing.TB, within time.Duration) time.Duration {
	t.Helper()
	return Eventually(t, within, fmt.Sprintf("exit of process %d", p.PID), func() string {
		if p.Alive() {
			return "still running"
		}
		return ""
	})
}

// Zombie reports whether all threads of a process have exited. The main thread can exit first while
// the others still hold files and locks.
func Zombie(pid int) bool {
	state, _ := ProcStat(pid)
	if state != "" && state != "Z" && state != "X" {
		return false
	}
	threads, err := os.ReadDir(filepath.Join("/proc", strconv.Itoa(pid), "task"))
	return err != nil || len(threads) <= 1
}

// ProcStat returns the state letter and the parent of a process. The state is "" once it is reaped.
func ProcStat(pid int) (state string, parent int) {
	stat, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
	// The state follows the command name, which may itself contain parentheses.
	_, _ = fmt.Sscan(string(stat[bytes.LastIndexByte(stat, ')')+1:]), &state, &parent)
	return state, parent
}

// PeakMiB returns the peak resident memory of a process.
func PeakMiB(t testing.TB, pid int) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "status"))
	if err != nil {
		t.Fatal(err)
	}
	var kib int
	for line := range strings.Lines(string(text)) {
		if v, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			if _, err := fmt.Sscan(v, &kib); err != nil {
				t.Fatal(err)
			}
		}
	}
	return kib >> 10
}

// FoundProc is a process matched by ScanProcs.
type FoundProc struct {
	PID     int
	Parent  int
	Cmdline string
	App     string // HEARTH_APP_ID, "" if it has none
	Exec    string // HEARTH_EXECUTOR_ID
	Driver  string // HEARTH_DRIVER_ID
	Worker  string // HEARTH_WORKER_ID
}

func (f FoundProc) String() string {
	return fmt.Sprintf("%d (%s; app %q, worker %q)", f.PID, f.Cmdline, f.App, f.Worker)
}

// ScanProcs lists running processes whose environment contains one of entries.
func ScanProcs(entries map[string]bool) []FoundProc {
	dirs, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var out []FoundProc
	for _, d := range dirs {
		pid, err := strconv.Atoi(d.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		// Unreadable processes belong to other users.
		env, err := os.ReadFile(filepath.Join("/proc", d.Name(), "environ"))
		if err != nil {
			continue
		}
		f, ours := FoundProc{PID: pid}, false
		for kv := range strings.SplitSeq(string(env), "\x00") {
			ours = ours || entries[kv]
			if v, ok := strings.CutPrefix(kv, "HEARTH_APP_ID="); ok {
				f.App = v
			}
			if v, ok := strings.CutPrefix(kv, "HEARTH_EXECUTOR_ID="); ok {
				f.Exec = v
			}
			if v, ok := strings.CutPrefix(kv, "HEARTH_DRIVER_ID="); ok {
				f.Driver = v
			}
			if v, ok := strings.CutPrefix(kv, "HEARTH_WORKER_ID="); ok {
				f.Worker = v
			}
		}
		if !ours || Zombie(pid) {
			continue
		}
		line, _ := os.ReadFile(filepath.Join("/proc", d.Name(), "cmdline")) // for the message only
		f.Cmdline = strings.TrimSpace(strings.ReplaceAll(string(line), "\x00", " "))
		_, f.Parent = ProcStat(pid)
		out = append(out, f)
	}
	return out
}

// ListProcs formats the first five processes for a failure message.
func ListProcs(procs []FoundProc) string {
	var b strings.Builder
	for n, p := range procs {
		if n == 5 {
			fmt.Fprintf(&b, "… %d in all", len(procs))
			break
		}
		fmt.Fprintf(&b, "%s\n", p)
	}
	return b.String()
}
