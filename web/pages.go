package web

import (
	"net/http"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
)

// newestFirst returns a reversed copy of a list that is in submission order.
func newestFirst[T any](list []T) []T {
	out := slices.Clone(list)
	slices.Reverse(out)
	return out
}

// degradedFirst sorts workers that need attention first, and DEAD or LEFT workers last.
func degradedFirst(workers []api.WorkerView) []api.WorkerView {
	rank := func(w api.WorkerView) int {
		switch {
		case w.State == model.WorkerAlive:
			return 1
		case w.State.Gone():
			return 2
		}
		return 0
	}
	out := slices.Clone(workers)
	slices.SortStableFunc(out, func(a, b api.WorkerView) int { return rank(a) - rank(b) })
	return out
}

type workersBody struct {
	Table  table[api.WorkerView]
	States []string
}

func (h *Handler) workers(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	body := workersBody{Table: workerPage(s.sortedWorkers, readQuery(r)), States: texts(model.WorkerStates())}
	h.render(w, r, http.StatusOK, "workers", frame{Title: "Workers", Nav: "workers", Snap: s, Body: body})
	return nil
}

type workerBody struct {
	Worker     api.WorkerView
	Operator   bool
	Lacks      []attention.Lack
	Unmeasured string
	Fields     []Field
	Executors  table[api.ExecutorView]
}

// worker shows one worker with the executors on it.
func (h *Handler) worker(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	v, err := s.worker(r.PathValue("id"))
	if err != nil {
		return err
	}
	h.render(w, r, http.StatusOK, "worker", frame{Title: v.Name, Nav: "workers", Snap: s, Body: workerBody{
		Worker: v, Operator: readerOf(r).Role == model.RoleOperator, Fields: fieldsOf(v),
		Lacks: attention.Lacks(&v), Unmeasured: attention.CannotMeasure(&v),
		Executors: executorPage(h.cfg.Source.OnWorker(readerOf(r), v.ID), readQuery(r)),
	}})
	return nil
}

// masters shows the masters, and the state of Raft on the one that serves the page.
func (h *Handler) masters(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	warning := attention.QuorumWarning(&s.Cluster)
	h.render(w, r, http.StatusOK, "masters", frame{Title: "Masters", Nav: "masters", Snap: s, Body: warning})
	return nil
}

func texts[S ~string](list []S) []string {
	out := make([]string, len(list))
	for i, s := range list {
		out[i] = string(s)
	}
	return out
}
