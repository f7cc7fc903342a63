package web

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/web/httpserver"
)

// drainDeadline is the default deadline of `hearth worker drain`.
const drainDeadline = time.Hour

// Actions makes RPCs on behalf of the sender of a request. They are authorized and audited like the sender's own RPCs.
type Actions interface {
	// Call lends send a client that has the credentials of r. token is as for [Gate.Admit]. If send succeeds, Call
	// waits briefly until this master has applied the change, so that the next page shows it.
	Call(r *http.Request, token string, send SendFunc) error
}

// SendFunc makes one RPC with the given context. call has a new request ID.
type SendFunc func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error

// asSender runs send with the credentials of r.
func (h *Handler) asSender(r *http.Request, send SendFunc) error {
	return h.cfg.Actions.Call(r, h.tokenOf(r), send)
}

// write calls a method of rpc.MasterClient, such as rpc.MasterClient.Rerun, with the credentials of r. Calls with the
// same requestID, unless it is empty, take effect once and return the same job.
func write[Req, Resp any](
	h *Handler, r *http.Request, requestID string,
	method func(rpc.MasterClient, context.Context, rpc.CallInfo, Req) (Resp, error), req Req,
) (resp Resp, err error) {
	err = h.asSender(r, func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) (err error) {
		call.RequestID = cmp.Or(requestID, call.RequestID)
		resp, err = method(master, ctx, call, req)
		return err
	})
	return resp, err
}

// registerActions adds the paths that the UI's forms post to. The kill paths are those of Spark's
// MasterWebUI.
func (h *Handler) registerActions() {
	forms := map[string]func(http.ResponseWriter, *http.Request) error{
		"/app/kill": h.killApp, "/driver/kill": h.killJob, "/workers/kill": h.drainHosts,
		"/workers/{id}/drain": h.changeWorker(h.drain), "/workers/{id}/undrain": h.changeWorker(h.undrain),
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
	if err := h.killByID(r, model.JobID(id)); err != nil {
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
	return job, h.killByID(r, job)
}

// killByID takes a full ID. That of an application does not stand for its cluster-mode driver.
func (h *Handler) killByID(r *http.Request, id model.JobID) error {
	return h.asSender(r, func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		return master.KillJob(ctx, call, id, "")
	})
}

// refusedError gives the error page of a form a heading, and a link back to the form's page.
type refusedError struct {
	error
	heading, back string
}

func (e refusedError) Unwrap() error { return e.error }

func (h *Handler) rerunJob(w http.ResponseWriter, r *http.Request) error {
	resp, err := write(h, r, "", rpc.MasterClient.Rerun, api.RerunRequest{ID: model.JobID(r.PathValue("id"))})
	if err != nil {
		return refusedError{err, "The job was not started", jobPath(r.PathValue("id"))}
	}
	http.Redirect(w, r, jobPath(string(resp.ID)), http.StatusSeeOther)
	return nil
}

// changeSchedule returns a handler that applies action to the schedule in the path and shows the result.
func (h *Handler) changeSchedule(action model.ScheduleAction) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		ref := scheduleRefOf(r)
		path := backOr(r, ref.Path())
		if err := h.applyToSchedule(r, action); err != nil {
			return refusedError{err, "The schedule was not changed", path}
		}
		if action == model.ScheduleDelete {
			path = "/schedules"
		}
		http.Redirect(w, r, path, http.StatusSeeOther)
		return nil
	}
}

// applyToSchedule applies action to the schedule in the path.
func (h *Handler) applyToSchedule(r *http.Request, action model.ScheduleAction) error {
	return h.asSender(r, func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		return master.ChangeSchedule(ctx, call, scheduleRefOf(r), action)
	})
}

func (h *Handler) drain(r *http.Request, workers api.WorkerChoice) error {
	terms := model.DrainTerms{Reason: "requested over HTTP", DeadlineMs: drainDeadline.Milliseconds()}
	_, err := write(h, r, "", rpc.MasterClient.DrainWorkers, api.DrainRequest{Workers: workers, Terms: terms})
	return err
}

func (h *Handler) undrain(r *http.Request, workers api.WorkerChoice) error {
	_, err := write(h, r, "", rpc.MasterClient.UndrainWorkers, workers)
	return err
}

func (h *Handler) drainHosts(w http.ResponseWriter, r *http.Request) error {
	hosts := r.Form["host"]
	if len(hosts) == 0 {
		return fmt.Errorf("%w: %s needs at least one parameter host=HOST", model.ErrInvalid, r.URL.Path)
	}
	if err := h.drain(r, api.WorkerChoice{Hosts: hosts}); err != nil {
		return err
	}
	httpserver.Plain(w, http.StatusOK, "draining")
	return nil
}

// changeWorker returns a handler that applies change to the worker in the path and shows its page.
func (h *Handler) changeWorker(
	change func(*http.Request, api.WorkerChoice) error,
) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		id := r.PathValue("id")
		if err := change(r, api.WorkerChoice{IDs: []string{id}}); err != nil {
			return err
		}
		http.Redirect(w, r, "/workers/"+url.PathEscape(id), http.StatusSeeOther)
		return nil
	}
}
