package endpoint

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
)

// ClusterService serves application, worker and operator requests.
type ClusterService struct {
	ID        model.MasterID
	Addr      string // advertised gRPC address
	Node      Node
	View      func() *fsm.View
	Views     *Views
	Committer *Committer
	Leader    Leader
	Hub       *watch.Hub
	Gossip    Gossip
	Uploads   Uploads
	Archive   Archive
	Conn      func(addr string) (*rpc.Conn, error) // returns a pooled connection
	Log       hclog.Logger
	// RaiseFeatureLevel returns the new level. Only the leader may call it.
	RaiseFeatureLevel func(context.Context) (uint32, error)
}

var _ rpc.ClusterService = (*ClusterService)(nil)

// SubmitJob commits an application.
func (s *ClusterService) SubmitJob(
	ctx context.Context, call rpc.CallInfo, spec model.JobSpec,
) (api.SubmitJobResponse, error) {
	if spec.IsDriver() { // the credential of a driver may call SubmitJob, but not SubmitDriver
		return api.SubmitJobResponse{}, fmt.Errorf("%w: kind %q: use SubmitDriver", model.ErrInvalid, spec.Kind)
	}
	if err := spec.Validate(); err != nil {
		return api.SubmitJobResponse{}, err
	}
	cmd, err := registerCommand(call, spec)
	if err != nil {
		return api.SubmitJobResponse{}, err
	}
	if err := checkUploads(ctx, s.Uploads, spec.Artifacts); err != nil {
		return api.SubmitJobResponse{}, err
	}
	res, err := s.Committer.commit(ctx, call, cmd)
	if err != nil {
		return api.SubmitJobResponse{}, err
	}
	return api.SubmitJobResponse{Job: res.Job, Token: res.Token, Index: res.Index, LeaderAddr: s.Addr}, nil
}

func registerCommand(call rpc.CallInfo, spec model.JobSpec) (*replogv1.Command, error) {
	if err := model.ValidRequestID(call.RequestID); err != nil {
		return nil, err
	}
	spec.User, spec.ScheduledTime, spec.TimeZone = userOf(call, spec.User), "", "" // only a schedule sets them
	// Masters dial PeerHost, so only a master's Spark gateway may choose it.
	if spec.Spark != nil && call.CertRole != "" && call.CertRole != tlsconf.RoleMaster {
		spec.Spark = spec.Spark.Clone()
		spec.Spark.PeerHost = call.From
	}
	spec.RequireCapabilities()
	if err := spec.Validate(); err != nil {
		return nil, fmt.Errorf("register application %q: %w", spec.Name, err)
	}
	return &replogv1.Command{
		Kind: &replogv1.Command_SubmitJob{SubmitJob: &replogv1.SubmitJob{
			Spec: codec.SpecToProto(spec), Token: command.NewSecret(),
		}},
	}, nil
}

// FinishApp terminates an application at its driver's request.
func (s *ClusterService) FinishApp(ctx context.Context, call rpc.CallInfo, req api.FinishAppRequest) error {
	if !req.State.Terminal() || req.State == model.JobKilled {
		return fmt.Errorf("%w: final state %q must be %s, %s or %s",
			model.ErrInvalid, req.State, model.JobFinished, model.JobFailed, model.JobUnknown)
	}
	if req.Token == "" {
		return fmt.Errorf("%w: finishing application %s needs its session token", model.ErrUnauthenticated, req.App)
	}
	reason := model.RedactText(model.TrimText(req.Reason, model.MaxReasonBytes))
	cmd := command.FinishApp(req.App, req.State, reason, req.ExitCode)
	cmd.GetFinishApp().Token = req.Token.Reveal()
	_, err := s.Committer.commit(ctx, call, cmd)
	return err
}

// KillJob terminates an application as KILLED.
func (s *ClusterService) KillJob(ctx context.Context, call rpc.CallInfo, app model.JobID, reason string) error {
	if model.IsDriver(app) { // the credential of a driver may call KillJob, but not KillDriver
		return model.RejectUnknownJob.Err(fmt.Sprintf("application %.64q not found", app))
	}
	kill := &replogv1.KillJob{Job: string(app), Reason: killReason(call, reason)}
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: &replogv1.Command_KillJob{KillJob: kill}})
	return err
}

// KillExecutors kills executors of an application.
func (s *ClusterService) KillExecutors(ctx context.Context, call rpc.CallInfo, req api.KillExecutorsRequest) error {
	_, err := s.Committer.commit(ctx, call, command.KillExecutors(req.App, req.Executors, killReason(call, req.Reason)))
	return err
}

// SetTargets sets the target executor count of the given profiles.
func (s *ClusterService) SetTargets(ctx context.Context, call rpc.CallInfo, req api.SetTargetsRequest) error {
	cmd := &replogv1.SetTargets{App: string(req.App), Token: req.Token.Reveal(), SetExcluded: req.SetExcluded}
	for _, id := range req.Excluded {
		cmd.Excluded = append(cmd.Excluded, string(id))
	}
	for _, id := range slices.Sorted(maps.Keys(req.Totals)) {
		cmd.Totals = append(cmd.Totals, &replogv1.ProfileCount{Id: int32(id), Count: int32(req.Totals[id])})
	}
	for _, id := range slices.Sorted(maps.Keys(req.Profiles)) {
		profile := codec.ProfileToProto(req.Profiles[id])
		cmd.Profiles = append(cmd.Profiles, &replogv1.NumberedProfile{Id: int32(id), Profile: profile})
	}
	for _, id := range req.Kill {
		cmd.Kill = append(cmd.Kill, int32(id))
	}
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: &replogv1.Command_SetTargets{SetTargets: cmd}})
	return err
}

// Staleness returns the current leader and the local replica's lag.
func (s *ClusterService) Staleness(context.Context) (api.Staleness, error) {
	return s.Views.staleness(s.View()), nil
}

// Status describes the cluster from the local replica.
func (s *ClusterService) Status(ctx context.Context) (api.ClusterView, error) {
	return s.Views.Cluster(readerOf(ctx))
}

// Apps lists one page of jobs, or of the records of applications, from this replica.
func (s *ClusterService) Apps(ctx context.Context, req api.AppsRequest) (api.AppsResponse, error) {
	return s.Views.apps(s.View(), readerOf(ctx), req)
}

// App describes one job or application. A strong read requires the leader to confirm its quorum first.
func (s *ClusterService) App(ctx context.Context, req api.AppRequest) (api.JobView, error) {
	if req.Strong {
		if !s.Leader.Leading() {
			return api.JobView{}, s.Leader.NotLeader()
		}
		limit.TurnFrom(ctx).End() // the check waits for a quorum
		if err := s.Node.VerifyLeader(ctx); err != nil {
			return api.JobView{}, fmt.Errorf("verify leadership: %w", err)
		}
	}
	v := s.View()
	if req.Merge {
		return s.Views.describeJob(v, readerOf(ctx), req.ID)
	}
	a, err := findRecordByPrefix(v, nounApp, req.ID)
	if err != nil {
		return api.JobView{}, err
	}
	return s.Views.appDetail(v, a, readerOf(ctx)), nil
}

// Workers lists workers from this replica.
func (s *ClusterService) Workers(context.Context) (api.WorkersResponse, error) {
	v := s.View()
	return api.WorkersResponse{Staleness: s.Views.staleness(v), Workers: s.Views.workerViews(v)}, nil
}

// WaitJob blocks until the application changes or terminates.
func (s *ClusterService) WaitJob(ctx context.Context, req api.WaitJobRequest) (api.JobView, error) {
	return awaitChange(ctx, s.Hub, req.Job, func() (api.JobView, bool, error) {
		v := s.View()
		a, err := findRecord(v, nounApp, req.Job)
		if err != nil {
			return api.JobView{}, false, err
		}
		if !a.State.Terminal() && a.ChangeIndex <= req.After {
			return api.JobView{}, false, nil
		}
		return s.Views.appDetail(v, a, readerOf(ctx)), true, nil
	})
}

// awaitChange calls check now and after each change of a job, until it is done or fails.
func awaitChange[T any](
	ctx context.Context, hub *watch.Hub, id model.JobID, check func() (result T, done bool, err error),
) (T, error) {
	wake, unwatch := hub.WatchJob(id)
	defer unwatch()
	for {
		result, done, err := check()
		if done || err != nil {
			return result, err
		}
		select {
		case <-ctx.Done():
			return result, ctx.Err()
		case <-wake:
		}
	}
}
