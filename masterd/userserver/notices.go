package userserver

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/connect"
)

// Notices returns what the next heartbeat asks of each server: to exit once it is not in use, to fail jobs
// that can never run, or to yield to waiting work. Only the leader asks, because another master's replica
// may be stale.
func (c connectCluster) Notices() map[model.JobID]connect.Notice {
	leading := c.deps.Leader.Leading()
	v := c.deps.View()
	yields := c.activity.nextRound()
	notices := map[model.JobID]connect.Notice{}
	for _, d := range serverDrivers(v) {
		var n connect.Notice
		if app := connectApp(v, d.ID); leading && app != nil {
			n = connect.Notice{
				Leave:    leaveReason(v, d, app),
				FailJobs: c.noExecutorReason(v, d, app),
				Yield:    yields[d.ID],
			}
		}
		notices[d.ID] = n
	}
	return notices
}

// noExecutorReason returns why a Spark Connect server would get no executor even if all other work ended,
// or "". It returns "" until the server has waited for the start timeout, so that a worker can come back.
func (m *Manager) noExecutorReason(v *fsm.View, d, app *model.Job) string {
	wanted := 0
	for profile := range app.Profiles {
		wanted += model.Wanted(app, profile)
	}
	if wanted == 0 || app.CoresGranted > 0 {
		return ""
	}
	why, err := m.deps.Why(v, api.Reader{Principal: d.Principal, Role: model.RoleSubmitter}, string(app.ID))
	if err != nil || why.AgeMs < m.cfg.Connect.StartTimeout.Milliseconds() {
		return ""
	}
	// Why.Never is not enough: it assumes that drains end, and that the server frees what it holds.
	if why.Never || overLimitWithServer(d, why) || !executorFits(v, d, app) {
		return fmt.Sprintf("no executor can start: %s (see `hearth why %s`)", why.Text, d.ID)
	}
	return ""
}

// overLimitWithServer reports whether the server and the executor that it waits for together exceed a limit
// of their user or queue.
func overLimitWithServer(d *model.Job, why api.Why) bool {
	size := d.Spec.Profile
	server := map[string]int64{api.ResourceCores: int64(size.Cores), api.ResourceMemory: size.MemoryMiB}
	return slices.ContainsFunc(why.Reasons, func(r api.WhyReason) bool {
		isLimit := r.Code == api.WhyUserCap || r.Code == api.WhyQueueCap
		return isLimit && server[r.Resource]+r.Need > r.Limit
	})
}

// executorFits reports whether an executor would fit on a worker in service if only the server were running.
func executorFits(v *fsm.View, d, app *model.Job) bool {
	return anyWorker(v, func(w *model.Worker) bool {
		smallest := app.Spec.Profile.Smallest()
		cores, memory := smallest.Cores, smallest.MemoryMiB
		if w.ID == d.Worker {
			cores += d.Spec.Profile.Cores
			memory += d.Spec.Profile.MemoryMiB
		}
		largeEnough := cores <= w.Offer.Cores && memory <= w.Offer.MemoryMiB
		return largeEnough && w.Drain == nil && model.HasLabels(w, app.Spec.Require)
	})
}
