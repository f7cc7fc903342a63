package web

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// endedFresh is how long endedCache keeps the result of a search of the history.
const endedFresh = time.Minute

// endedCache finds a user's last terminated jobs for the first page. A snapshot has only the latest few hundred jobs
// of all users, so it may lack last night's failure. The history has that job, but for a user with few jobs each
// lookup scans all of it, and the page refreshes itself. The zero value is empty and safe for concurrent use.
type endedCache struct {
	mu      sync.Mutex
	entries map[endedKey]endedEntry
}

// endedKey has what decides which parts of a user's own jobs a reader sees.
type endedKey struct {
	user       string
	role       model.Role
	onlyDriver model.JobID
}

type endedEntry struct {
	jobs  []api.JobView
	taken time.Time
}

// of returns the last overviewFewRows terminated jobs of who, who has the given number of active jobs.
func (c *endedCache) of(source Source, who api.Reader, s *Snapshot, active int) ([]api.JobView, error) {
	var jobs []api.JobView
	for i := 0; i < len(s.Ended) && len(jobs) < overviewFewRows; i++ {
		if s.Ended[i].User == who.Principal {
			jobs = append(jobs, s.jobFor(who, s.Ended[i]))
		}
	}
	// The list of jobs has the active ones first, and describing many of them only to skip them would be slow.
	if len(jobs) == overviewFewRows || active > PageRows {
		return jobs, nil
	}
	older, err := c.fromHistory(source, who, active)
	for _, job := range older {
		listed := slices.ContainsFunc(jobs, func(j api.JobView) bool { return j.ID == job.ID })
		if !listed && len(jobs) < overviewFewRows {
			jobs = append(jobs, job)
		}
	}
	return jobs, err
}

func (c *endedCache) fromHistory(source Source, who api.Reader, active int) ([]api.JobView, error) {
	key := endedKey{who.Principal, who.Role, who.OnlyDriver}
	c.mu.Lock()
	entry, ok := c.entries[key]
	c.mu.Unlock()
	if ok && time.Since(entry.taken) < endedFresh {
		return entry.jobs, nil
	}
	list, err := source.Jobs(who, api.JobsRequest{
		All: true, User: who.Principal, Page: api.Page{PageSize: active + overviewFewRows},
	})
	if err != nil {
		return nil, err
	}
	jobs := slices.DeleteFunc(list.Jobs, func(j api.JobView) bool { return !j.Terminal })
	c.put(key, endedEntry{jobs: jobs, taken: time.Now()})
	return jobs, nil
}

func (c *endedCache) put(key endedKey, entry endedEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[endedKey]endedEntry{}
	}
	maps.DeleteFunc(c.entries, func(_ endedKey, e endedEntry) bool { return time.Since(e.taken) >= endedFresh })
	c.entries[key] = entry
}
