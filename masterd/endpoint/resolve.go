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
	app    *model.Job
}

// jobID returns the ID of the job that an application belongs to. driver is its MergedInto, and may be empty.
// An application that has outlived all records of its driver is a job on its own.
func jobID(v *fsm.View, app model.JobID, driver model.DriverID) model.JobID {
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
func jobOf(v *fsm.View, id model.JobID) (job, error) {
	if !model.IsDriver(id) {
		a, err := appOrEvicted(v, id)
		if err != nil {
			return job{}, err
		}
		id = jobID(v, a.ID, a.Spec.MergedInto())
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
//  3. the name of the driver or of an application, among the jobs of who. That of a schedule selects its latest run.
//
// A shorter prefix, such as "d" or "app-", can only be a name. It would otherwise stand for whichever job happens
// to be the only one, and a kill could hit a stranger.
//
// Errors wrap model.ErrNotFound, or model.ErrInvalid if several jobs match or the prefix is too short. The history
// is scanned only for a prefix that no recent job has, or a name that no active job has.
func findJob(v *fsm.View, who api.Reader, text string) (job, error) {
	id := model.JobID(model.WithoutSubmissionKeys(text))
	j, notFound := jobOf(v, id)
	if notFound == nil || id == "" || fullID.MatchString(string(id)) {
		return j, notFound
	}
	if idPrefix.MatchString(string(id)) {
		if byPrefix := jobsWithPrefix(v, string(id)); len(byPrefix) > 0 {
			return onlyJob(v, byPrefix, fmt.Sprintf("prefix %.64q", id), "use a longer prefix")
		}
	}
	named := jobsNamed(v, who, text)
	_, noSchedule := findSchedule(v, who, api.ScheduleRef{Name: text})
	switch scheduled := noSchedule == nil; {
	case scheduled && len(named) == 0:
		return job{}, model.RejectUnknownJob.Err(fmt.Sprintf("schedule %.64q has no run on record: "+
			"`hearth schedule show` says when it is due, and `hearth schedule run` starts it now", text))
	case scheduled && named[0].state.Terminal(): // then all are
		return jobOf(v, slices.MinFunc(named, latestFirst).id)
	case len(named) > 0:
		return onlyJob(v, named, fmt.Sprintf("name %.64q", text), "use an ID")
	}
	if strings.HasPrefix("app-", text) || strings.HasPrefix("driver-", text) {
		return job{}, fmt.Errorf("%w: ID prefix %q is too short, and none of your jobs has this name: "+
			"include at least one digit", model.ErrInvalid, text)
	}
	if _, err := id.Number(); err == nil {
		return job{}, notFound
	}
	return job{}, model.RejectUnknownJob.Err(fmt.Sprintf("job %.64q not found: no job has this ID or prefix, "+
		"and none of yours has this name; `hearth apps --all --user USER` lists the IDs of a user's jobs", id))
}

// jobSummary is what it takes to choose between jobs.
type jobSummary struct {
	id        model.JobID
	owner     api.Ownership
	state     model.JobState
	submitted int64
	replace   bool // it was submitted with ProcessSpec.Replace; only a full record tells
	killing   bool // it is a driver that is KILLING
}

// summarize describes a job that is known to exist.
func summarize(v *fsm.View, id model.JobID) jobSummary {
	if a, ok := v.App(id); ok {
		return jobSummary{
			id: id, owner: api.OwnershipOf(a), state: a.Outcome(), submitted: a.SubmittedWall, replace: a.Spec.Replace,
		}
	}
	if d, ok := v.Driver(model.DriverID(id)); ok {
		return jobSummary{
			id: id, owner: api.DriverOwner(d), state: d.State.JobState(), submitted: d.SubmittedWall,
			replace: d.Spec.Replace, killing: d.State == model.DriverKilling,
		}
	}
	rec, _ := v.HistoryRecord(id)
	return jobSummary{id: id, owner: api.RecordOwnership(rec), state: recordedJobState(rec), submitted: rec.SubmittedWall}
}

func recordedJobState(rec *model.HistoryRecord) model.JobState {
	if rec.Kind == model.KindDriver {
		return model.DriverState(rec.State).JobState()
	}
	return model.JobState(rec.Outcome())
}

// maxMatches is the number of jobs from which a search of the history looks only for later submissions. A job
// that runs every minute has many more records, and describing them all would take far longer than the scan.
const maxMatches = 1000

// jobSearch collects the jobs with a driver or an application that matches.
type jobSearch struct {
	v       *fsm.View
	matches func(id model.JobID, name string) bool
	ofUser  func(user string) bool
	found   map[model.JobID]jobSummary
	latest  int64 // the latest submission in found
}

// searchRecent starts a search with the full records.
func searchRecent(v *fsm.View, ofUser func(string) bool, matches func(id model.JobID, name string) bool) *jobSearch {
	s := &jobSearch{v: v, matches: matches, ofUser: ofUser, found: map[model.JobID]jobSummary{}}
	visit := func(id model.JobID, name string, driver model.DriverID) bool {
		if matches(id, name) {
			s.add(id, driver)
		}
		return true
	}
	visitApp := func(a *model.Job) bool { return visit(a.ID, a.Spec.Name, a.Spec.MergedInto()) }
	visitDriver := func(d *model.Driver) bool { return visit(d.ID.Owner(), d.Spec.Name, "") }
	v.ActiveApps(visitApp)
	v.EndedApps(visitApp)
	v.ActiveDrivers(visitDriver)
	v.EndedDrivers(visitDriver)
	return s
}

func (s *jobSearch) addHistory() {
	s.v.History("", func(rec *model.HistoryRecord) bool {
		surplus := len(s.found) >= maxMatches && rec.SubmittedWall < s.latest
		if surplus || !s.matches(rec.ID, rec.Name) {
			return true
		}
		// Without a credential, an application can declare another user than its driver.
		mayDiffer := !rec.Verified && rec.MergedInto() != ""
		if mayDiffer || s.ofUser(rec.User) {
			s.add(rec.ID, rec.MergedInto())
		}
		return true
	})
}

// add adds the job of a driver or an application, if it is of the right user.
func (s *jobSearch) add(id model.JobID, driver model.DriverID) {
	if _, known := s.found[driver.Owner()]; known {
		return
	}
	j := summarize(s.v, jobID(s.v, id, driver))
	if s.ofUser(j.owner.User) {
		s.found[j.id], s.latest = j, max(s.latest, j.submitted)
	}
}

// jobsWithPrefix turns to the history only if no active or recent job matches.
func jobsWithPrefix(v *fsm.View, prefix string) []jobSummary {
	anyUser := func(string) bool { return true }
	s := searchRecent(v, anyUser, func(id model.JobID, _ string) bool { return strings.HasPrefix(string(id), prefix) })
	if len(s.found) == 0 {
		s.addHistory()
	}
	return slices.Collect(maps.Values(s.found))
}

// jobsNamed returns the jobs of who that a name stands for. That is the first of these that exists:
//
//  1. the active jobs that are not being killed;
//  2. the newest job, if it has replaced the others;
//  3. the jobs that are being killed;
//  4. the terminated jobs.
//
// An operator gets only their own jobs too, so that `hearth kill etl` cannot hit a stranger. Without authentication a
// browser has no user name, so all jobs count.
func jobsNamed(v *fsm.View, who api.Reader, name string) []jobSummary {
	ownsAll := who.Principal == "" && who.Role == model.RoleOperator
	own := func(user string) bool { return ownsAll || user == who.Principal }
	s := searchRecent(v, own, func(_ model.JobID, other string) bool { return other == name })
	running, killing, ended := s.byState()
	if len(running) > 0 {
		return running
	}
	if recent := slices.Concat(killing, ended); len(recent) > 0 {
		if newest := slices.MinFunc(recent, latestFirst); newest.replace {
			return []jobSummary{newest}
		}
	}
	if len(killing) > 0 {
		return killing
	}
	s.addHistory()
	_, _, ended = s.byState()
	return ended
}

func (s *jobSearch) byState() (running, killing, ended []jobSummary) {
	for _, j := range s.found {
		switch {
		case j.state.Terminal():
			ended = append(ended, j)
		case j.killing:
			killing = append(killing, j)
		default:
			running = append(running, j)
		}
	}
	return running, killing, ended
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
	atLeast := ""
	if len(found) >= maxMatches {
		atLeast = "at least "
	}
	if older := len(found) - len(list); older > 0 {
		list = append(list, fmt.Sprintf("and %s%d older ones", atLeast, older))
	}
	return job{}, fmt.Errorf("%w: %s matches %s%d jobs: %s; %s",
		model.ErrInvalid, what, atLeast, len(found), strings.Join(list, ", "), fix)
}
