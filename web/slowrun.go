package web

import (
	"context"
	"net/http"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/api/slowrun"
)

// SlowPath returns where slow.js reads why the job was slow, or "" if there can be no notes that the viewer may read.
func (b jobBody) SlowPath() string {
	if !slowrun.MayHaveNotes(b.App) {
		return ""
	}
	return jobPath(string(b.App.ID)) + "/slow"
}

// slowNotes serves the causes of a slow run as a JSON array of api.WhyReason.
func (h *Handler) slowNotes(w http.ResponseWriter, r *http.Request) error {
	job, err := h.findJob(r, r.PathValue("id"))
	if err != nil {
		return err
	}
	read := func(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
		return h.cfg.Source.ReadLog(ctx, readerOf(r), req, send)
	}
	ctx, cancel := context.WithTimeout(r.Context(), logTimeout)
	defer cancel()
	return writeJSON(w, slowrun.Explain(ctx, read, job, []api.WhyReason{}))
}

// SlowNote returns the comparison of a run with those before it, or "" unless the run is slow.
func (b scheduleBody) SlowNote(run runRow) string {
	if text, slow := attention.CompareRun(b.Runs, run.ID); slow {
		return "Slow: " + text + "."
	}
	return ""
}
