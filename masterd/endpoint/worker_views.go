package endpoint

import (
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/explain"
)

// workerViews lists the workers with what they use. A worker is shown as DRAINING until its logs are archived.
func (vs *Views) workerViews(v *fsm.View) []api.WorkerView {
	out, sums := workerViews(v, vs.tick(v)), vs.Stats.Sums()
	for i := range out {
		w, ok := v.Worker(out[i].ID)
		if ok && w.State == model.WorkerDrained && explain.AwaitsArchive(w, vs.Node.ClusterTick()) {
			out[i].State = model.WorkerDraining
		}
		sums.FillWorker(&out[i])
	}
	return out
}

func workerViews(v *fsm.View, tick int64) []api.WorkerView {
	out := []api.WorkerView{}
	v.Workers(func(w *model.Worker) bool {
		u := v.Usage(w.ID)
		out = append(out, withFree(w, api.WorkerView{
			ID: w.ID, Name: w.Offer.DisplayName(), State: w.State, Active: !w.State.Gone(), Reason: workerReason(v, w),
			Hostname: w.Offer.Hostname,
			GRPCAddr: w.Offer.GRPCAddr, SerfAddr: w.Offer.SerfAddr, HTTPAddr: w.Offer.HTTPAddr,
			Incarnation: w.Incarnation,
			Cores:       w.Offer.Cores, CoresAllocated: u.Cores,
			MemoryMiB: w.Offer.MemoryMiB, MemoryAllocatedMiB: u.MemoryMiB,
			Resources: emptyIfNil(w.Offer.Resources), ResourcesAllocated: emptyIfNil(u.Resources),
			Labels: labels(w.Offer.Labels), Executors: u.Executors,
			RegisteredWall: model.RFC3339(w.RegisteredWall), Version: w.Offer.Version,
			RestartLeft: restartLeft(w, tick), Drain: drainView(w, tick),
			CoresTotal: w.Offer.CoresTotal, MemoryTotalMiB: w.Offer.MemoryTotalMiB,
			MemorySystemMiB: max(0, w.Offer.MemoryTotalMiB-w.Offer.MemoryMiB),
		}))
		return true
	})
	return out
}

// workerReason explains a worker's state. A DRAINED worker runs no executors, but its shuffle service
// still serves their output until their applications end.
func workerReason(v *fsm.View, w *model.Worker) string {
	if w.State == model.WorkerDrained && w.Archiving {
		return "its logs are not archived yet; if this lasts, see the alarms in hearth status"
	}
	if w.State != model.WorkerDrained || w.Offer.Labels[model.SparkLabelShuffle] == "" {
		return w.StateReason
	}
	var apps []string
	v.ActiveApps(func(a *model.Job) bool {
		if needsShuffleService(a, w.Offer.Hostname, v.Worker) {
			apps = append(apps, string(fsm.ListedID(a)))
		}
		return true
	})
	if len(apps) == 0 {
		return w.StateReason
	}
	return model.TrimReason("Spark may have to recompute shuffle data if this worker stops; " +
		"its shuffle service serves " + strings.Join(apps, ", "))
}

// needsShuffleService reports whether an application may have shuffle output on a host. All workers of
// a host share its service.
func needsShuffleService(a *model.Job, host string, worker func(model.WorkerID) (*model.Worker, bool)) bool {
	if a.Spec.Kind != model.KindSpark || a.ContextStopped {
		return false
	}
	// If records were evicted, any of them may have been on this host.
	return len(a.FinishedCount) > 0 || slices.ContainsFunc(a.Finished, func(e *model.Executor) bool {
		w, ok := worker(e.Worker)
		return ok && w.Offer.Hostname == host
	})
}

// withFree fills in the worker's schedulable capacity.
func withFree(w *model.Worker, view api.WorkerView) api.WorkerView {
	if view.Reason == "" {
		view.Reason = w.Health()
	}
	if w.Overcommitted && view.Reason == "" {
		view.Reason = "overcommitted: executors use more than the worker now offers; no placements until they exit"
	}
	if w.Schedulable() {
		view.CoresFree = max(0, view.Cores-view.CoresAllocated)
		view.MemoryFreeMiB = max(0, view.MemoryMiB-view.MemoryAllocatedMiB)
	}
	return view
}

// restartLeft returns the rest of a RESTARTING worker's restart window, in ms.
func restartLeft(w *model.Worker, tick int64) int64 {
	if w.State != model.WorkerRestarting {
		return 0
	}
	return max(1, w.RestartUntil-tick)
}

// drainView describes the worker's drain, or returns nil if it is in service.
func drainView(w *model.Worker, tick int64) *api.DrainView {
	d := w.Drain
	if d == nil {
		return nil
	}
	out := &api.DrainView{
		Reason: d.Reason, By: d.Principal, Since: model.RFC3339(d.SinceWall), DeadlineLeft: -1, IdleOnly: d.IdleOnly,
	}
	if d.DeadlineTick > 0 {
		out.DeadlineLeft = max(0, d.DeadlineTick-tick)
	}
	return out
}

func emptyIfNil(r model.Resources) map[string][]string {
	if r == nil {
		return map[string][]string{}
	}
	return r
}

func labels(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}

// workerName returns a worker's display name, or "" if it is no longer known.
func workerName(v *fsm.View, id model.WorkerID) string {
	if w, ok := v.Worker(id); ok {
		return w.Offer.DisplayName()
	}
	return ""
}
