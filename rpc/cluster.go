package rpc

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
)

// ClusterService is the main client API. Any master accepts any call: a standby forwards those
// marked "leader only" and serves the rest from its local replica. Methods that take a CallInfo are
// idempotent by request ID.
type ClusterService interface {
	// SubmitJob adds a job of any kind, and does not wait for it to start. Leader only.
	SubmitJob(ctx context.Context, call CallInfo, spec model.JobSpec) (api.SubmitJobResponse, error)
	// FinishApp records the final state reported by an application's driver. Leader only.
	FinishApp(ctx context.Context, call CallInfo, req api.FinishAppRequest) error
	// KillJob kills a job. An application is KILLED immediately, and a running driver becomes terminal when its
	// process exits. Leader only.
	KillJob(ctx context.Context, call CallInfo, id model.JobID, reason string) error
	// KillJobs kills jobs atomically. It kills none if the caller may not kill one that is active. Leader only.
	KillJobs(ctx context.Context, call CallInfo, req api.KillJobsRequest) (api.KillJobsResponse, error)
	// KillDrivers kills all cluster-mode drivers. Leader only.
	KillDrivers(ctx context.Context, call CallInfo, reason string) error
	// KillExecutors kills executors. They are replaced unless the target is lowered. Leader only.
	KillExecutors(ctx context.Context, call CallInfo, req api.KillExecutorsRequest) error
	// SetTargets sets the target executor count per profile. Leader only.
	SetTargets(ctx context.Context, call CallInfo, req api.SetTargetsRequest) error

	// Staleness returns the leader and the local applied index. It is cheap; clients use it to
	// obtain CallInfo.Base.
	Staleness(ctx context.Context) (api.Staleness, error)
	// Status returns an overview of the cluster.
	Status(ctx context.Context) (api.ClusterView, error)
	// Jobs lists one page of jobs. Terminated ones follow the active ones, newest first.
	Jobs(ctx context.Context, req api.JobsRequest) (api.JobsResponse, error)
	// Job returns one job and its processes. It falls back to the history.
	Job(ctx context.Context, req api.JobRequest) (api.JobView, error)
	// Workers lists workers.
	Workers(ctx context.Context) (api.WorkersResponse, error)
	// WaitJob blocks until the job's ChangeIndex exceeds req.After, the job terminates or ctx is done.
	WaitJob(ctx context.Context, req api.WaitJobRequest) (api.JobView, error)

	// Settings returns the cluster settings. SetSettings updates the given keys and is leader only.
	Settings(ctx context.Context) (model.Settings, error)
	SetSettings(ctx context.Context, call CallInfo, values map[string]string) error

	// DrainWorkers atomically takes workers out of service. It replaces the options of an existing
	// drain. Leader only.
	DrainWorkers(ctx context.Context, call CallInfo, req api.DrainRequest) (api.DrainResponse, error)
	// UndrainWorkers atomically returns workers to service, ignoring those that are not drained.
	// Leader only.
	UndrainWorkers(ctx context.Context, call CallInfo, workers api.WorkerChoice) (api.DrainResponse, error)

	// RaftServers lists voters and non-voters. Leader only.
	RaftServers(ctx context.Context) ([]api.MasterView, error)
	// TransferLeadership transfers leadership to a master, or to the most up-to-date follower if to
	// is empty. Leader only.
	TransferLeadership(ctx context.Context, to model.MasterID) error
	// RemoveMaster removes a master from the Raft configuration. Leader only.
	RemoveMaster(ctx context.Context, call CallInfo, id model.MasterID) error
	// FinalizeUpgrade raises the feature level and returns it. It is idempotent, and returns
	// model.ErrRejected if a master is too old or unreachable. Leader only.
	FinalizeUpgrade(ctx context.Context) (uint32, error)
	// GossipMembers lists the Serf members known to this master.
	GossipMembers(ctx context.Context) ([]api.GossipMemberView, error)
	// GossipKeys queries the keyrings of all Serf members.
	GossipKeys(ctx context.Context) (api.GossipKeysView, error)
	// ChangeGossipKeys installs, activates or removes a key on all members and is idempotent. It
	// returns model.ErrRejected if gossip is unencrypted or a member would be isolated, and
	// model.ErrNotFound for an unknown key.
	ChangeGossipKeys(ctx context.Context, order api.GossipKeyChange) (api.GossipKeysView, error)

	// ReadLog streams an executor's output to send. It returns at the end of the log or, with
	// req.Follow, when the executor terminates or ctx is done.
	ReadLog(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error
}

type clusterServer struct {
	pb.UnimplementedClusterServer
	svc    ClusterService
	server *Server
}

func (s *clusterServer) SubmitJob(ctx context.Context, in *pb.SubmitJobRequest) (*pb.SubmitJobResponse, error) {
	spec := convert.JobSpecFromProto(in.GetSpec())
	if err := spec.Validate(); err != nil {
		return nil, fmt.Errorf("submit job %s: %w", spec.Name, err)
	}
	out, err := s.svc.SubmitJob(ctx, callInfo(ctx), spec)
	if err != nil {
		return nil, err
	}
	return convert.SubmitJobResponseToProto(out), nil
}

func (s *clusterServer) FinishApp(ctx context.Context, in *pb.FinishAppRequest) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.FinishApp(ctx, callInfo(ctx), convert.FinishAppRequestFromProto(in))
}

func (s *clusterServer) KillJob(ctx context.Context, in *pb.KillJobRequest) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.KillJob(ctx, callInfo(ctx), model.JobID(in.GetJob()), in.GetReason())
}

func (s *clusterServer) KillJobs(ctx context.Context, in *pb.KillJobsRequest) (*pb.KillJobsResponse, error) {
	req := convert.KillJobsRequestFromProto(in)
	if err := req.Validate(); err != nil {
		return nil, err
	}
	out, err := s.svc.KillJobs(ctx, callInfo(ctx), req)
	return convert.KillJobsResponseToProto(out), err
}

func (s *clusterServer) KillDrivers(ctx context.Context, in *pb.KillDriversRequest) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.KillDrivers(ctx, callInfo(ctx), in.GetReason())
}

func (s *clusterServer) KillExecutors(ctx context.Context, in *pb.KillExecutorsRequest) (*pb.Empty, error) {
	req := convert.KillExecutorsRequestFromProto(in)
	if err := req.Validate(); err != nil {
		return nil, fmt.Errorf("kill executors of %s: %w", req.App, err)
	}
	return &pb.Empty{}, s.svc.KillExecutors(ctx, callInfo(ctx), req)
}

func (s *clusterServer) SetTargets(ctx context.Context, in *pb.SetTargetsRequest) (*pb.Empty, error) {
	req := convert.SetTargetsRequestFromProto(in)
	if err := req.Validate(); err != nil {
		return nil, fmt.Errorf("set targets of %s: %w", req.App, err)
	}
	return &pb.Empty{}, s.svc.SetTargets(ctx, callInfo(ctx), req)
}

func (s *clusterServer) Staleness(ctx context.Context, _ *pb.Empty) (*pb.StalenessView, error) {
	out, err := s.svc.Staleness(ctx)
	return convert.StalenessToProto(out), err
}

func (s *clusterServer) Status(ctx context.Context, _ *pb.Empty) (*pb.ClusterView, error) {
	out, err := s.svc.Status(ctx)
	return convert.ClusterViewToProto(out), err
}

func (s *clusterServer) Jobs(ctx context.Context, in *pb.JobsRequest) (*pb.JobsResponse, error) {
	out, err := s.svc.Jobs(ctx, convert.JobsRequestFromProto(in))
	return convert.JobsResponseToProto(out), err
}

func (s *clusterServer) Job(ctx context.Context, in *pb.JobRequest) (*pb.JobView, error) {
	out, err := s.svc.Job(ctx, convert.JobRequestFromProto(in))
	return convert.JobViewToProto(out), err
}

func (s *clusterServer) Workers(ctx context.Context, _ *pb.Empty) (*pb.WorkersResponse, error) {
	out, err := s.svc.Workers(ctx)
	return convert.WorkersResponseToProto(out), err
}

func (s *clusterServer) WaitJob(ctx context.Context, in *pb.WaitJobRequest) (*pb.JobView, error) {
	out, err := s.svc.WaitJob(ctx, convert.WaitJobRequestFromProto(in))
	return convert.JobViewToProto(out), err
}

func (s *clusterServer) Settings(ctx context.Context, _ *pb.Empty) (*pb.SettingsView, error) {
	out, err := s.svc.Settings(ctx)
	return convert.SettingsToProto(out), err
}

func (s *clusterServer) SetSettings(ctx context.Context, in *pb.SetSettingsRequest) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.SetSettings(ctx, callInfo(ctx), in.GetValues())
}

func (s *clusterServer) DrainWorkers(ctx context.Context, in *pb.DrainWorkersRequest) (*pb.DrainResponse, error) {
	req := convert.DrainRequestFromProto(in)
	if err := req.Validate(); err != nil {
		return nil, err
	}
	out, err := s.svc.DrainWorkers(ctx, callInfo(ctx), req)
	return convert.DrainResponseToProto(out), err
}

func (s *clusterServer) UndrainWorkers(ctx context.Context, in *pb.UndrainWorkersRequest) (*pb.DrainResponse, error) {
	workers := convert.WorkerChoiceFromProto(in.GetWorkers())
	if err := workers.Validate(); err != nil {
		return nil, err
	}
	out, err := s.svc.UndrainWorkers(ctx, callInfo(ctx), workers)
	return convert.DrainResponseToProto(out), err
}

func (s *clusterServer) RaftServers(ctx context.Context, _ *pb.Empty) (*pb.RaftServersResponse, error) {
	out, err := s.svc.RaftServers(ctx)
	return &pb.RaftServersResponse{Masters: each(out, convert.MasterViewToProto)}, err
}

func (s *clusterServer) TransferLeadership(ctx context.Context, in *pb.TransferLeadershipRequest) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.TransferLeadership(ctx, model.MasterID(in.GetTo()))
}

func (s *clusterServer) RemoveMaster(ctx context.Context, in *pb.RemoveMasterRequest) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.RemoveMaster(ctx, callInfo(ctx), model.MasterID(in.GetId()))
}

func (s *clusterServer) FinalizeUpgrade(ctx context.Context, _ *pb.Empty) (*pb.FinalizeUpgradeResponse, error) {
	level, err := s.svc.FinalizeUpgrade(ctx)
	return &pb.FinalizeUpgradeResponse{FeatureLevel: level}, err
}

func (s *clusterServer) GossipMembers(ctx context.Context, _ *pb.Empty) (*pb.GossipMembersResponse, error) {
	out, err := s.svc.GossipMembers(ctx)
	return &pb.GossipMembersResponse{Members: each(out, convert.GossipMemberViewToProto)}, err
}

func (s *clusterServer) GossipKeys(ctx context.Context, _ *pb.Empty) (*pb.GossipKeysView, error) {
	out, err := s.svc.GossipKeys(ctx)
	return convert.GossipKeysViewToProto(out), err
}

func (s *clusterServer) ChangeGossipKeys(
	ctx context.Context, in *pb.ChangeGossipKeysRequest,
) (*pb.GossipKeysView, error) {
	o := convert.GossipKeyChangeFromProto(in)
	if err := o.Validate(); err != nil {
		return nil, err
	}
	out, err := s.svc.ChangeGossipKeys(ctx, o)
	return convert.GossipKeysViewToProto(out), err
}

func (s *clusterServer) ReadLog(in *pb.LogRequest, ss grpc.ServerStreamingServer[pb.LogChunk]) error {
	return serveLog(in, ss, s.svc.ReadLog)
}

type clusterClient struct {
	pb pb.ClusterClient
}

var _ ClusterService = (*clusterClient)(nil)

// ClusterClient returns a ClusterService that calls c and is safe for concurrent use. Unary calls
// without a deadline use UnaryTimeout. A write whose response is lost fails with
// model.ErrOutcomeUnknown.
func ClusterClient(c *Conn) ClusterService {
	return &clusterClient{pb: pb.NewClusterClient(c.cc)}
}

func (c *clusterClient) SubmitJob(
	ctx context.Context, call CallInfo, spec model.JobSpec,
) (api.SubmitJobResponse, error) {
	in := &pb.SubmitJobRequest{Spec: convert.JobSpecToProto(spec)}
	out, err := callWrite(withCall(ctx, call), c.pb.SubmitJob, in)
	return convert.SubmitJobResponseFromProto(out), err
}

func (c *clusterClient) FinishApp(ctx context.Context, call CallInfo, req api.FinishAppRequest) error {
	_, err := callWrite(withCall(ctx, call), c.pb.FinishApp, convert.FinishAppRequestToProto(req))
	return err
}

func (c *clusterClient) KillJob(ctx context.Context, call CallInfo, id model.JobID, reason string) error {
	_, err := callWrite(withCall(ctx, call), c.pb.KillJob, &pb.KillJobRequest{Job: string(id), Reason: reason})
	return err
}

func (c *clusterClient) KillJobs(
	ctx context.Context, call CallInfo, req api.KillJobsRequest,
) (api.KillJobsResponse, error) {
	out, err := callWrite(withCall(ctx, call), c.pb.KillJobs, convert.KillJobsRequestToProto(req))
	return convert.KillJobsResponseFromProto(out), err
}

func (c *clusterClient) KillDrivers(ctx context.Context, call CallInfo, reason string) error {
	_, err := callWrite(withCall(ctx, call), c.pb.KillDrivers, &pb.KillDriversRequest{Reason: reason})
	return err
}

func (c *clusterClient) KillExecutors(ctx context.Context, call CallInfo, req api.KillExecutorsRequest) error {
	_, err := callWrite(withCall(ctx, call), c.pb.KillExecutors, convert.KillExecutorsRequestToProto(req))
	return err
}

func (c *clusterClient) SetTargets(ctx context.Context, call CallInfo, req api.SetTargetsRequest) error {
	_, err := callWrite(withCall(ctx, call), c.pb.SetTargets, convert.SetTargetsRequestToProto(req))
	return err
}

func (c *clusterClient) Staleness(ctx context.Context) (api.Staleness, error) {
	out, err := callRead(ctx, c.pb.Staleness, &pb.Empty{})
	return convert.StalenessFromProto(out), err
}

func (c *clusterClient) Status(ctx context.Context) (api.ClusterView, error) {
	out, err := callRead(ctx, c.pb.Status, &pb.Empty{})
	return convert.ClusterViewFromProto(out), err
}

func (c *clusterClient) Jobs(ctx context.Context, req api.JobsRequest) (api.JobsResponse, error) {
	out, err := callRead(ctx, c.pb.Jobs, convert.JobsRequestToProto(req))
	return convert.JobsResponseFromProto(out), err
}

func (c *clusterClient) Job(ctx context.Context, req api.JobRequest) (api.JobView, error) {
	out, err := callRead(ctx, c.pb.Job, convert.JobRequestToProto(req))
	return convert.JobViewFromProto(out), err
}

func (c *clusterClient) Workers(ctx context.Context) (api.WorkersResponse, error) {
	out, err := callRead(ctx, c.pb.Workers, &pb.Empty{})
	return convert.WorkersResponseFromProto(out), err
}

func (c *clusterClient) WaitJob(ctx context.Context, req api.WaitJobRequest) (api.JobView, error) {
	out, err := callRead(ctx, c.pb.WaitJob, convert.WaitJobRequestToProto(req))
	return convert.JobViewFromProto(out), err
}

func (c *clusterClient) Settings(ctx context.Context) (model.Settings, error) {
	out, err := callRead(ctx, c.pb.Settings, &pb.Empty{})
	return convert.SettingsFromProto(out), err
}

func (c *clusterClient) SetSettings(ctx context.Context, call CallInfo, values map[string]string) error {
	_, err := callWrite(withCall(ctx, call), c.pb.SetSettings, &pb.SetSettingsRequest{Values: values})
	return err
}

func (c *clusterClient) DrainWorkers(
	ctx context.Context, call CallInfo, req api.DrainRequest,
) (api.DrainResponse, error) {
	out, err := callWrite(withCall(ctx, call), c.pb.DrainWorkers, convert.DrainRequestToProto(req))
	return convert.DrainResponseFromProto(out), err
}

func (c *clusterClient) UndrainWorkers(
	ctx context.Context, call CallInfo, workers api.WorkerChoice,
) (api.DrainResponse, error) {
	in := &pb.UndrainWorkersRequest{Workers: convert.WorkerChoiceToProto(workers)}
	out, err := callWrite(withCall(ctx, call), c.pb.UndrainWorkers, in)
	return convert.DrainResponseFromProto(out), err
}

func (c *clusterClient) RaftServers(ctx context.Context) ([]api.MasterView, error) {
	out, err := callRead(ctx, c.pb.RaftServers, &pb.Empty{})
	return each(out.GetMasters(), convert.MasterViewFromProto), err
}

func (c *clusterClient) TransferLeadership(ctx context.Context, to model.MasterID) error {
	_, err := callWrite(ctx, c.pb.TransferLeadership, &pb.TransferLeadershipRequest{To: string(to)})
	return err
}

func (c *clusterClient) RemoveMaster(ctx context.Context, call CallInfo, id model.MasterID) error {
	_, err := callWrite(withCall(ctx, call), c.pb.RemoveMaster, &pb.RemoveMasterRequest{Id: string(id)})
	return err
}

func (c *clusterClient) FinalizeUpgrade(ctx context.Context) (uint32, error) {
	out, err := callRead(ctx, c.pb.FinalizeUpgrade, &pb.Empty{})
	return out.GetFeatureLevel(), err
}

func (c *clusterClient) GossipMembers(ctx context.Context) ([]api.GossipMemberView, error) {
	out, err := callRead(ctx, c.pb.GossipMembers, &pb.Empty{})
	return each(out.GetMembers(), convert.GossipMemberViewFromProto), err
}

func (c *clusterClient) GossipKeys(ctx context.Context) (api.GossipKeysView, error) {
	out, err := callRead(ctx, c.pb.GossipKeys, &pb.Empty{})
	return convert.GossipKeysViewFromProto(out), err
}

func (c *clusterClient) ChangeGossipKeys(ctx context.Context, o api.GossipKeyChange) (api.GossipKeysView, error) {
	out, err := callWrite(ctx, c.pb.ChangeGossipKeys, convert.GossipKeyChangeToProto(o))
	return convert.GossipKeysViewFromProto(out), err
}

func (c *clusterClient) ReadLog(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	return receiveLog(ctx, c.pb.ReadLog, req, send)
}
