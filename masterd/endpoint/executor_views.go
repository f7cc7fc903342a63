package endpoint

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web"
)

// processViews describes the executors or attempts that a job has on record, sorted by ID.
func (vs *Views) processViews(v *fsm.View, j *model.Job) []api.ExecutorView {
	views := []api.ExecutorView{}
	add := func(e *model.Executor) bool {
		view := vs.executorView(v, j, e)
		view.WorkerName = workerName(v, e.Worker)
		views = append(views, view)
		return true
	}
	for _, e := range j.Finished {
		add(e)
	}
	v.Executors(j.ID, add)
	slices.SortFunc(views, func(a, b api.ExecutorView) int { return cmp.Compare(a.ID, b.ID) })
	return views
}

// pauseReason says why an executor is paused. Like the reason of a preempted executor, it names the other job only by
// its ID and user, which every reader may list.
func pauseReason(v *fsm.View, e *model.Executor) string {
	const effect = ": it finishes its tasks and gets no new ones"
	if e.PausedFor == e.Job {
		return "paused to be resized" + effect
	}
	claimant, ok := v.Job(e.PausedFor)
	if !ok {
		return "paused for a job that has ended" + effect
	}
	return "paused for " + string(fsm.ListedID(claimant)) + " of user " + claimant.Tenant().User + effect
}

func (vs *Views) executorView(v *fsm.View, j *model.Job, e *model.Executor) api.ExecutorView {
	view := api.ExecutorView{
		Job: e.Job, ID: e.ID, Profile: e.Profile, Worker: e.Worker, State: e.State,
		Active: !e.State.Terminal(), Terminal: e.State.Terminal(),
		Cause: causeOf(j, e), Reason: e.Reason, ExitCode: e.ExitCode, Signal: e.Signal, PID: e.PID,
		Cores: e.Cores, MemoryMiB: e.MemoryMiB, Resources: emptyIfNil(e.Resources),
		PlacedAt: model.RFC3339(e.PlacedWall), EndedAt: model.RFC3339(e.EndedWall),
		CPUMs: e.CPUMs, MaxRSSMiB: e.MaxRSSMiB, Used: vs.Stats.Sums().Executor(e),
	}
	if view.Cause == api.CauseReleased && view.Terminal { // the signal was Hearth's, so its effect says nothing
		view.State, view.ExitCode, view.Signal = model.ExecutorExited, model.ExitUnknown, 0
	}
	if e.Paused() {
		view.Reason = pauseReason(v, e)
	}
	if e.Batch != nil {
		view.JobIndex = e.Batch.Index
	}
	// Only launched executors have output. The exit of a short one can be its first report.
	if e.LaunchTick > 0 || e.PID > 0 || e.State == model.ExecutorExited || e.State == model.ExecutorFailed {
		view.StdoutPath = web.LogPath(e.Job, e.ID, "stdout")
		view.StderrPath = web.LogPath(e.Job, e.ID, "stderr")
	}
	return view
}

// causeOf returns the cause that views show for a process of j.
func causeOf(j *model.Job, e *model.Executor) model.Cause {
	lacksReason := e.Cause == model.CauseKill && e.State.Terminal() && e.Reason == "" // the history drops it
	if lacksReason && killsAreReleases(j) {
		return api.CauseReleased
	}
	if fsm.Released(j, e) {
		return api.CauseReleased
	}
	return e.Cause
}

// killsAreReleases judges the killed executors whose reason is no longer on record. Nearly all were released if the
// job has finished, or is a Spark application that nobody has killed: a driver stops its context even when it fails.
func killsAreReleases(j *model.Job) bool {
	if j.IsDriver() {
		return false
	}
	sparkNotKilled := j.Spec.Kind == model.KindSpark && j.State != model.JobKilled
	return sparkNotKilled || j.State == model.JobFinished
}
