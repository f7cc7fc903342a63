package endpoint

import (
	"context"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/web"
)

// historyURL returns the Spark UI of a terminated application with an event log, or "". app may be empty.
func (vs *Views) historyURL(v *fsm.View, app model.JobID) string {
	if app == "" {
		return ""
	}
	switch rec, err := vs.shownOnDemand(v, app); {
	case err == nil:
		return vs.HistoryProxyURL + web.ProxyPath(app) + "/"
	case rec != nil && rec.EventLog.Archived():
		return ""
	}
	return v.Settings().HistoryURL(app)
}

// seesApp reports whether a driver's reader may also read its application, which can be in another queue.
// An external History Server can still show an application that has no record.
func seesApp(v *fsm.View, who api.Reader, app model.JobID) bool {
	rec, ok := v.HistoryRecord(app)
	return !ok || who.Sees(api.RecordOwnership(rec))
}

var errNoHistoryUI = fmt.Errorf("%w: no finished application with this ID has an event log that this master can show",
	model.ErrNotFound)

// shownOnDemand returns an application's record, if any, and an error unless Hearth starts its History Server.
// If the cluster has an external History Server, Hearth only starts one for an event log in the log archive,
// which the external server cannot read.
func (vs *Views) shownOnDemand(v *fsm.View, app model.JobID) (*model.HistoryRecord, error) {
	rec, ok := v.HistoryRecord(app)
	if !ok || rec.EventLog == nil || vs.HistoryProxyURL == "" {
		return rec, errNoHistoryUI
	}
	if v.Settings().HistoryServerURL != "" && !rec.EventLog.Archived() {
		return rec, errNoHistoryUI
	}
	// The server would load a file that someone with the removed user's token may have written. The FSM also
	// refuses to start one, but this check hides the link.
	if v.RemovedSince(rec.Principal, app) {
		return rec, fmt.Errorf("%w: application %s has no History Server, because %s",
			model.ErrNotFound, app, model.RemovedReason(rec.Principal))
	}
	return rec, nil
}

// SparkHistory returns the record of an application whose History Server who may start and use.
func (s *WebSource) SparkHistory(who api.Reader, app model.JobID) (*model.HistoryRecord, error) {
	v := s.View()
	rec, err := s.Views.shownOnDemand(v, app)
	if err != nil {
		return nil, err
	}
	return rec, s.Views.authorizeRead(v, who, "Spark UI", app)
}

// StartHistoryServer submits an application's History Server unless it has one.
func (s *UserServerService) StartHistoryServer(
	ctx context.Context, app model.JobID, viewer string,
) (model.JobID, error) {
	if !s.Leader.Leading() {
		return "", s.Leader.NotLeader()
	}
	rec, ok := s.View().HistoryRecord(app)
	if !ok || rec.EventLog == nil {
		return "", errNoHistoryUI
	}
	spec, err := s.HistorySpec(rec)
	if err != nil {
		return "", err
	}
	if err := s.View().CheckHistoryServer(rec, spec); err != nil {
		return "", err
	}
	start := &replogv1.Command_StartUserServer{
		StartUserServer: &replogv1.StartUserServer{Spec: codec.SpecToProto(spec), HistoryOf: string(app)},
	}
	res, err := s.Committer.commitStamped(ctx, &replogv1.Command{Principal: viewer, Kind: start})
	return res.Job, err
}

// ReadEventLog streams an archived event log to the worker that is launching its History Server.
func (s *UserServerService) ReadEventLog(
	ctx context.Context, server model.ExecutorRef, credential model.Secret, send func(api.LogChunk) error,
) error {
	if _, known := s.View().Executor(server); !known {
		if err := s.CatchUp(ctx); err != nil {
			return err
		}
	}
	v := s.View()
	if _, ok := launchingWorker(ctx, v, server, credential); !ok || !model.IsDriver(server.Job) {
		return fmt.Errorf("%w: only the worker that is launching %s may read its event log",
			model.ErrUnauthenticated, server)
	}
	d, _ := v.Job(server.Job) // launchingWorker has found its process
	rec, ok := v.HistoryRecord(d.HistoryOf)
	if !ok || !rec.EventLog.Archived() {
		return errNoHistoryUI
	}
	req := api.LogRequest{Ref: rec.Driver.Ref(rec.EventLog.Attempt), Stream: api.LogEvents}
	return s.Cluster.fetchLog(ctx, req, send)
}
