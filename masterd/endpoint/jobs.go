package endpoint

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/explain"
)

// This file merges the records of a cluster-mode driver and its applications into the view of one job. The FSM
// ends the applications with their driver's attempt, so a job is active exactly as long as its driver.
// model.Kind.MergedInto says which applications merge.

// mergedView describes the job that d leads, without its executors. view is the driverView of d. Of the
// terminated applications it visits only view.Apps, so the footprint in a list leaves out the older ones until
// addAppTotals adds them.
func (vs *Views) mergedView(v *fsm.View, d *model.Job, view api.JobView, who api.Reader) api.JobView {
	view.Footprint = api.FootprintView(jobFootprint(v, d.Footprint, view.Apps))
	active := activeApps(v, d.ID)
	if latest := latestApp(v, active, view.Apps); latest != nil { // a driver that is Replacing has none
		view.Reason = explain.NameWorkers(v, jobReason(v, d, latest))
		addLatestApp(&view, vs.appView(v, latest, who))
	}
	vs.sumActive(v, d, active, &view, who)
	return who.Job(view)
}

// addLatestApp adds what a driver lacks to the view of its job, such as the size of executors and the Spark UI.
func addLatestApp(job *api.JobView, app api.JobView) {
	if app.Name != job.Name {
		job.AppName = app.Name
	}
	job.ExecutorCores, job.MemoryMiB, job.Overhead = app.ExecutorCores, app.MemoryMiB, app.Overhead
	job.CoresMax, job.MinExecutors, job.Prefer = app.CoresMax, app.MinExecutors, app.Prefer
	job.DriverAddr, job.Sizing, job.ElasticExecutors = app.DriverAddr, app.Sizing, app.ElasticExecutors
	if !app.Terminal {
		job.UIURL = app.UIURL
	}
	job.HistoryURL = cmp.Or(job.HistoryURL, app.HistoryURL)
	job.ChangeIndex = max(job.ChangeIndex, app.ChangeIndex)

	require := maps.Clone(app.Require) // the application knows its exact Spark release
	maps.Copy(require, job.Require)
	job.Require = require
}

// activeApps returns the active applications of a driver's job, oldest first.
func activeApps(v *fsm.View, driver model.JobID) (apps []*model.Job) {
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
		latest, _ = v.JobOrEvicted(onRecord[len(onRecord)-1]) // nil only if it has no record
	}
	return latest
}

// jobReason is fsm.JobReason. Once either record is evicted, only the history has that reason, shortened.
func jobReason(v *fsm.View, d, latest *model.Job) string {
	if !isEvicted(v, d) && !isEvicted(v, latest) {
		return fsm.JobReason(d, latest)
	}
	rec, ok := v.HistoryRecord(d.ID)
	if ok && rec.Reason != model.TrimText(d.Reason, model.MaxHistoryReasonBytes) {
		return rec.Reason
	}
	return d.Reason
}

// jobFootprint adds the footprints of apps to that of their driver.
func jobFootprint(v *fsm.View, driver model.Footprint, apps []model.JobID) model.Footprint {
	parts := make([]model.Footprint, 0, len(apps))
	for _, id := range apps {
		if a, ok := v.JobOrEvicted(id); ok {
			parts = append(parts, a.Footprint)
		}
	}
	return model.JobFootprint(driver, parts...)
}

// addAppTotals completes the view of a terminated job in cluster mode with the usage of all its applications. It does
// nothing for other jobs.
func addAppTotals(v *fsm.View, job *api.JobView) {
	if job.Driver == nil || !job.Terminal {
		return
	}
	apps := v.AppsOfDriver(job.ID)
	if len(apps) > len(job.Apps) {
		d, _ := v.JobOrEvicted(job.ID) // job was built from v
		job.Footprint = api.FootprintView(jobFootprint(v, d.Footprint, apps))
	}
	for _, app := range apps {
		coreMs, memoryMiBMs := v.AllocatedTime(app)
		job.CoreMs += coreMs
		job.MemoryMiBMs += memoryMiBMs
	}
}

// sumActive sets the fields of a merged view that count the processes that are active now. That includes the
// executors of a terminated application, until they have exited.
func (vs *Views) sumActive(v *fsm.View, d *model.Job, active []*model.Job, view *api.JobView, who api.Reader) {
	var allocated model.Amount
	if _, placed := v.Attempt(d); placed {
		allocated = d.Spec.Profile.Amount(d.Spec.Profile.Cores)
	}
	var stopping []*model.Job
	for _, id := range view.Apps {
		if a, ok := v.Job(id); ok && a.State.Terminal() && a.CoresGranted > 0 {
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

// maxJobExecutors is the number of executors beyond which a job's view lists only the unfinished ones of
// active applications.
const maxJobExecutors = model.MaxFinishedExecutors

// describeJob resolves id like findJob, and describes the job.
func (vs *Views) describeJob(v *fsm.View, who api.Reader, id string) (api.JobView, error) {
	j, err := findJob(v, who, id)
	if err != nil {
		return api.JobView{}, err
	}
	return vs.jobDetail(v, j, who), nil
}

// jobDetail describes a job with its attempts and executors, and with what it waits for.
func (vs *Views) jobDetail(v *fsm.View, j *model.Job, who api.Reader) api.JobView {
	view := vs.briefDetail(v, j, who)
	view.Wait = vs.waits(v, who)(j)
	return view
}

// briefDetail is jobDetail without the Wait, for which the master sorts the whole queue.
func (vs *Views) briefDetail(v *fsm.View, j *model.Job, who api.Reader) (view api.JobView) {
	if j.IsDriver() {
		view = vs.mergedDetail(v, j, who)
	} else {
		view = vs.appDetail(v, j, who)
	}
	if view.Terminal {
		view.PeakUsedMiB = peakUsedMiB(&view, vs.Stats.JobSeries(j.ID))
	}
	return view
}

// peakUsedMiB returns the highest point of a job's memory chart, or 0 if it has none. Samples can miss a spike, so the
// result is at least the peak of the largest process and the job's mean, which workers measure more closely.
func peakUsedMiB(job *api.JobView, series []api.Point) (peak int64) {
	for _, p := range series {
		peak = max(peak, int64(math.Round(p.MemoryMiB.Peak)))
	}
	if peak == 0 {
		return 0
	}
	mean := math.Ceil(float64(job.Footprint.UsedMemoryMiBMs) / float64(max(1, job.ElapsedMs)))
	return max(peak, job.Footprint.MaxRSSMiB, int64(mean))
}

// mergedDetail is mergedView with the attempts and executors. The executors are sorted by application and ID.
func (vs *Views) mergedDetail(v *fsm.View, d *model.Job, who api.Reader) api.JobView {
	view := vs.mergedView(v, d, vs.driverDetail(v, d, who), who)
	addAppTotals(v, &view)
	view.EndedExecutors = map[model.Cause]int{}
	var executors [][]api.ExecutorView // of each application, the latest first
	listed := 0
	for _, app := range slices.Backward(view.Apps) {
		a, _ := v.JobOrEvicted(app) // the index has only applications that are on record
		countExits(view.EndedExecutors, a)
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
	return view
}

// countExits adds all terminated executors of a to counts.
func countExits(counts map[model.Cause]int, a *model.Job) {
	for cause, n := range a.FinishedCount {
		if cause == model.CauseKill && killsAreReleases(a) {
			cause = api.CauseReleased
		}
		counts[cause] += n
	}
	for _, e := range a.Finished {
		counts[causeOf(a, e)]++
	}
}
