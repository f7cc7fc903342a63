package web

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// endedFresh is how long endedCache may miss a change that snapshots do not show, such as an expired record.
const endedFresh = time.Minute

// endedCache holds the last terminated jobs of those who have the first page open. That page refreshes itself, and
// for a user with few jobs each lookup scans the whole history. The zero value is empty and safe for concurrent use.
type endedCache struct {
	mu      sync.Mutex
	entries map[endedKey]endedEntry
}

// endedKey has what decides which parts of a user's own records a reader sees.
type endedKey struct {
	user       string
	role       model.Role
	onlyDriver model.JobID
}

type endedEntry struct {
	records []api.HistoryRecordView
	latest  model.JobID // the user's last terminated job in the snapshot, if any
	taken   time.Time
}

// of returns the last terminated jobs of who. It looks them up again as soon as s shows that another has terminated.
func (c *endedCache) of(source Source, who api.Reader, s *Snapshot) ([]api.HistoryRecordView, error) {
	var latest model.JobID
	for i := range s.Ended {
		if s.Ended[i].User == who.Principal {
			latest = s.Ended[i].ID
			break
		}
	}
	key := endedKey{who.Principal, who.Role, who.OnlyDriver}
	c.mu.Lock()
	entry, ok := c.entries[key]
	c.mu.Unlock()
	if ok && entry.latest == latest && time.Since(entry.taken) < endedFresh {
		return entry.records, nil
	}

	page, err := source.History(who, api.HistoryRequest{
		User: who.Principal, Page: api.Page{PageSize: overviewFewRows}, Merge: true,
	})
	if err != nil {
		return nil, err
	}
	isLatest := func(rec api.HistoryRecordView) bool { return rec.ID == string(latest) }
	if latest == "" || slices.ContainsFunc(page.Records, isLatest) { // otherwise its record may still be due
		c.put(key, endedEntry{records: page.Records, latest: latest, taken: time.Now()})
	}
	return page.Records, nil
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
