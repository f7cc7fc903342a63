package web

import (
	"net/http"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/spark/driverstate"
)

// DriversView is the response of /v1/drivers.
type DriversView struct {
	Version       int              `json:"version"`
	Staleness     api.Staleness    `json:"staleness"`
	Drivers       []api.DriverView `json:"drivers"`
	NextPageToken string           `json:"next_page_token"`
}

// DriverDetail is the response of /v1/drivers/{id}.
type DriverDetail struct {
	Version   int            `json:"version"`
	Staleness api.Staleness  `json:"staleness"`
	Driver    api.DriverView `json:"driver"`
}

// v1Drivers lists active drivers in submission order. ?ended=1 appends retained terminated ones,
// newest first.
func (h *Handler) v1Drivers(w http.ResponseWriter, r *http.Request, _ *Snapshot) error {
	return servePage(w, r, func(page api.Page) (DriversView, error) {
		q := r.URL.Query()
		list, err := h.cfg.Source.Jobs(readerOf(r), api.JobsRequest{
			Drivers: true, Ended: q.Get("ended") == "1", User: q.Get("user"),
			DriverState: driverstate.State(strings.ToUpper(q.Get("state"))), Page: page,
		})
		drivers := make([]api.DriverView, len(list.Jobs))
		for i := range list.Jobs {
			drivers[i] = *list.Jobs[i].ClusterDriver
		}
		return DriversView{
			Version: api.ViewVersion, Staleness: list.Staleness, Drivers: drivers, NextPageToken: list.NextPageToken,
		}, err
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
