//go:build e2e

package system

import (
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// knownLoad holds 1 GiB and 64 MiB of disk, and forks two busy processes that share that memory. Each process logs
// the time and its own CPU time. With the argument "true" it ignores SIGCHLD, as PySpark's daemon does.
const knownLoad = `
import os, signal, sys, time
def log(): os.write(1, b"cpu %d %f %f\n" % (os.getpid(), time.time(), time.process_time()))
if sys.argv[1] == "true": signal.signal(signal.SIGCHLD, signal.SIG_IGN)
with open("file", "wb") as f:
    f.write(os.urandom(64 << 20)); f.flush(); os.fsync(f.fileno())
held = b"x" * (1 << 30)
log()
for _ in range(2):
    if os.fork() == 0:
        while True:
            log()
            until = time.time() + 0.1
            while time.time() < until: pass
time.sleep(600)
`

type hearthCLI func(t *testing.T, args ...string) e2e.Result

// cpuLog is what the processes of knownLoad have logged, by PID.
type cpuLog map[int][]struct{ wall, cpu float64 }

func readCPULog(t *testing.T, run hearthCLI, app model.JobID) cpuLog {
	t.Helper()
	log := cpuLog{}
	for line := range strings.Lines(run(t, "logs", string(app)).Stdout) {
		var pid int
		var p struct{ wall, cpu float64 }
		if _, err := fmt.Sscanf(line, "cpu %d %f %f\n", &pid, &p.wall, &p.cpu); err == nil {
			log[pid] = append(log[pid], p)
		}
	}
	return log
}

// secondsUntil returns the CPU time that all processes had used at a time in seconds since 1970.
func (l cpuLog) secondsUntil(wall float64) (sum float64) {
	for _, points := range l {
		var cpu float64
		for _, p := range points {
			if p.wall <= wall {
				cpu = p.cpu
			}
		}
		sum += cpu
	}
	return sum
}

// rates returns the lowest and highest CPU rate that a sample can have had, if it was the latest between from and to.
// On a busy machine that is less than two cores, and varies.
func (l cpuLog) rates(from, to time.Time) (low, high float64) {
	low = math.Inf(1)
	period := wire.StatsInterval.Seconds()
	for end := from.Add(-2 * wire.StatsInterval); end.Before(to); end = end.Add(100 * time.Millisecond) {
		wall := float64(end.UnixMilli()) / 1000
		rate := (l.secondsUntil(wall) - l.secondsUntil(wall-period)) / period
		low, high = min(low, rate), max(high, rate)
	}
	return low, high
}

func checkKnownLoad(t *testing.T, run hearthCLI, hasCgroups bool) {
	t.Helper()
	app := run(t, "submit", "--private-dir", "--detach", "--cores", "2", "--memory", "1200m", "--",
		"python3", "-c", knownLoad, fmt.Sprint(hasCgroups)).WantCode(t, 0).App(t)
	e2e.Eventually(t, 3*emulatedWithin, "both processes are busy", func() string {
		if log := readCPULog(t, run, app); len(log) < 3 {
			return fmt.Sprint(log)
		}
		return ""
	})
	// The sample that a view shows is up to two intervals old, and covers a third. This check costs the job
	// almost no CPU time.
	pids := readCPULog(t, run, app)
	e2e.Steady(t, 3*wire.StatsInterval+time.Second, "the processes run", func() string {
		for pid := range pids {
			if err := syscall.Kill(pid, 0); errors.Is(err, syscall.ESRCH) {
				return fmt.Sprintf("process %d has exited", pid)
			}
		}
		return ""
	})
	view := func() (v api.JobView) {
		run(t, "job", "show", string(app), "-o", "json").WantCode(t, 0).Decode(t, &v)
		return v
	}
	asked := time.Now()
	running := view()
	used := running.Used
	answered := time.Now()
	if used.Cores == nil || used.MemoryMiB == nil || used.DiskMiB == nil {
		t.Fatalf("got %+v, want cores, memory and disk", used)
	}
	within := func(what string, got, low, high float64) {
		t.Helper()
		t.Logf("%s: %.2f; the truth is %.2f to %.2f", what, got, low, high)
		if got < 0.9*low || got > 1.1*high {
			t.Errorf("%s: got %.2f, want %.2f to %.2f within 10%%", what, got, low, high)
		}
	}
	low, high := readCPULog(t, run, app).rates(asked, answered)
	within("cores", *used.Cores, low, high)
	within("memory in MiB", float64(*used.MemoryMiB), 1024, 1024)
	within("disk in MiB", float64(*used.DiskMiB), 64, 64)
	if math.Abs(*used.Cores-2) > 0.2 {
		testtier.Timed(t).Errorf("got %.2f cores, want 2 within 10%%", *used.Cores)
	}

	run(t, "kill", string(app)).WantCode(t, 0)
	var exited api.ExecutorView
	e2e.Eventually(t, emulatedWithin, "the job has exited", func() string {
		exited = view().Executors[0]
		if !exited.State.Terminal() {
			return string(exited.State)
		}
		return ""
	})
	log := readCPULog(t, run, app)
	total := log.secondsUntil(math.Inf(1))
	// The processes cannot log the time that the kernel takes to free their memory. It is less than filling it took.
	filling := log[running.Executors[0].PID][0].cpu
	within("CPU seconds at the exit", float64(exited.CPUMs)/1000, total, total+filling)
}

func TestUsed_KnownLoad(t *testing.T) {
	testtier.Long(t)
	if _, err := exec.LookPath("python3"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs root and python3")
	}
	hiding := filepath.Join(t.TempDir(), "hearth")
	script := "#!/bin/sh\n" + `exec unshare -m sh -ec 'mount -t tmpfs none /sys/fs/cgroup; exec "$@"' sh ` + e2e.Binary + ` "$@"`
	if err := os.WriteFile(hiding, []byte(script), 0o700); err != nil { //nolint:gosec // must be executable
		t.Fatal(err)
	}
	for name, binary := range map[string]string{"as the host allows": e2e.Binary, "without cgroups": hiding} {
		t.Run(name, func(t *testing.T) {
			c := e2e.NewClusterOf(t, binary, e2e.Size{Masters: 1, Workers: 1})
			v, err := c.Leader(t).View()
			if err != nil {
				t.Fatal(err)
			}
			hasCgroups := v.Workers[0].Labels[model.CapabilityMemoryLimit] != ""
			if hasCgroups && binary == hiding {
				t.Fatal("the worker has found cgroups")
			}
			checkKnownLoad(t, func(t *testing.T, args ...string) e2e.Result { return c.Run(t, args...) }, hasCgroups)
		})
	}
}

func TestSystemd_KnownLoad(t *testing.T) {
	in := install(t)
	in.wantLimitsEnforced(t)
	const hasCgroups = true
	checkKnownLoad(t, in.run, hasCgroups)
}
