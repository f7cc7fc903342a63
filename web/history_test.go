package web

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
)

func TestHistoryPage_FiltersAndPages(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.history.NextPageToken = "next"
	page := get(t, handlerOf(s), "/history?user=Ada&name=ETL&queue=batch&state=failed&since=7d&rows=2&page_token=this")
	want := api.HistoryRequest{
		User: "Ada", Name: "ETL", Queue: "batch", State: "FAILED", Page: api.Page{PageSize: 2, PageToken: "this"}, Merge: true,
		SinceMs: s.snap.Taken.Add(-7 * 24 * time.Hour).UnixMilli(),
	}
	if s.historyAsked != want {
		t.Errorf("got request %+v, want %+v", s.historyAsked, want)
	}
	const filters = "name=ETL&amp;queue=batch&amp;rows=2&amp;since=7d&amp;state=failed&amp;user=Ada"
	wants(t, page, `href="/apps/app-20261130120000-0000"`, `href="/apps/driver-20261130120000-0000"`,
		`"7d" selected`, "<option selected>FAILED", `href="/history?`+filters+`">← newest`,
		`href="/history?`+strings.Replace(filters, "queue", "page_token=next&amp;queue", 1)+`">older`)
	lacks(t, get(t, handlerOf(newFake()), "/history"), "← newest", "older →")
	if code := request(handlerOf(s), http.MethodGet, "/history?state=RUNNING").Code; code != http.StatusBadRequest {
		t.Errorf("a state that is not terminal: status %d, want 400", code)
	}
}

func TestHistoryPage_HidesReasonsOfOthers(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.history.Records[0].Reason, s.history.Records[1].Reason = "stderr of ada", "stderr of bob"
	h := handlerOf(s, func(c *Config) { c.Gate = tokenGate{} })
	page := request(h, http.MethodGet, "/history", bearer("right")).Body.String()
	wants(t, page, "stderr of ada", api.Hidden)
	lacks(t, page, "stderr of bob")
}

func TestHistoryPage_SortsByUse(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.history.NextPageToken = "next"
	s.history.Records[1].Footprint = api.FootprintView{CPUMs: 5000, MeasuredCoreMs: 20_000}
	page := get(t, handlerOf(s), "/history?sort=-cpu&rows=1&state=failed")
	wants(t, page, "yesterday", `<b>5.0 s</b> <span class="dim">of 20.0 s<`, "page=2", "Only the newest 2 matches are sorted")
	lacks(t, page, "<strong>done", "older →")
	if got := s.historyAsked.PageSize; got != api.MaxPageSize {
		t.Errorf("sorted %d records, want %d", got, api.MaxPageSize)
	}
}
