package endpoint

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// job is what a user has submitted: a cluster-mode driver with its applications, or an application on its own.
// Exactly one field is set. The record may be rebuilt from the history.
type job struct {
	driver *model.Driver
	app    *model.App
}

// jobID returns the ID of the job that an application belongs to. driver is its JobDriver, and may be empty.
// An application that has outlived all records of its driver is a job on its own.
func jobID(v *fsm.View, app model.AppID, driver model.DriverID) model.AppID {
	if driver == "" {
		return app
	}
	if _, full := v.Driver(driver); full {
		return driver.Owner()
	}
	if _, inHistory := v.HistoryRecord(driver.Owner()); inHistory {
		return driver.Owner()
	}
	return app
}

// jobOf looks up the job that a driver or an application belongs to, by its full ID.
func jobOf(v *fsm.View, id model.AppID) (job, error) {
	if !model.IsDriver(id) {
		a, err := appOrEvicted(v, id)
		if err != nil {
			return job{}, err
		}
		id = jobID(v, a.ID, a.Spec.JobDriver())
		if id == a.ID {
			return job{app: a}, nil
		}
	}
	d, err := driverOrEvicted(v, model.DriverID(id))
	return job{driver: d}, err
}

var (
	// idPrefix matches a text that can begin an ID, and includes a digit.
	idPrefix = regexp.MustCompile(`^(app|driver)-(\d{1,14}|\d{14}-\d*)$`)
	// fullID matches an ID whose number has all of its at least four digits.
	fullID = regexp.MustCompile(`^(app|driver)-\d{14}-\d{4,}$`)
)

// findJob resolves what a user calls a job. It tries, in this order:
//
//  1. the full ID of a driver or an application, also as Spark prints it;
//  2. a prefix of an ID that includes a digit;
//  3. the name of the driver or of an application, among the jobs of who.
//
// A shorter prefix, such as "d" or "app-", can only be a name. It would otherwise stand for whichever job happens
// to be the only one, and a kill could hit a stranger.
//
// Errors wrap model.ErrNotFound, or model.ErrInvalid if several jobs match or the prefix is too short. The history
// is scanned only for a prefix that no recent job has, or a name that no active job has.
func findJob(v *fsm.View, who api.Reader, text string) (job, error) {
	id := model.AppID(model.WithoutSubmissionKeys(text))
	j, notFound := jobOf(v, id)
	if notFound == nil || id == "" || fullID.MatchString(string(id)) {
		return j, notFound
	}
	if idPrefix.MatchString(string(id)) {
		if byPrefix := jobsWithPrefix(v, string(id)); len(byPrefix) > 0 {
			return onlyJob(v, byPrefix, fmt.Sprintf("prefix %.64q", id), "use a longer prefix")
		}
	}
	if named := jobsNamed(v, who, text); len(named) > 0 {
		return onlyJob(v, named, fmt.Sprintf("name %.64q", text), "use an ID")
	}
	if strings.HasPrefix("app-", text) || strings.HasPrefix("driver-", text) {
		return job{}, fmt.Errorf("%w: ID prefix %q is too short, and none of your jobs has this name: "+
			"include at least one digit", model.ErrInvalid, text)
	}
	if _, err := id.Number(); err == nil {
		return job{}, notFound
	}
	return job{}, model.RejectUnknownApp.Err(fmt.Sprintf("job %.64q not found: no job has this ID or prefix, "+
		"and none of yours has this name; `hearth apps --all --user USER` lists the IDs of a user's jobs", id))
}

// jobSummary is what it takes to choose between jobs.
type jobSummary struct {
	id        model.AppID
	owner     api.Owner
	state     model.AppState
	submitted int64
}

// summarize describes a job that is known to exist.
func summarize(v *fsm.View, id model.AppID) jobSummary {
	if a, ok := v.App(id); ok {
		return jobSummary{id, api.AppOwner(a), a.State, a.SubmittedWall}
	}
	if d, ok := v.Driver(model.DriverID(id)); ok {
		return jobSummary{id, api.DriverOwner(d), d.State.JobState(), d.SubmittedWall}
	}
	rec, _ := v.HistoryRecord(id)
	return jobSummary{id, api.RecordOwner(rec), recordedJobState(rec), rec.SubmittedWall}
}

func recordedJobState(rec *model.HistoryRecord) model.AppState {
	if rec.Kind == model.KindDriver {
		return model.DriverState(rec.State).JobState()
	}
	return model.AppState(rec.State)
}

// matchingJobs returns the jobs with a driver or an application that matches, in no order. It looks at the full
// records, and at the history if withHistory is set.
func matchingJobs(v *fsm.View, withHistory bool, matches func(id model.AppID, name string) bool) []jobSummary {
	found := map[model.AppID]jobSummary{}
	visit := func(id model.AppID, name string, driver model.DriverID) bool {
		if matches(id, name) {
			id = jobID(v, id, driver)
			found[id] = summarize(v, id)
		}
		return true
	}
	visitApp := func(a *model.App) bool { return visit(a.ID, a.Spec.Name, a.Spec.JobDriver()) }
	visitDriver := func(d *model.Driver) bool { return visit(d.ID.Owner(), d.Spec.Name, "") }
	v.ActiveApps(visitApp)
	v.EndedApps(visitApp)
	v.ActiveDrivers(visitDriver)
	v.EndedDrivers(visitDriver)
	if withHistory {
		v.History("", func(rec *model.HistoryRecord) bool { return visit(rec.ID, rec.Name, rec.JobDriver()) })
	}
	return slices.Collect(maps.Values(found))
}

// jobsWithPrefix turns to the history only if no active or recent job matches.
func jobsWithPrefix(v *fsm.View, prefix string) []jobSummary {
	matches := func(id model.AppID, _ string) bool { return strings.HasPrefix(string(id), prefix) }
	if recent := matchingJobs(v, false, matches); len(recent) > 0 {
		return recent
	}
	return matchingJobs(v, true, matches)
}

// jobsNamed returns the active jobs of who that have a name or, if there are none, the terminated ones. An
// operator gets no others, so that `hearth kill etl` cannot hit a stranger. Without authentication a browser
// has no user name, so all jobs count.
func jobsNamed(v *fsm.View, who api.Reader, name string) []jobSummary {
	active, ended := ownJobsNamed(v, who, name, false)
	if len(active) == 0 {
		active, ended = ownJobsNamed(v, who, name, true)
	}
	if len(active) > 0 {
		return active
	}
	return ended
}

func ownJobsNamed(v *fsm.View, who api.Reader, name string, withHistory bool) (active, ended []jobSummary) {
	ownsAll := who.Principal == "" && who.Role == model.RoleOperator
	for _, j := range matchingJobs(v, withHistory, func(_ model.AppID, other string) bool { return other == name }) {
		switch {
		case j.owner.User != who.Principal && !ownsAll:
		case j.state.Terminal():
			ended = append(ended, j)
		default:
			active = append(active, j)
		}
	}
	return active, ended
}

// maxAmbiguous bounds the jobs that an error lists.
const maxAmbiguous = 5

// onlyJob returns the job in found, or an error that lists the latest of several.
func onlyJob(v *fsm.View, found []jobSummary, what, fix string) (job, error) {
	if len(found) == 1 {
		return jobOf(v, found[0].id)
	}
	slices.SortFunc(found, latestFirst)
	var list []string
	for _, j := range found[:min(len(found), maxAmbiguous)] {
		list = append(list, fmt.Sprintf("%s (%s, submitted %s)", j.id, j.state, model.RFC3339(j.submitted)))
	}
	if older := len(found) - len(list); older > 0 {
		list = append(list, fmt.Sprintf("and %d older ones", older))
	}
	return job{}, fmt.Errorf("%w: %s matches %d jobs: %s; %s",
		model.ErrInvalid, what, len(found), strings.Join(list, ", "), fix)
}
