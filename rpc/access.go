package rpc

import (
	"context"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
	"github.com/hearthd/hearth/wire"
)

// AccessService manages access tokens, secrets and the audit log.
type AccessService interface {
	SecretService

	// CreateToken adds a token. Leader only.
	CreateToken(ctx context.Context, call CallInfo, req api.CreateTokenRequest) error
	// RevokeToken invalidates a token. Leader only.
	RevokeToken(ctx context.Context, call CallInfo, id model.TokenID) error
	// EndSessions ends the browser sessions of the caller's token. Leader only.
	EndSessions(ctx context.Context, call CallInfo) error
	// RemoveUser atomically revokes a user's tokens, kills their work, and deletes their secrets and saved
	// properties. Leader only.
	RemoveUser(ctx context.Context, call CallInfo, name string) error
	// UnpurgedWorkers lists the workers that have not confirmed a user's latest removal, from the local replica.
	UnpurgedWorkers(ctx context.Context, name string) ([]model.WorkerID, error)
	// SignIn creates a token for a person whom the calling master has verified. Leader only.
	SignIn(ctx context.Context, call CallInfo, req wire.SignInRequest) error
	// LinkUser binds a user to a subject of the OpenID Connect provider. If subject is empty, it confirms the
	// identity that the user has. Leader only.
	LinkUser(ctx context.Context, call CallInfo, name, subject string) error
	// Tokens lists the tokens in the local replica.
	Tokens(ctx context.Context) ([]api.TokenView, error)
	// SparkSecret returns the Spark secret of the caller's token.
	SparkSecret(ctx context.Context) (api.SparkSecretResponse, error)
	// Audit reads the audit log from the local replica.
	Audit(ctx context.Context, req api.AuditRequest) (api.AuditResponse, error)
	// RecordAudit commits a standby's audit lines. It is not forwarded: a standby returns
	// ErrNotLeader.
	RecordAudit(ctx context.Context, req wire.RecordAuditRequest) error
}

type accessServer struct {
	pb.UnimplementedAccessServer
	svc AccessService
}

func (s *accessServer) CreateToken(ctx context.Context, in *pb.CreateTokenRequest) (*pb.Empty, error) {
	req := api.CreateTokenRequest{
		Name: in.GetName(), Role: model.Role(in.GetRole()), LifetimeMs: in.GetLifetimeMs(),
		SamePerson: in.GetSamePerson(),
	}
	if len(in.GetHash()) != len(req.Hash) {
		return nil, fmt.Errorf("create token: %w: hash has %d bytes, want %d",
			model.ErrInvalid, len(in.GetHash()), len(req.Hash))
	}
	copy(req.Hash[:], in.GetHash())
	return &pb.Empty{}, s.svc.CreateToken(ctx, callInfo(ctx), req)
}

func (s *accessServer) RevokeToken(ctx context.Context, in *pb.RevokeTokenRequest) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.RevokeToken(ctx, callInfo(ctx), model.TokenID(in.GetId()))
}

func (s *accessServer) EndSessions(ctx context.Context, _ *pb.Empty) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.EndSessions(ctx, callInfo(ctx))
}

func (s *accessServer) RemoveUser(ctx context.Context, in *pb.UserRequest) (*pb.Empty, error) {
	if err := model.ValidTokenName(in.GetName()); err != nil {
		return nil, err
	}
	return &pb.Empty{}, s.svc.RemoveUser(ctx, callInfo(ctx), in.GetName())
}

func (s *accessServer) UnpurgedWorkers(ctx context.Context, in *pb.UserRequest) (*pb.UnpurgedWorkersResponse, error) {
	ids, err := s.svc.UnpurgedWorkers(ctx, in.GetName())
	return &pb.UnpurgedWorkersResponse{Workers: each(ids, func(id model.WorkerID) string { return string(id) })}, err
}

func (s *accessServer) SignIn(ctx context.Context, in *pb.SignInRequest) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.SignIn(ctx, callInfo(ctx), convert.SignInRequestFromProto(in))
}

func (s *accessServer) LinkUser(ctx context.Context, in *pb.LinkUserRequest) (*pb.Empty, error) {
	if err := model.ValidTokenName(in.GetName()); err != nil {
		return nil, err
	}
	return &pb.Empty{}, s.svc.LinkUser(ctx, callInfo(ctx), in.GetName(), in.GetSubject())
}

func (s *accessServer) Tokens(ctx context.Context, _ *pb.Empty) (*pb.TokensResponse, error) {
	out, err := s.svc.Tokens(ctx)
	return &pb.TokensResponse{Tokens: each(out, convert.TokenViewToProto)}, err
}

func (s *accessServer) SparkSecret(ctx context.Context, _ *pb.Empty) (*pb.SparkSecretResponse, error) {
	out, err := s.svc.SparkSecret(ctx)
	return &pb.SparkSecretResponse{Secret: out.Secret.Reveal(), Tls: out.TLS}, err
}

func (s *accessServer) Audit(ctx context.Context, in *pb.AuditRequest) (*pb.AuditResponse, error) {
	req := convert.AuditRequestFromProto(in)
	req.Limit = int(min(max(in.GetLimit(), 0), api.MaxAuditResponse))
	out, err := s.svc.Audit(ctx, req)
	return convert.AuditResponseToProto(out), err
}

func (s *accessServer) RecordAudit(ctx context.Context, in *pb.RecordAuditRequest) (*pb.Empty, error) {
	if n := len(in.GetLines()); n > model.MaxAuditLines {
		return nil, fmt.Errorf("record audit lines: %w: got %d lines, the limit is %d",
			model.ErrInvalid, n, model.MaxAuditLines)
	}
	return &pb.Empty{}, s.svc.RecordAudit(ctx, convert.RecordAuditRequestFromProto(in))
}

type accessClient struct {
	pb pb.AccessClient
}

var _ AccessService = (*accessClient)(nil)

// AccessClient returns an AccessService that calls c. See ClusterClient for timeouts and errors.
func AccessClient(c *Conn) AccessService {
	return &accessClient{pb: pb.NewAccessClient(c.cc)}
}

func (c *accessClient) CreateToken(ctx context.Context, call CallInfo, req api.CreateTokenRequest) error {
	_, err := callWrite(withCall(ctx, call), c.pb.CreateToken, &pb.CreateTokenRequest{
		Name: req.Name, Role: string(req.Role), Hash: req.Hash[:], LifetimeMs: req.LifetimeMs,
		SamePerson: req.SamePerson,
	})
	return err
}

func (c *accessClient) RevokeToken(ctx context.Context, call CallInfo, id model.TokenID) error {
	_, err := callWrite(withCall(ctx, call), c.pb.RevokeToken, &pb.RevokeTokenRequest{Id: string(id)})
	return err
}

func (c *accessClient) EndSessions(ctx context.Context, call CallInfo) error {
	_, err := callWrite(withCall(ctx, call), c.pb.EndSessions, &pb.Empty{})
	return err
}

func (c *accessClient) RemoveUser(ctx context.Context, call CallInfo, name string) error {
	_, err := callWrite(withCall(ctx, call), c.pb.RemoveUser, &pb.UserRequest{Name: name})
	return err
}

func (c *accessClient) UnpurgedWorkers(ctx context.Context, name string) ([]model.WorkerID, error) {
	out, err := callRead(ctx, c.pb.UnpurgedWorkers, &pb.UserRequest{Name: name})
	return each(out.GetWorkers(), func(id string) model.WorkerID { return model.WorkerID(id) }), err
}

func (c *accessClient) SignIn(ctx context.Context, call CallInfo, req wire.SignInRequest) error {
	_, err := callWrite(withCall(ctx, call), c.pb.SignIn, convert.SignInRequestToProto(req))
	return err
}

func (c *accessClient) LinkUser(ctx context.Context, call CallInfo, name, subject string) error {
	_, err := callWrite(withCall(ctx, call), c.pb.LinkUser, &pb.LinkUserRequest{Name: name, Subject: subject})
	return err
}

func (c *accessClient) Tokens(ctx context.Context) ([]api.TokenView, error) {
	out, err := callRead(ctx, c.pb.Tokens, &pb.Empty{})
	return each(out.GetTokens(), convert.TokenViewFromProto), err
}

func (c *accessClient) SparkSecret(ctx context.Context) (api.SparkSecretResponse, error) {
	out, err := callRead(ctx, c.pb.SparkSecret, &pb.Empty{})
	return api.SparkSecretResponse{Secret: model.Secret(out.GetSecret()), TLS: out.GetTls()}, err
}

func (c *accessClient) Audit(ctx context.Context, req api.AuditRequest) (api.AuditResponse, error) {
	out, err := callRead(ctx, c.pb.Audit, convert.AuditRequestToProto(req))
	return convert.AuditResponseFromProto(out), err
}

func (c *accessClient) RecordAudit(ctx context.Context, req wire.RecordAuditRequest) error {
	_, err := callWrite(ctx, c.pb.RecordAudit, convert.RecordAuditRequestToProto(req))
	return err
}
