package endpoint

import (
	"encoding/binary"
	"iter"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// This file lists jobs, applications and drivers: the active ones in submission order, and then the terminated ones,
// the latest first. A job that terminates between two pages moves towards the end, so no reader misses it.
//
// Applications and drivers are numbered separately. So the key of an active job is activePrefix, the key of the next
// application, and the key of the next driver. The key of a terminated job begins with endedPrefix.
const (
	activePrefix = "a"
	endedPrefix  = "e"
	// exhausted follows the keys of all applications and drivers.
	exhausted = "\xff\xff\xff\xff\xff\xff\xff\xff"
)

// listing selects the records of a list.
type listing string

const (
	listJobs    listing = "jobs" // drivers, and the applications that are not part of a driver's job
	listApps    listing = "applications"
	listDrivers listing = "drivers"
)

// apps returns one page of jobs or applications.
func (vs *Views) apps(v *fsm.View, who api.Reader, req api.AppsRequest) (out api.AppsResponse, err error) {
	kind := listApps
	if req.Merge {
		kind = listJobs
	}
	out.Staleness = vs.staleness(v)
	out.Apps, out.NextPageToken, err = list[job, api.JobView]{
		name: string(kind), from: kind.records(v, req.Ended),
		matches: func(j job) bool {
			if d := j.driver; d != nil {
				return passes(req.User, d.Spec.User) && passes(req.State, d.State.JobState())
			}
			return passes(req.User, j.app.Spec.User) && passes(req.State, j.app.Outcome())
		},
		row: func(j job) api.JobView { return vs.jobRow(v, j, who) },
	}.page(req.Page)
	return out, err
}

// drivers returns one page of drivers.
func (vs *Views) drivers(v *fsm.View, who api.Reader, req api.DriversRequest) (out api.DriversResponse, err error) {
	out.Staleness = vs.staleness(v)
	out.Drivers, out.NextPageToken, err = list[job, api.DriverView]{
		name: string(listDrivers), from: listDrivers.records(v, req.Ended),
		matches: func(j job) bool { return passes(req.User, j.driver.Spec.User) && passes(req.State, j.driver.State) },
		row:     func(j job) api.DriverView { return vs.driverView(v, j.driver, who).Row() },
	}.page(req.Page)
	return out, err
}

// jobRow describes a job or an application for a list.
func (vs *Views) jobRow(v *fsm.View, j job, who api.Reader) api.JobView {
	if j.driver == nil {
		return vs.appView(v, j.app, who).Row()
	}
	return vs.mergedView(v, j.driver, vs.driverView(v, j.driver, who).Row(), who).Row()
}

// records returns list.from.
func (l listing) records(v *fsm.View, withEnded bool) func(string) iter.Seq2[string, job] {
	return func(from string) iter.Seq2[string, job] {
		return func(yield func(string, job) bool) {
			if from < endedPrefix {
				for key, j := range l.active(v, from) {
					if !yield(key, j) {
						return
					}
				}
			}
			if withEnded {
				l.ended(v, from)(yield)
			}
		}
	}
}

// active merges the active applications and drivers by the time of their submission.
func (l listing) active(v *fsm.View, from string) iter.Seq2[string, job] {
	from = strings.TrimPrefix(from, activePrefix)
	split := min(len(from), fsm.NumberKeyBytes)
	fromApp, fromDriver := from[:split], from[split:]
	switch l {
	case listApps:
		fromDriver = exhausted
	case listDrivers:
		fromApp = exhausted
	case listJobs:
	}
	return func(yield func(string, job) bool) {
		nextDriver, stop := iter.Pull2(v.ActiveDriversFrom(fromDriver))
		defer stop()
		driverKey, d, hasDriver := nextDriver()
		for appKey, a := range v.ActiveAppsFrom(fromApp) {
			if l == listJobs && a.Spec.MergedInto() != "" {
				continue
			}
			for ; hasDriver && d.SubmittedTick < a.SubmittedTick; driverKey, d, hasDriver = nextDriver() {
				if !yield(activePrefix+appKey+driverKey, job{driver: d}) {
					return
				}
			}
			if !hasDriver {
				driverKey = exhausted
			}
			if !yield(activePrefix+appKey+driverKey, job{app: a}) {
				return
			}
		}
		for hasDriver && yield(activePrefix+exhausted+driverKey, job{driver: d}) {
			driverKey, d, hasDriver = nextDriver()
		}
	}
}

// ended iterates over the terminated records that are retained in full, of which there are a few hundred at most.
// It leaves out History Servers, as the history does.
func (l listing) ended(v *fsm.View, from string) iter.Seq2[string, job] {
	jobs := map[string]job{}
	add := func(id model.JobID, endedTick int64, j job) {
		number, _ := id.Number() // the FSM has assigned it
		key := binary.BigEndian.AppendUint64([]byte(endedPrefix), ^uint64(endedTick))
		key = binary.BigEndian.AppendUint64(append(key, ^id[0]), ^number)
		jobs[string(key)] = j
	}
	for d := range v.EndedDrivers {
		if l != listApps && d.HistoryOf == "" {
			add(d.ID.Owner(), d.EndedTick, job{driver: d})
		}
	}
	for a := range v.EndedApps {
		id := jobID(v, a.ID, a.Spec.MergedInto())
		_, fullDriver := v.Driver(a.Spec.Driver)
		switch {
		case l == listDrivers:
		case l == listApps || id == a.ID:
			add(a.ID, a.EndedTick, job{app: a})
		case !fullDriver:
			rec, _ := v.HistoryRecord(id)
			add(id, rec.EndedTick, job{driver: rec.AsDriver()})
		}
	}
	return inKeyOrder(jobs)(from)
}

// jobRows describes all of jobs.
func (vs *Views) jobRows(v *fsm.View, jobs iter.Seq2[string, job], who api.Reader) []api.JobView {
	rows := []api.JobView{}
	for _, j := range jobs {
		rows = append(rows, vs.jobRow(v, j, who))
	}
	return rows
}

// addJobs fills in the jobs of a status. It counts all jobs, but describes only those of an attention.Shortlist.
func (vs *Views) addJobs(v *fsm.View, who api.Reader, status *api.ClusterView) {
	var shortlist attention.Shortlist
	status.Apps = []api.JobView{}
	for _, j := range listJobs.active(v, "") {
		outline := vs.outline(v, j)
		if shortlist.Add(&outline) {
			status.Apps = append(status.Apps, vs.jobRow(v, j, who))
		}
	}
	status.ActiveApps, status.CrashingApps = shortlist.Active, shortlist.Crashing
	for range listJobs.ended(v, "") {
		status.EndedApps++
	}
}

// outline has the fields of an active job that attention.Shortlist reads. Its Target is only zero or not.
func (vs *Views) outline(v *fsm.View, j job) (view api.JobView) {
	apps := []*model.Job{j.app}
	if d := j.driver; d != nil {
		apps = activeApps(v, d.ID)
		view.State, view.Crashing = d.State.JobState(), d.Spec.Supervise && vs.crashing(v, d.Crashing)
	} else {
		view.State, view.Crashing = j.app.State, vs.crashing(v, j.app.Crashing)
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
