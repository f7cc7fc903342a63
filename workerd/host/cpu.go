//go:build linux

package host

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/procfs"

	"github.com/hearthd/hearth/internal/cgroup"
)

// CPUTime returns a counter of the CPU time in the cgroup whose quota decides Cores. Without such a quota, it counts
// all processes on the CPUs that this process may use.
func (h Host) CPUTime() (time.Duration, error) {
	cores := float64(h.cpus)
	var tightest *group
	for _, g := range h.cgroups("cpu") {
		if quota, ok := g.cpuQuota(); ok && quota < cores {
			cores, tightest = quota, &g
		}
	}
	if tightest != nil {
		return h.cpuTimeOf(*tightest)
	}
	fs, err := procfs.NewFS(filepath.Join(h.root, "proc"))
	if err != nil {
		return 0, fmt.Errorf("read host CPU time: %w", err)
	}
	stat, err := fs.Stat()
	if err != nil {
		return 0, fmt.Errorf("read host CPU time: %w", err)
	}
	seconds := busySeconds(stat.CPUTotal)
	// LXCFS lists only a container's CPUs, under other numbers than the mask has.
	if allowed := h.mask.Count(); allowed > 0 && allowed < len(stat.CPU) {
		seconds = 0
		for _, id := range slices.Sorted(maps.Keys(stat.CPU)) { // another order could round differently
			if h.mask.IsSet(int(id)) {
				seconds += busySeconds(stat.CPU[id])
			}
		}
	}
	// The counter of a large host can pass the 292 years of a Duration. Differences remain right when it wraps.
	return time.Duration(seconds*1000) * time.Millisecond, nil
}

func busySeconds(c procfs.CPUStat) float64 { return c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ }

// cpuTimeOf returns the CPU time of a cgroup in the hierarchy of the cpu controller.
func (h Host) cpuTimeOf(g group) (time.Duration, error) {
	if g.v2 {
		return time.Duration(g.dir.Value("cpu.stat", "usage_usec")) * time.Microsecond, nil
	}
	nanos, ok := g.dir.Int("cpuacct.usage")
	// If cpuacct is mounted apart, container runtimes create the same cgroups in both hierarchies.
	if paths, err := cgroup.Paths(h.root); !ok && err == nil && paths["cpuacct"] == paths["cpu"] {
		nanos, ok = cgroup.Dir(filepath.Join(h.root, cgroup.Mount, "cpuacct", g.name)).Int("cpuacct.usage")
	}
	if !ok {
		return 0, fmt.Errorf("cgroup %s has a CPU quota but no cpuacct.usage; mount cpuacct together with cpu", g.name)
	}
	return time.Duration(nanos), nil
}
