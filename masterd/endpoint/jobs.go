package endpoint

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// This file merges the records of a cluster-mode driver and its applications into the view of one job. The FSM
// ends the applications with their driver's attempt, so a job is active exactly as long as its driver.
// model.Kind.MergedInto says which applications merge.

// mergedView describes the job that d leads, without its executors. driver is the view of d. Of the
// terminated applications it visits only driver.Apps, so the footprint in a list leaves out the older ones.
func (vs *Views) mergedView(v *fsm.View, d *model.Driver, driver api.DriverView, who api.Reader) api.JobView {
	// The latest application supplies what a driver lacks, such as the size of executors and the Spark UI.
	view := api.JobView{JobSpecView: api.SpecViewOf(&model.JobSpec{})}
	active := activeApps(v, d.ID)
	latest := latestApp(v, active, driver.Apps)
	if latest != nil {
		view = vs.appView(v, latest, who)
		if latest.Spec.Name != d.Spec.Name {
			view.AppName = latest.Spec.Name
		}
		if view.Terminal {
			view.UIURL = ""
		}
	}
	require := maps.Clone(view.Require) // the application knows its exact Spark release
	maps.Copy(require, driver.Require)
	view.Version, view.Kind, view.ClusterDriver = api.ViewVersion, model.KindDriver, &driver
	view.ID, view.Driver, view.Name = d.ID.Owner(), d.ID, driver.Name
	view.User, view.Queue, view.ProcessView = driver.User, driver.Queue, driver.ProcessView
	view.Require = require
	view.State, view.Active, view.Terminal = d.State.JobState(), driver.Active, driver.Terminal
	view.Reason, view.ExitCode, view.Failures = jobReason(v, d, latest), driver.ExitCode, driver.Failures
	view.SubmittedAt, view.StartedAt, view.EndedAt = driver.SubmittedAt, driver.StartedAt, driver.EndedAt
	view.HistoryURL = cmp.Or(driver.HistoryURL, view.HistoryURL)
	view.ChangeIndex = max(driver.ChangeIndex, view.ChangeIndex)
	view.Evicted = driver.Evicted
	view.Rerunnable = driver.Terminal && v.HasSubmission(d.ID.Owner())
	view.Scheduled = v.Scheduled(d.JobKey())
	view.Replaces, view.Replacing, view.Stopping = d.Replaces, d.Replacing, v.StoppingProcesses(view.ID)
	if d.Replacing {
		view.Reason = driver.Reason
	}
	view.Crashing = driver.Active && d.Spec.Supervise && vs.crashing(v, d.Crashing)
	view.Footprint = api.FootprintView(jobFootprint(v, d.Footprint, driver.Apps))
	vs.sumActive(v, d, active, &view, who)
	return who.Job(view)
}

// activeApps returns the active applications of a driver's job, oldest first.
func activeApps(v *fsm.View, driver model.DriverID) (apps []*model.Job) {
	v.DriverApps(driver, func(a *model.Job) bool {
		if a.Spec.MergedInto() == driver {
			apps = append(apps, a)
		}
		return true
	})
	return apps
}

// latestApp returns the last of active, or else the last of onRecord, or nil.
func latestApp(v *fsm.View, active []*model.Job, onRecord []model.JobID) (latest *model.Job) {
	if len(active) > 0 {
		return active[len(active)-1]
	}
	if len(onRecord) > 0 {
		latest, _ = appOrEvicted(v, onRecord[len(onRecord)-1]) // nil only if it has no record
	}
	return latest
}

// jobReason is fsm.JobReason. Once either record is evicted, only the history has that reason, shortened.
func jobReason(v *fsm.View, d *model.Driver, latest *model.Job) string {
	if latest == nil {
		return d.Reason
	}
	_, fullDriver := v.Driver(d.ID)
	if _, fullApp := v.App(latest.ID); fullApp && fullDriver {
		return fsm.JobReason(d, latest)
	}
	rec, ok := v.HistoryRecord(d.ID.Owner())
	if ok && rec.Reason != model.TrimText(d.Reason, model.MaxHistoryReasonBytes) {
		return rec.Reason
	}
	return d.Reason
}

// jobFootprint adds the footprints of apps to that of their driver.
func jobFootprint(v *fsm.View, driver model.Footprint, apps []model.JobID) model.Footprint {
	parts := make([]model.Footprint, 0, len(apps))
	for _, id := range apps {
		if a, ok := v.App(id); ok {
			parts = append(parts, a.Footprint)
		} else if rec, ok := v.HistoryRecord(id); ok {
			parts = append(parts, rec.Footprint)
		}
	}
	return model.JobFootprint(driver, parts...)
}

// sumActive sets the fields of a merged view that count the processes that are active now. That includes the
// executors of a terminated application, until they have exited.
func (vs *Views) sumActive(v *fsm.View, d *model.Driver, active []*model.Job, view *api.JobView, who api.Reader) {
	var allocated model.Amount
	if _, placed := v.Attempt(d); placed {
		allocated = d.Spec.Profile().Amount(d.Spec.Cores)
	}
	view.Used, view.Live, view.Running, view.Target = view.ClusterDriver.Used, 0, 0, 0
	var stopping []*model.Job
	for _, id := range view.ClusterDriver.Apps {
		if a, ok := v.App(id); ok && a.State.Terminal() && a.CoresGranted > 0 {
			stopping = append(stopping, a)
		}
	}
	for _, a := range slices.Concat(active, stopping) {
		part := vs.appView(v, a, who)
		allocated = allocated.Plus(1, model.Amount(part.Allocated))
		view.Used = view.Used.Plus(part.Used)
		view.Live += part.Live
		view.Running += part.Running
		view.ChangeIndex = max(view.ChangeIndex, part.ChangeIndex)
		switch {
		case part.Terminal || view.Target == model.TargetUnlimited:
		case part.Target == model.TargetUnlimited:
			view.Target = model.TargetUnlimited
		default:
			view.Target += part.Target
		}
	}
	view.Allocated, view.Cores = api.AmountView(allocated), allocated.Cores
}

// crashing calls the Crashing method of a driver or an application at the current cluster time, which a standby
// estimates.
func (vs *Views) crashing(v *fsm.View, crashingAt func(tick int64) bool) bool {
	// The state's own tick is never later, so the first test spares most calls the second.
	return crashingAt(v.Tick()) && crashingAt(vs.tick(v))
}

// maxJobExecutors is the number of executors beyond which a job's view lists only the unfinished ones of
// active applications.
const maxJobExecutors = model.MaxFinishedExecutors

// describeJob resolves id like findJob, and describes the job with its attempts and executors. The executors are
// sorted by application and ID.
func (vs *Views) describeJob(v *fsm.View, who api.Reader, id string) (api.JobView, error) {
	j, err := findJob(v, who, id)
	if err != nil {
		return api.JobView{}, err
	}
	if j.app != nil {
		return vs.appDetail(v, j.app, who), nil
	}
	driver := vs.driverDetail(v, j.driver, who)
	view := vs.mergedView(v, j.driver, driver, who)
	view.CoreMs, view.MemoryMiBMs = driver.CoreMs, driver.MemoryMiBMs
	view.EndedExecutors = map[model.Cause]int{}
	var executors [][]api.ExecutorView // of each application, the latest first
	listed := 0
	for _, app := range slices.Backward(driver.Apps) {
		a, err := appOrEvicted(v, app)
		if err != nil {
			return api.JobView{}, err
		}
		countExits(view.EndedExecutors, a)
		if rec, ok := v.HistoryRecord(app); ok && view.Terminal {
			view.CoreMs += rec.CoreMs
			view.MemoryMiBMs += rec.MemoryMiBMs
		}
		if listed >= maxJobExecutors {
			unfinished := *a
			unfinished.Finished = nil
			a = &unfinished
		}
		if listed < maxJobExecutors || !a.State.Terminal() {
			own := vs.appDetail(v, a, who).Executors // hides what who may not see in the application's queue
			executors, listed = append(executors, own), listed+len(own)
		}
	}
	slices.Reverse(executors)
	view.Executors = slices.Concat(executors...)
	return view, nil
}

// countExits adds all terminated executors of a to counts.
func countExits(counts map[model.Cause]int, a *model.Job) {
	for cause, n := range a.FinishedCount {
		counts[cause] += n
	}
	for _, e := range a.Finished {
		counts[e.Cause]++
	}
}
