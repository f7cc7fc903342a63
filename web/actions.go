package web

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// Actions changes the cluster on behalf of the sender of a request. It authorizes and audits each
// call like the equivalent RPC, and blocks until the leader has committed it. token is as for
// [Gate.Admit].
type Actions interface {
	// Submit submits a job. Calls with the same requestID, unless it is empty, return the same job.
	Submit(r *http.Request, token, requestID string, spec model.JobSpec) (api.SubmitJobResponse, error)
	// KillJob takes a full ID. That of an application does not stand for its cluster-mode driver.
	KillJob(r *http.Request, token string, id model.JobID) error
	// Rerun starts a terminated job again, and returns the new job. requestID is as for Submit.
	Rerun(r *http.Request, token, requestID string, req api.RerunRequest) (model.JobID, error)
	// SetSchedule creates or updates a schedule of the sender.
	SetSchedule(r *http.Request, token, requestID string, req api.SetScheduleRequest) (api.SetScheduleResponse, error)
	// RunSchedule is like Rerun for the job of a schedule.
	RunSchedule(r *http.Request, token, requestID string, req api.RunScheduleRequest) (api.RunResponse, error)
	ChangeSchedule(r *http.Request, token string, ref api.ScheduleRef, action model.ScheduleAction) error
	// Webhooks changes nothing, but only the leader knows the state of deliveries.
	Webhooks(r *http.Request, token string) (api.WebhooksView, error)
	// Secrets and Tokens change nothing either. Fewer users may call them than may read the Source.
	Secrets(r *http.Request, token string, page api.Page) (api.SecretsResponse, error)
	Tokens(r *http.Request, token string) ([]api.TokenView, error)
	// EndSessions changes the token's Gate.SessionKey.
	EndSessions(r *http.Request, token string) error
	// Drain drains workers with the default deadline.
	Drain(r *http.Request, token string, workers api.WorkerChoice) error
	Undrain(r *http.Request, token string, workers api.WorkerChoice) error
}

// registerActions adds the paths that the UI's forms post to. The kill paths are those of Spark's
// MasterWebUI.
func (h *Handler) registerActions() {
	forms := map[string]func(http.ResponseWriter, *http.Request) error{
		"/app/kill": h.killApp, "/driver/kill": h.killJob, "/workers/kill": h.drainHosts,
		"/workers/{id}/drain": h.changeWorker(Actions.Drain), "/workers/{id}/undrain": h.changeWorker(Actions.Undrain),
		"/jobs/{id}/rerun": h.rerunJob, schedulePattern + "/run": h.runSchedule,
	}
	for _, action := range scheduleActions() {
		forms[schedulePattern+"/"+string(action)] = h.changeSchedule(action)
	}
	for path, f := range forms {
		handler := h.admit(h.action(func(w http.ResponseWriter, r *http.Request) error {
			r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
			if err := r.ParseForm(); err != nil {
				return fmt.Errorf("%w: read form: %w", model.ErrInvalid, err)
			}
			if err := h.checkFormKey(r); err != nil {
				return err
			}
			return f(w, r)
		}))
		h.post(path, handler)
		h.post(path+"/{$}", handler)
	}
}

// action limits the number of concurrent actions. It reads the body before it takes a slot, so that
// slow clients cannot block operators.
func (h *Handler) action(f func(http.ResponseWriter, *http.Request) error) http.Handler {
	next := h.limited(h.actions, h.inTurn(f))
	return h.limited(h.bodies, func(w http.ResponseWriter, r *http.Request) error {
		body, err := io.ReadAll(io.LimitReader(r.Body, maxSubmitBytes+1)) // f rejects a body that is too large
		if err != nil {
			return invalid("read request body: %v", err)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, r)
		return nil
	})
}

// killTarget returns the ID in a kill form. As in Standalone, it must be a full ID.
func (h *Handler) killTarget(r *http.Request) (string, error) {
	id := r.Form.Get("id")
	if id == "" || r.Form.Get("terminate") != "true" {
		return "", fmt.Errorf("%w: %s needs the parameters id=ID and terminate=true", model.ErrInvalid, r.URL.Path)
	}
	notFull := fmt.Errorf("%w: no application or driver has the ID %.64q: %s takes no prefix or name",
		model.ErrNotFound, id, r.URL.Path)
	if _, err := model.JobID(id).Number(); err != nil {
		return "", notFull
	}
	record, err := findCaughtUp(h, r, id, h.cfg.Source.Resolve)
	if err != nil {
		return "", err
	}
	if string(record) != id {
		return "", notFull
	}
	return id, nil
}

// killApp is like killJob, except that an application's ID ends only that application, as in Standalone.
func (h *Handler) killApp(w http.ResponseWriter, r *http.Request) error {
	id, err := h.killTarget(r)
	if err != nil {
		return err
	}
	if err := h.cfg.Actions.KillJob(r, h.tokenOf(r), model.JobID(id)); err != nil {
		return err
	}
	http.Redirect(w, r, jobPath(id), http.StatusSeeOther)
	return nil
}

func (h *Handler) killJob(w http.ResponseWriter, r *http.Request) error {
	id, err := h.killTarget(r)
	if err != nil {
		return err
	}
	job, err := h.kill(r, id)
	if err != nil {
		return err
	}
	http.Redirect(w, r, jobPath(string(job)), http.StatusSeeOther)
	return nil
}

// kill kills the whole job that id stands for, and returns the job's ID.
func (h *Handler) kill(r *http.Request, id string) (model.JobID, error) {
	job, err := findLatest(h, r, id, h.cfg.Source.JobToKill)
	if err != nil {
		return "", err
	}
	return job, h.cfg.Actions.KillJob(r, h.tokenOf(r), job)
}

// refusedError gives the error page of a form a heading, and a link back to the form's page.
type refusedError struct {
	error
	heading, back string
}

func (e refusedError) Unwrap() error { return e.error }

func (h *Handler) rerunJob(w http.ResponseWriter, r *http.Request) error {
	id, err := h.cfg.Actions.Rerun(r, h.tokenOf(r), "", api.RerunRequest{ID: model.JobID(r.PathValue("id"))})
	if err != nil {
		return refusedError{err, "The job was not started", jobPath(r.PathValue("id"))}
	}
	http.Redirect(w, r, jobPath(string(id)), http.StatusSeeOther)
	return nil
}

// changeSchedule returns a handler that applies action to the schedule in the path and shows the result.
func (h *Handler) changeSchedule(action model.ScheduleAction) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		ref := scheduleRefOf(r)
		path := backOr(r, ref.Path())
		if err := h.cfg.Actions.ChangeSchedule(r, h.tokenOf(r), ref, action); err != nil {
			return refusedError{err, "The schedule was not changed", path}
		}
		if action == model.ScheduleDelete {
			path = "/schedules"
		}
		http.Redirect(w, r, path, http.StatusSeeOther)
		return nil
	}
}

func (h *Handler) drainHosts(w http.ResponseWriter, r *http.Request) error {
	hosts := r.Form["host"]
	if len(hosts) == 0 {
		return fmt.Errorf("%w: %s needs at least one parameter host=HOST", model.ErrInvalid, r.URL.Path)
	}
	if err := h.cfg.Actions.Drain(r, h.tokenOf(r), api.WorkerChoice{Hosts: hosts}); err != nil {
		return err
	}
	plain(w, http.StatusOK, "draining")
	return nil
}

// changeWorker returns a handler that applies change to the worker in the path and shows its page.
func (h *Handler) changeWorker(
	change func(Actions, *http.Request, string, api.WorkerChoice) error,
) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		id := r.PathValue("id")
		if err := change(h.cfg.Actions, r, h.tokenOf(r), api.WorkerChoice{IDs: []string{id}}); err != nil {
			return err
		}
		http.Redirect(w, r, "/workers/"+url.PathEscape(id), http.StatusSeeOther)
		return nil
	}
}
