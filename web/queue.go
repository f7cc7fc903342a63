package web

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/hearthd/hearth/api"
)

type queueBody struct {
	Table  table[api.Why]
	States []string // reason codes to filter by
	Never  int      // entries that can never be placed
}

// queue lists waiting applications and drivers with their reasons.
func (h *Handler) queue(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	list := h.cfg.Source.Waiting(readerOf(r)).Waiting
	never := 0
	for i := range list {
		if list[i].Never {
			never++
		}
	}
	h.render(w, r, http.StatusOK, "queue", frame{Title: "Waiting", Nav: "queue", Snap: s, Body: queueBody{
		Table: waitingPage(list, readQuery(r)), States: firstCodes(list), Never: never,
	}})
	return nil
}

func (h *Handler) v1Queue(w http.ResponseWriter, r *http.Request, _ *Snapshot) error {
	return writeJSON(w, h.cfg.Source.Waiting(readerOf(r)))
}

func (h *Handler) v1Why(w http.ResponseWriter, r *http.Request, _ *Snapshot) error {
	v, err := h.cfg.Source.Why(readerOf(r), r.PathValue("id"))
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

func waitingPage(list []api.Why, q query) table[api.Why] {
	type W = api.Why
	return page(
		list, q, firstCode,
		func(v *W) []string { return []string{v.ID, v.Name, v.User, v.Queue, v.Text} },
		map[string]func(a, b *W) int{
			"name":  func(a, b *W) int { return cmp.Compare(a.Name, b.Name) },
			"user":  func(a, b *W) int { return cmp.Compare(a.User, b.User) },
			"queue": func(a, b *W) int { return cmp.Compare(a.Queue, b.Queue) },
			"age":   func(a, b *W) int { return cmp.Compare(a.AgeMs, b.AgeMs) },
		},
	)
}
