package endpoint

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/explain"
)

// This file lists jobs: the active ones in submission order, and then the terminated ones, the latest first. A job that
// terminates between two pages moves towards the end, so no reader misses it.
//
// Applications and drivers are numbered separately. So the key of an active job is activePrefix, the key of the next
// application, and the key of the next driver. The key of a terminated job begins with endedPrefix.
const (
	activePrefix = "a"
	endedPrefix  = "e"
	// exhausted follows the keys of all applications and drivers.
	exhausted = "\xff\xff\xff\xff\xff\xff\xff\xff"
)

// jobs returns one page of the jobs that req selects. It explains only the waiting jobs on that page.
func (vs *Views) jobs(v *fsm.View, who api.Reader, req api.JobsRequest) (out api.JobsResponse, err error) {
	if err := req.Validate(); err != nil {
		return out, err
	}
	out.Version, out.Staleness = api.ViewVersion, vs.staleness(v)
	out.OldestAt, out.HistoryFull = historyExtent(v, req.User)
	waitOf := vs.waits(v, who)
	out.Jobs, out.NextPageToken, err = list[*model.Job, api.JobView]{
		name: "jobs", from: jobFilter{vs, v, req, strings.ToLower(req.Name)}.from,
		row: func(j *model.Job) api.JobView {
			row := vs.jobRow(v, j, who)
			if !req.Brief {
				row.Wait = waitOf(j)
			}
			addAppTotals(v, &row)
			return row
		},
	}.page(req.Page)
	return out, err
}

// countJobs implements web.Source.CountJobs.
func (vs *Views) countJobs(v *fsm.View, req api.JobsRequest) map[model.Tenant]int {
	req.User, req.Queue = "", ""
	f, counts := jobFilter{vs, v, req, strings.ToLower(req.Name)}, map[model.Tenant]int{}
	count := func(t model.Tenant, passes bool) {
		n := counts[t]
		if passes {
			n++
		}
		counts[t] = n
	}
	for _, j := range activeJobs(v, "") {
		count(model.Tenant{Queue: j.Spec.QueueName(), User: j.Spec.User}, !req.State.Terminal() && f.passesActive(j))
	}
	ended := req.IncludesTerminated()
	for rec := range v.History {
		count(model.Tenant{Queue: rec.Queue, User: rec.User}, ended && f.passesTerminated(rec))
	}
	return counts
}

// jobRow describes a job for a list, without its Wait. A driver's row includes its latest applications.
func (vs *Views) jobRow(v *fsm.View, j *model.Job, who api.Reader) api.JobView {
	if !j.IsDriver() {
		return vs.appView(v, j, who).Row()
	}
	return vs.mergedView(v, j, vs.driverView(v, j, who), who).Row()
}

// jobFilter selects the jobs of a request.
type jobFilter struct {
	vs   *Views
	v    *fsm.View
	req  api.JobsRequest
	name string // req.Name in lower case
}

// from implements list.from. It tests the records of the history as they are, and rebuilds only the jobs that pass.
func (f jobFilter) from(from string) iter.Seq2[string, *model.Job] {
	return func(yield func(string, *model.Job) bool) {
		endedFrom, pastActive := strings.CutPrefix(from, endedPrefix)
		if !pastActive && !f.req.State.Terminal() {
			for key, j := range activeJobs(f.v, from) {
				if f.passesActive(j) && !yield(key, j) {
					return
				}
			}
		}
		if !f.req.IncludesTerminated() {
			return
		}
		if !pastActive {
			endedFrom = ""
		}
		for key, rec := range f.v.TerminatedFrom(endedFrom) {
			if !f.passesTerminated(rec) {
				continue
			}
			j, _ := f.v.JobOrEvicted(rec.ID) // every record is of one of the two kinds
			if !yield(endedPrefix+key, j) {
				return
			}
		}
	}
}

func (f jobFilter) passesActive(j *model.Job) bool {
	if !passes(f.req.User, j.Spec.User) || !passes(f.req.Queue, j.Spec.QueueName()) {
		return false
	}
	inState := passes(f.req.State, j.State)
	if !inState && f.req.State == model.JobWaiting {
		inState = explain.Waits(f.v.At(f.v.Tick()), j)
	}
	if f.req.State == api.StateCrashing {
		inState = f.vs.crashing(f.v, j)
	}
	return inState && f.passesName(j.ID, j.Spec.Name) && f.passesStopping(j.ID)
}

// passesTerminated rejects the record of an application that is part of a driver's job.
func (f jobFilter) passesTerminated(rec *model.HistoryRecord) bool {
	ofTenant := passes(f.req.User, rec.User) && passes(f.req.Queue, rec.Queue)
	if !ofTenant || !passes(f.req.State, rec.Outcome()) || rec.EndedWall < f.req.SinceMs {
		return false
	}
	return f.passesName(rec.ID, rec.Name) && f.passesStopping(rec.ID) && jobID(f.v, rec.ID, rec.MergedInto()) == rec.ID
}

func (f jobFilter) passesStopping(id model.JobID) bool {
	return !f.req.Stopping || f.v.StoppingProcesses(id) > 0
}

// passesName tests the name and the ID of a job, and then those of a driver's applications.
func (f jobFilter) passesName(id model.JobID, name string) bool {
	if f.name == "" || f.matches(id, name) {
		return true
	}
	return model.IsDriver(id) && slices.ContainsFunc(f.v.AppsOfDriver(id), func(app model.JobID) bool {
		return f.matches(app, appName(f.v, app))
	})
}

// matches takes the filter for an ID only if it goes beyond the first hyphen, or else "app" would match every job.
func (f jobFilter) matches(id model.JobID, name string) bool {
	if strings.Contains(strings.ToLower(name), f.name) {
		return true
	}
	if number, ok := strings.CutPrefix(f.name, "#"); ok {
		own := string(id[strings.LastIndexByte(string(id), '-')+1:])
		return number != "" && strings.TrimLeft(own, "0") == strings.TrimLeft(number, "0")
	}
	return strings.HasPrefix(string(id), f.name) && len(f.name) > strings.IndexByte(string(id), '-')+1
}

// activeJobs merges the active drivers with the applications that are jobs on their own, by the time of their
// submission.
func activeJobs(v *fsm.View, from string) iter.Seq2[string, *model.Job] {
	from = strings.TrimPrefix(from, activePrefix)
	split := min(len(from), fsm.NumberKeyBytes)
	fromApp, fromDriver := from[:split], from[split:]
	return func(yield func(string, *model.Job) bool) {
		nextDriver, stop := iter.Pull2(v.ActiveDriversFrom(fromDriver))
		defer stop()
		driverKey, d, hasDriver := nextDriver()
		for appKey, a := range v.ActiveAppsFrom(fromApp) {
			if a.Spec.MergedInto() != "" {
				continue
			}
			for ; hasDriver && d.SubmittedTick < a.SubmittedTick; driverKey, d, hasDriver = nextDriver() {
				if !yield(activePrefix+appKey+driverKey, d) {
					return
				}
			}
			if !hasDriver {
				driverKey = exhausted
			}
			if !yield(activePrefix+appKey+driverKey, a) {
				return
			}
		}
		for hasDriver && yield(activePrefix+exhausted+driverKey, d) {
			driverKey, d, hasDriver = nextDriver()
		}
	}
}

// recentJobs returns the terminated jobs of which a driver or an application is retained in full, the latest first.
// There are a few hundred at most. It leaves out History Servers, as the history does.
func recentJobs(v *fsm.View) []*model.Job {
	jobs := map[model.JobID]*model.Job{}
	for d := range v.EndedDrivers {
		if d.HistoryOf == "" {
			jobs[d.ID] = d
		}
	}
	for a := range v.EndedApps {
		id := jobID(v, a.ID, a.Spec.MergedInto())
		if j, _ := v.JobOrEvicted(id); j.State.Terminal() { // jobID has found its record
			jobs[id] = j
		}
	}
	return slices.SortedFunc(maps.Values(jobs), func(a, b *model.Job) int {
		return cmp.Or(cmp.Compare(b.EndedWall, a.EndedWall), latestFirst(a, b))
	})
}

// addJobs fills in the jobs of a status. It counts all jobs, but describes only those of an attention.Shortlist.
// It leaves out their Wait, because every Spark submission and every health check reads the status.
func (vs *Views) addJobs(v *fsm.View, who api.Reader, status *api.ClusterView) {
	var shortlist attention.Shortlist
	status.Jobs = []api.JobView{}
	for _, j := range activeJobs(v, "") {
		outline := vs.outline(v, j)
		if shortlist.Add(&outline) {
			status.Jobs = append(status.Jobs, vs.jobRow(v, j, who))
		}
	}
	status.ActiveJobs, status.CrashingJobs = shortlist.Active, shortlist.Crashing
	status.EndedJobs = len(recentJobs(v))
}

// outline has the fields of an active job that attention.Shortlist reads. Its Target is only zero or not.
func (vs *Views) outline(v *fsm.View, j *model.Job) api.JobView {
	view := api.JobView{State: j.State, Crashing: vs.crashing(v, j), Streams: vs.Stats.Sums().Streams()[j.ID]}
	apps := []*model.Job{j}
	if j.IsDriver() {
		apps = activeApps(v, j.ID)
	}
	for _, a := range apps {
		for _, n := range a.Live {
			view.Live += n
		}
		for _, target := range a.Targets {
			if target != 0 {
				view.Target = target
			}
		}
	}
	return view
}
