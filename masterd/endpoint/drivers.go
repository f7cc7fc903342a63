package endpoint

import (
	"cmp"
	"context"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
)

// DriversService manages cluster-mode drivers.
type DriversService struct {
	Addr      string // advertised gRPC address
	Node      Node
	View      func() *fsm.View
	Views     *Views
	Committer *Committer
	Leader    Leader
	Hub       *watch.Hub
	Uploads   Uploads
	// ConnectSpec returns the driver of a user's Spark Connect server, given that user's own properties.
	ConnectSpec func(user string, properties map[string]string) (model.JobSpec, error)
	// HistorySpec returns the driver of an application's History Server.
	HistorySpec func(*model.HistoryRecord) (model.JobSpec, error)
	Cluster     *ClusterService
	CatchUp     func(context.Context) error
}

var _ rpc.DriversService = (*DriversService)(nil)

// SubmitDriver queues a driver for placement.
func (s *DriversService) SubmitDriver(
	ctx context.Context, call rpc.CallInfo, spec model.JobSpec,
) (api.SubmitDriverResponse, error) {
	spec.User, spec.ScheduledTime, spec.TimeZone = userOf(call, spec.User), "", "" // only a schedule sets them
	spec.RequireCapabilities()
	sizing, err := sizeExecutors(s.View(), &spec, cmp.Or(call.Principal, spec.User))
	if err != nil {
		return api.SubmitDriverResponse{}, err
	}
	if err := spec.Validate(); err != nil {
		return api.SubmitDriverResponse{}, err
	}
	if err := checkUploads(ctx, s.Uploads, spec.Artifacts); err != nil {
		return api.SubmitDriverResponse{}, err
	}
	cmd := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec)}
	forSpark := auth.CallerOf(ctx).Gateway
	if forSpark {
		cmd.Key = command.NewSubmissionKey()
	}
	submit := &replogv1.Command_SubmitJob{SubmitJob: cmd}
	res, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: submit})
	if err != nil {
		return api.SubmitDriverResponse{}, err
	}
	resp := api.SubmitDriverResponse{Driver: res.Job, Sizing: sizing, Index: res.Index, LeaderAddr: s.Addr}
	// A repeated request gets the key of the first one.
	if d, ok := s.View().JobOrEvicted(res.Job); ok && forSpark {
		resp.Key = d.Key
	}
	return resp, nil
}

// bySubmissionID returns the driver id if submission is its model.SubmissionID. The error does not
// reveal whether the driver exists.
func bySubmissionID(v *fsm.View, submission model.Secret, id model.JobID) (*model.Job, error) {
	if d, ok := v.JobOrEvicted(id); ok && d.Key != "" && submission.Is(model.SubmissionID(d.ID, d.Key)) {
		return d, nil
	}
	return nil, fmt.Errorf("%w: unknown submission ID for driver %.64q: use the whole ID that spark-submit printed",
		model.ErrUnauthenticated, id)
}

// KillDriver kills a driver.
func (s *DriversService) KillDriver(ctx context.Context, call rpc.CallInfo, id model.JobID, reason string) error {
	id = model.JobID(model.WithoutSubmissionKeys(string(id)))
	if submission := auth.CallerOf(ctx).Submission; submission != "" {
		if !s.Leader.Leading() { // a new leader may not have applied the driver yet
			return s.Leader.NotLeader()
		}
		if _, err := bySubmissionID(s.View(), submission, id); err != nil {
			return err
		}
	}
	if !model.IsDriver(id) {
		return model.RejectUnknownJob.Err(fmt.Sprintf("driver %.64q not found", id))
	}
	kill := &replogv1.KillJob{Job: string(id), Reason: killReason(call, reason)}
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: &replogv1.Command_KillJob{KillJob: kill}})
	return err
}

// KillDrivers kills all drivers.
func (s *DriversService) KillDrivers(ctx context.Context, call rpc.CallInfo, reason string) error {
	kill := &replogv1.KillDrivers{Reason: killReason(call, reason)}
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: &replogv1.Command_KillDrivers{KillDrivers: kill}})
	return err
}

// Drivers lists one page of drivers from this replica.
func (s *DriversService) Drivers(ctx context.Context, req api.DriversRequest) (api.DriversResponse, error) {
	return s.Views.drivers(s.View(), readerOf(ctx), req)
}

// Driver describes one driver. A strong read requires the leader to confirm its quorum first.
func (s *DriversService) Driver(ctx context.Context, req api.DriverRequest) (api.DriverView, error) {
	if req.Strong {
		if !s.Leader.Leading() {
			return api.DriverView{}, s.Leader.NotLeader()
		}
		limit.TurnFrom(ctx).End() // the check waits for a quorum
		if err := s.Node.VerifyLeader(ctx); err != nil {
			return api.DriverView{}, fmt.Errorf("verify leadership: %w", err)
		}
	}
	v := s.View()
	if submission := auth.CallerOf(ctx).Submission; submission != "" {
		d, err := bySubmissionID(v, submission, model.JobID(req.ID))
		if err != nil {
			return api.DriverView{}, err
		}
		// The holder sees the cause of a failure, as the owner would.
		return s.Views.driverDetail(v, d, api.Reader{Role: model.RoleOperator}), nil
	}
	d, err := findRecordByPrefix(v, nounDriver, model.WithoutSubmissionKeys(req.ID))
	if err != nil {
		return api.DriverView{}, err
	}
	return s.Views.driverDetail(v, d, readerOf(ctx)), nil
}

// WaitDriver blocks until the driver changes or terminates.
func (s *DriversService) WaitDriver(ctx context.Context, req api.WaitDriverRequest) (api.DriverView, error) {
	return awaitChange(ctx, s.Hub, req.ID, func() (api.DriverView, bool, error) {
		v := s.View()
		d, err := findRecord(v, nounDriver, req.ID)
		if err != nil {
			return api.DriverView{}, false, err
		}
		if !d.State.Terminal() && d.ChangeIndex <= req.After {
			return api.DriverView{}, false, nil
		}
		return s.Views.driverDetail(v, d, readerOf(ctx)), true, nil
	})
}
