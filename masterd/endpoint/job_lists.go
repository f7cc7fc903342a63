package endpoint

import (
	"encoding/binary"
	"iter"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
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

// jobs returns one page of the jobs that req selects.
func (vs *Views) jobs(v *fsm.View, who api.Reader, req api.JobsRequest) (out api.JobsResponse, err error) {
	kind := listApps
	switch {
	case req.Drivers || req.DriverState != "":
		kind = listDrivers
	case req.Merge:
		kind = listJobs
	}
	out.Staleness = vs.staleness(v)
	out.Jobs, out.NextPageToken, err = list[*model.Job, api.JobView]{
		name: string(kind), from: kind.records(v, req.Ended),
		matches: func(j *model.Job) bool {
			return passes(req.User, j.Spec.User) && passes(req.State, j.Outcome()) &&
				passes(req.DriverState, driverstate.Of(j))
		},
		row: func(j *model.Job) api.JobView {
			if j.IsDriver() && !req.Merge {
				return vs.driverJobView(v, j, vs.driverView(v, j, who), who).Row()
			}
			return vs.jobRow(v, j, who)
		},
	}.page(req.Page)
	return out, err
}

// jobRow describes a job for a list. A driver's row includes its applications.
func (vs *Views) jobRow(v *fsm.View, j *model.Job, who api.Reader) api.JobView {
	if !j.IsDriver() {
		return vs.appView(v, j, who).Row()
	}
	return vs.mergedView(v, j, vs.driverView(v, j, who).Row(), who).Row()
}

// records returns list.from.
func (l listing) records(v *fsm.View, withEnded bool) func(string) iter.Seq2[string, *model.Job] {
	return func(from string) iter.Seq2[string, *model.Job] {
		return func(yield func(string, *model.Job) bool) {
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
func (l listing) active(v *fsm.View, from string) iter.Seq2[string, *model.Job] {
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
	return func(yield func(string, *model.Job) bool) {
		nextDriver, stop := iter.Pull2(v.ActiveDriversFrom(fromDriver))
		defer stop()
		driverKey, d, hasDriver := nextDriver()
		for appKey, a := range v.ActiveAppsFrom(fromApp) {
			if l == listJobs && a.Spec.MergedInto() != "" {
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

// ended iterates over the terminated records that are retained in full, of which there are a few hundred at most.
// It leaves out History Servers, as the history does.
func (l listing) ended(v *fsm.View, from string) iter.Seq2[string, *model.Job] {
	jobs := map[string]*model.Job{}
	add := func(j *model.Job, endedTick int64) {
		number, _ := j.ID.Number() // the FSM has assigned it
		key := binary.BigEndian.AppendUint64([]byte(endedPrefix), ^uint64(endedTick))
		key = binary.BigEndian.AppendUint64(append(key, ^j.ID[0]), ^number)
		jobs[string(key)] = j
	}
	for d := range v.EndedDrivers {
		if l != listApps && d.HistoryOf == "" {
			add(d, d.EndedTick)
		}
	}
	for a := range v.EndedApps {
		id := jobID(v, a.ID, a.Spec.MergedInto())
		_, fullDriver := v.Job(a.Spec.Driver)
		switch {
		case l == listDrivers:
		case l == listApps || id == a.ID:
			add(a, a.EndedTick)
		case !fullDriver:
			rec, _ := v.HistoryRecord(id)
			add(rec.AsJob(), rec.EndedTick)
		}
	}
	return inKeyOrder(jobs)(from)
}

// jobRows describes all of jobs.
func (vs *Views) jobRows(v *fsm.View, jobs iter.Seq2[string, *model.Job], who api.Reader) []api.JobView {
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
func (vs *Views) outline(v *fsm.View, j *model.Job) api.JobView {
	view := api.JobView{State: j.State, Crashing: vs.crashing(v, j)}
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
