package fsm

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file indexes and expires named jobs. A command unindexes a record when it first edits it, and indexes it
// again when it ends. A job is inactive if it has neither a schedule nor an active run. The index inactiveJobs
// counts those by ownerPrefix, and all of them under the empty key.

// Key prefixes in namedJobIndex. Every key ends with the namedJobKey.
const (
	jobsToSettle  = 's' // by settleTick
	jobsToDeliver = 'e' // with pending events
	// Inactive jobs are in the order of eviction: those that owe no event come first, then by ChangeTick.
	jobsInactive        = 'i'
	jobsInactiveByOwner = 'o' // the ownerPrefix follows
)

func namedJobIndexKeys(j *model.NamedJob) (keys [][]byte, inactive bool) {
	key := namedJobKey(j.Key)
	if tick := settleTick(j); tick > 0 {
		keys = append(keys, slices.Concat([]byte{jobsToSettle}, numKey(uint64(tick)), key))
	}
	if len(j.Events) > 0 {
		keys = append(keys, slices.Concat([]byte{jobsToDeliver}, key))
	}
	if j.Schedule != nil || j.ActiveRuns() > 0 {
		return keys, false
	}
	order := slices.Concat([]byte{0}, numKey(uint64(j.ChangeTick)), key)
	if owesEvent(j) {
		order[0] = 1
	}
	byOwner := slices.Concat([]byte{jobsInactiveByOwner}, ownerPrefix(j.Key.Owner, j.Key.Verified), order)
	return append(keys, slices.Concat([]byte{jobsInactive}, order), byOwner), true
}

func owesEvent(j *model.NamedJob) bool { return len(j.Events) > 0 || withholdsRecovery(j) }

// indexNamedJob adds a record to the indexes if by is 1, and removes it if by is -1.
func (t *tx) indexNamedJob(j *model.NamedJob, by int) {
	keys, inactive := namedJobIndexKeys(j)
	for _, key := range keys {
		if by > 0 {
			t.namedJobIndex.put(key, j.Key)
		} else {
			t.namedJobIndex.remove(key)
		}
	}
	if !inactive {
		return
	}
	for _, scope := range [][]byte{nil, ownerPrefix(j.Key.Owner, j.Key.Verified)} {
		if n, _ := t.inactiveJobs.get(scope); n+by > 0 {
			t.inactiveJobs.put(scope, n+by)
		} else {
			t.inactiveJobs.remove(scope)
		}
	}
}

// unindexNamedJob must precede every change to a record, and its creation.
func (t *tx) unindexNamedJob(key model.JobKey) {
	if t.editedJobs[key] {
		return
	}
	if t.editedJobs == nil {
		t.editedJobs = map[model.JobKey]bool{}
	}
	t.editedJobs[key] = true
	if j, ok := t.findNamedJob(key); ok {
		t.indexNamedJob(j, -1)
	}
}

// indexEditedJobs indexes the records that were edited, and returns their keys in order.
func (t *tx) indexEditedJobs() []model.JobKey {
	if len(t.editedJobs) == 0 {
		return nil
	}
	byKey := func(a, b model.JobKey) int { return bytes.Compare(namedJobKey(a), namedJobKey(b)) }
	edited := slices.SortedFunc(maps.Keys(t.editedJobs), byKey)
	t.editedJobs = nil
	for _, key := range edited {
		if j, ok := t.findNamedJob(key); ok {
			t.indexNamedJob(j, 1)
		}
	}
	return edited
}

// expireNamedJobs ends a command. It removes the inactive jobs that exceed a limit or the history's retention.
func (t *tx) expireNamedJobs() {
	for _, key := range t.indexEditedJobs() {
		owner := ownerPrefix(key.Owner, key.Verified)
		for n, _ := t.inactiveJobs.get(owner); n > model.MaxInactiveJobsPerUser; n-- {
			t.evictNamedJob(t.firstNamedJob(slices.Concat([]byte{jobsInactiveByOwner}, owner)))
		}
	}
	retentionMs := max(t.meta.settings.HistoryRetentionMs, model.QuietMs) // the record suppresses repetitions
	for range maxExpiredRecords {
		n, _ := t.inactiveJobs.get(nil)
		if n == 0 {
			return
		}
		j := t.firstNamedJob([]byte{jobsInactive})
		switch {
		case t.tick-j.ChangeTick > retentionMs && !owesEvent(j):
			t.evictNamedJob(j)
		case n > model.MaxInactiveJobs:
			t.evictNamedJob(t.firstNamedJob(slices.Concat([]byte{jobsInactiveByOwner}, t.largestOwner())))
		default:
			return
		}
	}
}

// largestOwner returns the ownerPrefix of the user with the most inactive jobs.
func (t *tx) largestOwner() []byte {
	largest, most := "", 0
	t.inactiveJobs.walkPrefix(nil, func(owner string, n int) bool {
		if owner != "" && n > most {
			largest, most = owner, n
		}
		return true
	})
	return []byte(largest)
}

// firstNamedJob returns the job with the first index key that has a prefix. There must be one.
func (t *tx) firstNamedJob(prefix []byte) (j *model.NamedJob) {
	t.namedJobIndex.walkPrefix(prefix, func(_ string, key model.JobKey) bool {
		j, _ = t.findNamedJob(key)
		return false
	})
	return j
}

func (t *tx) evictNamedJob(j *model.NamedJob) {
	t.meta.droppedEvents += uint64(len(j.Events))
	t.removeNamedJob(j)
}

// NamedJobsToSettle returns up to limit jobs that SettleNamedJob would change at tick, the most overdue first.
func (v *View) NamedJobsToSettle(tick int64, limit int) []model.JobKey {
	var due []model.JobKey
	v.s.namedJobIndex.tree.walkPrefix([]byte{jobsToSettle}, func(key string, job model.JobKey) bool {
		if len(due) == limit || settleTickIn(key) > tick {
			return false
		}
		due = append(due, job)
		return true
	})
	return due
}

// NextSettleTick returns the earliest tick at which NamedJobsToSettle has a result, if there is one.
func (v *View) NextSettleTick() (tick int64, ok bool) {
	v.s.namedJobIndex.tree.walkPrefix([]byte{jobsToSettle}, func(key string, _ model.JobKey) bool {
		tick, ok = settleTickIn(key), true
		return false
	})
	return tick, ok
}

func settleTickIn(key string) int64 { return int64(binary.BigEndian.Uint64([]byte(key[1:9]))) }

// NamedJobsWithEvents is like NamedJobs, but visits only those with pending events.
func (v *View) NamedJobsWithEvents(visit func(*model.NamedJob) bool) {
	v.s.namedJobIndex.tree.walkPrefix([]byte{jobsToDeliver}, func(_ string, key model.JobKey) bool {
		j, ok := v.NamedJob(key)
		return !ok || visit(j)
	})
}

// DroppedEvents counts the events that were removed before their delivery, because too many were pending.
func (v *View) DroppedEvents() uint64 { return v.s.meta.droppedEvents }

func (c *checker) checkNamedJobs() {
	indexed, inactiveJobs := 0, map[string]int{}
	c.s.namedJobs.walk(nil, func(j *model.NamedJob) bool {
		c.checkNamedJob(j)
		keys, inactive := namedJobIndexKeys(j)
		indexed += len(keys)
		for _, key := range keys {
			if got, _ := c.s.namedJobIndex.tree.get(key); got != j.Key {
				c.bad("named job %v: missing index entry %q", j.Key, key)
			}
		}
		if inactive {
			inactiveJobs[""]++
			inactiveJobs[string(ownerPrefix(j.Key.Owner, j.Key.Verified))]++
		}
		return true
	})
	if indexed != c.s.namedJobIndex.n {
		c.bad("the index of named jobs has %d entries, want %d", c.s.namedJobIndex.n, indexed)
	}
	if got := maps.Collect(c.s.inactiveJobs.tree.walk); !maps.Equal(got, inactiveJobs) {
		c.bad("inactive named jobs are counted as %v, want %v", got, inactiveJobs)
	}
}

func (c *checker) checkNamedJob(j *model.NamedJob) {
	if len(j.Runs) > model.MaxRuns || len(j.Events) > model.MaxPendingEvents || len(j.Notices) > model.MaxNotices {
		c.bad("named job %v: %d runs, %d events and %d notices", j.Key, len(j.Runs), len(j.Events), len(j.Notices))
	}
	if j.Schedule != nil {
		c.checkSchedule(j)
	}
	var last uint64
	for _, e := range j.Events {
		if e.Number <= last || e.Number > c.s.meta.lastEvent || e.Webhook == "" {
			c.bad("named job %v: event %d is out of order or has no webhook", j.Key, e.Number)
		}
		last = e.Number
	}
	for _, entry := range j.Runs {
		if entry.State != model.RunActive {
			continue
		}
		if r, ok := c.s.activeRun(entry.ID); !ok || r.key != j.Key {
			c.bad("named job %v: %q is not an active job with that name", j.Key, entry.ID)
		}
	}
}
