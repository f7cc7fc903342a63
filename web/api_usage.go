package web

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
)

// v1Usage takes ?since=DATE and ?by=COLUMNS, with the defaults of `hearth usage`.
func (h *Handler) v1Usage(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q := r.URL.Query()
	monthAgo := s.Taken.UTC().AddDate(0, 0, -30).Format(time.DateOnly)
	since, err := time.Parse(time.DateOnly, cmp.Or(q.Get("since"), monthAgo))
	if err != nil {
		return invalid("since %.64q: must be a date such as 2026-11-30", q.Get("since"))
	}
	req := api.UsageRequest{SinceMs: since.UnixMilli()}
	columns := map[string]*bool{"user": &req.ByUser, "queue": &req.ByQueue, "day": &req.ByDay}
	for name := range strings.SplitSeq(cmp.Or(q.Get("by"), "user"), ",") {
		if columns[name] == nil {
			return invalid("by %.64q: must be user, queue or day, or several separated by commas", name)
		}
		*columns[name] = true
	}
	v, err := h.cfg.Source.UsageReport(req)
	if err != nil {
		return err
	}
	return writeJSON(w, v)
}
