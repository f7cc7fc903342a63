package web

import (
	"net/http"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
)

// withReasons replaces the note of each waiting application with the reason why it waits.
func (h *Handler) withReasons(r *http.Request, t table[api.JobView]) table[api.JobView] {
	t.Rows = slices.Clone(t.Rows)
	why := h.cfg.Source.Explainer(readerOf(r))
	for i := range t.Rows {
		if a := &t.Rows[i]; !a.Terminal {
			if v := why(a.ID); v.Waiting {
				a.Reason = v.Text
			}
		}
	}
	return t
}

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

type listBody[T any] struct {
	Totals Totals
	Table  table[T]
	States []string
}

func (h *Handler) workers(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	body := listBody[api.WorkerView]{
		Totals: s.totals(), Table: workerPage(s.sortedWorkers, readQuery(r)), States: texts(model.WorkerStates()),
	}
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

func texts[S ~string](list []S) []string {
	out := make([]string, len(list))
	for i, s := range list {
		out[i] = string(s)
	}
	return out
}
