package web

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
)

// readingWith replaces ReadLog.
type readingWith struct {
	*fakeSource
	read func(context.Context, api.LogRequest, func(api.LogChunk) error) error
}

func (s readingWith) ReadLog(ctx context.Context, _ api.Reader, req api.LogRequest, send func(api.LogChunk) error) error {
	return s.read(ctx, req, send)
}

func handlerReading(s *fakeSource, read func(context.Context, api.LogRequest, func(api.LogChunk) error) error) *Handler {
	return handlerOf(s, func(c *Config) { c.Source = readingWith{s, read} })
}

func TestLogSearch_HitLeadsToItsLine(t *testing.T) {
	t.Parallel()
	s := newFake()
	filler := strings.Repeat("nothing\n", 20_000)
	s.log = filler + "a <b>ValueError</b>\n" + filler
	h := handlerOf(s)
	wants(t, get(t, h, someLog), `action="`+someLog+`/search"`)
	hit := fmt.Sprint(someLog, "?line=", len(filler)+5)
	page := get(t, h, someLog+"/search?q=valueerror")
	wants(t, page, "1 matching line<", `href="`+hit+`&amp;q=valueerror#line">a &lt;b&gt;<mark>ValueError</mark>&lt;/b&gt;</a>`)
	lacks(t, page, "not searched", "http-equiv")
	inOrder(t, get(t, h, hit), "nothing\n", `id="line">a &lt;b&gt;ValueError&lt;/b&gt;`+"\n", `data-n="20001"`, "nothing")
	wants(t, get(t, h, someLog+"/search?q=absent"), ">No match<")
	wants(t, get(t, h, someLog+"/search?q=nothing"), "40\u202f000 matching lines", "Not shown: 39\u202f500 later lines")
}

func TestLogSearch_CoversAllProcessesOfAJob(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	s.snap.Drivers[0].Attempts = []api.ExecutorView{{Job: nightly, ID: 2, StdoutPath: "/logs/"}}
	s.snap.Drivers[0].EvictedAttempts = 1
	h := handlerOf(s)
	wants(t, get(t, h, "/jobs/"+nightly), `action="/jobs/`+nightly+`/search"`)
	page := get(t, h, "/jobs/"+nightly+"/search?q=TWO")
	wants(t, page, "12 matching lines in 12 of 12 logs")
	lacks(t, page, "not searched")
	// The latest attempt comes first, then failed, running and other processes.
	var hits []string
	for _, process := range []string{nightly + "/2", someApp + "/0", someApp + "/1", nightly + "/1"} {
		hits = append(hits, "/logs/"+process+"/stdout?line=14&amp;q=TWO#line", "/logs/"+process+"/stderr?line=14&amp;q=TWO#line")
	}
	inOrder(t, page, hits...)
}

func TestLogSearch_IgnoresTheNumbersThatARestoreHasSkipped(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	d := &s.snap.Drivers[0]
	d.Attempt = 1_000_002
	d.Attempts = []api.ExecutorView{{Job: nightly, ID: 1, StdoutPath: "/logs/"}, {Job: nightly, ID: 1_000_002, StdoutPath: "/logs/"}}
	wants(t, get(t, handlerOf(s), "/jobs/"+nightly+"/search?q=TWO"), "in 12 of 12 logs")
}

func TestLogSearch_IsBoundedAndSaysSo(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Cluster.Jobs[0].EndedExecutors = map[model.Cause]int{model.CauseClean: 999}
	var reads, bytes atomic.Int64
	chunk := []byte(strings.Repeat("a line of an endless log\n", 1000))
	h := handlerReading(s, func(_ context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
		reads.Add(1)
		bytes.Add(-req.Offset)
		switch req.Ref.Executor {
		case 0:
			return fmt.Errorf("%w: its worker is gone", model.ErrNotFound)
		case 1:
			for offset := int64(1); ; offset += int64(len(chunk)) {
				if err := send(api.LogChunk{Offset: offset, Data: chunk}); err != nil {
					return err
				}
			}
		}
		return nil
	})
	page := get(t, h, "/jobs/"+someApp+"/search?q=endless")
	wants(t, page, "in 2 of 400 logs", "the start of 2 logs", "the last 163 KiB", "800 more of the job", "2 logs that could not be read",
		"its worker is gone", "more lines in this log", "--tail all")
	if hits := strings.Count(page, "<mark>"); reads.Load() != 2*maxSearchProcesses || bytes.Load() > maxSearchBytes || hits != 2*minSearchHits {
		t.Errorf("got %d reads of %d bytes, and %d hits", reads.Load(), bytes.Load(), hits)
	}
}

func TestLogSearch_GivesUpOnWorkersThatHang(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		s := newFake()
		s.snap.Cluster.Jobs[0].EndedExecutors = map[model.Cause]int{model.CauseClean: 9}
		var reads atomic.Int64
		h := handlerReading(s, func(ctx context.Context, _ api.LogRequest, _ func(api.LogChunk) error) error {
			reads.Add(1)
			<-ctx.Done()
			return ctx.Err()
		})
		began := time.Now()
		wants(t, get(t, h, "/jobs/"+someApp+"/search?q=a"), "No match in what was searched", "20 logs, because the search ran out of time")
		if took := time.Since(began); took != logTimeout || reads.Load() != searchReads {
			t.Errorf("took %s with %d reads, want %s with %d", took, reads.Load(), logTimeout, searchReads)
		}
	})
}

func TestLogSearch_NeedsReadAccess(t *testing.T) {
	t.Parallel()
	s := newFake()
	var audited []model.AuditLine
	h := handlerOf(s, readingAs("bob", model.RoleSubmitter), func(c *Config) {
		c.Source, c.Audit = noLogReads{s, t}, func(line model.AuditLine) { audited = append(audited, line) }
	})
	lacks(t, get(t, h, "/jobs/"+someApp), "/search")
	if w := request(h, http.MethodGet, "/jobs/"+someApp+"/search?q=line"); w.Code != http.StatusForbidden || len(audited) != 1 {
		t.Errorf("a job: got status %d and the audit lines %+v, want one audited refusal", w.Code, audited)
	}
	h = handlerReading(s, func(context.Context, api.LogRequest, func(api.LogChunk) error) error { return model.ErrRejected })
	if w := request(h, http.MethodGet, someLog+"/search?q=line"); w.Code != http.StatusForbidden {
		t.Errorf("one log: got status %d, want 403", w.Code)
	}
}

func TestLogSearch_SkipsApplicationsOutsideTheGrant(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	s.snap.Cluster.Jobs[0].Queue = "payroll"
	vera := api.Reader{Principal: "vera", Role: model.RoleViewer, Groups: queueGrant("batch")}
	page := get(t, handlerOf(s, func(c *Config) { c.Gate = readerGate{who: vera} }), "/jobs/"+nightly+"/search?q=line")
	wants(t, page, "/logs/"+doneApp, "1 application of the driver")
	lacks(t, page, "/logs/"+someApp)
}
