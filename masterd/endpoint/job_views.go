package endpoint

import (
	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/explain"
	"github.com/hearthd/hearth/web"
)

// jobView has the fields that applications and drivers take from their own record in the same way. It hides nothing.
func (vs *Views) jobView(v *fsm.View, j *model.Job) api.JobView {
	view := api.JobView{
		Version: api.ViewVersion, ID: j.ID, Name: j.Spec.Name, User: j.Spec.User,
		State: j.Outcome(), Active: !j.State.Terminal(), Terminal: j.State.Terminal(),
		Reason: currentReason(v, j), ExitCode: exitCode(j), Failures: len(j.Failures),
		SubmittedAt: model.RFC3339(j.SubmittedWall),
		StartedAt:   model.RFC3339(j.StartedWall), EndedAt: model.RFC3339(j.EndedWall),
		JobSpecView: api.SpecViewOf(&j.Spec), Footprint: api.FootprintView(j.Footprint), ChangeIndex: j.ChangeIndex,
		Replaces: j.Replaces, Replacing: j.Replacing, Stopping: v.StoppingProcesses(j.ID), Restarts: j.Restarts,
	}
	view.Kind, view.DeployMode = kindOf(v, j)
	view.Scheduled = j.Spec.Driver == "" && v.Scheduled(j.JobKey())
	view.Crashing = view.Active && vs.crashing(v, j)
	if view.Terminal {
		view.Rerunnable = v.HasSubmission(j.ID)
		view.CoreMs, view.MemoryMiBMs = v.AllocatedTime(j.ID)
	}
	if view.Terminal && j.StartedWall > 0 {
		view.ElapsedMs = max(0, j.EndedWall-j.StartedWall)
	}
	if isEvicted(v, j) {
		view.Evicted, view.Disconnect = true, ""
	}
	return view
}

// kindOf is api.KindOf for a job that may be evicted. The history's record of a driver does not say what it has run,
// so its submission decides, or else its applications.
func kindOf(v *fsm.View, j *model.Job) (model.Kind, api.DeployMode) {
	if !j.IsDriver() || !isEvicted(v, j) {
		return api.KindOf(&j.Spec)
	}
	if submission := v.RecordedSubmission(j.ID); submission != nil {
		return submittedKind(j.Spec.Kind, submission)
	}
	app := latestApp(v, nil, v.LatestAppsOfDriver(j.ID, 1))
	hasSparkApp := app != nil && app.IsSparkApp()
	return api.KindOf(&model.JobSpec{Kind: j.Spec.Kind, SparkSubmit: hasSparkApp || j.LatestEventLog != ""})
}

// submittedKind is api.KindOf for an encoded submission.
func submittedKind(kind model.Kind, submission model.EncodedSubmission) (model.Kind, api.DeployMode) {
	spec := model.JobSpec{Kind: kind}
	spec.SparkSubmit, spec.Supervise = codec.PeekSubmission(submission)
	return api.KindOf(&spec)
}

// exitCode returns model.ExitUnknown for an active job, whose record has a 0 that a script would take for success.
func exitCode(j *model.Job) int {
	if !j.State.Terminal() {
		return model.ExitUnknown
	}
	return j.ExitCode
}

// currentReason returns a job's reason. While the job waits for those that it replaces, the reason names them.
func currentReason(v *fsm.View, j *model.Job) string {
	if j.Replacing && !j.Quarantined {
		return model.ReplacingReason(v.StoppingJobs(j.JobKey()))
	}
	return explain.NameWorkers(v, j.Reason)
}

// crashing is Job.Crashing at the current cluster time, which a standby estimates.
func (vs *Views) crashing(v *fsm.View, j *model.Job) bool {
	// The state's own tick is never later, so the first test spares most calls the second.
	return j.Crashing(v.Tick()) && j.Crashing(vs.tick(v))
}

// isEvicted reports whether j was rebuilt from the history.
func isEvicted(v *fsm.View, j *model.Job) bool {
	if !j.State.Terminal() {
		return false
	}
	_, full := v.Job(j.ID)
	return !full
}

// appView describes an application without its executors.
func (vs *Views) appView(v *fsm.View, a *model.Job, who api.Reader) api.JobView {
	av := vs.jobView(v, a)
	av.Cores, av.CoresMax, av.Used = a.CoresGranted, a.Spec.CoresMax, vs.Stats.Sums().App(a)
	av.ExecutorCores, av.MemoryMiB = a.Spec.Profile.Cores, a.Spec.Profile.MemoryMiB
	av.ElasticExecutors = a.Spec.Profile.Elastic()
	av.Overhead = api.OverheadView(a.Spec.Profile.Overhead)
	av.Completed, av.Completions = a.Completed, a.Spec.Completions
	switch {
	case av.UIURL != "" && vs.ProxyURL != "":
		av.UIURL = vs.ProxyURL + web.ProxyPath(a.ID) + "/"
	case vs.TLS || vs.TokensRequired:
		av.UIURL = "" // the owner has chosen it, and could lure viewers to a server of their own
	}
	if av.Terminal {
		av.HistoryURL = vs.appHistoryURL(v, a)
	}
	if j := a.Batch; j != nil {
		av.Batch = &api.BatchView{
			Gang: j.Gang != nil, Failed: j.Failed, FailedIndexes: j.FailedIndexes,
		}
	}
	for _, n := range a.Live {
		av.Live += n
	}
	for profile, t := range a.Targets {
		if t == model.TargetUnlimited {
			av.Target = model.TargetUnlimited
			break
		}
		if t > 0 && a.Profiles[profile].Elastic() {
			t = max(t, model.Wanted(a, profile))
		}
		av.Target += t
	}
	av.Allocated = api.AmountView{Cores: a.CoresGranted, MemoryMiB: a.MemoryGrantedMiB}
	v.Executors(a.ID, func(e *model.Executor) bool {
		for name, addresses := range e.Resources {
			if av.Allocated.Resources == nil {
				av.Allocated.Resources = map[string]int{}
			}
			av.Allocated.Resources[name] += len(addresses)
		}
		if e.State == model.ExecutorRunning {
			av.Running++
		}
		return true
	})
	return who.Job(av)
}

// appDetail describes an application with its executors.
func (vs *Views) appDetail(v *fsm.View, a *model.Job, who api.Reader) api.JobView {
	av := vs.appView(v, a, who)
	av.Executors = vs.processViews(v, a)
	av.EndedExecutors = make(map[model.Cause]int)
	countExits(av.EndedExecutors, a)
	return who.Job(av)
}

// driverView describes a job in cluster mode by its driver's record. It leaves out the command, the attempts, the
// older applications and all executors.
func (vs *Views) driverView(v *fsm.View, d *model.Job, who api.Reader) api.JobView {
	view, size := vs.jobView(v, d), d.Spec.Profile
	view.Supervise, view.Attempt, view.Killing, view.Errored = d.Spec.Supervise, d.Attempt, d.Killing, d.Errored
	view.Apps = v.LatestAppsOfDriver(d.ID, api.MaxListedApps)
	view.Driver = &api.DriverProcess{
		Worker: d.Worker, WorkerName: workerName(v, d.Worker), CoreMs: view.CoreMs,
		Cores: size.Cores, MemoryMiB: size.MemoryMiB, Overhead: api.OverheadView(size.Overhead),
		Resources: size.Resources,
		MainClass: model.RedactText(model.TrimText(api.MainClass(d.Spec.Command.Argv), model.MaxNameBytes)),
	}
	if size.Resources == nil {
		view.Driver.Resources = api.Counts{}
	}
	if view.Terminal && seesApp(v, who, d.LatestEventLog) {
		view.HistoryURL = vs.historyURL(v, d.LatestEventLog)
	}
	if d.Queued() && d.BackoffUntil > v.Tick() {
		view.BackoffLeftMs = max(0, d.BackoffUntil-vs.tick(v))
	}
	if e, ok := v.Attempt(d); ok {
		view.Used, view.Streams = vs.Stats.Sums().Executor(e), vs.Stats.Sums().Streams()[d.ID]
	}
	return who.Job(view)
}

// driverDetail is driverView with the command, the attempts and all applications.
func (vs *Views) driverDetail(v *fsm.View, d *model.Job, who api.Reader) api.JobView {
	view := vs.driverView(v, d, who)
	view.Driver.Command = model.Redact(d.Spec.Command.Argv)
	view.Apps, view.Attempts = v.AppsOfDriver(d.ID), vs.processViews(v, d)
	for _, n := range d.FinishedCount {
		view.EvictedAttempts += n
	}
	return who.Job(view)
}

// recordDetail describes a job with its own processes, and merges no applications into a driver.
func (vs *Views) recordDetail(v *fsm.View, j *model.Job, who api.Reader) api.JobView {
	if j.IsDriver() {
		return vs.driverDetail(v, j, who)
	}
	return vs.appDetail(v, j, who)
}
