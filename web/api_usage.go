package web

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/hearthd/hearth/api"
)

// v1Usage takes ?since=DURATION or ?since=DATE, ?by=COLUMNS and ?user=NAME, with the defaults of `hearth usage`.
func (h *Handler) v1Usage(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q := r.URL.Query()
	sinceMs, err := startOfPeriod(cmp.Or(q.Get("since"), "30d"), s.Taken)
	if err != nil {
		return err
	}
	req := api.UsageRequest{SinceMs: sinceMs, User: q.Get("user")}
	if err := req.GroupBy(strings.Split(cmp.Or(q.Get("by"), "user"), ",")); err != nil {
		return err
	}
	return servePage(w, r, func(page api.Page) (api.UsageView, error) {
		req.Page = page
		return h.cfg.Source.UsageReport(r.Context(), req)
	})
}
