package endpoint

import (
	"context"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// History lists one page of the history from this replica.
func (s *ClusterService) History(ctx context.Context, req api.HistoryRequest) (api.HistoryView, error) {
	return s.historyAs(readerOf(ctx), req)
}

func (s *ClusterService) historyAs(who api.Reader, req api.HistoryRequest) (api.HistoryView, error) {
	v := s.View()
	if v.Cluster().IsZero() {
		return api.HistoryView{}, fmt.Errorf("%w: this master has not joined a cluster yet", model.ErrUnavailable)
	}
	oldest, full := v.UserHistory(req.User)
	if req.User == "" || oldest == nil {
		oldest, _ = v.OldestInHistory()
		full = v.HistoryFull()
	}
	out := api.HistoryView{Version: api.ViewVersion, Staleness: s.Views.staleness(v), Full: full}
	if oldest != nil {
		out.OldestAt = model.RFC3339(oldest.EndedWall)
	}
	var err error
	out.Records, out.NextPageToken, err = list[*model.HistoryRecord, api.HistoryRecordView]{
		name: "history", from: v.HistoryFrom,
		matches: func(rec *model.HistoryRecord) bool {
			if req.Merge {
				return jobMatches(v, req, rec)
			}
			return req.Matches(rec)
		},
		row: func(rec *model.HistoryRecord) api.HistoryRecordView { return s.Views.historyRow(v, req, rec, who) },
	}.page(req.Page)
	return out, err
}

// jobMatches reports whether rec stands for a job that passes the filters. A driver's record stands for its
// applications too.
func jobMatches(v *fsm.View, req api.HistoryRequest, rec *model.HistoryRecord) bool {
	if rec.Kind != model.KindDriver {
		return req.Matches(rec) && jobID(v, rec.ID, rec.MergedInto()) == rec.ID
	}
	if req.Matches(rec) {
		return true
	}
	if req.Name == "" {
		return false
	}
	renamed := *rec
	return slices.ContainsFunc(v.AppsOfDriver(rec.ID), func(id model.JobID) bool {
		renamed.Name = appName(v, id)
		return req.Matches(&renamed)
	})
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

// mergeApps turns the row of a driver into that of its job.
func mergeApps(v *fsm.View, driver *model.HistoryRecord, row *api.HistoryRecordView) {
	apps := v.AppsOfDriver(driver.ID)
	if len(apps) == 0 {
		return
	}
	slices.Reverse(apps)
	row.Apps = apps[:min(len(apps), api.MaxListedApps)]
	row.Footprint = api.FootprintView(jobFootprint(v, driver.Footprint, apps))
	row.DriverCores, row.DriverMemoryMiB = driver.Footprint.PeakCores, driver.Footprint.PeakMemoryMiB
	row.DriverCoreMs = driver.CoreMs
	if name := appName(v, apps[0]); name != driver.Name {
		row.AppName = name
	}
	for _, id := range apps {
		if app, ok := v.HistoryRecord(id); ok {
			row.CoreMs += app.CoreMs
			row.MemoryMiBMs += app.MemoryMiBMs
		}
	}
}

func (vs *Views) historyRow(
	v *fsm.View, req api.HistoryRequest, rec *model.HistoryRecord, who api.Reader,
) api.HistoryRecordView {
	view := api.HistoryRecordView{
		ID: string(rec.ID), Name: rec.Name, User: rec.User, Queue: rec.Queue, Kind: rec.Kind, Driver: rec.Driver,
		State: req.StateOf(rec), Reason: who.Reason(api.RecordOwnership(rec), rec.Reason), ExitCode: rec.ExitCode,
		SubmittedAt: model.RFC3339(rec.SubmittedWall),
		StartedAt:   model.RFC3339(rec.StartedWall), EndedAt: model.RFC3339(rec.EndedWall),
		CoreMs: rec.CoreMs, MemoryMiBMs: rec.MemoryMiBMs, Footprint: api.FootprintView(rec.Footprint),
		HistoryURL: vs.historyURL(v, rec.EventLogApp), ScheduledTime: rec.ScheduledTime,
	}
	if !who.Sees(api.RecordOwnership(rec)) || !seesApp(v, who, rec.EventLogApp) {
		view.HistoryURL = ""
	}
	if rec.StartedWall > 0 {
		view.ElapsedMs = max(0, rec.EndedWall-rec.StartedWall)
	}
	if req.Merge && rec.Kind == model.KindDriver {
		mergeApps(v, rec, &view)
	}
	return view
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
