package web

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/hearthd/hearth/api"
)

type queuesBody struct {
	api.QueuesView
	Usage clusterChart
	By    string // what the chart stacks: "queue" or "user"
	// Omitted counts the users without a row, by queue.
	Omitted map[string]int
}

// queues shows shares and demand by queue and user, and the allocation over time.
func (h *Handler) queues(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	body := queuesBody{QueuesView: s.Queues, By: "queue", Omitted: make(map[string]int)}
	body.Queues = slices.Clone(body.Queues) // the snapshot is shared
	for i := range body.Queues {
		q := &body.Queues[i]
		q.Users = slices.SortedStableFunc(slices.Values(q.Users), func(a, b api.UserView) int {
			return cmp.Compare(b.Load.Share, a.Load.Share)
		})
		if len(q.Users) > PageRows {
			body.Omitted[q.Name], q.Users = len(q.Users)-PageRows, q.Users[:PageRows]
		}
	}
	split := func(p api.Point) []api.Holding { return p.Queues }
	by := r.URL.Query().Get("by")
	usersByDefault := by != "queue" && len(body.Queues) < 2
	if by == "user" || usersByDefault {
		body.By, split = "user", func(p api.Point) []api.Holding { return p.Users }
	}
	body.Usage = h.clusterChart(r, s, split)
	h.render(w, r, http.StatusOK, "queues", frame{Title: "Queues", Nav: "queues", Snap: s, Charts: true, Body: body})
	return nil
}

func (h *Handler) v1Queues(w http.ResponseWriter, _ *http.Request, s *Snapshot) error {
	return writeJSON(w, s.Queues)
}

// quotaText formats the limits of a queue or user. It returns "" if there are none.
func quotaText(cores int, memoryMiB int64) string {
	return amount(api.AmountView{Cores: cores, MemoryMiB: memoryMiB})
}
