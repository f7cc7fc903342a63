package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// This file has the dialog that says what a run or a backfill would start, and the form that it posts.

// dialogPath returns the URL of the dialog for a step. times has the parameters of runRequestOf.
func dialogPath(user, step string, times url.Values) string {
	return pipelinePath(user, step) + "/run?" + times.Encode()
}

func runRequestOf(ref api.ScheduleRef, form url.Values) api.RunScheduleRequest {
	return api.RunScheduleRequest{
		Schedule: ref, For: form.Get("for"), From: form.Get("from"), To: form.Get("to"),
		Only: form.Get("only") == "true", Missing: form.Get("missing") == "true",
	}
}

// runDialogBody asks to confirm a request.
type runDialogBody struct {
	api.RunScheduleRequest
	Plan     api.RunPlan
	TimeZone string
	// Repeated names the steps of a single due time that would run although they have succeeded.
	Repeated []string
	Back     string // the page that follows the dialog
}

// Action returns the path to which the dialog posts.
func (b runDialogBody) Action() string { return b.Schedule.Path() + "/run" }

func (h *Handler) runDialog(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q, ref := r.URL.Query(), scheduleRefOf(r)
	ref.Name = cmp.Or(q.Get("step"), ref.Name) // the backfill's form chooses among the steps
	b := runDialogBody{RunScheduleRequest: runRequestOf(ref, q), Back: pipelinePath(ref.User, ref.Name)}
	refusal := func(err error) error { return refusedError{err, "This cannot run", b.Back} }
	c, err := h.findWindow(r, api.PipelineRequest{Schedule: ref, Until: b.For, Rows: 1})
	if err != nil {
		return refusal(err)
	}
	if !mayRunStep(readerOf(r), c, ref.Name) {
		return refusal(errMayNotRun)
	}
	b.Schedule.User, b.TimeZone = c.User, c.TimeZone
	b.Plan, err = h.cfg.Source.PlanRun(r.Context(), readerOf(r), b.RunScheduleRequest)
	if err != nil {
		return refusal(err)
	}
	if b.For != "" && len(c.Rows) > 0 {
		b.Back = cellPath(c.User, ref.Name, c.Rows[0].Due)
		for i, step := range c.Steps {
			hasStep := func(p api.PlanPart) bool { return slices.Contains(p.Steps, step.Name) }
			if slices.ContainsFunc(b.Plan.Runs, hasStep) && c.Rows[0].Cells[i].Status == model.DueSucceeded {
				b.Repeated = append(b.Repeated, step.Name)
			}
		}
	} else if len(b.Plan.Runs) > 0 {
		b.Back = cellPath(c.User, ref.Name, b.Plan.Runs[len(b.Plan.Runs)-1].To)
	}
	f := frame{Title: "Run " + ref.Name, Nav: "schedules", Snap: s, Still: true, Body: b}
	h.render(w, r, http.StatusOK, "run", f)
	return nil
}

var errMayNotRun = fmt.Errorf("%w: only the owner, an operator or a user with the grant `run` may run this schedule",
	model.ErrRejected)

// backOr returns the page that a form wants to return to, or else path.
func backOr(r *http.Request, path string) string {
	return localRedirect(cmp.Or(r.Form.Get("back"), path))
}

func (h *Handler) runSchedule(w http.ResponseWriter, r *http.Request) error {
	ref := scheduleRefOf(r)
	resp, err := write(h, r, "", rpc.MasterClient.RunSchedule, runRequestOf(ref, r.Form))
	if err != nil {
		return refusedError{err, "Nothing was started", backOr(r, ref.Path())}
	}
	next := pipelinePath(ref.User, ref.Name)
	if resp.ID != "" {
		next = jobPath(string(resp.ID))
	}
	http.Redirect(w, r, backOr(r, next), http.StatusSeeOther)
	return nil
}
