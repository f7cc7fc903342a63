package web

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web/widget"
)

// Values of the parameter state that select several states. Without the parameter, the list has the active jobs, and
// also the terminated ones if it is filtered.
const (
	stateAll    = "ALL"
	stateActive = "ACTIVE"
)

// jobsBody is the list of jobs.
type jobsBody struct {
	api.JobsResponse
	jobMatches
	Query query
	// Name is the text in the filter.
	Name string
	// State and Since are the choices in the filter, among States and Periods. An empty State means active jobs.
	State, Since    string
	States, Periods []string
	tokenPager
	// Sorted is set if the viewer has chosen an order. It has only the matches that fit one response of the Source.
	Sorted *table[api.JobView]
}

// jobs lists jobs with the filters and in the order of `hearth job list`.
func (h *Handler) jobs(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q := readQuery(r, "user", "name", "queue", "since")
	req, err := jobsRequestOf(q, s.Taken)
	if err != nil {
		return err
	}
	orders := jobOrders(s.Taken)
	sorted := orders[strings.TrimPrefix(q.Sort, "-")] != nil
	req.Page = api.Page{PageSize: q.Rows, PageToken: r.URL.Query().Get("page_token")}
	if sorted {
		req.Page = api.Page{PageSize: api.MaxPageSize}
	}
	matches := h.matchJobs(req)
	req = matches.Request
	list, err := h.listJobs(readerOf(r), req)
	if err != nil {
		return err
	}

	b := jobsBody{
		JobsResponse: list, jobMatches: matches, Query: q, Name: q.values.Get("name"),
		State: string(req.State), Since: q.values.Get("since"), States: texts(api.JobFilterStates()),
	}
	b.Periods = periodsWith(b.Since, "1h", "1d", "7d", "30d")
	if req.State == "" && req.IncludesTerminated() {
		b.State = stateAll
	}
	if sorted {
		q.State, q.Text = "", "" // the Source has filtered
		b.Sorted = new(page(list.Jobs, q, func(*api.JobView) string { return "" }, nil, orders))
		b.Jobs = b.Sorted.Rows
	} else {
		b.tokenPager = q.tokenPager(req.PageToken, list.NextPageToken)
	}
	h.addCrashReasons(readerOf(r), b.Jobs)
	h.render(w, r, http.StatusOK, "jobs", frame{Title: "Jobs", Nav: "jobs", Snap: s, Body: b})
	return nil
}

// listJobs is Source.Jobs, but OldestAt is always about the whole history unless HistoryFull is set. It is empty if
// that time is not known.
func (h *Handler) listJobs(who api.Reader, req api.JobsRequest) (api.JobsResponse, error) {
	if req.User == "" || !req.IncludesTerminated() {
		return h.cfg.Source.Jobs(who, req)
	}
	whole, err := h.cfg.Source.Jobs(who, api.JobsRequest{Brief: true, Page: api.Page{PageSize: 1}})
	if err != nil {
		return whole, err
	}
	list, err := h.cfg.Source.Jobs(who, req)
	switch {
	case list.HistoryFull:
	case whole.HistoryFull: // only other users have lost records
		list.OldestAt = ""
	default:
		list.OldestAt = whole.OldestAt
	}
	return list, err
}

// addCrashReasons gives each row of a job that keeps crashing the reason of its last failure.
func (h *Handler) addCrashReasons(who api.Reader, rows []api.JobView) {
	details := sync.OnceValue(func() attention.Details { return h.details(who) })
	for i := range rows {
		if rows[i].Crashing {
			rows[i].Reason = attention.Crash(&rows[i], details()).Reason
		}
	}
}

// jobFacts returns what only some jobs have, and what therefore has no column.
func jobFacts(job api.JobView) (facts []string) {
	if job.ScheduledTime != "" {
		facts = append(facts, "due "+dueDate(job.ScheduledTime))
	}
	attempt := fmt.Sprintf("attempt %d", job.Attempt)
	if job.Attempt > 1 && !strings.HasPrefix(jobNote(job), attempt+":") {
		facts = append(facts, attempt)
	}
	if job.Completions > 1 {
		done, all := widget.Number(job.Completed), widget.Number(job.Completions)
		facts = append(facts, fmt.Sprintf("%s of %s indexes done", done, all))
	}
	return facts
}

// jobNote returns the text below a job's row.
func jobNote(job api.JobView) string {
	switch {
	case job.State == model.JobFinished: // its reason only repeats its state
		return ""
	case job.Crashing && job.Reason != "": // the failure matters more than the wait for the next try
		return job.Reason
	case job.Wait != nil && job.Wait.Summary == api.SummaryCouldGrow: // normal on a busy cluster
		return job.Wait.Summary
	case job.Wait != nil:
		return cmp.Or(job.Wait.Text, job.Reason)
	}
	return job.Reason
}

// processInID matches the ID of a process or of its log, and captures that of its job.
var processInID = regexp.MustCompile(`(?i)^((?:app|driver)-\d+-\d+)/`)

// jobsRequestOf returns the filters in q, without a page.
func jobsRequestOf(q query, now time.Time) (api.JobsRequest, error) {
	req := api.JobsRequest{User: q.User(), Name: q.values.Get("name"), Queue: q.values.Get("queue")}
	if id := processInID.FindStringSubmatch(req.Name); id != nil {
		req.Name = id[1]
	}
	switch q.State {
	case "":
		req.All = req.User != "" || req.Name != "" || req.Queue != ""
	case stateAll:
		req.All = true
	case stateActive:
		return req, req.Validate() // an active job is active in any period
	default:
		req.State = model.JobState(q.State)
	}
	if since := q.values.Get("since"); since != "" {
		var err error
		req.SinceMs, err = startOfPeriod(since, now)
		if err != nil {
			return req, err
		}
	}
	return req, req.Validate()
}

// startOfPeriod returns the Unix time in ms that a page's parameter since stands for.
func startOfPeriod(since string, now time.Time) (int64, error) {
	start, err := model.ParseSince(since, now.UTC())
	if err != nil {
		return 0, invalid("since %.64q: %v", since, err)
	}
	return max(1, start.UnixMilli()), nil
}

// periodsWith returns the usual choices for the parameter since, and also one that the viewer has put in the URL.
func periodsWith(chosen string, usual ...string) []string {
	if chosen == "" || slices.Contains(usual, chosen) {
		return usual
	}
	return append(usual, chosen)
}

// Filtered reports whether anything but the state restricts the list.
func (b jobsBody) Filtered() bool {
	return b.Request.User != "" || b.Request.Name != "" || b.Request.Queue != "" || b.Since != ""
}

// With returns the URL of the same list with one parameter changed.
func (b jobsBody) With(name, value string) string { return b.Query.with(name, value) }

func jobOrders(now time.Time) map[string]func(a, b *api.JobView) int {
	type J = api.JobView
	return map[string]func(a, b *J) int{
		"name":      func(a, b *J) int { return compareNames(a.Name, b.Name) },
		"user":      func(a, b *J) int { return compareNames(a.User, b.User) },
		"queue":     func(a, b *J) int { return compareNames(a.Queue, b.Queue) },
		"state":     func(a, b *J) int { return cmp.Compare(a.State, b.State) },
		"cores":     func(a, b *J) int { return compareUsed(usedCoresOf(a), usedCoresOf(b)) },
		"memory":    func(a, b *J) int { return compareUsed(usedMemoryOf(a), usedMemoryOf(b)) },
		"duration":  func(a, b *J) int { return cmp.Compare(durationOf(a, now), durationOf(b, now)) },
		"submitted": func(a, b *J) int { return cmp.Compare(a.SubmittedAt, b.SubmittedAt) },
	}
}

// usedCoresOf returns the cores that a job uses now or, once it has terminated, has used on average.
func usedCoresOf(job *api.JobView) *float64 {
	if !job.Terminal {
		return job.Used.Cores
	}
	if job.Footprint.MeasuredCoreMs == 0 || job.ElapsedMs == 0 {
		return nil
	}
	return new(float64(job.Footprint.CPUMs) / float64(job.ElapsedMs))
}

// usedMemoryOf returns the MiB that a job uses now or, once it has terminated, the peak of its largest process.
func usedMemoryOf(job *api.JobView) *float64 {
	if job.Terminal {
		return nonZero(job.Footprint.MaxRSSMiB)
	}
	return widget.FloatOf(job.Used.MemoryMiB)
}

// durationOf returns the time from a job's first placement to its termination, or until now.
func durationOf(job *api.JobView, now time.Time) time.Duration {
	if job.Terminal {
		return time.Duration(job.ElapsedMs) * time.Millisecond
	}
	return now.Sub(timeOr(job.StartedAt, now))
}
