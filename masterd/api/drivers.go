package api

import (
	"context"
	"fmt"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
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
}

var _ rpc.DriversService = (*DriversService)(nil)

// SubmitDriver queues a driver for placement.
func (s *DriversService) SubmitDriver(ctx context.Context, call rpc.CallInfo, spec model.DriverSpec) (model.SubmitDriverResponse, error) {
	spec.User = userOf(call, spec.User)
	if err := spec.Validate(); err != nil {
		return model.SubmitDriverResponse{}, err
	}
	res, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: &replogv1.Command_SubmitDriver{SubmitDriver: &replogv1.SubmitDriver{
		Spec: codec.DriverSpecToProto(spec),
	}}})
	if err != nil {
		return model.SubmitDriverResponse{}, err
	}
	return model.SubmitDriverResponse{Driver: res.Driver, Index: res.Index, LeaderAddr: s.Addr}, nil
}

// KillDriver kills a driver.
func (s *DriversService) KillDriver(ctx context.Context, call rpc.CallInfo, id model.DriverID, reason string) error {
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: &replogv1.Command_KillDriver{KillDriver: &replogv1.KillDriver{
		Driver: string(id), Reason: killReason(call, reason),
	}}})
	return err
}

// KillDrivers kills all drivers.
func (s *DriversService) KillDrivers(ctx context.Context, call rpc.CallInfo, reason string) error {
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: &replogv1.Command_KillDrivers{KillDrivers: &replogv1.KillDrivers{
		Reason: killReason(call, reason),
	}}})
	return err
}

// Drivers lists drivers from this replica.
func (s *DriversService) Drivers(ctx context.Context, req model.DriversRequest) (model.DriversResponse, error) {
	v := s.View()
	return model.DriversResponse{Staleness: s.Views.staleness(v), Drivers: driverViews(v, req.Ended, readerOf(ctx))}, nil
}

// Driver describes one driver. A strong read requires the leader to confirm its quorum first.
func (s *DriversService) Driver(ctx context.Context, req model.DriverRequest) (model.DriverView, error) {
	if req.Strong {
		if !s.Leader.Leading() {
			return model.DriverView{}, s.Leader.NotLeader()
		}
		if err := s.Node.VerifyLeader(ctx); err != nil {
			return model.DriverView{}, fmt.Errorf("verify leadership: %w", err)
		}
	}
	v := s.View()
	d, err := findDriver(v, req.ID)
	if err != nil {
		return model.DriverView{}, err
	}
	return driverDetail(v, d, readerOf(ctx)), nil
}

// WaitDriver blocks until the driver changes or terminates.
func (s *DriversService) WaitDriver(ctx context.Context, req model.WaitDriverRequest) (model.DriverView, error) {
	wake, unwatch := s.Hub.WatchApp(req.ID.Owner())
	defer unwatch()
	for {
		v := s.View()
		d, err := driverOrJob(v, req.ID)
		if err != nil {
			return model.DriverView{}, err
		}
		if d.State.Terminal() || d.ChangeIndex > req.After {
			return driverDetail(v, d, readerOf(ctx)), nil
		}
		select {
		case <-ctx.Done():
			return model.DriverView{}, ctx.Err()
		case <-wake:
		}
	}
}
