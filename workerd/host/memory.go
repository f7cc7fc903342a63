//go:build linux

package host

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	hostMemoryInterval = 10 * time.Second
	// hostMemoryStepMiB is the smallest change that is published, to limit gossip traffic.
	hostMemoryStepMiB = 64
	// hostMemoryStepDivisor raises that threshold to 1% of the total on large hosts.
	hostMemoryStepDivisor = 100
)

// MemoryMonitor publishes the host's memory usage. It warns when less memory is free than the worker
// still offers (https://github.com/hashicorp/nomad/issues/7755).
type MemoryMonitor struct {
	Log        hclog.Logger
	Host       Host
	TotalMiB   int64 // see Host.TotalMemory
	OfferedMiB int64 // what the worker offers to executors in total
	// Allocated returns the MiB allocated to executors. ok is false once the worker has stopped.
	Allocated func(ctx context.Context) (mib int64, ok bool)
	Publish   func(mib int64) // must not block

	publishedMiB int64 // -1 before the first poll
	warned       bool  // the last message said that memory is short
}

// Run polls until ctx is canceled.
func (m *MemoryMonitor) Run(ctx context.Context) error {
	m.publishedMiB = -1
	tick := time.NewTicker(hostMemoryInterval)
	defer tick.Stop()
	for {
		if err := m.poll(ctx); err != nil {
			m.Log.Warn("failed to read host memory usage; monitoring disabled", "err", err)
			<-ctx.Done()
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// poll publishes the memory in use on the host if it has changed by a step. It warns when other processes have left
// less memory free than the worker still offers to new executors.
func (m *MemoryMonitor) poll(ctx context.Context) error {
	used, err := m.Host.usedMemory()
	if err != nil {
		return err
	}
	step := max(hostMemoryStepMiB, m.TotalMiB/hostMemoryStepDivisor)
	if m.publishedMiB < 0 || used >= m.publishedMiB+step || used <= m.publishedMiB-step {
		m.publishedMiB = used
		m.Publish(used)
	}
	allocated, ok := m.Allocated(ctx)
	if !ok {
		return nil
	}
	free := m.TotalMiB - used
	unallocated := m.OfferedMiB - allocated
	switch short := free < unallocated; {
	case short && !m.warned:
		m.warned = true
		m.Log.Warn("free host memory is below the worker's unallocated memory; other processes are using it",
			"total_mib", m.TotalMiB, "system_mib", max(0, m.TotalMiB-m.OfferedMiB), "offered_mib", m.OfferedMiB,
			"granted_mib", allocated, "host_used_mib", used, "host_free_mib", free, "free_offer_mib", unallocated)
	case !short && m.warned && free >= unallocated+step: // the step keeps the warning from flapping
		m.warned = false
		m.Log.Info("free host memory covers the worker's unallocated memory again",
			"host_free_mib", free, "free_offer_mib", unallocated)
	}
	return nil
}
