package endpoint

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// findRecord looks up a job by its full ID, and falls back to the history. The error wraps model.ErrNotFound.
func findRecord(v *fsm.View, id model.JobID) (*model.Job, error) {
	if j, ok := v.JobOrEvicted(id); ok {
		return j, nil
	}
	var why string
	switch _, err := id.Number(); {
	case err != nil:
		why = "no active or recent one has this ID or prefix; older ones need the full ID from `hearth history`"
	case !v.Expired(id):
		why = "it never existed in this cluster"
	default:
		why = fmt.Sprintf("its record has expired, or was lost in a restore or recovery; "+
			"the history keeps records for %s (history_retention), and at most %d (history_max_records)",
			model.FormatMs(v.Settings().HistoryRetentionMs), v.Settings().HistoryMaxRecords)
	}
	return nil, model.RejectUnknownJob.Err(fmt.Sprintf("%s %.64q not found: %s", id.Noun(), id, why))
}

// findRecordByPrefix is like findRecord, but also accepts a unique prefix. Only a full ID matches in the history.
func findRecordByPrefix(v *fsm.View, prefix string) (*model.Job, error) {
	exact, err := findRecord(v, model.JobID(prefix))
	if err == nil || prefix == "" {
		return exact, err
	}
	var found []*model.Job
	for j := range v.Jobs {
		if strings.HasPrefix(string(j.ID), prefix) {
			found = append(found, j)
		}
	}
	switch {
	case len(found) == 0:
		return nil, err
	case len(found) > 1:
		return nil, fmt.Errorf("%w: prefix %q matches %d %ss, including %s and %s: use a longer prefix",
			model.ErrInvalid, prefix, len(found), found[0].ID.Noun(), found[0].ID, found[1].ID)
	}
	return found[0], nil
}

// jobID returns the ID of the job that an application belongs to. driver is its MergedInto, and may be empty.
// An application that has outlived all records of its driver is a job on its own.
func jobID(v *fsm.View, app model.JobID, driver model.JobID) model.JobID {
	if driver == "" {
		return app
	}
	if _, full := v.Job(driver); full {
		return driver
	}
	if _, inHistory := v.HistoryRecord(driver); inHistory {
		return driver
	}
	return app
}

// jobOf returns the job that users see for a full ID: the cluster-mode driver of an application that is merged into
// it, and otherwise the job with that ID. The record may be rebuilt from the history.
func jobOf(v *fsm.View, id model.JobID) (*model.Job, error) {
	j, err := findRecord(v, id)
	if err != nil {
		return nil, err
	}
	if driver, ok := v.JobOrEvicted(j.Spec.MergedInto()); ok {
		return driver, nil
	}
	return j, nil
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
func findJob(v *fsm.View, who api.Reader, text string) (*model.Job, error) {
	id := model.JobID(model.WithoutSubmissionKeys(text))
	j, notFound := jobOf(v, id)
	if notFound == nil || id == "" || fullID.MatchString(string(id)) {
		return j, notFound
	}
	if idPrefix.MatchString(string(id)) {
		if byPrefix := jobsWithPrefix(v, string(id)); len(byPrefix) > 0 {
			return onlyJob(byPrefix, fmt.Sprintf("prefix %.64q", id), "use a longer prefix")
		}
	}
	named := jobsNamed(v, who, text)
	schedule, _ := findSchedule(v, who, api.ScheduleRef{Name: text}) // nil if there is none
	switch {
	case schedule != nil && len(named) == 0:
		return nil, model.RejectUnknownJob.Err(fmt.Sprintf("schedule %.64q has no run on record: "+
			"`hearth schedule show` says when it is due, and `hearth schedule run` starts it now", text))
	case schedule != nil && named[0].State.Terminal(): // jobsNamed does not mix active and terminated jobs
		return slices.MinFunc(named, latestFirst), nil
	case len(named) > 0:
		return onlyJob(named, fmt.Sprintf("name %.64q", text), "use an ID")
	}
	if strings.HasPrefix("app-", text) || strings.HasPrefix("driver-", text) {
		return nil, fmt.Errorf("%w: ID prefix %q is too short, and none of your jobs has this name: "+
			"include at least one digit", model.ErrInvalid, text)
	}
	if _, err := id.Number(); err == nil {
		return nil, notFound
	}
	return nil, model.RejectUnknownJob.Err(fmt.Sprintf("job %.64q not found: no job has this ID or prefix, "+
		"and none of yours has this name; `hearth apps --all --user USER` lists the IDs of a user's jobs", id))
}

// maxMatches is the number of jobs from which a search of the history looks only for later submissions. A job
// that runs every minute has many more records, and describing them all would take far longer than the scan.
const maxMatches = 1000

// jobSearch collects the jobs that match, or that have a merged application that does.
type jobSearch struct {
	v       *fsm.View
	matches func(id model.JobID, name string) bool
	ofUser  func(user string) bool
	found   map[model.JobID]*model.Job
	latest  int64 // the latest submission in found
}

// searchRecent starts a search with the full records.
func searchRecent(v *fsm.View, ofUser func(string) bool, matches func(id model.JobID, name string) bool) *jobSearch {
	s := &jobSearch{v: v, matches: matches, ofUser: ofUser, found: map[model.JobID]*model.Job{}}
	for j := range v.Jobs {
		if matches(j.ID, j.Spec.Name) {
			s.add(j.ID, j.Spec.MergedInto())
		}
	}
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

// add adds the job that id belongs to, if it is of the right user. driver is the MergedInto of id.
func (s *jobSearch) add(id model.JobID, driver model.JobID) {
	if _, known := s.found[driver]; known {
		return
	}
	j, _ := s.v.JobOrEvicted(jobID(s.v, id, driver)) // the search has just visited id
	if s.ofUser(j.Spec.User) {
		s.found[j.ID] = j
		s.latest = max(s.latest, j.SubmittedWall)
	}
}

// jobsWithPrefix turns to the history only if no active or recent job matches.
func jobsWithPrefix(v *fsm.View, prefix string) []*model.Job {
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
func jobsNamed(v *fsm.View, who api.Reader, name string) []*model.Job {
	ownsAll := who.Principal == "" && who.Role == model.RoleOperator
	own := func(user string) bool { return ownsAll || user == who.Principal }
	s := searchRecent(v, own, func(_ model.JobID, other string) bool { return other == name })
	running, killing, ended := s.byState()
	if len(running) > 0 {
		return running
	}
	if recent := slices.Concat(killing, ended); len(recent) > 0 {
		if newest := slices.MinFunc(recent, latestFirst); newest.Spec.Replace { // only a full record tells
			return []*model.Job{newest}
		}
	}
	if len(killing) > 0 {
		return killing
	}
	s.addHistory()
	_, _, ended = s.byState()
	return ended
}

func (s *jobSearch) byState() (running, killing, ended []*model.Job) {
	for _, j := range s.found {
		switch {
		case j.State.Terminal():
			ended = append(ended, j)
		case j.Killing:
			killing = append(killing, j)
		default:
			running = append(running, j)
		}
	}
	return running, killing, ended
}

func latestFirst(a, b *model.Job) int {
	return cmp.Or(cmp.Compare(b.SubmittedWall, a.SubmittedWall), cmp.Compare(b.ID, a.ID))
}

// maxAmbiguous bounds the jobs that an error lists.
const maxAmbiguous = 5

// onlyJob returns the job in found, or an error that lists the latest of several.
func onlyJob(found []*model.Job, what, fix string) (*model.Job, error) {
	if len(found) == 1 {
		return found[0], nil
	}
	slices.SortFunc(found, latestFirst)
	var list []string
	for _, j := range found[:min(len(found), maxAmbiguous)] {
		list = append(list, fmt.Sprintf("%s (%s, submitted %s)", j.ID, j.Outcome(), model.RFC3339(j.SubmittedWall)))
	}
	atLeast := ""
	if len(found) >= maxMatches {
		atLeast = "at least "
	}
	if older := len(found) - len(list); older > 0 {
		list = append(list, fmt.Sprintf("and %s%d older ones", atLeast, older))
	}
	return nil, fmt.Errorf("%w: %s matches %s%d jobs: %s; %s",
		model.ErrInvalid, what, atLeast, len(found), strings.Join(list, ", "), fix)
}
