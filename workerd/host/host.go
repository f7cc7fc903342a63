//go:build linux

package host

import (
	"fmt"
	"math"
	"path/filepath"
	"runtime"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

const (
	systemMiB   = 1024 // for the operating system and the worker
	kibPerMiB   = 1024
	bytesPerMiB = 1 << 20
)

// Amount is a resource quantity and a description of where it came from, for logs.
type Amount struct {
	Value  int64
	Origin string
}

// Host reads a machine's capacity and usage from /proc and cgroups.
type Host struct {
	root string
	cpus int         // in this process's affinity mask
	mask unix.CPUSet // empty if unknown
}

// Local returns the machine that this process runs on.
func Local() Host {
	h := Host{root: "/", cpus: runtime.NumCPU()}
	_ = unix.SchedGetaffinity(0, &h.mask) // fails with over 1,024 CPUs
	return h
}

// Cores returns the number of cores to offer: wanted if positive, otherwise the available CPUs
// capped by cgroup quotas, and at least one.
func (h Host) Cores(wanted int) Amount {
	if wanted > 0 {
		return Amount{int64(wanted), "as configured"}
	}
	a := Amount{int64(h.cpus), "available processors"}
	for _, g := range h.cgroups("cpu") {
		quota, ok := g.cpuQuota()
		if !ok {
			continue
		}
		if n := int64(math.Max(1, math.Floor(quota))); n < a.Value {
			a = Amount{n, fmt.Sprintf("the CPU quota of cgroup %s (%.2f cores)", g.name, quota)}
		}
	}
	return a
}

// MemoryMiB returns the memory to offer: wanted if positive, otherwise TotalMemory less 1 GiB, but
// at least half of it.
func (h Host) MemoryMiB(wanted int64) (Amount, error) {
	if wanted > 0 {
		return Amount{wanted, "as configured"}, nil
	}
	all, err := h.TotalMemory()
	if err != nil {
		return Amount{}, err
	}
	total, what := all.Value, all.Origin
	if total < 1 {
		return Amount{}, fmt.Errorf("%s is below 1 MiB: set the worker's memory explicitly", what)
	}
	if rest := total - systemMiB; rest >= total/2 {
		return Amount{rest, fmt.Sprintf("%s (%d MiB) less 1 GiB", what, total)}, nil
	}
	return Amount{max(1, total/2), fmt.Sprintf("half of %s (%d MiB)", what, total)}, nil
}

// TotalMemory returns the smaller of the machine's memory and the tightest cgroup limit, in MiB.
func (h Host) TotalMemory() (Amount, error) {
	total, err := h.memInfoMiB("MemTotal", func(m procfs.Meminfo) *uint64 { return m.MemTotal })
	if err != nil {
		return Amount{}, err
	}
	a := Amount{total, "the machine's memory"}
	for _, g := range h.cgroups("memory") {
		if limit, ok := g.memoryLimitMiB(); ok && limit < a.Value {
			a = Amount{limit, "the memory limit of cgroup " + g.name}
		}
	}
	return a, nil
}

// UsedMemory returns the MiB used by all processes on the host, or in the cgroup with the tightest
// limit. It excludes reclaimable page cache.
func (h Host) UsedMemory() (int64, error) {
	total, err := h.memInfoMiB("MemTotal", func(m procfs.Meminfo) *uint64 { return m.MemTotal })
	if err != nil {
		return 0, err
	}
	used, found := int64(0), false
	for _, g := range h.cgroups("memory") {
		limit, ok := g.memoryLimitMiB()
		if !ok || limit >= total {
			continue
		}
		if n, ok := g.memoryUsedMiB(); ok {
			total = limit // only a tighter limit replaces this one
			used, found = n, true
		}
	}
	if found {
		return used, nil
	}
	available, err := h.memInfoMiB("MemAvailable", func(m procfs.Meminfo) *uint64 { return m.MemAvailable })
	if err != nil {
		return 0, err
	}
	return max(0, total-available), nil
}

// memInfoMiB reads one field of /proc/meminfo. name is used in errors.
func (h Host) memInfoMiB(name string, field func(procfs.Meminfo) *uint64) (int64, error) {
	fs, err := procfs.NewFS(filepath.Join(h.root, "proc"))
	if err != nil {
		return 0, fmt.Errorf("read host memory: %w", err)
	}
	info, err := fs.Meminfo()
	if err != nil {
		return 0, fmt.Errorf("read host memory: %w", err)
	}
	kib := field(info)
	if kib == nil {
		return 0, fmt.Errorf("read host memory: no %s in /proc/meminfo", name)
	}
	return int64(*kib / kibPerMiB), nil
}
