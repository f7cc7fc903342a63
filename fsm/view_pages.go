package fsm

import (
	"iter"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file has the iterators behind the pages of lists. Each yields records with their keys, and starts in
// O(log n) at the key from, or at the beginning if from is empty. A key is the same on every master, and remains a
// valid position after its record is gone.

// from iterates over the records that pass keep, in key order.
func (t table[T]) from(key string, keep func(*T) bool) iter.Seq2[string, *T] {
	return func(yield func(string, *T) bool) {
		t.tree.m.Ascend(key, func(key string, e *entry[T]) bool { return !keep(e.rec) || yield(key, e.rec) })
	}
}

// NumberKeyBytes is the length of the keys of ActiveAppsFrom and ActiveDriversFrom.
const NumberKeyBytes = 8

// ActiveAppsFrom is like ActiveApps.
func (v *View) ActiveAppsFrom(from string) iter.Seq2[string, *model.Job] {
	return v.s.activeFrom(classApps, from)
}

// ActiveDriversFrom is like ActiveDrivers.
func (v *View) ActiveDriversFrom(from string) iter.Seq2[string, *model.Job] {
	return v.s.activeFrom(classDrivers, from)
}

func (s *state) activeFrom(c class, from string) iter.Seq2[string, *model.Job] {
	return func(yield func(string, *model.Job) bool) {
		s.jobs.tree.m.Ascend(max(from, string(c.prefix())), func(key string, e *entry[model.Job]) bool {
			if classOf(e.rec) != c {
				return false
			}
			return e.rec.State.Terminal() || yield(key, e.rec)
		})
	}
}

// SchedulesFrom is like Schedules.
func (v *View) SchedulesFrom(from string) iter.Seq2[string, *model.NamedJob] {
	return v.s.namedJobs.from(from, func(j *model.NamedJob) bool { return j.Schedule != nil })
}

// SecretsFrom is like Secrets, without the webhooks.
func (v *View) SecretsFrom(from string) iter.Seq2[string, *model.StoredSecret] {
	return v.s.secrets.from(from, func(s *model.StoredSecret) bool { return !s.IsWebhook() })
}

// ConnectServersFrom is like UserServers, without the History Servers.
func (v *View) ConnectServersFrom(from string) iter.Seq2[string, *model.UserServer] {
	return v.s.servers.from(from, func(s *model.UserServer) bool { return s.HistoryOf == "" })
}

// HistoryFrom is like History.
func (v *View) HistoryFrom(from string) iter.Seq2[string, *model.HistoryRecord] {
	return func(yield func(string, *model.HistoryRecord) bool) {
		if from == "" {
			v.s.historyOrder.tree.reverse(yield)
		} else {
			v.s.historyOrder.tree.m.Descend(from, yield)
		}
	}
}

// TerminatedFrom is like HistoryFrom, but also has the terminated jobs that have expired from the history and still
// have a full record. There are a few hundred of those at most. Like the history, it leaves out History Servers.
func (v *View) TerminatedFrom(from string) iter.Seq2[string, *model.HistoryRecord] {
	return func(yield func(string, *model.HistoryRecord) bool) {
		expired := v.expiredRecords(from)
		keys := slices.Sorted(maps.Keys(expired))
		yieldExpiredAfter := func(key string) bool {
			for ; len(keys) > 0 && keys[len(keys)-1] > key; keys = keys[:len(keys)-1] {
				if latest := keys[len(keys)-1]; !yield(latest, expired[latest]) {
					return false
				}
			}
			return true
		}
		for key, rec := range v.HistoryFrom(from) {
			if !yieldExpiredAfter(key) || !yield(key, rec) {
				return
			}
		}
		yieldExpiredAfter("")
	}
}

// expiredRecords rebuilds the records that TerminatedFrom adds to the history, by key.
func (v *View) expiredRecords(from string) map[string]*model.HistoryRecord {
	records, t := map[string]*model.HistoryRecord{}, v.readOnly()
	add := func(j *model.Job) bool {
		if _, inHistory := v.HistoryRecord(j.ID); inHistory || j.HistoryOf != "" {
			return true
		}
		rec := t.historyRecordOf(j)
		if key := string(historyOrderKey(rec)); from == "" || key <= from {
			records[key] = rec
		}
		return true
	}
	v.EndedApps(add)
	v.EndedDrivers(add)
	return records
}
