package web

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
)

func schedulePath(user, name string) string { return api.ScheduleRef{User: user, Name: name}.Path() }

// scheduleRefOf returns the schedule in a request's path. The user "~" becomes "", which means the caller.
func scheduleRefOf(r *http.Request) api.ScheduleRef {
	return api.ScheduleRefOfSegments(r.PathValue("user"), r.PathValue("name"))
}

// scheduleRow is a schedule with what the pages derive from its runs.
type scheduleRow struct {
	api.ScheduleView
	// Last is the latest entry that is a result: not an active run, an extra run or a pause.
	// It and Active may be zero.
	Last, Active api.RunView
}

func scheduleRowOf(v api.ScheduleView) scheduleRow {
	row := scheduleRow{ScheduleView: v}
	for _, run := range slices.Backward(v.Runs) {
		if run.State == model.RunActive {
			row.Active = run
		} else if run.State != model.RunPaused && !run.Extra {
			row.Last = run
		}
	}
	return row
}

// Path returns the path of the schedule's page.
func (s scheduleRow) Path() string { return schedulePath(s.User, s.Name) }

// StepPath returns the path of the page of another step of the schedule's chain.
func (s scheduleRow) StepPath(name string) string { return schedulePath(s.User, name) }

// NextAt returns the next due time, or "" if there is none.
func (s scheduleRow) NextAt() string {
	if len(s.Next) == 0 {
		return ""
	}
	return s.Next[0]
}

// Troubled reports whether the overview lists the schedule as failing, or its next run could not start.
func (s scheduleRow) Troubled() bool {
	return len(attention.FailingSchedules([]api.ScheduleView{s.ScheduleView})) > 0
}

// OldestFirst returns the runs in the order of a chart, without the extra ones.
func (s scheduleRow) OldestFirst() []api.RunView {
	return slices.DeleteFunc(newestFirst(s.Runs), func(run api.RunView) bool { return run.Extra })
}

type schedulesBody struct {
	Table    table[scheduleRow]
	States   []string
	Troubled int
}

// schedules lists the schedules, those that need attention first.
func (h *Handler) schedules(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q := readQuery(r, "user")
	var troubled, others []scheduleRow
	for _, v := range h.cfg.Source.AllSchedules(readerOf(r), q.User()) {
		if row := scheduleRowOf(v); row.Troubled() {
			troubled = append(troubled, row)
		} else {
			others = append(others, row)
		}
	}
	body := schedulesBody{Table: schedulePage(slices.Concat(troubled, others), q), Troubled: len(troubled)}
	body.States = append(texts([]model.JobState{model.JobFinished, model.JobFailed, model.JobKilled, model.JobUnknown}),
		string(model.RunSkipped), string(model.RunMissed))
	h.render(w, r, http.StatusOK, "schedules", frame{Title: "Schedules", Nav: "schedules", Snap: s, Body: body})
	return nil
}

func schedulePage(list []scheduleRow, q query) table[scheduleRow] {
	type S = scheduleRow
	return page(
		list, q,
		func(s *S) string { return string(s.Last.State) },
		func(s *S) []string {
			return append([]string{s.Name, s.User, s.Queue, s.Cron, s.After, s.TimeZone, s.Notify, s.Last.Reason},
				s.Problems...)
		},
		map[string]func(a, b *S) int{
			"name":  func(a, b *S) int { return cmp.Compare(a.Name, b.Name) },
			"user":  func(a, b *S) int { return cmp.Compare(a.User, b.User) },
			"state": func(a, b *S) int { return cmp.Compare(a.Last.State, b.Last.State) },
			"next":  func(a, b *S) int { return cmp.Compare(dueUnix(a.NextAt()), dueUnix(b.NextAt())) },
		},
	)
}

// scheduleBody is a schedule's page.
type scheduleBody struct {
	scheduleRow
	MayRun, MayDelete bool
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

// dueDate formats a due time in UTC, like every other time, but with its day of the week. It returns "" if at is empty.
func dueDate(at string) string {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return ""
	}
	return t.UTC().Format("Mon 2006-01-02 15:04 UTC")
}

// dueInZone formats a due time as the cron expression means it, with the name of the schedule's zone or, if that is
// empty, its offset. It returns "" if that would only repeat dueDate.
func dueInZone(at, zone string) string {
	t, err := time.Parse(time.RFC3339, at)
	if _, offset := t.Zone(); err != nil || offset == 0 {
		return ""
	}
	return t.Format("Mon 15:04 ") + cmp.Or(zone, "UTC"+t.Format("-07:00"))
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
