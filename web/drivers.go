package web

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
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

// drivers lists active drivers, newest first, followed by terminated ones.
func (h *Handler) drivers(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	body := listBody[api.DriverView]{
		Totals: s.totals(),
		Table:  h.withDriverReasons(r, driverPage(s.newestDrivers, readQuery(r))),
		States: texts(model.DriverStates()),
	}
	h.render(w, r, http.StatusOK, "drivers", frame{Title: "Drivers", Nav: "drivers", Snap: s, Body: body})
	return nil
}

// withDriverReasons is like withReasons for the drivers that have no reason from an earlier attempt.
func (h *Handler) withDriverReasons(r *http.Request, t table[api.DriverView]) table[api.DriverView] {
	why := sync.OnceValue(func() func(model.AppID) api.Why { return h.cfg.Source.Explainer(readerOf(r)) })
	for i := range t.Rows {
		if d := &t.Rows[i]; d.State.Queued() && d.Reason == "" {
			d.Reason = why()(d.ID.Owner()).Text
		}
	}
	return t
}

type driverBody struct {
	Driver   api.DriverView
	Why      api.Why
	Killable bool
	Tails    []logTail // of the last attempt, if it has failed
	Fields   []Field
	Apps     table[api.AppView] // includes terminated applications
	Attempts table[api.ExecutorView]
	States   []string
}

// driver shows one driver with its attempts, the newest first, and its applications.
func (h *Handler) driver(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	v, err := h.cfg.Source.Driver(readerOf(r), r.PathValue("id"))
	if err != nil {
		return err
	}
	why, err := h.cfg.Source.Why(readerOf(r), string(v.ID))
	if err != nil && !errors.Is(err, model.ErrNotFound) { // may have been pruned since the lookup
		return err
	}
	var apps []api.AppView
	for i := range s.newest {
		if s.newest[i].Driver == v.ID {
			apps = append(apps, s.newest[i])
		}
	}
	attempts := slices.Clone(v.Attempts)
	slices.Reverse(attempts)
	for i := range apps {
		apps[i].Reason = unlessRepeated(apps[i].Reason, v.Reason)
	}
	var tails []logTail
	if len(attempts) > 0 {
		last := &attempts[0]
		last.Reason = unlessRepeated(last.Reason, v.Reason)
		failed := v.State == model.DriverFailed || last.Cause == model.CauseApp || tone(shownState(*last)) == "bad"
		if failed && last.StdoutPath != "" {
			tails = h.logTails(r, v.ID.Ref(int(last.ID)))
		}
	}
	// The query applies to attempts. Applications always show their first page.
	whole := query{Page: 1, Rows: PageRows, path: "/apps"}
	h.render(w, r, http.StatusOK, "driver", frame{Title: v.Name, Nav: "drivers", Snap: s, Body: driverBody{
		Driver: v, Why: why, Killable: !v.Terminal && readerOf(r).MayKill(v.Owner()),
		Fields: fieldsOf(v), Apps: appPage(apps, whole),
		Attempts: executorPage(attempts, readQuery(r)), States: shownStates(), Tails: tails,
	}})
	return nil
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

// findDriver is like findApp for a driver.
func (h *Handler) findDriver(r *http.Request, id string) (api.DriverView, error) {
	v, err := h.cfg.Source.Driver(readerOf(r), id)
	if errors.Is(err, model.ErrNotFound) && h.cfg.Source.CatchUp(r.Context()) == nil {
		return h.cfg.Source.Driver(readerOf(r), id)
	}
	return v, err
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

// ownerPath returns the URL prefix for the application or driver that owns a process.
func ownerPath(owner any) string {
	if model.IsDriver(model.AppID(fmt.Sprint(owner))) {
		return "/drivers/"
	}
	return "/apps/"
}
