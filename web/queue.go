package web

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

type queueBody struct {
	Table  table[waitingJob]
	States []string // reason codes to filter by
	Never  int      // entries that can never be placed
}

// waitingJob is a row of the page Waiting. A job that waits for more executors already holds some resources.
type waitingJob struct {
	api.Why
	Used      api.UsedView
	Allocated api.AmountView
}

// queue lists waiting jobs with their reasons.
func (h *Handler) queue(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	list := h.cfg.Source.AllWaiting(readerOf(r))
	jobs := make(map[model.JobID]*api.JobView, len(s.Cluster.Apps))
	for i := range s.Cluster.Apps {
		jobs[s.Cluster.Apps[i].ID] = &s.Cluster.Apps[i]
	}
	rows, never := make([]waitingJob, len(list)), 0
	for i := range list {
		rows[i].Why = list[i]
		if job := jobs[model.JobID(list[i].ID)]; job != nil { // the snapshot may be older than the job
			rows[i].Used, rows[i].Allocated = job.Used, job.Allocated
		}
		if list[i].Never {
			never++
		}
	}
	h.render(w, r, http.StatusOK, "queue", frame{Title: "Waiting", Nav: "queue", Snap: s, Body: queueBody{
		Table: waitingPage(rows, readQuery(r)), States: firstCodes(list), Never: never,
	}})
	return nil
}

func (h *Handler) v1Queue(w http.ResponseWriter, r *http.Request, _ *Snapshot) error {
	return servePage(w, r, func(page api.Page) (api.WaitingView, error) {
		return h.cfg.Source.Waiting(readerOf(r), page)
	})
}

func (h *Handler) v1Why(w http.ResponseWriter, r *http.Request, _ *Snapshot) error {
	v, err := findCaughtUp(h, r, r.PathValue("id"), h.cfg.Source.Why)
	if err != nil {
		return err
	}
	return writeJSON(w, v)
}

// firstCode returns the code of the main reason.
func firstCode(v *api.Why) string {
	if len(v.Reasons) == 0 {
		return ""
	}
	return string(v.Reasons[0].Code)
}

func firstCodes(list []api.Why) []string {
	var out []string
	for i := range list {
		if c := firstCode(&list[i]); c != "" && !slices.Contains(out, c) {
			out = append(out, c)
		}
	}
	slices.Sort(out)
	return out
}

func waitingPage(list []waitingJob, q query) table[waitingJob] {
	type W = waitingJob
	return page(
		list, q,
		func(v *W) string { return firstCode(&v.Why) },
		func(v *W) []string { return []string{v.ID, v.Name, v.User, v.Queue, v.Text} },
		map[string]func(a, b *W) int{
			"name":   func(a, b *W) int { return cmp.Compare(a.Name, b.Name) },
			"user":   func(a, b *W) int { return cmp.Compare(a.User, b.User) },
			"queue":  func(a, b *W) int { return cmp.Compare(a.Queue, b.Queue) },
			"cpu":    func(a, b *W) int { return compareUsed(a.Used.Cores, b.Used.Cores) },
			"memory": func(a, b *W) int { return compareUsed(a.Used.MemoryMiB, b.Used.MemoryMiB) },
			"age":    func(a, b *W) int { return cmp.Compare(a.AgeMs, b.AgeMs) },
		},
	)
}
