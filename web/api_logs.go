package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// v1Logs implements Logs in api.proto.
func (h *Handler) v1Logs(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if r.URL.Query().Has("limit") {
		h.readingLog(h.logRange).ServeHTTP(w, r)
		return
	}
	h.limited(h.follows, h.streamLog).ServeHTTP(w, r)
}

// apiLogRequestOf is logRequestOf with ?follow=. It rejects unknown parameters.
func (h *Handler) apiLogRequestOf(r *http.Request) (api.LogRequest, error) {
	req, err := h.logRequestOf(r)
	if err != nil {
		return req, err
	}
	query := r.URL.Query()
	for name := range query {
		if !slices.Contains([]string{"follow", "offset", "limit"}, name) {
			return req, invalid("unknown parameter %.64q: use follow, offset or limit", name)
		}
	}
	req.Follow, err = boolParameter(query, "follow")
	return req, err
}

// logRange serves up to ?limit= bytes.
func (h *Handler) logRange(w http.ResponseWriter, r *http.Request) error {
	req, err := h.apiLogRequestOf(r)
	if err != nil {
		return err
	}
	text := r.URL.Query().Get("limit")
	limit, err := strconv.ParseInt(text, 10, 64)
	if err != nil || limit <= 0 || limit > maxLogRange || req.Follow {
		return invalid("limit %.64q: must be between 1 and %d, and cannot be combined with follow", text, maxLogRange)
	}
	part, err := h.readLog(r, req, limit)
	forPage := r.Header.Get("Hearth-Log-Escape") != ""
	if forPage && isMissingLog(err) {
		w.Header().Set("Hearth-Log-Missing", missingLogText)
		err = nil
	}
	if err != nil {
		return err
	}
	if !forPage {
		w.Header().Set("Hearth-Log-Next", strconv.FormatInt(part.To, 10))
		_, _ = w.Write(part.Text)
		return nil
	}
	part.dropUnfinished()
	w.Header().Set("Hearth-Log-Next", strconv.FormatInt(part.To, 10))
	_, _ = safetext.NewWriter(w).Write([]byte(withoutColors(string(part.Text))))
	return nil
}

// streamLog serves a log to its end. Like the RPC, it checks the credentials before each chunk.
func (h *Handler) streamLog(w http.ResponseWriter, r *http.Request) error {
	req, err := h.apiLogRequestOf(r)
	if err != nil {
		return err
	}
	// The reader may be a pager, so writes have no deadline. Handler.follows bounds the number of such readers.
	out, begun := http.NewResponseController(w), false
	_ = out.SetWriteDeadline(time.Time{}) // test recorders have none
	r, stop := h.abortIfRevoked(r, out)
	defer func() {
		stop()
		if !begun { // the response may be an error, and the deadline may have passed
			_ = out.SetWriteDeadline(time.Now().Add(writeTimeout))
		}
	}()
	if req.Follow {
		if err := h.awaitExecutor(r, req.Ref); err != nil {
			return cmp.Or(context.Cause(r.Context()), err)
		}
	}
	err = h.cfg.Source.ReadLog(r.Context(), readerOf(r), req, func(c api.LogChunk) error {
		if _, err := h.authorize(r); err != nil {
			return err
		}
		begun = true
		if _, err := w.Write(c.Data); err != nil {
			return err
		}
		return out.Flush()
	})
	err = cmp.Or(context.Cause(r.Context()), err)
	if err != nil && begun {
		panic(http.ErrAbortHandler) // closes the connection, so that the client sees the truncation
	}
	return err
}

// revocationInterval is how often a stream checks its credentials while it may be waiting for its reader.
const revocationInterval = 10 * time.Second

// abortIfRevoked fails a blocked write and cancels the returned request once its credentials are invalid. An operator
// can thus take away the slots of a reader who never reads, or who follows a quiet log. The handler must call stop
// before it returns.
func (h *Handler) abortIfRevoked(r *http.Request, out *http.ResponseController) (_ *http.Request, stop func()) {
	ctx, cancel := context.WithCancelCause(r.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		for retry.Sleep(ctx, revocationInterval) == nil {
			if _, err := h.authorize(r); errors.Is(err, model.ErrUnauthenticated) {
				_ = out.SetWriteDeadline(time.Now()) // test recorders have none
				cancel(err)
				return
			}
		}
	})
	return r.WithContext(ctx), func() {
		cancel(nil)
		watching.Wait()
	}
}

// awaitExecutor blocks until an executor or attempt has been placed, or can no longer be.
func (h *Handler) awaitExecutor(r *http.Request, ref model.ExecutorRef) error {
	wake, stop := h.cfg.Source.Watch()
	defer stop()
	for {
		job, err := findCaughtUp(h, r, string(ref.Job), h.record)
		if err != nil || job.Terminal || !readerOf(r).Sees(job.Ownership()) { // ReadLog denies other users
			return err
		}
		if slices.ContainsFunc(job.Executors, func(e api.ExecutorView) bool { return e.ID >= ref.Executor }) {
			return nil
		}
		if err := retry.Sleep(r.Context(), wakeGap); err != nil {
			return err
		}
		select {
		case <-r.Context().Done():
			return r.Context().Err()
		case <-wake:
		}
	}
}

// record is like Source.AppRecord, but presents the attempts of a driver as its executors.
func (h *Handler) record(who api.Reader, id string) (api.JobView, error) {
	job, err := h.cfg.Source.AppRecord(who, model.JobID(id))
	if job.Driver != nil {
		job.Executors = job.Attempts
	}
	return job, err
}
