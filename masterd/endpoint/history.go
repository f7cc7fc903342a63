package endpoint

import (
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// historyExtent returns OldestAt and HistoryFull of an api.JobsResponse. user may be empty.
func historyExtent(v *fsm.View, user string) (oldestAt string, full bool) {
	oldest, full := v.UserHistory(user)
	if user == "" || oldest == nil {
		oldest, _ = v.OldestInHistory()
		full = v.HistoryFull()
	}
	if oldest == nil {
		return "", full
	}
	return model.RFC3339(oldest.EndedWall), full
}

// appName returns the name of an application, or "" if it has no record.
func appName(v *fsm.View, id model.JobID) string {
	if rec, ok := v.HistoryRecord(id); ok {
		return rec.Name
	}
	if a, ok := v.Job(id); ok {
		return a.Spec.Name
	}
	return ""
}

// appHistoryURL returns the page of a terminated application on Spark's History Server, or "". Either
// its full record or the one in the history can expire first.
func (vs *Views) appHistoryURL(v *fsm.View, a *model.Job) string {
	if rec, ok := v.HistoryRecord(a.ID); ok {
		return vs.historyURL(v, rec.EventLogApp)
	}
	return vs.historyURL(v, a.EventLogApp())
}

// executorOrLast looks up an executor or attempt, and falls back to the last one of a record in the history.
func executorOrLast(v *fsm.View, ref model.ExecutorRef) (*model.Executor, bool) {
	if e, ok := v.Executor(ref); ok {
		return e, true
	}
	if rec, ok := v.HistoryRecord(ref.Job); ok && rec.Last != nil && rec.Last.ID == ref.Executor {
		return rec.Last, true
	}
	return nil, false
}
