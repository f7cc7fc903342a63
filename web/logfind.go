package web

import (
	"bytes"
	"encoding/json"
	"net/http"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/logsearch"
	"github.com/hearthd/hearth/security/limit"
)

// findResult is the response of findInLog. Both fields are absent if the search has reached the end of the log.
type findResult struct {
	// At is the offset of the match.
	At *int64 `json:"at,omitempty"`
	// Next is where the search continues.
	Next *int64 `json:"next,omitempty"`
}

// findInLog finds the text ?q=, or without it an error, for the log viewer: the first match from ?offset= on, or the
// last one before ?before=. Each request reads at most findWindow bytes, so that users take turns in a large log.
func (h *Handler) findInLog(w http.ResponseWriter, r *http.Request) error {
	req, err := h.logRequestOf(r)
	if err != nil {
		return err
	}
	f := logFinder{matcher: logsearch.Matcher{Pattern: acrossColors{errorLines{}}}}
	if text := r.URL.Query().Get("q"); len(text) > maxFindBytes {
		return invalid("the text to find has more than %d bytes", maxFindBytes)
	} else if text != "" {
		f.matcher.Pattern = acrossColors{logsearch.Text(text)}
	}
	f.before, f.backward = offsetParameter(r, "before")
	if f.backward {
		req.Offset = f.before - findWindow
	}
	req.Offset = max(0, req.Offset)
	f.matcher.Found = f.found

	turn := limit.TurnFrom(r.Context())
	turn.End() // as in search
	err = h.scanLog(r, req, f.add)
	turn.Charge(limit.ConnectionCost + searchCost(f.bytesRead, f.matcher.Lines))
	if err != nil && !isMissingLog(err) {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(f.result())
}

// searchCost estimates the CPU time of a search.
func searchCost(bytes int64, lines int) time.Duration {
	return time.Duration(bytes)*searchByteCost + time.Duration(lines)*searchLineCost
}

// logFinder searches one window of a log.
type logFinder struct {
	matcher  logsearch.Matcher
	backward bool
	before   int64

	hit       *int64
	bytesRead int64
	// overlap is where the next window begins or, going backward, ends. The line at the edge of this window is
	// incomplete, so the next one has it again, or at least findOverlap bytes of it. It is 0 at the end of the log.
	overlap int64
}

func (f *logFinder) found(hit logsearch.Hit) {
	isFirst, isEarlier := f.hit == nil && !f.backward, f.backward && hit.Offset < f.before
	if isFirst || isEarlier {
		f.hit = &hit.Offset
	}
}

// add searches a chunk, and reports whether the window needs more.
func (f *logFinder) add(c api.LogChunk) bool {
	isFirst := f.bytesRead == 0
	f.bytesRead += int64(len(c.Data))
	f.matcher.Add(c.Offset, c.Data)
	end := c.Offset + int64(len(c.Data))
	if f.backward {
		if isFirst && c.Offset > 0 && !c.Truncated && c.Offset < f.before {
			f.overlap = c.Offset + findOverlap
		}
		return end < f.before
	}
	if f.bytesRead >= findWindow {
		f.overlap = max(end-findOverlap, c.Offset+int64(bytes.LastIndexByte(c.Data, '\n')+1))
	}
	return f.hit == nil && f.overlap == 0
}

func (f *logFinder) result() findResult {
	f.matcher.Flush()
	if f.hit != nil || f.overlap == 0 {
		return findResult{At: f.hit}
	}
	return findResult{Next: &f.overlap}
}
