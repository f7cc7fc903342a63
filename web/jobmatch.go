package web

import (
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// jobMatches is what the filter of the job list stands for. The Source wants the exact name of a user or a queue, but
// people type a part of it, in any letter case.
type jobMatches struct {
	Request api.JobsRequest
	Total   int // of Request, on all pages
	// Users and Queues are offered while the viewer types.
	Users, Queues nameChoice
}

// nameChoice resolves what was typed for a user or a queue.
type nameChoice struct {
	Known []string
	// Ambiguous lists the names with matching jobs, if there are several. The viewer must then choose one.
	Ambiguous []string
}

// matchJobs resolves the filters in req, and counts the jobs that pass them.
func (h *Handler) matchJobs(req api.JobsRequest) (m jobMatches) {
	m = matchesIn(h.cfg.Source.CountJobs(req), req)
	if isNumber := req.Name != "" && strings.Trim(req.Name, "0123456789") == ""; isNumber && m.Total == 0 {
		req.Name = "#" + req.Name // the end of an ID
		m = matchesIn(h.cfg.Source.CountJobs(req), req)
	}
	return m
}

func matchesIn(counts map[model.Tenant]int, req api.JobsRequest) (m jobMatches) {
	users, queues := map[string]int{}, map[string]int{}
	for t, n := range counts {
		users[t.User] += n
		queues[t.Queue] += n
	}
	req.User, m.Users = resolveName(req.User, users)
	req.Queue, m.Queues = resolveName(req.Queue, queues)
	passes := func(want, name string) bool { return want == "" || want == name }
	for t, n := range counts {
		if passes(req.User, t.User) && passes(req.Queue, t.Queue) {
			m.Total += n
		}
	}
	m.Request = req
	return m
}

// resolveName returns the name that typed stands for, or else typed. jobs counts the matching jobs by name. A whole
// name wins even without such jobs, so that the filter for ann's failures never shows joanna's.
func resolveName(typed string, jobs map[string]int) (string, nameChoice) {
	known := slices.SortedFunc(maps.Keys(jobs), compareNames)
	choice := nameChoice{Known: known[:min(len(known), maxSuggestions)]}
	if _, exact := jobs[typed]; exact || typed == "" {
		return typed, choice
	}
	var whole, partial []string
	for _, name := range known {
		if strings.EqualFold(name, typed) {
			whole = append(whole, name)
		} else if jobs[name] > 0 && strings.Contains(strings.ToLower(name), strings.ToLower(typed)) {
			partial = append(partial, name)
		}
	}
	if len(whole) == 0 {
		whole = partial
	}
	if len(whole) == 1 {
		return whole[0], choice
	}
	choice.Ambiguous = whole[:min(len(whole), maxSuggestions)]
	return typed, choice
}
