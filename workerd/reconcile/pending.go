//go:build linux

package reconcile

import (
	"errors"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/state"
)

// ErrKilledDuringFetch is the start error of an executor that was killed during its download.
var ErrKilledDuringFetch = errors.New("killed during download")

// pendingFetch is a launch that is waiting for its secrets, artifacts or Python environment. That can take an hour,
// so a planned restart journals the request and the next worker process repeats it.
type pendingFetch struct {
	request *wire.LaunchRequest
	// handedOver is set once the launch belongs to the next worker process. This process then
	// neither starts it nor reports a failure.
	handedOver bool
	// needsRelaunch is set once the goroutine of a handed-over launch has returned. If the planned restart is
	// canceled, the launch needs a new one.
	needsRelaunch bool
	// A Python lock pins the versions of a job's requirements. This worker resolves proposedLock, and its
	// progress reports carry that until the leader has sent chosenLock.
	proposedLock, chosenLock string
}

// NeedsFetch reports whether a launch may have to download or build something first. Such a launch must call Proceed
// before it starts its process.
func NeedsFetch(req *wire.LaunchRequest) bool {
	return len(req.Spec.Artifacts) > 0 || req.Spec.Python != nil || req.Spec.UsesSpark() || req.Spec.NeedsDecryption()
}

// Proceed records that ref's downloads are complete and reports whether to start its process now. It returns false if
// a planned restart has handed the launch over to the next worker process.
func (t *Table) Proceed(ref model.ExecutorRef) bool {
	e := t.execs[ref]
	switch {
	case e == nil || e.fetch == nil:
		return true // if the executor has finished, Started kills the process
	case e.fetch.handedOver:
		e.fetch.needsRelaunch = true
		return false
	}
	e.fetch = nil
	return true
}

// HandOver prepares for a planned restart. It journals the requests of the launches that are still downloading, so
// that the next worker process can repeat them. A launch that cannot be journaled is reported LOST after the restart.
func (t *Table) HandOver() {
	for _, e := range t.sorted() {
		if e.fetch == nil || e.fetch.handedOver || e.report.State.Terminal() {
			continue
		}
		launch := e.launchRecord()
		launch.SetRequest(e.fetch.request)
		if err := t.rec.Append(launch); err != nil {
			t.log.Error("failed to journal pending launch; it will be reported lost after the restart",
				"app", e.ref.Job, "executor", e.ref.Executor, "err", err)
			continue
		}
		e.fetch.handedOver = true
	}
}

// CancelHandOver undoes HandOver after a planned restart was aborted. It starts again those launches that have given
// up in the meantime, because they expected the next worker process to repeat them.
func (t *Table) CancelHandOver() []Effect {
	var out []Effect
	for _, e := range t.sorted() {
		if e.fetch == nil || !e.fetch.handedOver {
			continue
		}
		e.fetch.handedOver = false
		t.record(state.Record{Kind: state.RecordResumed, Ref: e.ref})
		if e.fetch.needsRelaunch {
			e.fetch.needsRelaunch = false
			out = append(out, t.relaunch(e)...)
		}
	}
	return out
}

// resume repeats a launch handed over by the previous worker process.
func (t *Table) resume(e *executor) []Effect {
	// After this record, a crash makes it LOST like any other launch.
	t.record(state.Record{Kind: state.RecordResumed, Ref: e.ref})
	e.starting, e.fetch.handedOver = true, false
	e.singleton = e.fetch.request.Spec.Disconnect.Singleton()
	t.log.Info("resuming launch after planned restart", "app", e.ref.Job, "executor", e.ref.Executor)
	return t.relaunch(e)
}

// relaunch repeats a launch from its first step, unless it was killed meanwhile.
func (t *Table) relaunch(e *executor) []Effect {
	if e.kill != nil {
		const workerAtFault = false
		return t.StartFailed(e.ref, ErrKilledDuringFetch, workerAtFault)
	}
	return []Effect{{Kind: EffectStart, Ref: e.ref, Launch: e.fetch.request}}
}

// LeaseExpired cancels the launches of singletons that have no process yet. The leader may have
// replaced them, and the supervisor would start them under the next lease.
func (t *Table) LeaseExpired() {
	// There are no effects to return, because an executor without a process is only marked as killed.
	t.killAll(ReasonSingleton, noGrace, func(e *executor) bool { return e.singleton && e.starting })
}

// Fetching queues a LAUNCHING report for an executor that is waiting for a download.
func (t *Table) Fetching(ref model.ExecutorRef) {
	if e := t.execs[ref]; e != nil && e.starting && !e.report.State.Terminal() {
		t.reports.put(e.report)
	}
}

// Killed reports whether ref is being killed, has finished or is unknown.
func (t *Table) Killed(ref model.ExecutorRef) bool {
	e := t.execs[ref]
	return e == nil || e.kill != nil || e.report.State.Terminal()
}

// FetchProgress queues a LAUNCHING report that says what a slow launch is doing. Each one extends the leader's
// deadline for the launch. It also carries this worker's proposed Python lock, until the leader has chosen one.
func (t *Table) FetchProgress(ref model.ExecutorRef, how string) {
	if e := t.execs[ref]; e != nil && e.starting && !e.report.State.Terminal() {
		e.progress++
		r := e.report
		r.Progress, r.Reason = e.progress, how
		if e.fetch != nil && e.fetch.chosenLock == "" {
			r.PythonLock = e.fetch.proposedLock
		}
		t.reports.put(r)
	}
}

// ProposePythonLock reports the result of resolving ref's requirements.
func (t *Table) ProposePythonLock(ref model.ExecutorRef, lock string) {
	if e := t.execs[ref]; e != nil && e.fetch != nil {
		e.fetch.proposedLock = lock
		t.FetchProgress(ref, model.PreparingPython)
	}
}

// setPythonLock passes the lock in req, if any, to the waiting launches of its application.
func (t *Table) setPythonLock(req *wire.LaunchRequest) {
	if req.Spec.PythonLock == "" {
		return
	}
	for ref, e := range t.execs {
		if ref.Job == req.Ref.Job && e.fetch != nil {
			e.fetch.chosenLock = req.Spec.PythonLock
		}
	}
}

// PythonLock returns the lock that the leader has sent since ref's launch request, or "".
func (t *Table) PythonLock(ref model.ExecutorRef) string {
	if e := t.execs[ref]; e != nil && e.fetch != nil {
		return e.fetch.chosenLock
	}
	return ""
}
