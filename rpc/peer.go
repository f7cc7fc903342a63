package rpc

import (
	"context"

	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
	"github.com/hearthd/hearth/wire"
)

// PeerService is the API between masters.
type PeerService interface {
	// Promise requests the exclusive right to bootstrap the cluster.
	Promise(ctx context.Context, req wire.PromiseRequest) (wire.PromiseResponse, error)
	// PeerStats returns this master's replication state.
	PeerStats(ctx context.Context) (wire.PeerStatsResponse, error)
	// ReportHash sends a follower's FSM hash to the leader for comparison.
	ReportHash(ctx context.Context, req wire.HashReport) (wire.HashComparison, error)
	// SignHash returns this master's FSM hash at a recent log index, signed for a checkpoint. It blocks
	// until the master has applied that index.
	SignHash(ctx context.Context, index uint64) (wire.SignedHash, error)
	// LeaderGone asks a voter to confirm that the leader is dead or unresponsive. It takes at most
	// two dials or a quarter of the election timeout.
	LeaderGone(ctx context.Context, req wire.LeaderGoneRequest) (wire.LeaderGoneResponse, error)
	// Authenticate returns this master's signed identity. Addresses learned from gossip are not
	// trusted without it.
	Authenticate(ctx context.Context, req wire.AuthenticateRequest) (wire.AuthenticateResponse, error)
	// RequireFeatureLevel durably records a feature level, so that older versions refuse the
	// master's data directory. It is idempotent.
	RequireFeatureLevel(ctx context.Context, req wire.FeatureLevelRequest) error
	// Samples returns a page of the workers' latest samples. after is empty, or Next of the previous page.
	Samples(ctx context.Context, after string) (wire.SamplesPage, error)
	// Series is like Samples for the series behind this master's charts.
	Series(ctx context.Context, after string) (wire.SeriesPage, error)
}

type peerServer struct {
	pb.UnimplementedPeerServer
	svc PeerService
}

func (s *peerServer) Promise(ctx context.Context, in *pb.PromiseRequest) (*pb.PromiseResponse, error) {
	out, err := s.svc.Promise(ctx, convert.PromiseRequestFromProto(in))
	return convert.PromiseResponseToProto(out), err
}

func (s *peerServer) PeerStats(ctx context.Context, _ *pb.Empty) (*pb.PeerStatsResponse, error) {
	out, err := s.svc.PeerStats(ctx)
	return convert.PeerStatsResponseToProto(out), err
}

func (s *peerServer) ReportHash(ctx context.Context, in *pb.HashReport) (*pb.HashComparison, error) {
	req, err := convert.HashReportFromProto(in)
	if err != nil {
		return nil, err
	}
	out, err := s.svc.ReportHash(ctx, req)
	return convert.HashComparisonToProto(out), err
}

func (s *peerServer) SignHash(ctx context.Context, in *pb.SignHashRequest) (*pb.SignedHash, error) {
	out, err := s.svc.SignHash(ctx, in.GetIndex())
	return &pb.SignedHash{Master: string(out.Master), Hash: out.Hash, Signature: out.Signature}, err
}

func (s *peerServer) LeaderGone(ctx context.Context, in *pb.LeaderGoneRequest) (*pb.LeaderGoneResponse, error) {
	out, err := s.svc.LeaderGone(ctx, convert.LeaderGoneRequestFromProto(in))
	return convert.LeaderGoneResponseToProto(out), err
}

func (s *peerServer) Authenticate(ctx context.Context, in *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	out, err := s.svc.Authenticate(ctx, convert.AuthenticateRequestFromProto(in))
	return convert.AuthenticateResponseToProto(out), err
}

func (s *peerServer) RequireFeatureLevel(ctx context.Context, in *pb.FeatureLevelRequest) (*pb.Empty, error) {
	req := wire.FeatureLevelRequest{Master: model.MasterID(in.GetMaster()), Level: in.GetLevel()}
	return &pb.Empty{}, s.svc.RequireFeatureLevel(ctx, req)
}

func (s *peerServer) Samples(ctx context.Context, in *pb.StatsRequest) (*pb.SamplesPage, error) {
	page, err := s.svc.Samples(ctx, in.GetAfter())
	if err != nil {
		return nil, err
	}
	return convert.EncodeSamplesPage(page)
}

func (s *peerServer) Series(ctx context.Context, in *pb.StatsRequest) (*pb.SeriesPage, error) {
	page, err := s.svc.Series(ctx, in.GetAfter())
	return &pb.SeriesPage{Data: page.Data, Next: page.Next}, err
}

type peerClient struct{ pb pb.PeerClient }

var _ PeerService = (*peerClient)(nil)

// PeerClient returns a PeerService that calls c. See ClusterClient for timeouts and errors.
func PeerClient(c *Conn) PeerService { return &peerClient{pb: pb.NewPeerClient(c.cc)} }

func (c *peerClient) Promise(ctx context.Context, req wire.PromiseRequest) (wire.PromiseResponse, error) {
	out, err := callWrite(ctx, c.pb.Promise, convert.PromiseRequestToProto(req))
	return convert.PromiseResponseFromProto(out), err
}

func (c *peerClient) PeerStats(ctx context.Context) (wire.PeerStatsResponse, error) {
	out, err := callRead(ctx, c.pb.PeerStats, &pb.Empty{})
	return convert.PeerStatsResponseFromProto(out), err
}

func (c *peerClient) ReportHash(ctx context.Context, req wire.HashReport) (wire.HashComparison, error) {
	out, err := callRead(ctx, c.pb.ReportHash, convert.HashReportToProto(req))
	return convert.HashComparisonFromProto(out), err
}

func (c *peerClient) SignHash(ctx context.Context, index uint64) (wire.SignedHash, error) {
	out, err := callRead(ctx, c.pb.SignHash, &pb.SignHashRequest{Index: index})
	return wire.SignedHash{
		Master: model.MasterID(out.GetMaster()), Hash: out.GetHash(), Signature: out.GetSignature(),
	}, err
}

func (c *peerClient) LeaderGone(ctx context.Context, req wire.LeaderGoneRequest) (wire.LeaderGoneResponse, error) {
	out, err := callRead(ctx, c.pb.LeaderGone, convert.LeaderGoneRequestToProto(req))
	return convert.LeaderGoneResponseFromProto(out), err
}

func (c *peerClient) Authenticate(
	ctx context.Context, req wire.AuthenticateRequest,
) (wire.AuthenticateResponse, error) {
	out, err := callRead(ctx, c.pb.Authenticate, convert.AuthenticateRequestToProto(req))
	return convert.AuthenticateResponseFromProto(out), err
}

func (c *peerClient) RequireFeatureLevel(ctx context.Context, req wire.FeatureLevelRequest) error {
	in := &pb.FeatureLevelRequest{Master: string(req.Master), Level: req.Level}
	_, err := callWrite(ctx, c.pb.RequireFeatureLevel, in)
	return err
}

func (c *peerClient) Samples(ctx context.Context, after string) (wire.SamplesPage, error) {
	out, err := callRead(ctx, c.pb.Samples, &pb.StatsRequest{After: after})
	page := wire.SamplesPage{Next: out.GetNext()}
	for _, x := range out.GetSamples() {
		page.Samples = append(page.Samples, wire.WorkerSample{
			Worker: model.WorkerID(x.GetWorker()), AgeMs: x.GetAgeMs(),
			Stats: convert.WorkerStatsFromProto(x.GetStats()),
		})
	}
	return page, err
}

func (c *peerClient) Series(ctx context.Context, after string) (wire.SeriesPage, error) {
	out, err := callRead(ctx, c.pb.Series, &pb.StatsRequest{After: after})
	return wire.SeriesPage{Data: out.GetData(), Next: out.GetNext()}, err
}
