//go:build linux

//nolint:contextcheck // background goroutines deliberately outlive the request that starts them
package workerd

import (
	"context"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// This file connects the agent to the cleaner, which decides whose application is stopped when a volume is full.

// blameTimeout is how long the report of a failure on a full volume waits for the cleaner.
const blameTimeout = 2 * time.Second

// Processes implements diskspace.Apps. It returns the PID of each running executor and driver.
func (a *agent) Processes(ctx context.Context) map[model.ExecutorRef]int {
	pids := map[model.ExecutorRef]int{}
	_ = a.do(context.WithoutCancel(ctx), func() {
		for _, r := range a.table.Inventory() {
			if r.PID > 0 && !r.State.Terminal() {
				pids[r.Ref] = r.PID
			}
		}
	})
	return pids
}

// StopWriter implements diskspace.Apps. It kills all processes of blamed's application, which has filled a volume, and
// returns those that had started. It does not wait for them to exit.
func (a *agent) StopWriter(
	ctx context.Context, blamed model.ExecutorRef, reason string,
) (killed []model.ExecutorRef, err error) {
	var kills []reconcile.Effect
	err = a.do(context.WithoutCancel(ctx), func() {
		kills = a.table.FilledVolume(blamed, reason)
		a.perform(kills)
	})
	for _, k := range kills {
		killed = append(killed, k.Ref)
	}
	return killed, err
}

// exitOnFullVolume lets the cleaner blame a failed process before its exit is reported. Most programs that
// fill a volume exit at their first failed write, which can be sooner than the next poll.
func (a *agent) exitOnFullVolume(ctx context.Context, ref model.ExecutorRef, e supervisor.Entry) {
	a.reclaim()
	// Wait until the cleaner kills the process, which records that it has filled the volume, or until the timeout.
	wait, stopWaiting := context.WithTimeout(ctx, blameTimeout)
	defer stopWaiting()
	a.watchKill(wait, ref, stopWaiting)
	_ = a.do(context.WithoutCancel(ctx), func() { a.perform(a.table.Exited(ref, e.Proc.PID, *e.Exit)) })
}
