package web

import (
	"cmp"
	"net/http"

	"github.com/hearthd/hearth/api"
)

// usageBody is the page with what was allocated and used over a period.
type usageBody struct {
	api.UsageView
	// By and Period are the choices in the filter, among Groups and Periods.
	By, Period, User string
	Groups, Periods  []string
	tokenPager
}

// usage shows the report of `hearth usage`, with the same defaults.
func (h *Handler) usage(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q := readQuery(r, "by", "since", "user")
	b := usageBody{
		By: cmp.Or(q.values.Get("by"), "user"), Period: cmp.Or(q.values.Get("since"), "30d"), User: q.User(),
		Groups: []string{"user", "queue", "job", "day"},
	}
	b.Periods = periodsWith(b.Period, "1d", "7d", "30d", "90d", "365d")
	sinceMs, err := startOfPeriod(b.Period, s.Taken)
	if err != nil {
		return err
	}
	req := api.UsageRequest{
		SinceMs: sinceMs, User: b.User, Page: api.Page{PageSize: q.Rows, PageToken: r.URL.Query().Get("page_token")},
	}
	if err := req.GroupBy([]string{b.By}); err != nil {
		return err
	}
	b.UsageView, err = h.cfg.Source.UsageReport(r.Context(), req)
	if err != nil {
		return err
	}
	b.tokenPager = q.tokenPager(req.PageToken, b.NextPageToken)
	h.render(w, r, http.StatusOK, "usage", frame{Title: "Usage", Nav: "usage", Snap: s, Still: true, Body: b})
	return nil
}
