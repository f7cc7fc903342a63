package web

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

const (
	// failurePeriod is how long the first page shows a failure.
	failurePeriod = 24 * time.Hour
	// failedFresh is how long failedCache keeps a result while no other job fails.
	failedFresh = 10 * time.Second
)

// failures is the part of the first page about the jobs that failed within failurePeriod.
type failures struct {
	Rows  []failureRow // the viewer's own, and then those of others, each with the latest first
	Count int
	More  bool // Count is a lower bound
}

// failureRow is the latest failure of the jobs with one user and name, so that a loop cannot hide other failures.
type failureRow struct {
	api.JobView
	Times int
}

// recentFailures shows every viewer the failures of all users, like the list of jobs. It hides the same reasons.
func (h *Handler) recentFailures(who api.Reader, s *Snapshot) (failures, error) {
	all, err := h.failed.of(h.cfg.Source, s, "")
	if err != nil {
		return failures{}, err
	}
	own := all
	if all.more && who.Principal != "" { // the viewer's own may be among those left out
		own, err = h.failed.of(h.cfg.Source, s, who.Principal)
		if err != nil {
			return failures{}, err
		}
	}
	out := failures{Count: all.count, More: all.more}
	add := func(groups []failedGroup, wantOwn bool) {
		limit := len(out.Rows) + overviewRows
		for _, g := range groups {
			if (g.user == who.Principal) != wantOwn || len(out.Rows) == limit {
				continue
			}
			if job, err := h.cfg.Source.App(who, string(g.latest)); err == nil { // it may have expired since
				out.Rows = append(out.Rows, failureRow{job, g.times})
			}
		}
	}
	add(own.groups, true)
	add(all.groups, false)
	return out, nil
}

// failedCache finds the jobs that failed within failurePeriod, which takes a scan of the whole history. It holds only
// what every viewer may see. The zero value is empty and safe for concurrent use.
type failedCache struct {
	mu      sync.Mutex
	entries map[string]failedEntry // by user, and "" for all
}

type failedEntry struct {
	groups []failedGroup // the latest failure first
	count  int
	more   bool

	taken  time.Time
	newest model.JobID // the latest failure in the snapshot of that time
}

type failedGroup struct {
	user, name string
	latest     model.JobID
	times      int
}

// of returns the failures of one user, or of all if user is empty. Concurrent callers wait for a single scan.
func (c *failedCache) of(source Source, s *Snapshot, user string) (failedEntry, error) {
	var newest model.JobID
	if i := slices.IndexFunc(s.Ended, func(j api.JobView) bool { return j.State == model.JobFailed }); i >= 0 {
		newest = s.Ended[i].ID
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.entries, func(_ string, e failedEntry) bool {
		return e.newest != newest || time.Since(e.taken) >= failedFresh
	})
	if entry, ok := c.entries[user]; ok {
		return entry, nil
	}
	list, err := source.Jobs(api.Reader{Role: model.RoleOperator}, api.JobsRequest{
		User: user, State: model.JobFailed, SinceMs: s.Taken.Add(-failurePeriod).UnixMilli(), Brief: true,
		Page: api.Page{PageSize: maxFailures},
	})
	if err != nil {
		return failedEntry{}, err
	}
	entry := failedEntry{count: len(list.Jobs), more: list.NextPageToken != "", taken: time.Now(), newest: newest}
	for _, job := range list.Jobs {
		same := func(g failedGroup) bool { return g.user == job.User && g.name == job.Name }
		i := slices.IndexFunc(entry.groups, same)
		if i < 0 {
			entry.groups = append(entry.groups, failedGroup{user: job.User, name: job.Name, latest: job.ID, times: 1})
		} else {
			entry.groups[i].times++
		}
	}
	if c.entries == nil {
		c.entries = map[string]failedEntry{}
	}
	c.entries[user] = entry
	return entry, nil
}
