//go:build linux

package host

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/prometheus/procfs"
)

// CPUTime returns a counter of the CPU time of all processes on the host, or in the cgroup whose quota decides Cores.
func (h Host) CPUTime() (time.Duration, error) {
	cores, used := float64(h.cpus), time.Duration(0)
	for _, g := range h.cgroups("cpu") {
		if quota, ok := g.cpuQuota(); ok && quota < cores {
			cores, used = quota, g.cpuTime()
		}
	}
	if used > 0 {
		return used, nil
	}
	fs, err := procfs.NewFS(filepath.Join(h.root, "proc"))
	if err != nil {
		return 0, fmt.Errorf("read host CPU time: %w", err)
	}
	stat, err := fs.Stat()
	if err != nil {
		return 0, fmt.Errorf("read host CPU time: %w", err)
	}
	all := stat.CPUTotal
	seconds := all.User + all.Nice + all.System + all.IRQ + all.SoftIRQ
	// The counter of a large host can pass the 292 years of a Duration. Differences remain right when it wraps.
	return time.Duration(seconds*1000) * time.Millisecond, nil
}

// cpuTime returns 0 if the cgroup does not count it.
func (g group) cpuTime() time.Duration {
	if g.v2 {
		return time.Duration(g.dir.Value("cpu.stat", "usage_usec")) * time.Microsecond
	}
	nanos, _ := g.dir.Int("cpuacct.usage")
	return time.Duration(nanos)
}
