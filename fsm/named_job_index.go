package fsm

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file indexes and expires named jobs. A command unindexes a record when it first edits it, and indexes it
// again when it ends. A job is inactive if it has neither a schedule nor an active run.

// Key prefixes in namedJobIndex. Every key ends with the namedJobKey.
const (
	jobsToCheck   = 's' // by nextCheckTick
	jobsToDeliver = 'e' // with pending events
	jobsInactive  = 'i' // by inactiveOrderKey
)

func namedJobIndexKeys(j *model.NamedJob) (keys [][]byte) {
	key := namedJobKey(j.Key)
	if tick := nextCheckTick(j); tick > 0 {
		keys = append(keys, slices.Concat([]byte{jobsToCheck}, numKey(uint64(tick)), key))
	}
	if len(j.Events) > 0 {
		keys = append(keys, slices.Concat([]byte{jobsToDeliver}, key))
	}
	if isInactive(j) {
		keys = append(keys, slices.Concat([]byte{jobsInactive}, inactiveOrderKey(j)))
	}
	return keys
}

func isInactive(j *model.NamedJob) bool { return j.Schedule == nil && j.ActiveRuns() == 0 }

// inactiveOrderKey gives the order of eviction: the jobs that owe no event come first, and then the oldest.
func inactiveOrderKey(j *model.NamedJob) []byte {
	order := slices.Concat([]byte{0}, numKey(uint64(j.ChangeTick)), namedJobKey(j.Key))
	if owesEvent(j) {
		order[0] = 1
	}
	return order
}

func owesEvent(j *model.NamedJob) bool { return len(j.Events) > 0 || withholdsRecovery(j) }

// indexNamedJob adds a record to the indexes if by is 1, and removes it if by is -1.
func (t *tx) indexNamedJob(j *model.NamedJob, by int) {
	for _, key := range namedJobIndexKeys(j) {
		if by > 0 {
			t.namedJobIndex.put(key, j.Key)
		} else {
			t.namedJobIndex.remove(key)
		}
	}
	t.chargeNamedJob(j, by)
}

// chargeNamedJob charges a record to its owner if by is 1, and removes that charge if by is -1.
func (t *tx) chargeNamedJob(j *model.NamedJob, by int) {
	owner := ownerPrefix(j.Key.Owner, j.Key.Verified)
	outline, _ := t.outlines.get(namedJobKey(j.Key))
	switch {
	case isInactive(j) && by > 0:
		t.inactiveNamedJobs.put(owner, inactiveOrderKey(j), j.Key, namedJobBytes(j, outline))
	case isInactive(j):
		t.inactiveNamedJobs.remove(owner, inactiveOrderKey(j))
	case by > 0:
		t.active.put(owner, activeNamedJobKey(j.Key), activeCharge{}, namedJobBytes(j, outline))
	default:
		t.active.remove(owner, activeNamedJobKey(j.Key))
	}
}

// unindexNamedJob must precede every change to a record, and its creation.
func (t *tx) unindexNamedJob(key model.JobKey) {
	if t.editedNamedJobs[key] {
		return
	}
	if t.editedNamedJobs == nil {
		t.editedNamedJobs = map[model.JobKey]bool{}
	}
	t.editedNamedJobs[key] = true
	if j, ok := t.findNamedJob(key); ok {
		t.indexNamedJob(j, -1)
	}
}

// indexEditedNamedJobs indexes the records that were edited, and returns their keys in order.
func (t *tx) indexEditedNamedJobs() []model.JobKey {
	if len(t.editedNamedJobs) == 0 {
		return nil
	}
	byKey := func(a, b model.JobKey) int { return bytes.Compare(namedJobKey(a), namedJobKey(b)) }
	edited := slices.SortedFunc(maps.Keys(t.editedNamedJobs), byKey)
	t.editedNamedJobs = nil
	for _, key := range edited {
		if j, ok := t.findNamedJob(key); ok {
			t.indexNamedJob(j, 1)
		}
	}
	return edited
}

// expireNamedJobs ends a command. It removes the inactive jobs that exceed a limit or the history's retention.
func (t *tx) expireNamedJobs() {
	limit := load{records: model.MaxUserInactiveNamedJobs, bytes: model.MaxUserInactiveNamedJobBytes}
	for _, key := range t.indexEditedNamedJobs() {
		t.inactiveNamedJobs.limitOwner(ownerPrefix(key.Owner, key.Verified), limit, t.evictNamedJob)
	}
	retentionMs := max(t.meta.settings.HistoryRetentionMs, model.QuietMs) // the record suppresses repetitions
	for range maxExpiredRecords {
		if t.inactiveNamedJobs.total.records == 0 {
			return
		}
		j, _ := t.findNamedJob(firstValues(t.namedJobIndex.now(), []byte{jobsInactive}, 1)[0])
		switch {
		case t.tick-j.ChangeTick > retentionMs && !owesEvent(j):
			t.evictNamedJob(j.Key)
		case t.inactiveNamedJobs.total.records > model.MaxInactiveNamedJobs:
			key, _ := t.inactiveNamedJobs.firstOfLargest()
			t.evictNamedJob(key)
		default:
			return
		}
	}
}

func (t *tx) evictNamedJob(key model.JobKey) {
	j, _ := t.findNamedJob(key)
	t.meta.droppedEvents += uint64(len(j.Events))
	t.removeNamedJob(j)
}

// NamedJobsToCheck returns up to limit jobs that CheckNamedJob would change at tick, the most overdue first.
func (v *View) NamedJobsToCheck(tick int64, limit int) []model.JobKey {
	var due []model.JobKey
	v.s.namedJobIndex.tree.walkPrefix([]byte{jobsToCheck}, func(key string, job model.JobKey) bool {
		if len(due) == limit || checkTickIn(key) > tick {
			return false
		}
		due = append(due, job)
		return true
	})
	return due
}

// NextCheckTick returns the earliest tick at which NamedJobsToCheck has a result, if there is one.
func (v *View) NextCheckTick() (tick int64, ok bool) {
	v.s.namedJobIndex.tree.walkPrefix([]byte{jobsToCheck}, func(key string, _ model.JobKey) bool {
		tick, ok = checkTickIn(key), true
		return false
	})
	return tick, ok
}

func checkTickIn(key string) int64 { return int64(binary.BigEndian.Uint64([]byte(key[1:9]))) }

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
	indexed := 0
	c.s.namedJobs.walk(nil, func(j *model.NamedJob) bool {
		c.checkNamedJob(j)
		keys := namedJobIndexKeys(j)
		indexed += len(keys)
		for _, key := range keys {
			if got, _ := c.s.namedJobIndex.tree.get(key); got != j.Key {
				c.bad("named job %v: missing index entry %q", j.Key, key)
			}
		}
		return true
	})
	if indexed != c.s.namedJobIndex.n {
		c.bad("the index of named jobs has %d entries, want %d", c.s.namedJobIndex.n, indexed)
	}
}

func (c *checker) checkNamedJob(j *model.NamedJob) {
	if len(j.Runs) > model.MaxRuns || len(j.Events) > model.MaxPendingEvents || len(j.Notices) > model.MaxNotices {
		c.bad("named job %v: %d runs, %d events and %d notices", j.Key, len(j.Runs), len(j.Events), len(j.Notices))
	}
	if _, outlined := c.s.outlines.tree.get(namedJobKey(j.Key)); outlined != (j.Schedule != nil) {
		c.bad("named job %v: has an outline without a schedule, or the reverse", j.Key)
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
		if r, ok := c.s.activeJob(entry.ID); !ok || r.JobKey() != j.Key {
			c.bad("named job %v: %q is not an active job with that name", j.Key, entry.ID)
		}
	}
}
