package web

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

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
	wants(t, page, "line 39999", "bytes 374\u202f464 to 440\u202f000", `data-follow="/v1`+someLog+`"`, `data-next="440000"`, `href="`+someLog+`?offset=308928"`)
	if strings.Contains(page, "line 34000\n") || len(page) > logPage+20_000 {
		t.Errorf("page has %d bytes, want only the tail", len(page))
	}
	older := get(t, h, someLog+"?offset=308928")
	wants(t, older, "bytes 308\u202f928 to 374\u202f464", `href="`+someLog+`?offset=374464"`, `href="`+someLog+`?offset=243392"`)
	if strings.Contains(older, "data-follow") {
		t.Error("follow is offered in the middle of a log")
	}
	first := get(t, h, someLog+"?offset=0")
	wants(t, first, "line 00000")
	if strings.Contains(first, "← older") {
		t.Error("first page links to an older one")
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
	left int
}

func (g *countingGate) Admit(*http.Request, string) (api.Reader, error) {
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
