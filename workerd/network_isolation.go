//go:build linux

package workerd

import (
	"context"
	"time"

	"github.com/hearthd/hearth/model"
)

const (
	isolationProbeInterval = time.Second
	// minIsolationProbes must fail in a row. One can fail merely because this process was stalled.
	minIsolationProbes = 2
)

// watchIsolation kills the processes with model.Policy.StopsIfIsolated when it has had no contact with the leader or
// any other host for worker_failed_timeout, so that they do not run beside their successors during a network
// partition. isolated probes the other hosts. It runs until ctx is canceled.
//
// The leader marks such a worker DEAD after the same timeout, counted from a later moment, and then waits
// model.DriverUnconfirmedExitMs before it relaunches the drivers elsewhere. That covers one probe interval and the
// kill's grace. If only the masters are down, another host responds and the drivers keep running.
func (a *agent) watchIsolation(ctx context.Context, isolated func(context.Context) bool) error {
	tick := time.NewTicker(isolationProbeInterval)
	defer tick.Stop()
	var contact time.Duration // when another host last responded, on the lease clock
	failures := 0
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		began := a.leases.Now()
		timeout := time.Duration(a.failedTimeout.Load()) // 0 before the first session
		leaderResponds := began-a.leases.LastAck() < timeout/2
		if timeout == 0 || leaderResponds || !a.stopsIfIsolated(ctx) {
			failures = 0
			continue
		}
		probe, cancel := context.WithTimeout(ctx, isolationProbeInterval)
		cutOff := isolated(probe)
		cancel()
		if !cutOff || ctx.Err() != nil {
			contact, failures = began, 0
			continue
		}
		failures++
		if failures >= minIsolationProbes && a.leases.Now()-max(contact, a.leases.LastAck()) >= timeout {
			//nolint:contextcheck // kills are background goroutines
			_ = a.do(ctx, func() { a.perform(a.table.Isolated(model.DriverFenceGraceMs * time.Millisecond)) })
		}
	}
}

// stopsIfIsolated reports whether the worker runs a process that it must kill if it is isolated.
func (a *agent) stopsIfIsolated(ctx context.Context) (found bool) {
	_ = a.do(ctx, func() { found = a.table.StopsIfIsolated() })
	return found
}
