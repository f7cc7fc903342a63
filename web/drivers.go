package web

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/hearthd/hearth/api"
)

// DriversView is the response of /v1/drivers. Total and Matches count drivers before and after
// filtering.
type DriversView struct {
	Version   int              `json:"version"`
	Staleness api.Staleness    `json:"staleness"`
	Total     int              `json:"total"`
	Matches   int              `json:"matches"`
	Drivers   []api.DriverView `json:"drivers"`
}

// DriverDetail is the response of /v1/drivers/{id}.
type DriverDetail struct {
	Version   int            `json:"version"`
	Staleness api.Staleness  `json:"staleness"`
	Driver    api.DriverView `json:"driver"`
}

// v1Drivers lists active drivers in submission order. ?ended=1 appends retained terminated ones,
// newest first.
func (h *Handler) v1Drivers(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	list := s.Drivers
	if r.URL.Query().Get("ended") == "1" {
		list = slices.Concat(list, s.EndedDrivers)
	}
	t := driverPage(list, apiQuery(r, len(list)))
	return writeJSON(w, DriversView{
		Version: api.ViewVersion, Staleness: s.Cluster.Staleness, Total: t.Total, Matches: t.Matches, Drivers: t.Rows,
	})
}

// findDriver is like findJob for the driver of a job.
func (h *Handler) findDriver(r *http.Request, id string) (api.DriverView, error) {
	return findCaughtUp(h, r, id, h.cfg.Source.Driver)
}

func (h *Handler) v1Driver(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	v, err := h.findDriver(r, r.PathValue("id"))
	if err != nil {
		return err
	}
	return writeJSON(w, DriverDetail{Version: api.ViewVersion, Staleness: s.Cluster.Staleness, Driver: v})
}

func driverPage(list []api.DriverView, q query) table[api.DriverView] {
	type D = api.DriverView
	return page(
		list, q,
		func(d *D) string { return string(d.State) },
		func(d *D) []string {
			return []string{string(d.ID), d.Name, d.User, d.Queue, d.WorkerName, string(d.Worker), d.Reason}
		},
		map[string]func(a, b *D) int{
			"name":      func(a, b *D) int { return cmp.Compare(a.Name, b.Name) },
			"user":      func(a, b *D) int { return cmp.Compare(a.User, b.User) },
			"queue":     func(a, b *D) int { return cmp.Compare(a.Queue, b.Queue) },
			"state":     func(a, b *D) int { return cmp.Compare(a.State, b.State) },
			"attempt":   func(a, b *D) int { return cmp.Compare(a.Attempt, b.Attempt) },
			"worker":    func(a, b *D) int { return cmp.Compare(a.Worker, b.Worker) },
			"cores":     func(a, b *D) int { return cmp.Compare(a.Cores, b.Cores) },
			"submitted": func(a, b *D) int { return cmp.Compare(a.SubmittedAt, b.SubmittedAt) },
		},
	)
}
