package api

import (
	"cmp"
	"context"
	"fmt"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// History lists one page of the job history from this replica.
func (s *ClusterService) History(ctx context.Context, req model.HistoryRequest) (model.HistoryView, error) {
	v, who := s.View(), readerOf(ctx)
	if v.Cluster().IsZero() {
		return model.HistoryView{}, fmt.Errorf("%w: this master has not joined a cluster yet", model.ErrUnavailable)
	}
	out := model.HistoryView{Version: model.ViewVersion, Staleness: s.Views.staleness(v), Full: v.CountJobs() >= v.Settings().HistoryMaxJobs}
	if j, ok := v.OldestJob(); ok {
		out.OldestAt = model.RFC3339(j.EndedWall)
	}
	v.Jobs(req.Before, func(j *model.JobRecord) bool {
		if !req.Matches(j) {
			return true
		}
		if out.More = len(out.Jobs) == cmp.Or(req.Limit, model.MaxHistoryPage); !out.More {
			out.Jobs = append(out.Jobs, jobRecordView(j, who))
		}
		return !out.More
	})
	return out, nil
}

func jobRecordView(j *model.JobRecord, who model.Reader) model.JobRecordView {
	view := model.JobRecordView{
		ID: string(j.ID), Name: j.Name, User: j.User, Queue: j.Queue,
		State: j.State, Reason: who.Reason(j.User, j.Reason), ExitCode: j.ExitCode,
		SubmittedAt: model.RFC3339(j.SubmittedWall), StartedAt: model.RFC3339(j.StartedWall), EndedAt: model.RFC3339(j.EndedWall),
		CoreMs: j.CoreMs, MemoryMiBMs: j.MemoryMiBMs,
	}
	if j.StartedWall > 0 {
		view.ElapsedMs = max(0, j.EndedWall-j.StartedWall)
	}
	return view
}

// appOrJob looks up an application by its full ID, and falls back to the job history.
func appOrJob(v *fsm.View, id model.AppID) (*model.App, error) {
	if a, ok := v.App(id); ok {
		return a, nil
	}
	if j, ok := v.Job(id); ok && !model.IsDriver(id) {
		return j.AsApp(), nil
	}
	return nil, model.RejectUnknownApp.Err(fmt.Sprintf("application %.64q not found: %s", id, whyUnknown(v, id, !model.IsDriver(id))))
}

// driverOrJob is like appOrJob for a driver.
func driverOrJob(v *fsm.View, id model.DriverID) (*model.Driver, error) {
	if d, ok := v.Driver(id); ok {
		return d, nil
	}
	isDriver := model.IsDriver(id.Owner())
	if j, ok := v.Job(id.Owner()); ok && isDriver {
		return j.AsDriver(), nil
	}
	return nil, model.RejectUnknownDriver.Err(fmt.Sprintf("driver %.64q not found: %s", id, whyUnknown(v, id.Owner(), isDriver)))
}

// whyUnknown explains a failed lookup. rightKind is false if id is of the other kind of job.
func whyUnknown(v *fsm.View, id model.AppID, rightKind bool) string {
	switch _, err := id.Number(); {
	case err != nil || !rightKind:
		return "no active or recent one has this ID or prefix; older ones need the full ID from `hearth history`"
	case !v.Expired(id):
		return "it never existed in this cluster"
	}
	return fmt.Sprintf("its record has expired, or was lost in a restore or recovery; "+
		"the history keeps jobs for %s (history_retention), and at most %d (history_max_jobs)",
		model.FormatMs(v.Settings().HistoryRetentionMs), v.Settings().HistoryMaxJobs)
}

// executorOrLast looks up an executor or attempt, and falls back to the last one of a job in the history.
func executorOrLast(v *fsm.View, ref model.ExecutorRef) (*model.Executor, bool) {
	if e, ok := v.Executor(ref); ok {
		return e, true
	}
	if j, ok := v.Job(ref.App); ok && j.Last != nil && j.Last.ID == ref.Executor {
		return j.Last, true
	}
	return nil, false
}
