//go:build linux

package host

import "github.com/hashicorp/go-hclog"

// A warning ends only once this much is spare, so that it does not flap: 64 MiB, or 1% of a large host.
const (
	minMarginMiB  = 64
	marginDivisor = 100
)

// MemoryMonitor warns when less memory is free than the worker still offers
// (https://github.com/hashicorp/nomad/issues/7755).
type MemoryMonitor struct {
	Log        hclog.Logger
	TotalMiB   int64 // see Host.TotalMemory
	OfferedMiB int64 // what the worker offers to executors in total

	warned bool // the last message said that memory is short
}

// Check takes the MiB that are used on the host, and those that are allocated to executors. It warns when other
// processes have left less memory free than the worker still offers to new executors.
func (m *MemoryMonitor) Check(used, allocated int64) {
	margin := max(minMarginMiB, m.TotalMiB/marginDivisor)
	free := m.TotalMiB - used
	unallocated := m.OfferedMiB - allocated
	switch short := free < unallocated; {
	case short && !m.warned:
		m.warned = true
		m.Log.Warn("free host memory is below the worker's unallocated memory; other processes are using it",
			"total_mib", m.TotalMiB, "system_mib", max(0, m.TotalMiB-m.OfferedMiB), "offered_mib", m.OfferedMiB,
			"granted_mib", allocated, "host_used_mib", used, "host_free_mib", free, "free_offer_mib", unallocated)
	case !short && m.warned && free >= unallocated+margin:
		m.warned = false
		m.Log.Info("free host memory covers the worker's unallocated memory again",
			"host_free_mib", free, "free_offer_mib", unallocated)
	}
}
