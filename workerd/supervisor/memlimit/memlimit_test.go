//go:build linux

package memlimit

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/internal/cgroup"
)

// fakeCgroup creates a directory with empty control files.
func fakeCgroup(t *testing.T, dir string, files ...string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// The supervisor's memory must not count against a process's limit
// (https://github.com/hashicorp/nomad/issues/4495). This checks the layout; the systemd tests in
// test/e2e/system check the kernel's accounting.
func TestPrepare_SupervisorOutsideLimits(t *testing.T) {
	base := t.TempDir()
	fakeCgroup(t, base, cgroupProcs, cgroupSubtree)
	supervisor := filepath.Join(base, SupervisorCgroup)
	fakeCgroup(t, supervisor, cgroupProcs)
	const worker, key = "worker-1", "app-1/0"
	fakeCgroup(t, filepath.Join(base, "hearth-"+cgroupName(worker)), cgroupSubtree)
	own := filepath.Join(base, "hearth-"+cgroupName(worker), cgroupName(key))
	fakeCgroup(t, own, "memory.max")
	pid := strconv.Itoa(os.Getpid())
	if err := os.WriteFile(filepath.Join(base, cgroupProcs), []byte(pid), 0o600); err != nil {
		t.Fatal(err)
	}

	tree, err := Prepare(cgroup.Dir(base), worker)
	if err != nil {
		t.Fatal(err)
	}
	cg, err := tree.Create(key, Limit{MiB: 256})
	if err != nil {
		t.Fatal(err)
	}
	cg.CloseFd()
	read := func(dir, name string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	diff(t, "supervisor cgroup members", read(supervisor, cgroupProcs), pid)
	diff(t, "process cgroup", string(cg.dir), own)
	diff(t, "memory.max", read(own, "memory.max"), "268435456")
	for _, dir := range []string{string(tree.dir), own} {
		if strings.HasPrefix(dir+"/", supervisor+"/") || strings.HasPrefix(supervisor+"/", dir+"/") {
			t.Errorf("%s and supervisor cgroup %s are nested", dir, supervisor)
		}
	}
	for _, dir := range []string{base, supervisor, string(tree.dir)} {
		if _, err := os.Stat(filepath.Join(dir, "memory.max")); err == nil {
			t.Errorf("%s has a limit too", dir)
		}
	}
}

func TestDelegated_ReturnsBaseOrReason(t *testing.T) {
	base, err := Delegated()
	if (base == "") == (err == nil) {
		t.Errorf("Delegated() = %q, %v, want either a cgroup or a reason", base, err)
	}
}

func TestCheckDelegation_Controllers(t *testing.T) {
	for _, c := range []struct {
		name        string
		controllers string
		want        string
	}{
		{"memory is delegated", "cpu memory pids\n", ""},
		{"memory is not delegated", "cpu pids memory_recursiveprot\n", "not delegated"},
		{"no cgroup at all", "-", "cannot be read"},
	} {
		t.Run(c.name, func(t *testing.T) {
			base := t.TempDir()
			files := map[string]string{"cgroup.controllers": c.controllers, cgroupProcs: "", cgroupSubtree: ""}
			if c.controllers == "-" {
				files = nil
			}
			for name, content := range files {
				if err := os.WriteFile(filepath.Join(base, name), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			err := checkDelegation(cgroup.Dir(base))
			if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
				t.Errorf("error %v, want one with %q", err, c.want)
			}
		})
	}
	diff(t, "base", delegatedBase("/sys/fs/cgroup/a/"+SupervisorCgroup), cgroup.Dir("/sys/fs/cgroup/a"))
	diff(t, "base", delegatedBase("/sys/fs/cgroup/a"), cgroup.Dir("/sys/fs/cgroup/a"))
}

func TestMovable_RejectsForeignProcess(t *testing.T) {
	base := t.TempDir()
	write := func(pids ...int) {
		text := strings.Trim(strings.Join(strings.Fields(fmt.Sprint(pids)), "\n"), "[]")
		if err := os.WriteFile(filepath.Join(base, cgroupProcs), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(os.Getpid())
	if pids, err := movable(cgroup.Dir(base)); err != nil || len(pids) != 1 {
		t.Errorf("own process alone: %v, %v", pids, err)
	}
	unrelated := exec.CommandContext(t.Context(), "sleep", "300")
	if err := unrelated.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unrelated.Wait() })
	write(os.Getpid(), unrelated.Process.Pid)
	if _, err := movable(cgroup.Dir(base)); err == nil {
		t.Error("an unrelated process would be moved")
	}
}

func TestGroup_LimitAndOOMKilled(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"memory.max", "memory.oom.group"} { // no memory.swap.max, as on a machine without swap
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cg := &Group{dir: cgroup.Dir(dir)}
	if err := cg.SetLimit(Limit{MiB: 256}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"memory.max": "268435456", "memory.oom.group": "1"} {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		diff(t, name, string(b), want)
	}
	for content, want := range map[string]bool{"low 0\noom 1\noom_kill 1\n": true, "oom 1\noom_kill 0\n": false} {
		if err := os.WriteFile(filepath.Join(dir, "memory.events"), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := cg.OOMKilled(); got != want {
			t.Errorf("oom killed with %q: %v", content, got)
		}
	}
}

func diff(t *testing.T, what string, got, want any) {
	t.Helper()
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("%s (-want +got):\n%s", what, d)
	}
}

func TestGroup_ReportsUsageWithoutPageCache(t *testing.T) {
	g := &Group{dir: cgroup.Dir(t.TempDir())}
	for name, text := range map[string]string{
		"cpu.stat": "usage_usec 2500000\nuser_usec 7\n", "memory.peak": "9000\n", "memory.stat": "anon 0\nfile 2000\n",
	} {
		if err := os.WriteFile(filepath.Join(string(g.dir), name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if cpu, peak := g.CPUTime(), g.PeakMemory(); cpu != 2500*time.Millisecond || peak != 7000 {
		t.Errorf("got %v and %d bytes, want 2.5s and 7000", cpu, peak)
	}
}
