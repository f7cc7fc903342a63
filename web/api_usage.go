package web

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
)

// v1Usage takes ?since=DATE, ?by=COLUMNS and ?user=NAME, with the defaults of `hearth usage`.
func (h *Handler) v1Usage(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q := r.URL.Query()
	monthAgo := s.Taken.UTC().AddDate(0, 0, -30).Format(time.DateOnly)
	since, err := time.Parse(time.DateOnly, cmp.Or(q.Get("since"), monthAgo))
	if err != nil {
		return invalid("since %.64q: must be a date such as 2026-11-30", q.Get("since"))
	}
	req := api.UsageRequest{SinceMs: since.UnixMilli(), User: q.Get("user")}
	if err := req.GroupBy(strings.Split(cmp.Or(q.Get("by"), "user"), ",")); err != nil {
		return err
	}
	return servePage(w, r, func(page api.Page) (api.UsageView, error) {
		req.Page = page
		return h.cfg.Source.UsageReport(r.Context(), req)
	})
}
