package web

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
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

type logBody struct {
	logPart
	// Text, Marked and After are the output. Marked is the line that a search has found, if any.
	Text, Marked, After string

	Tail    bool   // the page shows the end of the log
	Missing string // missingLogText if there is no log
	Older   string // link, "" at the beginning
	Newer   string // link, "" at the end
	Raw     string
	Link    string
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
	line, marked := offsetParameter(r, "line")
	before, backward := offsetParameter(r, "before")
	forward, tail := r.URL.Query().Get("offset") != "", false
	switch {
	case marked:
		req.Offset, backward = max(0, line-hitLead), false
	case backward:
		req.Offset = max(0, before-logPage)
	case !forward:
		req.Offset, tail = -logPage, true
	}
	link := LogPath(req.Ref.Job, req.Ref.Executor, string(req.Stream))
	b := logBody{Tail: tail, Link: link, Raw: "/v1" + link}
	part, err := h.readLog(r, req, logPage)
	if isMissingLog(err) {
		part, b.Missing = logPart{Ref: req.Ref, Stream: req.Stream}, missingLogText
	} else if err != nil {
		return err
	}
	hasMore := !tail && len(part.Text) == logPage
	switch {
	case marked:
		part.startAtLine(line)
	case backward:
		hasMore = hasMore || part.To > before
		part.endAt(before)
		part.startAtLine(part.To - 1)
	case tail:
		part.dropUnfinishedColor()
		part.startAtLine(part.To - 1)
	}
	if hasMore && !backward {
		part.endAtLine(line)
	}
	b.logPart, b.Text = part, string(part.Text)
	if marked && part.From <= line && line < part.To {
		b.Text, b.Marked, b.After = splitAtLine(part.Text, int(line-part.From))
	}
	b.Text, b.Marked, b.After = withoutColors(b.Text), withoutColors(b.Marked), withoutColors(b.After)
	if part.From > 0 && !part.Truncated {
		b.Older = fmt.Sprintf("%s?before=%d", link, part.From)
	}
	if hasMore || part.Gap {
		b.Newer = fmt.Sprintf("%s?offset=%d", link, part.To)
	}
	title := part.Ref.String() + " " + string(part.Stream)
	h.render(w, r, http.StatusOK, "log", frame{Title: title, Nav: "jobs", Snap: snap, Body: b})
	return nil
}

// offsetParameter returns a parameter that is an offset in a log, or 0 and false.
func offsetParameter(r *http.Request, name string) (int64, bool) {
	n, err := strconv.ParseInt(r.URL.Query().Get(name), 10, 64)
	if err != nil || n < 0 {
		return 0, false
	}
	return n, true
}

// splitAtLine returns the line of text that contains the byte at, and what comes before and after that line.
func splitAtLine(text []byte, at int) (before, line, after string) {
	start, end := bytes.LastIndexAny(text[:at], "\r\n")+1, len(text)
	if i := bytes.IndexAny(text[at:], "\r\n"); i >= 0 {
		end = at + i
	}
	return string(text[:start]), string(text[start:end]), string(text[end:])
}
