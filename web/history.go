package web

import (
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
}

// historyPeriod is a value of the parameter since.
type historyPeriod struct {
	Name, Label string
	length      time.Duration
}

// history lists terminated applications and drivers, the latest termination first.
func (h *Handler) history(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	const day = 24 * time.Hour
	q := readQuery(r, "user", "name", "queue", "since")
	body := historyBody{
		Request: api.HistoryRequest{
			User: q.values.Get("user"), Name: q.values.Get("name"), Queue: q.values.Get("queue"), State: q.State,
			Before: model.AppID(strings.TrimSpace(r.URL.Query().Get("before"))), Limit: q.Rows, Merge: true,
		},
		Filtered: len(q.values) > 0,
		States: texts([]model.AppState{
			model.AppFinished, model.AppFailed, model.AppKilled, model.AppUnknown,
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
	err := body.Request.Validate()
	if err == nil {
		body.HistoryView, err = h.cfg.Source.History(readerOf(r), body.Request)
	}
	if err != nil {
		return err
	}
	if body.Request.Before != "" {
		body.Newest = q.with("before", "")
	}
	if body.More {
		body.Older = q.with("before", body.Records[len(body.Records)-1].ID)
	}
	h.render(w, r, http.StatusOK, "history", frame{Title: "History", Nav: "history", Snap: s, Body: body})
	return nil
}
