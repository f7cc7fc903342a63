//go:build linux

package limits

import (
	"errors"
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
	"github.com/hearthd/hearth/test/support/testtier"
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
	tree := newTree(node{true, map[string]cgroup.Dir{Memory: cgroup.Dir(base)}}, worker)
	defer tree.Close()
	name := filepath.Base(string(tree.dirs[Memory]))
	fakeCgroup(t, filepath.Join(base, name), cgroupSubtree)
	own := filepath.Join(base, name, "x-1")
	pid := strconv.Itoa(os.Getpid())
	if err := os.WriteFile(filepath.Join(base, cgroupProcs), []byte(pid), 0o600); err != nil {
		t.Fatal(err)
	}

	if err := tree.prepare(); err != nil {
		t.Fatal(err)
	}
	fakeCgroup(t, own, "memory.max")
	cg, err := tree.Create(key, Spec{HardLimitBytes: 256 << 20})
	if err != nil {
		t.Fatal(err)
	}
	read := func(dir, name string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	diff(t, "supervisor cgroup members", read(supervisor, cgroupProcs), pid)
	diff(t, "process cgroup", string(cg.dirs[Memory]), own)
	diff(t, "memory.max", read(own, "memory.max"), "268435456")
	for _, dir := range []string{string(tree.dirs[Memory]), own} {
		if strings.HasPrefix(dir+"/", supervisor+"/") || strings.HasPrefix(supervisor+"/", dir+"/") {
			t.Errorf("%s and supervisor cgroup %s are nested", dir, supervisor)
		}
	}
	for _, dir := range []string{base, supervisor, string(tree.dirs[Memory])} {
		if _, err := os.Stat(filepath.Join(dir, "memory.max")); err == nil {
			t.Errorf("%s has a limit too", dir)
		}
	}
}

func TestOpen_ReturnsControllersOrReason(t *testing.T) {
	tree, err := Open(t.TempDir())
	if tree != nil {
		defer tree.Close()
	}
	if all := tree != nil && len(tree.dirs) == 3; all != (err == nil) {
		t.Errorf("Open() = %v, %v, want either all controllers or a reason", tree, err)
	}
}

func TestCeiling_StopsOnlyTheLargestExcess(t *testing.T) {
	for name, c := range map[string]struct {
		spec              Spec
		worst, free, want int64
	}{
		"idle memory":             {Spec{AllocatedBytes: 100}, 0, 500, 500},
		"full host":               {Spec{AllocatedBytes: 100}, 0, 0, 100},
		"larger excess elsewhere": {Spec{AllocatedBytes: 100}, 300, 0, 400},
		"hard limit":              {Spec{AllocatedBytes: 100, HardLimitBytes: 120}, 0, 500, 120},
		"daemon":                  {Spec{}, 0, 0, 0},
	} {
		diff(t, name, c.spec.ceiling(50, c.worst, pool{800, c.free}), c.want)
	}
}

func TestTaskVictims_OnlyThoseThatCauseTheShortage(t *testing.T) {
	of := func(cores int, count int64) sample {
		return sample{Group: &Group{spec: Spec{Cores: cores, AllocatedBytes: 1}}, taskCount: count}
	}
	var counts []int64
	for _, v := range taskVictims([]sample{of(8, 400), of(1, 150), of(1, 200), of(1, 140)}, pool{1000, 10}) {
		counts = append(counts, v.taskCount)
	}
	diff(t, "victims", counts, []int64{200, 150})
	diff(t, "victims of another program's shortage", len(taskVictims([]sample{of(1, 100)}, pool{1000, 10})), 0)
}

func fakeGroup(dir string, spec Spec) *Group {
	return &Group{node: node{true, map[string]cgroup.Dir{Memory: cgroup.Dir(dir)}}, tree: &Tree{}, spec: spec, ceiling: spec.HardLimitBytes}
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
			err := checkDelegation(cgroup.Dir(base), Memory)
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
	spec := Spec{HardLimitBytes: 256 << 20}
	if err := fakeGroup(dir, spec).configure(); err != nil {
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
		if got := fakeGroup(dir, spec).Remove(false).HitHardLimit; got != want {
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
	g := fakeGroup(t.TempDir(), Spec{})
	for name, text := range map[string]string{
		"cpu.stat": "usage_usec 2500000\nuser_usec 7\n", "memory.peak": "9000\n", "memory.stat": "anon 0\nactive_file 500\ninactive_file 1500\n",
	} {
		if err := os.WriteFile(filepath.Join(string(g.dirs[Memory]), name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if u := g.Remove(false); u.CPU != 2500*time.Millisecond || u.Peak(8000, 8000) != 7000 {
		t.Errorf("got %v and %d bytes, want 2.5s and 7000", u.CPU, u.Peak(8000, 8000))
	}
}

func TestCreate_ReusesOnlyCleanCgroups(t *testing.T) {
	for file, text := range map[string]string{"clean": "", "memory.peak": "9000000", "memory.events": "oom_kill 1", "pids.events": "max 1"} {
		base := cgroup.Dir(t.TempDir())
		tree := newTree(node{true, map[string]cgroup.Dir{Memory: base, PIDs: base}}, "worker")
		first := tree.dirs[Memory].Child("x-1")
		fakeCgroup(t, string(first), "pids.max", "memory.peak", "cpu.stat", file)
		fakeCgroup(t, string(tree.dirs[Memory].Child("x-2")), "pids.max")
		old, err := tree.Create("a", Spec{})
		if err := errors.Join(err, first.Write("memory.peak", "1"), first.Write("cpu.stat", "usage_usec 5"), first.Write(file, text)); err != nil {
			t.Fatal(err)
		}
		old.Remove(true)
		g, err := tree.Create("b", Spec{})
		if err != nil {
			t.Fatal(err)
		}
		diff(t, file+": reused", g.dirs[Memory] == first, file == "clean")
		diff(t, file+": a late kill applies", old.markKilled(killCause{bytes: 1}), false)
		var want Usage
		if file == "clean" {
			want.KernelPeak = 1
		}
		diff(t, file+": usage", g.Remove(true), want)
		tree.Close()
	}
}

// A job that leaves a daemon behind succeeds, and its cgroup is killed.
func TestCreate_NeverReusesAKilledCgroup(t *testing.T) {
	base := cgroup.Dir(t.TempDir())
	tree := newTree(node{true, map[string]cgroup.Dir{Memory: base, PIDs: base}}, "worker")
	defer tree.Close()
	first, second := tree.dirs[Memory].Child("x-1"), tree.dirs[Memory].Child("x-2")
	fakeCgroup(t, string(first), "pids.max", "memory.peak", "cgroup.kill")
	fakeCgroup(t, string(second), "pids.max")
	old, err := tree.Create("a", Spec{})
	if err := errors.Join(err, first.Write("memory.peak", "1")); err != nil {
		t.Fatal(err)
	}
	old.Kill()
	old.Remove(true)
	g, err := tree.Create("b", Spec{})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Remove(false)
	diff(t, "the next Group's cgroup", g.dirs[Memory], second)
}

// The kernel refuses to clone into a fake cgroup, as it refuses any cgroup without clone3.
func TestChooseEntry_FallsBackToCgroupProcs(t *testing.T) {
	base := cgroup.Dir(t.TempDir())
	tree := newTree(node{true, map[string]cgroup.Dir{Memory: base}}, "worker")
	defer tree.Close()
	own, home := tree.dirs[Memory].Child("x-1"), base.Child(SupervisorCgroup)
	fakeCgroup(t, string(own), cgroupProcs)
	fakeCgroup(t, string(home), cgroupProcs)
	if err := tree.chooseEntry(); err != nil {
		t.Fatal(err)
	}
	g, err := tree.Create("a", Spec{})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Remove(false)
	var got []string
	for _, fd := range g.Files() {
		path, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", fd)) // an error shows in the comparison
		got = append(got, path)
	}
	diff(t, "the shim's files", got, []string{string(own.Child(cgroupProcs)), string(home.Child(cgroupProcs))})
}

func TestHostMemory_IncludesSwapAndARC(t *testing.T) {
	dir := cgroup.Dir(t.TempDir())
	fakeCgroup(t, string(dir), "meminfo", "memory.swap.current", "memory.stat")
	fakeCgroup(t, string(dir)+"/spl/kstat/zfs", "arcstats")
	if err := errors.Join(
		dir.Write("meminfo", "MemTotal:  100 kB\nMemAvailable: 1 kB\nSwapTotal: 20 kB\nSwapFree: 10 kB\n"),
		dir.Write("spl/kstat/zfs/arcstats", "name type data\nc_min  4  1024\nsize  4  5120\n"),
		dir.Write("memory.swap.current", "700"), dir.Write("memory.stat", "swapcached 200"),
	); err != nil {
		t.Fatal(err)
	}
	memory, swap := hostMemory(string(dir))
	diff(t, "total and free", []int64{memory.total, memory.free}, []int64{120 << 10, 15 << 10})
	diff(t, "a Group's swap", fakeGroup(string(dir), Spec{}).unseen(supply{swap: swap}), int64(500))
}

func TestResume_CountsMemoryFromBeforeTheControllerWasDisabled(t *testing.T) {
	testtier.Real(t)
	base := t.TempDir()
	tree := newTree(node{true, map[string]cgroup.Dir{Memory: cgroup.Dir(base)}}, "worker")
	defer tree.Close()
	own := tree.dirs[Memory].Child("x-1")
	for _, dir := range []string{base, string(own.Parent()), string(own)} {
		fakeCgroup(t, dir, cgroupProcs, cgroupSubtree)
	}
	g, err := tree.Create("a", Spec{})
	if err := errors.Join(err, own.Add(os.Getpid()), tree.Resume(0)); err != nil {
		t.Fatal(err)
	}
	writeFiles(t, own, map[string]string{"memory.stat": "active_anon 0"})
	if bytes, ok := g.UsedMemory(); ok {
		t.Errorf("got %d bytes before the recount, want no value", bytes)
	}
	const testTimeout = 30 * time.Second
	for began, tick := time.Now(), time.Tick(minPoll); g.usage.PeakBytes == 0; <-tick {
		if new(watcher).poll(tree, []*Group{g}); time.Since(began) > testTimeout {
			t.Fatal("the Group uses no memory, want that of its process")
		}
	}
	if bytes, ok := g.UsedMemory(); !ok || bytes == 0 {
		t.Errorf("got %d bytes and %v after the recount, want a value", bytes, ok)
	}
}

func TestPeak_CountsOnlyTheProcessesOwnMemory(t *testing.T) {
	const launcher = 19
	for name, c := range map[string]struct {
		used          Usage
		largest, want int64
	}{
		"a shell":                 {Usage{KernelPeak: 1}, 17, 1},
		"a shell without cgroups": {Usage{}, 17, 0},
		"brief, without cgroups":  {Usage{}, 200, 200},
		"a deleted file":          {Usage{PeakBytes: 3, KernelPeak: 300, PeakTasks: 30}, 17, 3},
		"Python deletes a file":   {Usage{KernelPeak: 300, PeakTasks: 2}, 40, 40},
		"a mapped file":           {Usage{PeakBytes: 5, MappedBytes: 300, KernelPeak: 305, MaxCache: 300}, 305, 5},
		"four brief processes":    {Usage{KernelPeak: 400, PeakTasks: 5}, 100, 400},
		"brief, then a file":      {Usage{KernelPeak: 300, MaxCache: 300}, 200, 200},
	} {
		diff(t, name, c.used.Peak(c.largest, launcher), c.want)
	}
}
