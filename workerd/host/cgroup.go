//go:build linux

package host

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"

	"github.com/hearthd/hearth/internal/cgroup"
)

// cgroupNoLimit is the threshold above which a memory limit means "unlimited". cgroup v1 reports
// that as 2^63-1 rounded down to a page.
const cgroupNoLimit = 1 << 60

// group is a cgroup whose limits apply to this process.
type group struct {
	dir  cgroup.Dir
	name string // for logs
	v2   bool
}

// cgroups returns this process's cgroup and its ancestors in the controller's v1 hierarchy and in
// the v2 hierarchy. Missing or unreadable files are treated as having no limit.
func (h Host) cgroups(controller string) []group {
	paths, err := cgroup.Paths(h.root)
	if err != nil {
		return nil
	}
	var out []group
	for _, hierarchy := range []string{controller, cgroup.Unified} {
		if !path.IsAbs(paths[hierarchy]) {
			continue
		}
		// In a container the path may exist only on the host. Walking up still reaches the mount
		// point, which is the container's own cgroup.
		for p := path.Clean(paths[hierarchy]); ; p = path.Dir(p) {
			dir := cgroup.Dir(filepath.Join(h.root, cgroup.Mount, hierarchy, p))
			out = append(out, group{dir: dir, name: p, v2: hierarchy == cgroup.Unified})
			if p == "/" {
				break
			}
		}
	}
	return out
}

// cpuQuota returns the quota in cores, or false if there is none.
func (g group) cpuQuota() (float64, bool) {
	var quota, period int64
	if g.v2 {
		text, _ := g.dir.Read("cpu.max")
		if _, err := fmt.Sscanf(text, "%d %d", &quota, &period); err != nil { // includes "max"
			return 0, false
		}
	} else {
		quota, _ = g.dir.Int("cpu.cfs_quota_us") // -1 if unlimited
		period, _ = g.dir.Int("cpu.cfs_period_us")
	}
	if quota <= 0 || period <= 0 {
		return 0, false
	}
	return float64(quota) / float64(period), true
}

func (g group) memoryLimitMiB() (int64, bool) {
	file := "memory.max"
	if !g.v2 {
		file = "memory.limit_in_bytes"
	}
	n, ok := g.dir.Int(file)
	return n / bytesPerMiB, ok && n >= 0 && n < cgroupNoLimit
}

// memoryUsedMiB leaves out what the kernel can reclaim, as MemAvailable does for a machine.
func (g group) memoryUsedMiB() (int64, bool) {
	file, caches := "memory.current", []string{"active_file", "inactive_file", "slab_reclaimable"}
	if !g.v2 {
		file, caches = "memory.usage_in_bytes", []string{"total_active_file", "total_inactive_file"}
	}
	n, ok := g.dir.Int(file)
	for key, bytes := range g.dir.Values("memory.stat") {
		if slices.Contains(caches, key) {
			n -= bytes
		}
	}
	return max(0, n) / bytesPerMiB, ok
}
