//go:build linux

package limits

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/opencontainers/cgroups"

	"github.com/hearthd/hearth/internal/cgroup"
)

func writeFiles(t *testing.T, dir cgroup.Dir, files map[string]string) {
	t.Helper()
	fakeCgroup(t, string(dir))
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(string(dir), name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestGroup_MeasuresWhileItRuns(t *testing.T) {
	const (
		statV1 = "active_anon 1\ntotal_active_anon 300\ntotal_inactive_anon 400\ntotal_inactive_file 9000\n"
		statV2 = "active_anon 300\ninactive_anon 350\npagetables 50\ninactive_file 9000\n"
		none   = -1
	)
	for name, c := range map[string]struct {
		v2          bool
		controllers []string
		files       map[string]string
		cpu         time.Duration
		memory      int64
	}{
		"v1":                 {false, []string{Memory, CPU}, map[string]string{"cpuacct.usage": "3000000000", "memory.stat": statV1}, 2 * time.Second, 700},
		"v1 without cpuacct": {false, []string{Memory, CPU}, map[string]string{"memory.stat": statV1}, none, 700},
		"v1 without cpu":     {false, []string{Memory}, map[string]string{"memory.stat": statV1}, none, 700},
		"v2": {
			true,
			[]string{Memory, CPU},
			map[string]string{"cpu.stat": "usage_usec 3000000\nnr_periods 0", "memory.stat": statV2},
			2 * time.Second, 700,
		},
		"v2 without cpu":    {true, []string{Memory}, map[string]string{"cpu.stat": "usage_usec 3000000", "memory.stat": statV2}, 2 * time.Second, 700},
		"v2 without memory": {true, []string{PIDs}, map[string]string{"cpu.stat": "usage_usec 3000000"}, 2 * time.Second, none},
		"v2 while disabled": {true, []string{Memory}, nil, none, none},
	} {
		dir := cgroup.Dir(t.TempDir())
		writeFiles(t, dir, c.files)
		// An earlier Group has used one second in the same cgroup.
		g := &Group{node: node{c.v2, map[string]cgroup.Dir{}}, tree: &Tree{}, cpuBefore: time.Second}
		for _, controller := range c.controllers {
			g.dirs[controller] = dir
		}
		cpu, ok := g.CPUTime()
		if !ok {
			cpu = none
		}
		memory, ok := g.UsedMemory()
		if !ok {
			memory = none
		}
		diff(t, name+": CPU time", cpu, c.cpu)
		diff(t, name+": memory", memory, c.memory)
		diff(t, name+": CPU time at the exit", g.Remove(false).CPU, max(0, c.cpu))
		if _, ok := g.CPUTime(); ok {
			t.Errorf("%s: a removed Group reads the cgroup of its successor", name)
		}
	}
}

func TestCountCPU_JoinsSeparateHierarchy(t *testing.T) {
	cgroups.TestMode = true // lets it list the processes of a plain directory
	t.Cleanup(func() { cgroups.TestMode = false })
	base := cgroup.Dir(t.TempDir())
	tree := &Tree{accounting: &Tree{node: node{dirs: map[string]cgroup.Dir{cpuacct: base.Child(cpuacct)}}}}
	g := &Group{node: node{dirs: map[string]cgroup.Dir{CPU: base.Child("cpu/x-7")}}, tree: tree}
	counter := base.Child("cpuacct/x-7")
	writeFiles(t, g.dirs[CPU], map[string]string{cgroupProcs: "4711\n"})
	writeFiles(t, counter, map[string]string{cgroupProcs: "", "cpuacct.usage": "2000000000"})
	if _, ok := g.CPUTime(); ok {
		t.Error("the CPU time is known before CountCPU")
	}
	g.CountCPU(time.Second)
	g.CountCPU(time.Hour)
	moved, _ := counter.Read(cgroupProcs)
	diff(t, "moved", moved, "4711")
	diff(t, "CPU time", g.Remove(false).CPU, 3*time.Second)
}
