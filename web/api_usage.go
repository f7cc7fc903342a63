package web

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
)

// v1Usage takes ?since=DURATION or ?since=DATE, ?by=COLUMNS and ?user=NAME, with the defaults of `hearth usage`.
func (h *Handler) v1Usage(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q := r.URL.Query()
	req := api.UsageRequest{User: q.Get("user")}
	since := cmp.Or(q.Get("since"), "30d")
	day, err := time.Parse(time.DateOnly, since)
	req.SinceMs = day.UnixMilli()
	if err != nil {
		req.SinceMs, err = startOfPeriod(since, s.Taken)
	}
	if err != nil {
		return invalid("since %.64q: must be a duration such as 7d, or a date such as 2026-11-30", since)
	}
	if err := req.GroupBy(strings.Split(cmp.Or(q.Get("by"), "user"), ",")); err != nil {
		return err
	}
	return servePage(w, r, func(page api.Page) (api.UsageView, error) {
		req.Page = page
		return h.cfg.Source.UsageReport(r.Context(), req)
	})
}
