package web

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// errLimitReached aborts a log stream once enough bytes were read.
var errLimitReached = errors.New("log limit reached")

// LogPath returns the URL path of an executor's log page.
func LogPath(app model.JobID, executor model.ExecutorID, stream string) string {
	return fmt.Sprintf("/logs/%s/%d/%s", app, executor, stream)
}

// logPart is the byte range [From, To) of a log.
type logPart struct {
	Ref    model.ExecutorRef
	Stream api.LogStream
	From   int64
	To     int64
	Text   []byte
	// Truncated and Unfinished are as in api.LogChunk. Gap means that deleted output follows.
	Truncated, Unfinished, Gap bool
}

// logRequestOf parses the path and ?offset= of a log request.
func (h *Handler) logRequestOf(r *http.Request) (api.LogRequest, error) {
	given := r.PathValue("job")
	id, err := h.cfg.Source.Resolve(readerOf(r), given)
	if _, malformed := model.JobID(given).Number(); malformed == nil && errors.Is(err, model.ErrNotFound) {
		id, err = model.JobID(given), nil // the archive may have outlived the history
	}
	if err != nil {
		return api.LogRequest{}, err
	}
	ref, err := model.ParseExecutorRef(string(id) + "/" + r.PathValue("executor"))
	if err != nil {
		return api.LogRequest{}, fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	req := api.LogRequest{Ref: ref, Stream: api.LogStream(r.PathValue("stream"))}
	if req.Stream != api.LogStdout && req.Stream != api.LogStderr && req.Stream != api.LogProgress {
		return req, invalid("stream %q: must be %s or %s", req.Stream, api.LogStdout, api.LogStderr)
	}
	text := cmp.Or(r.URL.Query().Get("offset"), "0")
	req.Offset, err = strconv.ParseInt(text, 10, 64)
	if err != nil {
		return req, invalid("offset %q is not a number", trim(text, maxQuery))
	}
	return req, nil
}

// readLog reads up to limit bytes.
func (h *Handler) readLog(r *http.Request, req api.LogRequest, limit int64) (logPart, error) {
	part := logPart{Ref: req.Ref, Stream: req.Stream, From: max(0, req.Offset), To: max(0, req.Offset)}
	ctx, cancel := context.WithTimeout(r.Context(), logTimeout)
	defer cancel()
	begun := false
	err := h.cfg.Source.ReadLog(ctx, readerOf(r), req, func(c api.LogChunk) error {
		if !begun {
			begun, part.From, part.To, part.Truncated = true, c.Offset, c.Offset, c.Truncated
		} else if c.Truncated {
			part.Gap = true
			return errLimitReached
		}
		part.Unfinished = c.Unfinished
		data := c.Data[:min(int64(len(c.Data)), limit-int64(len(part.Text)))]
		part.Text = append(part.Text, data...)
		part.To += int64(len(data))
		if int64(len(part.Text)) >= limit {
			return errLimitReached
		}
		return nil
	})
	interruptedAfterStart := begun && ctx.Err() != nil
	if err != nil && !errors.Is(err, errLimitReached) && !interruptedAfterStart {
		return logPart{}, err
	}
	return part, nil
}

// readingLog limits the number of concurrent log reads.
func (h *Handler) readingLog(f func(http.ResponseWriter, *http.Request) error) http.Handler {
	return h.limited(h.logs, f)
}

// scanLog passes the chunks of a log to take, until that returns false.
func (h *Handler) scanLog(r *http.Request, req api.LogRequest, take func(api.LogChunk) bool) error {
	ctx, cancel := context.WithTimeout(r.Context(), logTimeout)
	defer cancel()
	err := h.cfg.Source.ReadLog(ctx, readerOf(r), req, func(c api.LogChunk) error {
		if !take(c) {
			return errLimitReached
		}
		return nil
	})
	if errors.Is(err, errLimitReached) {
		return nil
	}
	return err
}

// logBody is the log viewer. log.js fetches the same page for other parts of the log, and joins their rows.
type logBody struct {
	logPart
	Name   string // of the job
	Rows   []logRow
	Marked int64  // the offset of the row that ?line= has chosen, or -1
	Find   string // the text in the search box

	Tail    bool   // the viewer has asked for the end of the log
	Growing bool   // the process may write more
	Missing string // missingLogText if there is no log
	// Older and Newer are set if the log has output before From and after To.
	Older, Newer bool
	// Next is where the following part begins. It repeats a last row that is unfinished, so that log.js never has to
	// join the halves of a character, a color code or a level.
	Next int64
	Link string
}

// logPage shows the tail of a log, the part that starts at ?offset=, the part that ends at ?before=, or the part
// around the line at ?line=. Pages begin and end with whole lines, unless a line is longer than a page.
func (h *Handler) logPage(w http.ResponseWriter, r *http.Request) error {
	req, err := h.logRequestOf(r)
	if err != nil {
		return err
	}
	snap, err := h.cfg.Cache.Snapshot()
	if err != nil {
		return err
	}
	// The state comes before the output, so that the last part of a log that has stopped growing is complete.
	job, err := h.record(readerOf(r), string(req.Ref.Job))
	b := logBody{
		Name:    cmp.Or(snap.names()[string(req.Ref.Job)], job.Name, string(req.Ref.Job)),
		Growing: err == nil && mayWrite(job, req.Ref.Executor), Marked: -1,
		Link: LogPath(req.Ref.Job, req.Ref.Executor, string(req.Stream)), Find: trim(r.FormValue("q"), maxFindBytes),
	}
	if err := h.readPage(r, req, &b); err != nil {
		return err
	}
	b.Rows, b.Next = b.rows(h.lineNumber(r, req, b.From)), b.To
	if line, marked := offsetParameter(r, "line"); marked && line < b.To {
		for _, row := range b.Rows {
			if row.At <= line {
				b.Marked = row.At
			}
		}
	}
	if n := len(b.Rows); n > 0 && !b.Newer {
		if last := b.Rows[n-1]; last.Open && b.To-last.At < logPage/2 {
			b.Next = last.At
		}
	}
	title := fmt.Sprintf("%s / %s %s", b.Name, processName(req.Ref), req.Stream)
	h.render(w, r, http.StatusOK, "log", frame{Title: title, Nav: "jobs", Snap: snap, Body: b})
	return nil
}

// mayWrite reports whether a process has not exited. job is a result of Handler.record.
func mayWrite(job api.JobView, id model.ExecutorID) bool {
	if e, ok := lastWhere(job.Executors, func(e api.ExecutorView) bool { return e.ID == id }); ok {
		return !e.Terminal
	}
	evicted := slices.ContainsFunc(job.Executors, func(e api.ExecutorView) bool { return e.ID > id })
	return !job.Terminal && !evicted
}

// readPage reads the part that the parameters of logPage select into b.
func (h *Handler) readPage(r *http.Request, req api.LogRequest, b *logBody) error {
	line, marked := offsetParameter(r, "line")
	before, backward := offsetParameter(r, "before")
	switch {
	case marked:
		req.Offset, backward = max(0, line-hitLead), false
	case backward:
		req.Offset = max(0, before-logPage)
	case r.URL.Query().Get("offset") == "":
		req.Offset, b.Tail = -logPage, true
	}
	part, err := h.readLog(r, req, logPage)
	if isMissingLog(err) {
		part, b.Missing = logPart{Ref: req.Ref, Stream: req.Stream}, missingLogText
	} else if err != nil {
		return err
	}
	b.Newer = !b.Tail && len(part.Text) == logPage
	switch {
	case marked:
		part.startAtLine(line)
	case backward:
		b.Newer = b.Newer || part.To > before
		part.endAt(before)
		part.startAtLine(part.To - 1)
	case b.Tail:
		part.startAtLine(part.To - 1)
	}
	if b.Newer && !backward {
		part.endAtLine(line)
	}
	if b.Newer || b.Growing {
		part.dropUnfinished()
	}
	keepEnd := backward || b.Tail
	cutEnd := part.limitRows(keepEnd) && !keepEnd
	b.logPart, b.Older, b.Newer = part, part.From > 0 && !part.Truncated, b.Newer || cutEnd || part.Gap
	return nil
}

// lineNumber returns the number of the line at an offset. It returns 0 if earlier output is gone, if counting would
// delay the page, or if log.js continues the numbers that it has, which it says with ?joined.
func (h *Handler) lineNumber(r *http.Request, req api.LogRequest, offset int64) int64 {
	if offset == 0 {
		return 1
	}
	if offset > maxCountedBytes || r.URL.Query().Has("joined") {
		return 0
	}
	number, counted := int64(1), int64(0)
	req.Offset = 0
	_ = h.scanLog(r, req, func(c api.LogChunk) bool { // the page can do without numbers
		if c.Offset != counted {
			return false
		}
		data := c.Data[:min(int64(len(c.Data)), offset-counted)]
		number += int64(bytes.Count(data, []byte("\n")))
		counted += int64(len(data))
		return counted < offset
	})
	if counted < offset {
		return 0
	}
	return number
}

// offsetParameter returns a parameter that is an offset in a log, or 0 and false.
func offsetParameter(r *http.Request, name string) (int64, bool) {
	n, err := strconv.ParseInt(r.URL.Query().Get(name), 10, 64)
	if err != nil || n < 0 {
		return 0, false
	}
	return n, true
}
