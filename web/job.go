package web

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
)

func jobPath(id string) string { return "/jobs/" + url.PathEscape(id) }

// jobBody is a job's page.
type jobBody struct {
	App      api.JobView
	Why      api.Why
	Killable bool
	// Searchable is set if the viewer may read the job's logs.
	Searchable bool
	// RerunQuestion asks to confirm a rerun. It is empty unless the viewer may start one.
	RerunQuestion string
	SchedulePath  string // empty unless the job has a schedule
	// CellPath leads to the job's due time in the grid, and RepairPath to the dialog that runs the schedule's current
	// code for it. Each is empty if it does not apply.
	CellPath, RepairPath string
	Replaced             []replacedJob
	Submission           *api.SubmissionView // nil unless the viewer may read it
	// UI is the application whose Spark UI the page links to. SparkPath is set on /app/?appId=.
	UI        api.JobView
	SparkPath bool
	Chart     jobChart
	Timeline  timeline
	Tail      *logTail // nil if there is no log that the viewer may read
	// Attempts and Apps are the newest of a cluster-mode driver. OlderApps counts the applications left out.
	Attempts   table[api.ExecutorView]
	Apps       []api.JobView
	OlderApps  int
	Executors  table[api.ExecutorView]
	Unrecorded unrecorded
	// Origins says which attempt each application belongs to. It is nil unless the job has had several of either.
	Origins map[model.JobID]string
	States  []string
	Fields  []Field
}

// replacedJob is an entry of api.JobView.Replaces.
type replacedJob struct {
	ID       model.JobID
	Recorded bool // it still has a page
}

func (h *Handler) job(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	b, err := h.jobBodyOf(r, s, r.PathValue("id"))
	if err != nil {
		return err
	}
	h.showJob(w, r, s, b)
	return nil
}

func (h *Handler) showJob(w http.ResponseWriter, r *http.Request, s *Snapshot, b jobBody) {
	h.render(w, r, http.StatusOK, "job", frame{Title: b.App.Name, Nav: "jobs", Snap: s, Charts: true, Body: b})
}

func (h *Handler) jobBodyOf(r *http.Request, s *Snapshot, id string) (jobBody, error) {
	job, err := h.findJob(r, id)
	if err != nil {
		return jobBody{}, err
	}
	why, err := h.cfg.Source.Why(readerOf(r), string(job.ID))
	if err != nil && !errors.Is(err, model.ErrNotFound) { // may have been pruned since the lookup
		return jobBody{}, err
	}
	b := jobBody{
		App: job, Why: why, UI: job,
		Chart: h.jobChart(job, s), Timeline: timelineOf(job, s), States: shownStates(), Fields: fieldsOf(job),
	}
	b.Killable = !job.Terminal && !job.Killing && readerOf(r).MayKill(job.Ownership())
	b.Searchable = readerOf(r).Sees(job.Ownership())
	b.Submission = h.shownSubmission(r, job.Ownership(), api.SubmissionRequest{Job: string(job.ID)})
	if job.Rerunnable && readerOf(r).MayStart(job.Ownership()) {
		b.RerunQuestion = b.rerunQuestion(s)
	}
	if job.Scheduled {
		h.addSchedule(readerOf(r), &b)
	}
	for _, old := range job.Replaces {
		b.Replaced = append(b.Replaced, replacedJob{ID: old, Recorded: h.isRecorded(r, old)})
	}
	b.Tail = tailOrNil(job)
	b.Unrecorded = h.unrecordedOf(readerOf(r), job)
	if b.Unrecorded.Blamed != nil && b.Tail != nil && job.Driver == nil {
		b.Tail.Process = *b.Unrecorded.Blamed
		b.Tail.Whose = b.Unrecorded.BlamedName
	}
	executors := newestFirst(job.Executors)
	if len(executors) == 1 {
		executors[0].Reason = unlessRepeated(executors[0].Reason, job.Reason)
	}
	q := readQuery(r, "attempts")
	q.path = jobPath(string(job.ID)) // the request may have used a name, or Spark's path
	b.Executors = executorPage(executors, q)
	if job.Driver != nil {
		b.addDriver(readerOf(r), s, q.values.Has("attempts"))
	}
	return b, nil
}

// addSchedule adds what a job's page says about the job's schedule.
func (h *Handler) addSchedule(who api.Reader, b *jobBody) {
	job := b.App
	ref := api.ScheduleRef{User: h.cfg.Source.ScheduleOwner(job.ID), Name: job.Name}
	b.SchedulePath = ref.Path()
	v, err := h.cfg.Source.Schedule(who, ref)
	if err != nil { // it has just been deleted
		return
	}
	if b.RerunQuestion != "" {
		b.RerunQuestion += " This repeats the code and settings of this job, even if the schedule has newer ones."
	}
	due := job.ScheduledTime
	if v.Daily {
		due = reformat(due, time.DateOnly)
	}
	if i := slices.IndexFunc(v.Runs, func(run api.RunView) bool { return run.ID == job.ID }); i >= 0 {
		due = v.Runs[i].Due // empty for a run by hand
	}
	if due == "" {
		return
	}
	b.CellPath = cellPath(v.User, v.Name, due)
	if job.Terminal && who.MayRun(v.Ownership()) {
		b.RepairPath = dialogPath(v.User, v.Name, url.Values{"for": {due}})
	}
	if b.RerunQuestion != "" && len(v.Chain.Later(v.Name)) > 0 {
		b.RerunQuestion += " If it succeeds, the later steps run again for " + dueLabel(due) + "."
	}
}

// rerunQuestion says what a rerun does to the owner's active jobs with the same name.
func (b jobBody) rerunQuestion(s *Snapshot) string {
	job, replaces := b.App, b.App.Replace
	if b.Submission != nil {
		replaces = b.Submission.Replace // the view of an evicted job lacks it
	}
	question := fmt.Sprintf("Run %s again, as %s?", job.Name, job.User)
	i := slices.IndexFunc(s.Cluster.Jobs, func(a api.JobView) bool { return a.User == job.User && a.Name == job.Name })
	switch {
	case job.Evicted && b.Submission == nil:
		return question + " If it was submitted with --replace, this replaces any running version."
	case i >= 0 && replaces:
		return fmt.Sprintf("%s This kills and replaces the running version, %s.", question, s.Cluster.Jobs[i].ID)
	case i >= 0:
		return fmt.Sprintf("%s %s has the same name and is still active.", question, s.Cluster.Jobs[i].ID)
	case replaces: // one may start while the question is open
		return question + " This replaces any running version."
	}
	return question
}

// addDriver adds the attempts and the applications of a cluster-mode driver.
func (b *jobBody) addDriver(who api.Reader, s *Snapshot, allAttempts bool) {
	d := &b.App
	shown := b.App
	shown.Apps = d.Apps[max(0, len(d.Apps)-jobPageRows):] // a supervised driver can have thousands
	b.Fields = fieldsOf(shown)
	attempts, rows := newestFirst(d.Attempts), jobPageRows
	if len(attempts) > 0 {
		attempts[0].Reason = unlessRepeated(attempts[0].Reason, b.App.Reason)
	}
	if allAttempts {
		rows = MaxPageRows
	}
	b.Attempts = executorPage(attempts, query{Page: 1, Rows: rows})
	for _, records := range [][]api.JobView{newestFirst(s.AppRecords), s.EndedAppRecords} {
		for i := 0; i < len(records) && len(b.Apps) < jobPageRows; i++ {
			if a := records[i]; a.Kind.MergedInto(a.Parent) == d.ID {
				a = who.Job(a)
				a.Reason = unlessRepeated(a.Reason, b.App.Reason)
				b.Apps = append(b.Apps, a)
			}
		}
	}
	b.OlderApps = max(0, len(d.Apps)-len(b.Apps))
	if len(d.Apps) > 1 || d.Attempt > 1 {
		b.Origins = originsOf(b.App)
	}
}

// originsOf labels the applications that have executors. An application ends with the attempt that registered it,
// so that attempt is the last one placed before any of its executors.
func originsOf(job api.JobView) map[model.JobID]string {
	origins := make(map[model.JobID]string)
	for _, e := range job.Executors {
		if _, known := origins[e.Job]; known {
			continue
		}
		origins[e.Job] = string(e.Job)
		placedBefore := func(attempt api.ExecutorView) bool { return attempt.PlacedAt <= e.PlacedAt }
		if attempt, ok := lastWhere(job.Attempts, placedBefore); ok && job.Attempt > 1 {
			origins[e.Job] = fmt.Sprintf("attempt %d, %s", attempt.ID, e.Job)
		}
	}
	return origins
}

// Kind says what the job runs, and where its driver runs.
func (b jobBody) Kind() string {
	kind := map[model.Kind]string{
		model.KindBatch: "Batch job", model.KindService: "Service", model.KindTasks: "Task application",
		model.KindSpark: "Spark job",
	}[b.App.Kind]
	if b.App.DeployMode == "" {
		return kind
	}
	return fmt.Sprintf("%s in %s mode", kind, b.App.DeployMode)
}

// Crash describes the failures of a job that keeps crashing. It is nil for any other job.
func (b jobBody) Crash() *attention.Item {
	if !b.App.Crashing {
		return nil
	}
	return new(attention.Crash(&b.App, attention.Details{
		Why: func(model.JobID) api.Why { return b.Why },
		Job: func(model.JobID) api.JobView { return b.App },
	}))
}

// Reason returns the job's reason, or "" if the explanation below it quotes all of it.
func (b jobBody) Reason() string {
	quotes := func(r api.WhyReason) bool { return strings.Contains(r.Text, b.App.Reason) }
	if slices.ContainsFunc(b.Why.Reasons, quotes) {
		return ""
	}
	return b.App.Reason
}

// IsArray reports whether executors have different indexes.
func (b jobBody) IsArray() bool { return b.App.Batch != nil && b.App.Completions > 1 }

// HasExecutors is false for a cluster-mode driver that has registered no application.
func (b jobBody) HasExecutors() bool {
	return b.App.Driver == nil || len(b.App.Apps) > 0
}

// Filterable reports whether the executors need a filter.
func (b jobBody) Filterable() bool {
	t := b.Executors
	return t.Total > 2*jobPageRows || t.Query.Text != "" || t.Query.State != ""
}

// Failing reports whether the log is more useful than the charts.
func (b jobBody) Failing() bool { return b.App.State == model.JobFailed || b.App.Crashing }

// Unmeasured says why the tiles lack a value, or what they leave out. A tooltip would not work on a phone.
func (b jobBody) Unmeasured() string {
	note := b.App.Used.Note
	if b.App.Terminal {
		note = ""
		if cpu := meanCores(b.App); cpu.Used != "" {
			note = cpu.Note
		}
	}
	if note == "" {
		return ""
	}
	return "Note on these figures: " + strings.TrimSuffix(note, ".") + "."
}

// latestApp returns the ID of the application whose Spark UI stands for a job, or "" if it has had none.
func latestApp(job api.JobView) model.JobID {
	if job.Driver == nil {
		return job.ID
	}
	apps := job.Apps
	if len(apps) == 0 {
		return ""
	}
	// The job's link skips applications that have ended before another, or that have no event log.
	linked := strings.Split(cmp.Or(job.UIURL, job.HistoryURL), "/")
	for _, id := range slices.Backward(apps) {
		if slices.Contains(linked, string(id)) {
			return id
		}
	}
	return apps[len(apps)-1]
}
