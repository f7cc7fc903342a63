package web

import (
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/hearthd/hearth/api"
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
	if err != nil {
		return err
	}
	w.Header().Set("Hearth-Log-Next", strconv.FormatInt(part.To, 10))
	out := io.Writer(w)
	if r.Header.Get("Hearth-Log-Escape") != "" { // the log page is following
		out = safetext.NewWriter(w)
	}
	_, _ = out.Write(part.Text)
	return nil
}

// streamLog serves a log to its end. Like the RPC, it checks the credentials before each chunk.
func (h *Handler) streamLog(w http.ResponseWriter, r *http.Request) error {
	req, err := h.apiLogRequestOf(r)
	if err != nil {
		return err
	}
	// Only writes have a deadline, not the waits between them. Test recorders have none.
	out, begun := http.NewResponseController(w), false
	startWrite := func() { _ = out.SetWriteDeadline(time.Now().Add(writeTimeout)) }
	startWait := func() { _ = out.SetWriteDeadline(time.Time{}) }
	startWait()
	defer startWrite()
	if req.Follow {
		if err := h.awaitExecutor(r, req.Ref); err != nil {
			return err
		}
	}
	err = h.cfg.Source.ReadLog(r.Context(), readerOf(r), req, func(c api.LogChunk) error {
		if _, err := h.authorize(r); err != nil {
			return err
		}
		begun = true
		startWrite()
		defer startWait()
		if _, err := w.Write(c.Data); err != nil {
			return err
		}
		return out.Flush()
	})
	if err != nil && begun {
		panic(http.ErrAbortHandler) // closes the connection, so that the client sees the truncation
	}
	return err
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
		if !pause(r, wake, nil) {
			return r.Context().Err()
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
