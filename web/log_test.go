package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
)

const someLog = "/logs/app-20261130120000-0001/1/stdout"

func TestLogPage_Pagination(t *testing.T) {
	s := newFake()
	var b strings.Builder
	for i := range 40_000 {
		fmt.Fprintf(&b, "line %05d\n", i)
	}
	s.log = b.String() // 440,000 bytes
	h := handlerOf(s)
	page := get(t, h, someLog)
	wants(t, page, `data-at="439989">line 39999`, `data-n="40000"`, `name="follow" autocomplete="off" checked`, `data-next="440000"`,
		`href="`+someLog+`?before=412500">`, `href="`+someLog+`?offset=0">start`)
	if rows := strings.Count(page, "<span data-at"); rows != maxLogRows || len(page) > 110*maxLogRows+20_000 {
		t.Errorf("page has %d rows in %d bytes, want only the tail", rows, len(page))
	}
	older := get(t, h, someLog+"?before=412500")
	wants(t, older, "line 37499", `data-n="35001"`, `href="`+someLog+`?offset=412500">`, `href="`+someLog+`?before=385000">`)
	lacks(t, older, `autocomplete="off" checked`, "line 37500")
	wants(t, get(t, h, someLog+"?offset=0"), "line 00000", `data-n="1"`, "hidden>← older")
}

// shownLog returns the text in the viewer of a page, as HTML.
func shownLog(page string) string {
	rows := regexp.MustCompile(`(?s)<pre [^>]*>(.*)</pre>`).FindStringSubmatch(page)[1]
	return regexp.MustCompile(`<[^>]*>`).ReplaceAllString(rows, "")
}

func TestLogPage_NumbersOnlyWhatItCanCountQuickly(t *testing.T) {
	const size, line = 1 << 30, "a line of 16 B.\n"
	chunk, read := []byte(strings.Repeat(line, 4096)), 0
	h := handlerReading(newFake(), func(_ context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
		for offset := (size + req.Offset) % size; offset < size; offset += int64(len(chunk)) {
			read += len(chunk)
			if err := send(api.LogChunk{Offset: offset, Data: chunk}); err != nil {
				return err
			}
		}
		return nil
	})
	lacks(t, get(t, h, someLog), "data-n=")
	if read > logPage {
		t.Errorf("read %d bytes for the end of 1 GiB, want only one page", read)
	}
	wants(t, get(t, h, someLog+"?offset=1600000"), `data-n="100001"`)
}

func TestLogPage_RepeatsAnUnfinishedRow(t *testing.T) {
	s := newFake()
	s.log = "one\r\n10%\r20%\ncaf\xc3"
	page := get(t, handlerOf(s), someLog)
	inOrder(t, page, `data-next="13"`, `data-n="1"`, "10%", `data-n="2"`, "20%", `data-n="2"`, `data-n="3"`)
	if got := shownLog(page); got != "one\n10%\n20%\ncaf" {
		t.Errorf("got %q, want no half of a character", got)
	}
}

func TestLogs_OffsetAndLimit(t *testing.T) {
	s := newFake()
	s.log = strings.Repeat("x", 3*maxLogRange)
	h := handlerOf(s)
	if n := len(get(t, h, "/v1"+someLog)); n != len(s.log) {
		t.Errorf("without a limit: got %d bytes, want %d", n, len(s.log))
	}
	w := request(h, http.MethodGet, "/v1"+someLog+"?offset=7&limit=1048576")
	if w.Body.Len() != maxLogRange || w.Header().Get("Hearth-Log-Next") != fmt.Sprint(maxLogRange+7) {
		t.Errorf("got %d bytes, next %s", w.Body.Len(), w.Header().Get("Hearth-Log-Next"))
	}
	w = request(h, http.MethodGet, "/v1"+someLog+"?offset=-5")
	if w.Body.String() != "xxxxx" || !strings.HasPrefix(w.Header().Get("Content-Type"), "text/plain") {
		t.Errorf("got %q as %s", w.Body, w.Header().Get("Content-Type"))
	}
	w = request(h, http.MethodGet, fmt.Sprintf("/v1%s?offset=%d&limit=9", someLog, len(s.log)))
	if w.Body.Len() != 0 || w.Header().Get("Hearth-Log-Next") != fmt.Sprint(len(s.log)) {
		t.Errorf("at the end: got %d bytes, next %s", w.Body.Len(), w.Header().Get("Hearth-Log-Next"))
	}
}

func TestLogPage_Empty(t *testing.T) {
	s := newFake()
	s.log = ""
	wants(t, get(t, handlerOf(s), someLog), "No output yet", `data-next="0"`)
	ended := get(t, handlerOf(s), "/logs/"+someApp+"/0/stdout")
	wants(t, ended, "No output.")
	lacks(t, ended, "data-growing", `autocomplete="off" checked`)
}

func TestLogs_FollowWaitsForExecutor(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		s, done := newFake(), make(chan int, 1)
		go func() {
			done <- request(handlerOf(s), http.MethodGet, "/v1/logs/"+someApp+"/2/stdout?follow=true").Code
		}()
		if synctest.Wait(); len(done) > 0 {
			t.Fatal("the request returned before its executor was placed")
		}
		s.change(func(s *Snapshot) { s.Cluster.Jobs[0].Terminal = true })
		<-done
	})
}

// countingGate admits a number of checks.
type countingGate struct {
	tokenGate
	mu   sync.Mutex // a stream checks from two goroutines
	left int
}

func (g *countingGate) Admit(*http.Request, string) (api.Reader, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.left--; g.left < 0 {
		return api.Reader{}, model.ErrUnauthenticated
	}
	return api.Reader{Role: model.RoleOperator}, nil
}

func TestLogs_RevokedTokenAbortsStream(t *testing.T) {
	s := newFake()
	s.log = strings.Repeat("x", maxLogRange)
	defer func() {
		if got := recover(); got != any(http.ErrAbortHandler) {
			t.Errorf("got %v, want an aborted response", got)
		}
	}()
	request(handlerOf(s, func(c *Config) { c.Gate = &countingGate{left: 2} }), http.MethodGet, "/v1"+someLog)
}

// deadlineRecorder fails a write that has a deadline.
type deadlineRecorder struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (r *deadlineRecorder) SetWriteDeadline(t time.Time) error {
	r.deadline = t
	return nil
}

func (r *deadlineRecorder) Write(p []byte) (int, error) {
	if !r.deadline.IsZero() {
		return 0, os.ErrDeadlineExceeded
	}
	return r.ResponseRecorder.Write(p)
}

// stalledRecorder blocks a write until it has a deadline.
type stalledRecorder struct {
	*httptest.ResponseRecorder
	expired chan struct{}
}

func (r stalledRecorder) SetWriteDeadline(t time.Time) error {
	if !t.IsZero() && !t.After(time.Now()) {
		close(r.expired)
	}
	return nil
}

func (r stalledRecorder) Write([]byte) (int, error) {
	<-r.expired
	return 0, os.ErrDeadlineExceeded
}

func TestLogs_RevokedTokenEndsAStalledStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer func() {
			if err, _ := recover().(error); !errors.Is(err, http.ErrAbortHandler) {
				t.Errorf("got %v, want the stream aborted", err)
			}
		}()
		h := handlerOf(newFake(), func(c *Config) { c.Gate = &countingGate{left: 4} })
		w := stalledRecorder{httptest.NewRecorder(), make(chan struct{})}
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/v1"+someLog, http.NoBody))
	})
}

func TestLogs_RevokedTokenEndsAStreamWithoutOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := handlerOf(newFake(), func(c *Config) { c.Gate = &countingGate{left: 4} })
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		w, unplaced := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}, "http://localhost/v1/logs/"+someApp+"/99/stdout?follow=1"
		h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, unplaced, http.NoBody))
		if w.Code != http.StatusUnauthorized || ctx.Err() != nil {
			t.Errorf("got status %d and %v, want 401 before the reader gives up", w.Code, ctx.Err())
		}
		if !w.deadline.After(time.Now()) {
			t.Error("the write deadline has passed, so the reader never gets that status")
		}
	})
}

func TestLogs_StreamWaitsForASlowReader(t *testing.T) {
	s, w := newFake(), &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	handlerOf(s).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/v1"+someLog, http.NoBody))
	if got := w.Body.String(); got != s.log {
		t.Errorf("got %q, want %q", got, s.log)
	}
}

func TestLogPage_PagesHaveWholeLinesAndJoinToTheLog(t *testing.T) {
	for name, log := range map[string]string{
		"short lines": strings.Repeat("a line of 19 bytes\n", 10_000),
		"characters":  strings.Repeat("€", logPage),
		"long lines":  "first\n" + strings.Repeat("x", 3*logPage) + "\n\nlast\n",
	} {
		s := newFake()
		s.log = log
		h := handlerOf(s)
		for label, target := range map[string]string{"newer →": someLog + "?offset=0", "← older": someLog} {
			link, joined := regexp.MustCompile(`href="([^"]*)">`+label), ""
			for next := []string{"", target}; next != nil; {
				page := get(t, h, next[1])
				shown := shownLog(page)
				if name == "short lines" && len(shown)%19 != 0 {
					t.Errorf("%s divides a line", next[1])
				}
				if label == "← older" {
					shown, joined = joined, shown
				}
				joined, next = joined+shown, link.FindStringSubmatch(page)
			}
			if joined != log {
				t.Errorf("%s, following %q: got %d bytes, want the log's %d", name, label, len(joined), len(log))
			}
		}
	}
}

func TestLogPages_DropColorCodes(t *testing.T) {
	s := newFake()
	s.log = "\x1b[1;31mERROR\x1b[0m\x1b[K: \x1b[2J\n\x1b[3"
	h := handlerOf(s)
	page := get(t, h, someLog)
	wants(t, page, `class="error" data-colored="&#34;\u001b[1;31mERROR\u001b[0m: \\x1b[2J\n&#34;"`)
	if got := shownLog(page); got != `ERROR: \x1b[2J`+"\n" {
		t.Errorf("got %q, want no colors, and the other codes escaped", got)
	}
	wants(t, get(t, h, someLog+"/search?q=error:"), "<mark>ERROR:</mark>")
	wants(t, get(t, h, someLog+"/search?q=31m"), ">No match<")
	lacks(t, get(t, h, someLog+"/search?q=error"), "31m", "[0m")
	w := request(h, http.MethodGet, "/v1"+someLog+"?limit=99", header("Hearth-Log-Escape", "1"))
	if got, next := w.Body.String(), w.Header().Get("Hearth-Log-Next"); got != `ERROR: \x1b[2J`+"\n" || next != fmt.Sprint(len(s.log)-3) {
		t.Errorf("got %q up to %s, want no colors, and the unfinished code left to the next read", got, next)
	}
	if got := get(t, h, "/v1"+someLog); got != s.log {
		t.Errorf("the plain text is %q, want it unchanged", got)
	}
}

func TestLogPages_MissingLogIsNoError(t *testing.T) {
	s := newFake()
	s.logErr = fmt.Errorf("%w; %w", model.ErrNotFound, ErrNotArchived)
	h := handlerOf(s)
	page := get(t, h, someLog)
	wants(t, page, "No output.")
	lacks(t, page, "plain text")
	lacks(t, get(t, h, "/jobs/"+someApp+"/search?q=x"), "could not be read")
	w := request(h, http.MethodGet, "/v1"+someLog+"?limit=9", header("Hearth-Log-Escape", "1"))
	if w.Code != http.StatusOK || w.Header().Get("Hearth-Log-Missing") == "" {
		t.Errorf("for a job's page: got the status %d and the header %v", w.Code, w.Header())
	}
	if code := request(h, http.MethodGet, "/v1"+someLog+"?limit=9").Code; code != http.StatusNotFound {
		t.Errorf("for a program: got the status %d, want 404", code)
	}
	s.logErr = fmt.Errorf("%w; %w", model.ErrUnavailable, ErrNotArchived)
	if code := request(h, http.MethodGet, someLog).Code; code != http.StatusServiceUnavailable {
		t.Errorf("while the worker is down: got the status %d, want 503", code)
	}
}
