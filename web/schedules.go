package web

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func schedulePath(user, name string) string { return api.ScheduleRef{User: user, Name: name}.Path() }

// scheduleRefOf returns the schedule in a request's path. The user "~" becomes "", which means the caller.
func scheduleRefOf(r *http.Request) api.ScheduleRef {
	return api.ScheduleRefOfSegments(r.PathValue("user"), r.PathValue("name"))
}

// scheduleRow is a schedule with what the pages derive from it.
type scheduleRow struct {
	api.ScheduleView
	Active api.RunView // zero if no run is active
}

func scheduleRowOf(v api.ScheduleView) scheduleRow {
	row := scheduleRow{ScheduleView: v}
	if i := slices.IndexFunc(v.Runs, func(run api.RunView) bool { return run.State == model.RunActive }); i >= 0 {
		row.Active = v.Runs[i]
	}
	return row
}

// Path returns the path of the schedule's page.
func (s scheduleRow) Path() string { return schedulePath(s.User, s.Name) }

// StepPath returns the path of the page of another step of the schedule's pipeline.
func (s scheduleRow) StepPath(name string) string { return schedulePath(s.User, name) }

// GridPath returns the path of the page of the schedule's pipeline.
func (s scheduleRow) GridPath() string { return pipelinePath(s.User, s.Name) }

// NextAt returns the next due time, or "" if there is none.
func (s scheduleRow) NextAt() string {
	if len(s.Next) == 0 {
		return ""
	}
	return s.Next[0]
}

// OldestFirst returns the runs in the order of a chart, without the extra ones.
func (s scheduleRow) OldestFirst() []api.RunView {
	return slices.DeleteFunc(newestFirst(s.Runs), func(run api.RunView) bool { return run.Extra })
}

// scheduleBody is a schedule's page.
type scheduleBody struct {
	scheduleRow
	MayRun, MayDelete bool
	Pipeline          api.ChainView // with a single due time
	Notices           notices
	Rows              []runRow // the latest first
	// LongestMs is the duration of a bar of full height. Finished counts the successes among the runs that have
	// Ended, and MedianMs is their median duration.
	LongestMs, MedianMs int64
	Finished, Ended     int
	Submission          *api.SubmissionView // nil unless the viewer may read it
}

// runRow is a bar of a schedule's chart and a row of its table.
type runRow struct {
	api.RunView
	Anchor   string // the row's ID in the page
	Recorded bool   // the job still has a page
	Percent  int    // the height of the bar
}

// minBarPercent keeps the bar of a short run visible.
const minBarPercent = 3

func (h *Handler) findSchedule(r *http.Request) (api.ScheduleView, error) {
	return findCaughtUp(h, r, scheduleRefOf(r), h.cfg.Source.Schedule)
}

func (h *Handler) schedule(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	v, err := h.findSchedule(r)
	if err != nil {
		return err
	}
	b := scheduleBody{scheduleRow: scheduleRowOf(v), MayRun: readerOf(r).MayRun(v.Ownership())}
	b.MayDelete = readerOf(r).MayStart(v.Ownership())
	// If this master cannot compute the due times, the page says so among the schedule's problems.
	b.Pipeline, _ = h.cfg.Source.Pipeline(readerOf(r), api.PipelineRequest{Schedule: scheduleRefOf(r), Rows: 1})
	b.Pipeline.User = v.User
	b.Notices = noticesOf(readerOf(r), b.Pipeline, []api.ScheduleView{v}, b.Path())
	b.Submission = h.shownSubmission(r, v.Ownership(), api.SubmissionRequest{
		Schedule: api.ScheduleRef{User: v.User, Name: v.Name},
	})
	var successes []int64
	for _, run := range v.Runs {
		b.LongestMs = max(b.LongestMs, run.ElapsedMs)
		if run.ID != "" && run.State != model.RunActive {
			b.Ended++
		}
		if run.State == model.RunState(model.JobFinished) {
			successes = append(successes, run.ElapsedMs)
		}
	}
	b.Finished = len(successes)
	if b.Finished > 0 {
		slices.Sort(successes)
		b.MedianMs = successes[b.Finished/2]
	}
	for _, run := range v.Runs {
		row := runRow{RunView: run, Anchor: cmp.Or(string(run.ID), fmt.Sprint(run.State, "-", dueUnix(run.DueAt)))}
		if run.ID != "" {
			row.Recorded = h.isRecorded(r, run.ID)
			row.Percent = max(minBarPercent, percent(run.ElapsedMs, b.LongestMs))
		}
		b.Rows = append(b.Rows, row)
	}
	h.render(w, r, http.StatusOK, "schedule", frame{Title: v.Name, Nav: "schedules", Snap: s, Body: b})
	return nil
}

// PauseQuestion asks to confirm a pause.
func (b scheduleBody) PauseQuestion() string { return pauseQuestion(b.scheduleRow, b.Pipeline) }

// Successors names the steps that run directly after the schedule.
func (b scheduleBody) Successors() (names []string) {
	for _, step := range b.Pipeline.Steps {
		if slices.Contains(step.Predecessors, b.Name) {
			names = append(names, step.Name)
		}
	}
	return names
}

// Bars returns the rows in the order of the chart.
func (b scheduleBody) Bars() []runRow { return newestFirst(b.Rows) }

// Legend returns the outcomes that the chart has.
func (b scheduleBody) Legend() []model.RunState {
	states := mapped(b.Runs, func(run api.RunView) model.RunState { return run.State })
	slices.Sort(states)
	return slices.Compact(states)
}

// isRecorded reports whether the job with this full ID has not left the history.
func (h *Handler) isRecorded(r *http.Request, id model.JobID) bool {
	_, err := h.cfg.Source.Resolve(readerOf(r), string(id))
	return err == nil
}

// runMark returns the symbol that tells an outcome apart without its color.
func runMark(state model.RunState) string {
	return cmp.Or(map[model.RunState]string{
		model.RunState(model.JobFinished): "✓", model.RunState(model.JobFailed): "✕",
		model.RunState(model.JobKilled): "■", model.RunActive: "…",
		model.RunSkipped: "»", model.RunMissed: "!", model.RunPaused: "‖", model.RunQueued: "⋯",
	}[state], "?")
}

// runSummary describes a run in one line, for a tooltip or a screen reader.
func runSummary(run api.RunView) string {
	text := cmp.Or(dueDate(run.DueAt), date(run.SubmittedAt)) + ": " + string(run.State)
	if run.DueCount > 1 {
		text += ", " + counted(run.DueCount, "due time")
	}
	if run.StartedAt != "" {
		text += ", " + span(time.Duration(run.ElapsedMs)*time.Millisecond)
	}
	return text
}

// reformat formats a timestamp in its own time zone. It returns "" unless at is in RFC 3339.
func reformat(at, layout string) string {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return ""
	}
	return t.Format(layout)
}

// dueClock formats a due time as the schedule's own clock shows it, because in UTC it may fall on another date than
// the one that the job and every command use. It returns "" if at is empty.
func dueClock(at string) string { return reformat(at, "Mon 2006-01-02 15:04") }

// dueDate is dueClock with the offset of the schedule's zone.
func dueDate(at string) string {
	return strings.TrimSuffix(reformat(at, "Mon 2006-01-02 15:04 UTC-07:00"), "+00:00")
}

// dueLabel formats the label of a due time, which is a date or a timestamp.
func dueLabel(due string) string {
	if day, err := time.Parse(time.DateOnly, due); err == nil {
		return day.Format("Mon 2006-01-02")
	}
	return cmp.Or(dueDate(due), due)
}

// shortDue is dueLabel for where room is scarce.
func shortDue(due string) string { return cmp.Or(reformat(due, "2006-01-02 15:04"), due) }

// dueRange formats the labels of the first and the last of some due times.
func dueRange(from, to string) string {
	if from == to {
		return dueLabel(from)
	}
	return shortDue(from) + " to " + shortDue(to)
}

// dueUnix returns a due time in seconds since 1970. A missing one is later than all others.
func dueUnix(at string) int64 {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return math.MaxInt64
	}
	return t.Unix()
}

// dueIn formats the time from the snapshot to a due time. One that has passed is waiting for a leader.
func dueIn(at string, s *Snapshot) string {
	left := time.Unix(dueUnix(at), 0).Sub(s.Taken)
	if left < 0 {
		return "due " + span(-left) + " ago"
	}
	return "in " + span(left)
}
