package web

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// The /v1 responses use the same views as the CLI's JSON output.

// MastersView is the response of /v1/masters.
type MastersView struct {
	Version   int              `json:"version"`
	Staleness api.Staleness    `json:"staleness"`
	Masters   []api.MasterView `json:"masters"`
}

// WorkersView is the response of /v1/workers. Total and Matches count workers before and after
// filtering.
type WorkersView struct {
	Version   int              `json:"version"`
	Staleness api.Staleness    `json:"staleness"`
	Total     int              `json:"total"`
	Matches   int              `json:"matches"`
	Workers   []api.WorkerView `json:"workers"`
}

// WorkerDetail is the response of /v1/workers/{id}.
type WorkerDetail struct {
	Version   int                `json:"version"`
	Staleness api.Staleness      `json:"staleness"`
	Worker    api.WorkerView     `json:"worker"`
	Executors []api.ExecutorView `json:"executors"`
}

// JobDetail is the response of /v1/jobs/{id}.
type JobDetail struct {
	Version   int           `json:"version"`
	Staleness api.Staleness `json:"staleness"`
	Job       api.JobView   `json:"job"`
}

// AlarmsView is the response of /v1/alarms. Alarms are local to the responding master.
type AlarmsView struct {
	Version   int             `json:"version"`
	Staleness api.Staleness   `json:"staleness"`
	Alarms    []api.AlarmView `json:"alarms"`
}

// writeJSON writes v with HTML characters escaped, in case a browser renders the response.
func writeJSON(w http.ResponseWriter, v any) error {
	data, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_, _ = w.Write(append(safetext.JSON(data), '\n'))
	return nil
}

func (h *Handler) v1Cluster(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	return writeJSON(w, s.status(readerOf(r)))
}

func (h *Handler) v1Masters(w http.ResponseWriter, _ *http.Request, s *Snapshot) error {
	return writeJSON(w, MastersView{
		Version: api.ViewVersion, Staleness: s.Cluster.Staleness, Masters: s.Cluster.Masters,
	})
}

func (h *Handler) v1Alarms(w http.ResponseWriter, _ *http.Request, s *Snapshot) error {
	return writeJSON(w, AlarmsView{Version: api.ViewVersion, Staleness: s.Cluster.Staleness, Alarms: s.Cluster.Alarms})
}

// pageOf parses the parameters page_size and page_token. It rejects those of the web UI's lists, so that a script
// does not take the first page for the one that it has asked for.
func pageOf(r *http.Request) (api.Page, error) {
	q := r.URL.Query()
	for _, name := range []string{"page", "rows", "sort", "q"} {
		if q.Has(name) {
			return api.Page{}, invalid("%s: not a parameter of this list; use page_size and page_token", name)
		}
	}
	size, err := model.ParseInt(cmp.Or(q.Get("page_size"), "0"))
	if err != nil {
		return api.Page{}, invalid("page_size %.64q: must be a number of rows", q.Get("page_size"))
	}
	return api.Page{PageSize: size, PageToken: q.Get("page_token")}, nil
}

// servePage responds with the result of read for the page that r asks for.
func servePage[V any](w http.ResponseWriter, r *http.Request, read func(api.Page) (V, error)) error {
	page, err := pageOf(r)
	if err != nil {
		return err
	}
	view, err := read(page)
	if err != nil {
		return err
	}
	return writeJSON(w, view)
}

func (h *Handler) v1Workers(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q := readQuery(r)
	if !r.URL.Query().Has("page") && !r.URL.Query().Has("rows") {
		q.Rows = max(1, len(s.Cluster.Workers))
	}
	t := workerPage(s.Cluster.Workers, q)
	return writeJSON(w, WorkersView{
		Version: api.ViewVersion, Staleness: s.Cluster.Staleness, Total: t.Total, Matches: t.Matches, Workers: t.Rows,
	})
}

func (h *Handler) v1Worker(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	v, err := s.worker(r.PathValue("id"))
	if err != nil {
		return err
	}
	executors := h.cfg.Source.OnWorker(readerOf(r), v.ID)
	if executors == nil {
		executors = []api.ExecutorView{}
	}
	return writeJSON(w, WorkerDetail{
		Version: api.ViewVersion, Staleness: s.Cluster.Staleness, Worker: v, Executors: executors,
	})
}

func (h *Handler) v1Jobs(w http.ResponseWriter, r *http.Request, s *Snapshot) (err error) {
	q := r.URL.Query()
	req := api.JobsRequest{
		User: q.Get("user"), Queue: q.Get("queue"), Name: q.Get("name"),
		State: model.JobState(strings.ToUpper(q.Get("state"))),
	}
	req.All, err = boolParameter(q, "all")
	if err != nil {
		return err
	}
	if since := q.Get("since"); since != "" {
		req.SinceMs, err = startOfPeriod(since, s.Taken)
		if err != nil {
			return err
		}
	}
	return servePage(w, r, func(page api.Page) (api.JobsResponse, error) {
		req.Page = page
		return h.cfg.Source.Jobs(readerOf(r), req)
	})
}

// boolParameter parses a parameter of a query. One that has no value is true.
func boolParameter(q url.Values, name string) (bool, error) {
	if !q.Has(name) {
		return false, nil
	}
	value, err := model.ParseBool(cmp.Or(q.Get(name), "true"))
	if err != nil {
		return false, invalid("%s %.64q: must be true or false", name, q.Get(name))
	}
	return value, nil
}

func (h *Handler) v1Job(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	v, err := h.findJob(r, r.PathValue("id"))
	if err != nil {
		return err
	}
	return writeJSON(w, JobDetail{Version: api.ViewVersion, Staleness: s.Cluster.Staleness, Job: v})
}

func (h *Handler) v1Why(w http.ResponseWriter, r *http.Request, _ *Snapshot) error {
	v, err := findLatest(h, r, r.PathValue("id"), h.cfg.Source.Why)
	if err != nil {
		return err
	}
	return writeJSON(w, v)
}

// findJob is like Source.App, but finds a job that was just submitted to another master.
func (h *Handler) findJob(r *http.Request, id string) (api.JobView, error) {
	return findLatest(h, r, id, h.cfg.Source.App)
}

// findLatest is findCaughtUp for an id that may be a name. A replica that lags would take a name for an earlier job,
// so it catches up first. Without a leader, it uses the jobs that it has.
func findLatest[T any](h *Handler, r *http.Request, id string, find func(api.Reader, string) (T, error)) (T, error) {
	if _, notID := model.JobID(id).Number(); notID != nil {
		_ = h.cfg.Source.CatchUp(r.Context())
		return find(readerOf(r), id)
	}
	return findCaughtUp(h, r, id, find)
}

// findCaughtUp calls find. If that finds nothing, it lets the replica catch up and calls it again.
func findCaughtUp[K, T any](h *Handler, r *http.Request, id K, find func(api.Reader, K) (T, error)) (T, error) {
	v, err := find(readerOf(r), id)
	if errors.Is(err, model.ErrNotFound) && h.cfg.Source.CatchUp(r.Context()) == nil {
		return find(readerOf(r), id)
	}
	return v, err
}
