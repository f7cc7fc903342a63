package web

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

type historyBody struct {
	api.HistoryView
	Request  api.HistoryRequest
	Since    string // the Name of one of Periods, or ""
	Filtered bool
	States   []string
	Periods  []historyPeriod
	// Newest and Older are the URLs of the first and the next page. They are empty if there is no other.
	Newest, Older string
	// Query sorts by use. That covers only the newest page of matches, and Sorted pages through them.
	Query  query
	Sorted *table[api.HistoryRecordView]
}

// historyPeriod is a value of the parameter since.
type historyPeriod struct {
	Name, Label string
	length      time.Duration
}

// history lists terminated jobs, the latest termination first.
func (h *Handler) history(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	const day = 24 * time.Hour
	q := readQuery(r, "user", "name", "queue", "since")
	body := historyBody{
		Request: api.HistoryRequest{
			User: q.values.Get("user"), Name: q.values.Get("name"), Queue: q.values.Get("queue"), State: q.State,
			Page: api.Page{PageSize: q.Rows, PageToken: r.URL.Query().Get("page_token")}, Merge: true,
		},
		Filtered: len(q.values) > 0, Query: q,
		States: texts([]model.JobState{
			model.JobFinished, model.JobFailed, model.JobKilled, model.JobUnknown,
		}),
		Periods: []historyPeriod{
			{"1h", "hour", time.Hour}, {"24h", "day", day}, {"7d", "week", 7 * day}, {"30d", "30 days", 30 * day},
		},
	}
	for _, p := range body.Periods {
		if p.Name == q.values.Get("since") {
			body.Since, body.Request.SinceMs = p.Name, s.Taken.Add(-p.length).UnixMilli()
		}
	}
	byUse := historyOrders()[strings.TrimPrefix(q.Sort, "-")] != nil
	if byUse {
		body.Request.Page = api.Page{PageSize: api.MaxPageSize}
	}
	err := body.Request.Validate()
	if err == nil {
		body.HistoryView, err = h.cfg.Source.History(readerOf(r), body.Request)
	}
	if err != nil {
		return err
	}
	if body.Request.PageToken != "" {
		body.Newest = q.with("page_token", "")
	}
	if byUse {
		body.Sorted = new(sortedHistory(body.Records, q))
		body.Records = body.Sorted.Rows
	} else if body.NextPageToken != "" {
		body.Older = q.with("page_token", body.NextPageToken)
	}
	h.render(w, r, http.StatusOK, "history", frame{Title: "History", Nav: "history", Snap: s, Body: body})
	return nil
}

func historyOrders() map[string]func(a, b *api.HistoryRecordView) int {
	type R = api.HistoryRecordView
	return map[string]func(a, b *R) int{
		"cpu":    func(a, b *R) int { return cmp.Compare(a.Footprint.CPUMs, b.Footprint.CPUMs) },
		"memory": func(a, b *R) int { return cmp.Compare(a.Footprint.MaxRSSMiB, b.Footprint.MaxRSSMiB) },
	}
}

// sortedHistory sorts and paginates records that the Source has already filtered.
func sortedHistory(records []api.HistoryRecordView, q query) table[api.HistoryRecordView] {
	q.State, q.Text = "", ""
	return page(records, q, func(*api.HistoryRecordView) string { return "" }, nil, historyOrders())
}
