package web

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web/widget"
)

// This file serves a pipeline's page: a grid with a row for each step and a column for each due time. A schedule
// without other steps is a pipeline of one step.

const (
	pipelinePattern = "/pipelines/{user}/{name}"
	// The page refreshes itself, so a pipeline with hundreds of steps gets fewer columns, but at least minGridColumns.
	maxGridCells   = 100 * api.DefaultPipelineRows
	minGridColumns = 3
	// minDaysPerMonth is the width, in columns, that the name of a month needs.
	minDaysPerMonth = 3
	// untilNow selects the window that ends at the present, because no window reaches into the future. An empty
	// api.PipelineRequest.Until would end it at the latest run, and so hide the days that have not run since.
	untilNow = "2999-12-31"
)

// pipelinePath returns the path of the page of the pipeline that has this step.
func pipelinePath(user, step string) string {
	return "/pipelines" + strings.TrimPrefix(schedulePath(user, step), "/schedules")
}

// cellPath returns the URL of a pipeline's page with a cell selected. due is the label of a due time.
func cellPath(user, step, due string) string {
	return pipelinePath(user, step) + "?" + url.Values{"step": {step}, "due": {due}}.Encode()
}

// pipelineBody is a pipeline's page.
type pipelineBody struct {
	api.ChainView
	First   scheduleRow // the step that names the pipeline
	Path    string
	Until   string // as in api.PipelineRequest
	Notices notices

	Columns []gridColumn // the oldest first
	// Months spans the columns, which then show only the day. It is empty if they show the whole date.
	Months []gridMonth
	Grid   []gridRow
	Cell   *selectedCell // nil if none is selected
	Tail   *logTail      // of Cell; nil if there is no log that the viewer may read
	// Runnable names the steps that the viewer may run.
	Runnable []string
}

type gridColumn struct {
	Due, Day, Weekday string
	Weekend           bool
}

type gridMonth struct {
	Name string
	Days int
}

type gridRow struct {
	api.ChainStep
	Path  string // of the step's own page
	Cells []gridCell
}

type gridCell struct {
	look
	Link, Summary string
	Selected      bool
	// TabStop is set for one cell. The arrow keys lead to the others, because a grid has hundreds.
	TabStop bool
}

// look is how a model.DueStatus is shown. The mark tells it apart without its color.
type look struct{ Words, Class, Mark string }

func lookOf(status model.DueStatus) look {
	switch status {
	case model.DueSucceeded:
		return look{"succeeded", widget.ToneSucceeded, "✓"}
	case model.DueFailed:
		return look{"failed", widget.ToneFailed, "✕"}
	case model.DueRunning:
		return look{"running", widget.TonePending, "▶"}
	case model.DueWaiting:
		return look{"waiting", widget.TonePending, "…"}
	case model.DueNotRun:
		return look{"not run", "none", "–"}
	default:
		return look{"unknown", widget.ToneNeutral, "?"}
	}
}

// statusOrder has every status, the one that says most about a whole due time first.
func statusOrder() []model.DueStatus {
	return []model.DueStatus{
		model.DueFailed, model.DueRunning, model.DueWaiting, model.DueNotRun, model.DueUnknown, model.DueSucceeded,
	}
}

// statusOfRow sums up all steps for a due time.
func statusOfRow(row api.ChainRow) model.DueStatus {
	for _, status := range statusOrder() {
		if slices.ContainsFunc(row.Cells, func(c api.ChainCell) bool { return c.Status == status }) {
			return status
		}
	}
	return model.DueUnknown
}

// Legend returns the look of every status.
func (pipelineBody) Legend() []look { return mapped(statusOrder(), lookOf) }

// selectedCell is the panel beside the grid.
type selectedCell struct {
	api.ChainCell
	look
	Step, Due string
	Job       *api.JobView // nil if there is none, or if it has left the history
	// Lacking names those of the step's Predecessors that have not succeeded for this due time.
	Predecessors, Lacking []string
	// Run, RunOnly and RunMissing lead to the dialogs. Each is empty if it does not apply.
	Run, RunOnly, RunMissing string
}

func (h *Handler) pipeline(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q := r.URL.Query()
	req := api.PipelineRequest{Schedule: scheduleRefOf(r), Until: trim(q.Get("until"), maxQuery)}
	step, due := q.Get("step"), trim(q.Get("due"), maxQuery)
	c, err := h.findWindow(r, req)
	if err == nil && due != "" && rowIndex(c, due) < 0 { // a link to a cell does not know its window
		req.Until = due
		if day, err := time.Parse(time.DateOnly, due); err == nil { // show the days after it too
			req.Until = day.AddDate(0, 0, len(c.Rows)/2).Format(time.DateOnly)
		}
		c, err = h.findWindow(r, req)
	}
	if errors.Is(err, model.ErrInvalid) {
		return refusedError{err, "These due times cannot be shown", pipelinePath(req.Schedule.User, req.Schedule.Name)}
	}
	if err != nil {
		return err
	}

	b := pipelineBody{ChainView: c, Path: pipelinePath(c.User, c.Steps[0].Name), Until: req.Until}
	steps := h.stepsOf(r, c)
	if len(steps) > 0 { // none if the pipeline has just been deleted
		b.First = scheduleRowOf(steps[0])
	}
	b.Notices = noticesOf(readerOf(r), c, steps, b.Path)
	for _, each := range c.Steps {
		if mayRunStep(readerOf(r), c, each.Name) {
			b.Runnable = append(b.Runnable, each.Name)
		}
	}
	b.layOut(step, due)
	b.selectCell(step, due)
	if b.Cell != nil && b.Cell.ID != "" {
		if job, err := h.cfg.Source.App(readerOf(r), string(b.Cell.ID)); err == nil {
			b.Cell.Job = &job
			b.Tail = tailOrNil(job)
		}
	}
	h.render(w, r, http.StatusOK, "pipeline", frame{Title: c.Steps[0].Name, Nav: "schedules", Snap: s, Body: b})
	return nil
}

// findWindow returns as many of the requested due times as a page can have.
func (h *Handler) findWindow(r *http.Request, req api.PipelineRequest) (api.ChainView, error) {
	req.Until = cmp.Or(req.Until, untilNow)
	c, err := findCaughtUp(h, r, req, h.cfg.Source.Pipeline)
	if err != nil {
		return c, err
	}
	if n := max(minGridColumns, maxGridCells/len(c.Steps)); n < len(c.Rows) {
		c.Rows, c.Earlier = c.Rows[:n], c.Rows[n].Due
	}
	return c, nil
}

// stepsOf returns the schedules of a pipeline, in its order.
func (h *Handler) stepsOf(r *http.Request, c api.ChainView) []api.ScheduleView {
	for _, steps := range api.Pipelines(h.cfg.Source.AllSchedules(readerOf(r), c.User)) {
		if steps[0].Name == c.Steps[0].Name {
			return steps
		}
	}
	return nil
}

func stepIndex(c api.ChainView, name string) int {
	return slices.IndexFunc(c.Steps, func(step api.ChainStep) bool { return step.Name == name })
}

func rowIndex(c api.ChainView, due string) int {
	return slices.IndexFunc(c.Rows, func(row api.ChainRow) bool { return row.Due == due })
}

func mayRunStep(who api.Reader, c api.ChainView, name string) bool {
	i := stepIndex(c, name)
	return i >= 0 && who.MayRun(api.Ownership{User: c.User, Queue: c.Steps[i].Queue})
}

// layOut turns the view's rows into columns, because a step's name needs more room than a date.
func (b *pipelineBody) layOut(selectedStep, selectedDue string) {
	times := newestFirst(b.Rows) // which reverses them
	for _, row := range times {
		column := gridColumn{Due: row.Due}
		if day, err := time.Parse(time.DateOnly, row.Due); err == nil {
			column.Day, column.Weekday = day.Format("2"), day.Format("Mon")[:2]
			column.Weekend = day.Weekday() == time.Saturday || day.Weekday() == time.Sunday
			if month := day.Format("Jan 2006"); len(b.Months) == 0 || b.Months[len(b.Months)-1].Name != month {
				b.Months = append(b.Months, gridMonth{Name: month})
			}
			b.Months[len(b.Months)-1].Days++
		}
		b.Columns = append(b.Columns, column)
	}
	if len(b.Months)*minDaysPerMonth > len(times) {
		b.Months = nil
	}

	var tabStop *gridCell
	for i, step := range b.Steps {
		cells := make([]gridCell, len(times))
		for n, row := range times {
			link := url.Values{"step": {step.Name}, "due": {row.Due}}
			if b.Until != "" {
				link.Set("until", b.Until)
			}
			cells[n] = gridCell{
				look: lookOf(row.Cells[i].Status), Link: "?" + link.Encode(),
				Summary:  cellSummary(step.Name, row.Due, row.Cells[i]),
				Selected: step.Name == selectedStep && row.Due == selectedDue,
			}
			isDefault := tabStop == nil && n == len(times)-1
			if isDefault || cells[n].Selected {
				tabStop = &cells[n]
			}
		}
		b.Grid = append(b.Grid, gridRow{ChainStep: step, Path: schedulePath(b.User, step.Name), Cells: cells})
	}
	if tabStop != nil {
		tabStop.TabStop = true
	}
}

// cellSummary describes a cell in one line, for a tooltip or a screen reader.
func cellSummary(step, due string, c api.ChainCell) string {
	text := step + ", " + dueLabel(due) + ": " + lookOf(c.Status).Words
	if c.ElapsedMs > 0 {
		text += ", " + span(time.Duration(c.ElapsedMs)*time.Millisecond)
	}
	return text
}

func (b *pipelineBody) selectCell(step, due string) {
	i, n := stepIndex(b.ChainView, step), rowIndex(b.ChainView, due)
	if i < 0 || n < 0 {
		return
	}
	row := b.Rows[n]
	cell := &selectedCell{
		ChainCell: row.Cells[i], look: lookOf(row.Cells[i].Status),
		Step: step, Due: due, Predecessors: b.Steps[i].Predecessors,
	}
	b.Cell = cell
	for _, name := range cell.Predecessors {
		if before := stepIndex(b.ChainView, name); before >= 0 && row.Cells[before].Status != model.DueSucceeded {
			cell.Lacking = append(cell.Lacking, name)
		}
	}
	inFlight := cell.Status == model.DueRunning || cell.Status == model.DueWaiting
	if inFlight || !slices.Contains(b.Runnable, step) {
		return
	}
	cell.Run = dialogPath(b.User, step, url.Values{"for": {due}})
	if len(cell.Lacking) > 0 {
		cell.RunMissing = dialogPath(b.User, step, url.Values{"for": {due}, "missing": {"true"}})
	}
	if len(b.Steps) > 1 {
		cell.RunOnly = dialogPath(b.User, step, url.Values{"for": {due}, "only": {"true"}})
	}
}

// LastTyped returns the grid's last due time as a date field of a form takes it, or "" if there is none.
func (b pipelineBody) LastTyped() string {
	if len(b.Rows) == 0 {
		return ""
	}
	return cmp.Or(reformat(b.Rows[0].Due, "2006-01-02T15:04"), b.Rows[0].Due)
}
