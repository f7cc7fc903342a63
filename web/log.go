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

	Tail  bool   // the page shows the end of the log
	Older string // link, "" at the beginning
	Newer string // link, "" at the end
	Raw   string
	Link  string
}

// logPage shows the tail of a log, the part that starts at ?offset=, or the part around the line at ?line=.
func (h *Handler) logPage(w http.ResponseWriter, r *http.Request) error {
	req, err := h.logRequestOf(r)
	if err != nil {
		return err
	}
	snap, err := h.cfg.Cache.Snapshot()
	if err != nil {
		return err
	}
	given := r.URL.Query().Get("offset") != ""
	line, err := strconv.ParseInt(r.URL.Query().Get("line"), 10, 64)
	marked := err == nil && line >= 0
	if marked {
		req.Offset, given = max(0, line-hitLead), true
	} else if !given {
		req.Offset = -logPage
	}
	part, err := h.readLog(r, req, logPage)
	if err != nil {
		return err
	}
	link := LogPath(part.Ref.Job, part.Ref.Executor, string(part.Stream))
	b := logBody{
		logPart: part, Text: string(part.Text), Tail: !given, Link: link, Raw: "/v1" + link,
	}
	if marked && part.From <= line && line < part.To {
		b.Text, b.Marked, b.After = splitAtLine(part.Text, int(line-part.From))
	}
	if part.From > 0 && !part.Truncated {
		b.Older = fmt.Sprintf("%s?offset=%d", link, max(0, part.From-logPage))
	}
	fullPage := given && len(part.Text) == logPage
	if fullPage || part.Gap {
		b.Newer = fmt.Sprintf("%s?offset=%d", link, part.To)
	}
	title := part.Ref.String() + " " + string(part.Stream)
	h.render(w, r, http.StatusOK, "log", frame{Title: title, Nav: "jobs", Snap: snap, Body: b})
	return nil
}

// splitAtLine returns the line of text that contains the byte at, and what comes before and after that line.
func splitAtLine(text []byte, at int) (before, line, after string) {
	start, end := bytes.LastIndexAny(text[:at], "\r\n")+1, len(text)
	if i := bytes.IndexAny(text[at:], "\r\n"); i >= 0 {
		end = at + i
	}
	return string(text[:start]), string(text[start:end]), string(text[end:])
}
