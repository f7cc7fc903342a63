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
		why = "no active or recent one has this ID or prefix; older ones need the full ID from `hearth job list --all`"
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
//  3. the name of the driver or of an application, which means the job of that name that who has submitted last.
//
// A shorter prefix, such as "d" or "app-", can only be a name. It would otherwise stand for whichever job happens
// to be the only one, and a kill could hit a stranger.
//
// Errors wrap model.ErrNotFound, or model.ErrInvalid if a prefix matches several jobs or is too short.
func findJob(v *fsm.View, who api.Reader, text string) (*model.Job, error) {
	return resolveJob(v, who, text, false)
}

// findUniqueJob is like findJob, but a name means the only active job of that name. If several are active, the error
// wraps model.ErrInvalid and lists them. If none is, the name means the latest job.
func findUniqueJob(v *fsm.View, who api.Reader, text string) (*model.Job, error) {
	return resolveJob(v, who, text, true)
}

func resolveJob(v *fsm.View, who api.Reader, text string, unique bool) (*model.Job, error) {
	id := model.JobID(model.WithoutSubmissionKeys(text))
	j, notFound := jobOf(v, id)
	if notFound == nil || id == "" || fullID.MatchString(string(id)) {
		return j, notFound
	}
	if idPrefix.MatchString(string(id)) {
		if byPrefix := jobsWithPrefix(v, string(id)); len(byPrefix) > 0 {
			return onlyJob(byPrefix, fmt.Sprintf("prefix %.64q", id), "job", "use a longer prefix")
		}
	}
	name := jobName{v, who, text}
	recent := name.recentJobs()
	if unique {
		active := slices.DeleteFunc(slices.Clone(recent), func(j *model.Job) bool { return j.State.Terminal() })
		// A job that is being killed already, such as the old version after --replace, is no second choice. Its
		// replacement stands for it even after that has terminated.
		replaced := len(recent) > 0 && slices.MinFunc(recent, latestFirst).Spec.Replace
		if replaced || slices.ContainsFunc(active, func(j *model.Job) bool { return !j.Killing }) {
			active = slices.DeleteFunc(active, func(j *model.Job) bool { return j.Killing })
		}
		if len(active) > 0 {
			return onlyJob(active, fmt.Sprintf("name %.64q", text), "active job", "use an ID")
		}
	}
	if latest := name.latestJob(recent); latest != nil {
		return latest, nil
	}
	if _, err := findSchedule(v, who, api.ScheduleRef{Name: text}); err == nil {
		return nil, model.RejectUnknownJob.Err(fmt.Sprintf("schedule %.64q has no run on record: "+
			"`hearth schedule show` says when it is due, and `hearth schedule run` starts it now", text))
	}
	if strings.HasPrefix("app-", text) || strings.HasPrefix("driver-", text) {
		return nil, fmt.Errorf("%w: ID prefix %q is too short, and none of your jobs has this name: "+
			"include at least one digit", model.ErrInvalid, text)
	}
	if _, err := id.Number(); err == nil {
		return nil, notFound
	}
	return nil, model.RejectUnknownJob.Err(fmt.Sprintf("job %.64q not found: no job has this ID or prefix, "+
		"and none of yours has this name; `hearth job list --all --user USER` lists the IDs of a user's jobs", id))
}

// jobSet collects jobs by ID.
type jobSet map[model.JobID]*model.Job

// add adds the job that the record with this ID belongs to. driver is the record's MergedInto.
func (s jobSet) add(v *fsm.View, id, driver model.JobID) {
	id = jobID(v, id, driver)
	if s[id] == nil {
		s[id], _ = v.JobOrEvicted(id) // the caller has just visited the record
	}
}

// maxMatches is the number of jobs at which a search of the history for a prefix stops. Describing all the jobs
// that match "app-2" would take far longer than the scan.
const maxMatches = 1000

// jobsWithPrefix turns to the history only if no active or recent job matches.
func jobsWithPrefix(v *fsm.View, prefix string) []*model.Job {
	found := jobSet{}
	for j := range v.Jobs {
		if strings.HasPrefix(string(j.ID), prefix) {
			found.add(v, j.ID, j.Spec.MergedInto())
		}
	}
	if len(found) == 0 {
		v.History(func(rec *model.HistoryRecord) bool {
			if strings.HasPrefix(string(rec.ID), prefix) {
				found.add(v, rec.ID, rec.MergedInto())
			}
			return len(found) < maxMatches
		})
	}
	return slices.Collect(maps.Values(found))
}

// jobName finds the jobs of a user that have a name, or that have a merged application with that name.
type jobName struct {
	v    *fsm.View
	who  api.Reader
	name string
}

// owns limits an operator to their own jobs too, so that `hearth kill etl` cannot hit a stranger. Without
// authentication a browser has no user name, so all jobs count.
func (n jobName) owns(user string) bool {
	ownsAll := n.who.Principal == "" && n.who.Role == model.RoleOperator
	return ownsAll || user == n.who.Principal
}

// recentJobs searches the full records, which include all active jobs.
func (n jobName) recentJobs() []*model.Job {
	found := jobSet{}
	for j := range n.v.Jobs {
		if j.Spec.Name == n.name {
			found.add(n.v, j.ID, j.Spec.MergedInto())
		}
	}
	maps.DeleteFunc(found, func(_ model.JobID, j *model.Job) bool { return !n.owns(j.Spec.User) })
	return slices.Collect(maps.Values(found))
}

// latestJob returns the job that was submitted last among recent and the history, or nil.
//
// The history is ordered by termination. The search stops at the first record that terminated before the best job so
// far was submitted, because that record and all the following ones were submitted earlier still.
func (n jobName) latestJob(recent []*model.Job) (latest *model.Job) {
	var latestTick int64
	if len(recent) > 0 {
		latest = slices.MinFunc(recent, latestFirst)
		latestTick = latest.SubmittedTick
	}
	n.v.History(func(rec *model.HistoryRecord) bool {
		// Without a credential, an application can declare another user than its driver.
		mayDiffer := !rec.Verified && rec.MergedInto() != ""
		mayOwn := mayDiffer || n.owns(rec.User)
		if rec.Name != n.name || !mayOwn || rec.SubmittedTick < latestTick {
			return rec.EndedTick >= latestTick
		}
		j, _ := n.v.JobOrEvicted(jobID(n.v, rec.ID, rec.MergedInto())) // jobID returns an ID that is on record
		isLater := latest == nil || latestFirst(j, latest) < 0
		if isLater && n.owns(j.Spec.User) {
			latest, latestTick = j, j.SubmittedTick
		}
		return true
	})
	return latest
}

// latestFirst compares ticks, because a leader's wall clock may have been wrong.
func latestFirst(a, b *model.Job) int {
	return cmp.Or(cmp.Compare(b.SubmittedTick, a.SubmittedTick), cmp.Compare(b.ID, a.ID))
}

// maxAmbiguous bounds the jobs that an error lists.
const maxAmbiguous = 5

// onlyJob returns the job in found, or an error that lists the latest of several. noun says what they are.
func onlyJob(found []*model.Job, what, noun, fix string) (*model.Job, error) {
	if len(found) == 1 {
		return found[0], nil
	}
	slices.SortFunc(found, latestFirst)
	var list []string
	for _, j := range found[:min(len(found), maxAmbiguous)] {
		list = append(list, fmt.Sprintf("%s (%s, submitted %s)", j.ID, j.Outcome(), model.FormatTime(j.SubmittedWall)))
	}
	atLeast := ""
	if len(found) >= maxMatches {
		atLeast = "at least "
	}
	if older := len(found) - len(list); older > 0 {
		list = append(list, fmt.Sprintf("and %s%d older ones", atLeast, older))
	}
	return nil, fmt.Errorf("%w: %s matches %s%d %ss: %s; %s",
		model.ErrInvalid, what, atLeast, len(found), noun, strings.Join(list, ", "), fix)
}
