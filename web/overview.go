package web

import (
	"errors"
	"net/http"
	"net/url"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
)

// overviewBody is the first page. A user gets Own and Totals. Operators and viewers also get Cluster.
type overviewBody struct {
	Totals  Totals
	Own     *ownWork // nil for an operator or viewer who has none
	Cluster *clusterParts
}

// clusterParts is what those who watch over the cluster see.
type clusterParts struct {
	Attention []attention.Item // without what the banner says in full
	Calm      bool             // nothing needs attention
	Quorum    string           // the warning of hearth status, or empty
	Usage     clusterChart
	Jobs      []api.JobView // of other users, newest first
	MoreJobs  bool          // some of theirs have no row
	Workers   []api.WorkerView
}

// ownWork is the viewer's own part of the cluster.
type ownWork struct {
	User      string
	Crashing  []attention.Item
	Schedules []attention.Item // those that are failing
	Jobs      []api.JobView    // the newest waiting ones, then the newest running ones
	Active    int              // also counts those without a row
	Ended     []api.HistoryRecordView
	// ActiveURL and EndedURL list all of them.
	ActiveURL, EndedURL string

	Shares []ownShare
	Limit  model.Limit
	// Notebook is the user's Spark Connect server, if there is one. ConnectURL is empty if Spark Connect is off.
	Notebook   *api.JobView
	ConnectURL string
}

// ownShare is the viewer's load in one queue.
type ownShare struct {
	Queue *api.QueueView
	Load  api.LoadView
}

// overview shows a user their own work first, and operators and viewers what needs attention. Hiding reasons in a
// whole snapshot is slow, so it hides them only in the rows that it shows.
func (h *Handler) overview(w http.ResponseWriter, r *http.Request) error {
	s, err := h.cfg.Cache.Snapshot()
	if err != nil {
		return err
	}
	who := readerOf(r)
	body := overviewBody{Totals: s.totals()}
	if who.Principal != "" && !who.Unverified {
		body.Own, err = h.ownWork(r, s)
		if err != nil {
			return err
		}
	}
	if who.Role != model.RoleSubmitter || body.Own == nil {
		if body.Own != nil && body.Own.Empty() {
			body.Own = nil
		}
		body.Cluster = h.clusterParts(r, s, body.Own)
	}
	h.render(w, r, http.StatusOK, "overview",
		frame{Title: "Overview", Nav: "overview", Snap: s, Charts: body.Cluster != nil, Body: body})
	return nil
}

func (h *Handler) clusterParts(r *http.Request, s *Snapshot, own *ownWork) *clusterParts {
	who, items := readerOf(r), h.attention(s)
	parts := &clusterParts{
		Calm: len(items) == 0, Quorum: attention.QuorumWarning(&s.Cluster), Usage: h.clusterChart(r, s, nil),
		Workers: s.sortedWorkers[:min(len(s.sortedWorkers), overviewRows)],
	}
	details := h.details(who)
	for _, item := range items {
		if item.Kind != attention.NoLeader && item.Kind != attention.NoWorkers {
			item.Reason = reasonFor(who, item, details)
			parts.Attention = append(parts.Attention, item)
		}
	}
	for i := len(s.Cluster.Apps) - 1; i >= 0 && !parts.MoreJobs; i-- {
		job := &s.Cluster.Apps[i]
		switch {
		case own != nil && job.User == own.User:
		case len(parts.Jobs) < overviewRows:
			parts.Jobs = append(parts.Jobs, s.jobFor(who, *job))
		default:
			parts.MoreJobs = true
		}
	}
	parts.Jobs = h.withReasons(r, table[api.JobView]{Rows: parts.Jobs}).Rows
	return parts
}

// reasonFor returns the reason of a shared item as who may see it. details must be those of who. Access to a driver
// is not enough for the operator's reason, which may quote an application in another queue.
func reasonFor(who api.Reader, item attention.Item, details attention.Details) string {
	job := api.Ownership{User: item.User, Queue: item.Queue}
	quotesOneQueue := item.Kind == attention.ScheduleFailing
	if item.Reason == "" || quotesOneQueue || who.Owns(job) || !who.Sees(job) {
		return who.Reason(job, item.Reason)
	}
	id := model.JobID(item.Subject)
	if item.Kind == attention.JobCrashing {
		return attention.Crash(new(details.Job(id)), details).Reason
	}
	return details.Why(id).Text
}

func (h *Handler) ownWork(r *http.Request, s *Snapshot) (*ownWork, error) {
	who := readerOf(r)
	account := h.cfg.Source.Account(who.Principal)
	filter := url.Values{"user": {who.Principal}}.Encode()
	own := &ownWork{
		User: who.Principal, Limit: account.Limit, ConnectURL: h.connectURL(), Shares: sharesOf(s, who.Principal),
		ActiveURL: "/apps?" + filter, EndedURL: "/history?" + filter,
	}
	schedules := h.cfg.Source.AllSchedules(who, who.Principal)
	own.Schedules = attention.FailingSchedules(withBlocked(troubledSchedules(s, &who), schedules))
	var waiting, running, notebook []api.JobView
	details := h.details(who)
	for i := len(s.Cluster.Apps) - 1; i >= 0; i-- {
		job := &s.Cluster.Apps[i]
		if job.User != own.User {
			continue
		}
		if job.ID == account.ConnectServer {
			notebook = append(notebook, s.jobFor(who, *job))
			continue
		}
		own.Active++
		waits := attention.Waits(job)
		switch {
		case job.Crashing && len(own.Crashing) < overviewRows:
			own.Crashing = append(own.Crashing, attention.Crash(new(s.jobFor(who, *job)), details))
		case waits && len(waiting) < overviewFewRows:
			waiting = append(waiting, s.jobFor(who, *job))
		case !waits && len(running) < overviewRows:
			running = append(running, s.jobFor(who, *job))
		}
	}
	own.Jobs = h.withReasons(r, table[api.JobView]{Rows: slices.Concat(notebook, waiting, running)}).Rows
	if len(notebook) > 0 {
		own.Notebook, own.Jobs = &own.Jobs[0], own.Jobs[1:]
	}
	ended, err := h.ended.of(h.cfg.Source, who, s)
	if err != nil && !errors.Is(err, model.ErrUnavailable) { // the banner explains a master without a cluster
		return nil, err
	}
	own.Ended = ended
	return own, nil
}

// Empty reports whether the user has no work, past or present.
func (o *ownWork) Empty() bool {
	return o.Active == 0 && len(o.Ended) == 0 && len(o.Schedules) == 0 && o.Notebook == nil
}

// MoreJobs reports whether some of the user's active jobs are not on the page.
func (o *ownWork) MoreJobs() bool { return o.Active > len(o.Jobs)+len(o.Crashing) }

func sharesOf(s *Snapshot, user string) []ownShare {
	var out []ownShare
	for i := range s.Queues.Queues {
		q := &s.Queues.Queues[i]
		if j := slices.IndexFunc(q.Users, func(u api.UserView) bool { return u.Name == user }); j >= 0 {
			out = append(out, ownShare{Queue: q, Load: q.Users[j].Load})
		}
	}
	return out[:min(len(out), overviewRows)]
}

// connectURL returns the address that a notebook connects to, or "" if Spark Connect is off.
func (h *Handler) connectURL() string {
	switch {
	case h.cfg.ConnectAddr == "":
		return ""
	case h.cfg.Secure:
		return "sc://" + h.cfg.ConnectAddr + "/;use_ssl=true"
	}
	return "sc://" + h.cfg.ConnectAddr
}

// attention returns what needs attention, as an operator sees it. All requests share the result.
func (h *Handler) attention(s *Snapshot) []attention.Item {
	s.findings.once.Do(func() {
		operator := api.Reader{Role: model.RoleOperator}
		details := h.details(operator)
		schedules := h.cfg.Source.AllSchedules(operator, "")
		failing := withBlocked(troubledSchedules(s, nil), schedules)
		s.findings.items = attention.List(&s.Cluster, failing, s.Taken, details)
	})
	return s.findings.items
}

// withBlocked gives the schedules in troubled their problems, and adds the other schedules whose next run cannot start.
func withBlocked(troubled, schedules []api.ScheduleView) []api.ScheduleView {
	listed := map[api.ScheduleRef]int{}
	for i, v := range troubled {
		listed[api.ScheduleRef{User: v.User, Name: v.Name}] = i
	}
	for _, v := range schedules {
		if len(v.Problems) == 0 {
			continue
		}
		if i, ok := listed[api.ScheduleRef{User: v.User, Name: v.Name}]; ok {
			troubled[i].Problems = v.Problems
		} else {
			v.Runs = nil // their reasons may belong to another queue
			troubled = append(troubled, v)
		}
	}
	return troubled
}

// troubledSchedules returns the schedules with a failed or skipped run, for one owner or, if that is nil, for all.
// Each has only that run.
func troubledSchedules(s *Snapshot, owner *api.Reader) (out []api.ScheduleView) {
	for _, j := range s.NamedJobs {
		if j.Schedule == nil || j.Trouble == "" {
			continue
		}
		if owner != nil && j.Key.Owner != owner.Principal {
			continue
		}
		for _, run := range slices.Backward(j.LatestRuns(api.MaxListedRuns)) {
			// The queue is the run's, because it decides who may read the reason.
			candidate := []api.ScheduleView{{
				Name: j.Key.Name, User: j.Key.Owner, Queue: run.Queue, Paused: j.Schedule.Paused,
				Runs: []api.RunView{{
					ID: run.ID, State: run.State, Reason: run.Reason, DueCount: run.DueCount, Extra: run.Extra,
					LastDueAt: model.RFC3339(run.Due.LastWall), EndedAt: model.RFC3339(run.EndedWall),
				}},
			}}
			if len(attention.FailingSchedules(candidate)) > 0 {
				out = append(out, candidate...)
				break
			}
		}
	}
	return out
}

func (h *Handler) details(who api.Reader) attention.Details {
	return attention.Details{
		Why: h.cfg.Source.Explainer(who),
		Job: func(id model.JobID) api.JobView {
			job, _ := h.cfg.Source.App(who, string(id)) // it may have been pruned since the snapshot
			return job
		},
	}
}

// attentionLink returns the page that has more on an item, or "".
func attentionLink(item attention.Item) string {
	subject := url.PathEscape(item.Subject)
	switch item.Kind {
	case attention.WorkerUnreachable, attention.WorkerDead, attention.DrainOverdue, attention.ScratchLow,
		attention.NotMeasured:
		if item.Omitted > 0 {
			return "/workers"
		}
		return "/workers/" + subject
	case attention.JobCrashing:
		if item.Omitted > 0 {
			return "/apps"
		}
		return "/apps/" + subject
	case attention.ScheduleFailing:
		if item.Omitted > 0 {
			return "/schedules"
		}
		return schedulePath(item.User, item.Name)
	case attention.JobBlocked, attention.JobWaiting:
		if item.Omitted > 0 {
			return "/queue"
		}
		return "/apps/" + subject
	case attention.Alarm:
		if item.Omitted > 0 {
			return "/v1/alarms"
		}
	case attention.NoLeader, attention.NoWorkers, attention.MasterUnhealthy, attention.TwoMasters:
	}
	return ""
}
