package rpc

import (
	"context"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
)

// SecretService is the part of AccessService that manages users' secrets.
type SecretService interface {
	// SetSecret creates or replaces a secret of a group, or of the caller if group is empty. Leader only.
	SetSecret(ctx context.Context, call CallInfo, group, name string, value model.Secret) error
	// DeleteSecrets deletes the secret that req names. Leader only.
	DeleteSecrets(ctx context.Context, call CallInfo, req api.DeleteSecretsRequest) error
	// Secrets lists the secrets of the caller and the caller's groups, or all for an operator. Leader only.
	Secrets(ctx context.Context, page api.Page) (api.SecretsResponse, error)
	// RekeySecrets encrypts all secrets under the primary key, and returns its ID. Leader only.
	RekeySecrets(ctx context.Context) (string, error)
	// ProcessSecrets returns the values, by name, of the secrets of a process that the calling worker is
	// launching, without the optional ones that its owner lacks. credential is the launch request's Secret.
	ProcessSecrets(ctx context.Context, ref model.ExecutorRef, credential model.Secret) (map[string]model.Secret, error)
}

func (s *accessServer) SetSecret(ctx context.Context, in *pb.SetSecretRequest) (*pb.Empty, error) {
	if len(in.GetValue()) > model.MaxSecretBytes {
		return nil, fmt.Errorf("%w: a secret may have at most %d bytes", model.ErrInvalid, model.MaxSecretBytes)
	}
	return &pb.Empty{}, s.svc.SetSecret(ctx, callInfo(ctx), in.GetGroup(), in.GetName(), model.Secret(in.GetValue()))
}

func (s *accessServer) DeleteSecrets(ctx context.Context, in *pb.DeleteSecretsRequest) (*pb.Empty, error) {
	if len(in.GetName())+len(in.GetUser()) > model.MaxReasonBytes {
		return nil, fmt.Errorf("%w: the name of the secret or its user is too long", model.ErrInvalid)
	}
	req := api.DeleteSecretsRequest{User: in.GetUser(), Group: in.GetGroup(), Name: in.GetName()}
	return &pb.Empty{}, s.svc.DeleteSecrets(ctx, callInfo(ctx), req)
}

func (s *accessServer) Secrets(ctx context.Context, in *pb.PageRequest) (*pb.SecretsResponse, error) {
	out, err := s.svc.Secrets(ctx, convert.PageFromProto(in))
	return convert.SecretsResponseToProto(out), err
}

func (s *accessServer) RekeySecrets(ctx context.Context, _ *pb.Empty) (*pb.RekeySecretsResponse, error) {
	id, err := s.svc.RekeySecrets(ctx)
	return &pb.RekeySecretsResponse{KeyId: id}, err
}

func (s *accessServer) ProcessSecrets(
	ctx context.Context, in *pb.ProcessSecretsRequest,
) (*pb.ProcessSecretsResponse, error) {
	ref := convert.ExecutorRefFromProto(in.GetRef())
	values, err := s.svc.ProcessSecrets(ctx, ref, model.Secret(in.GetCredential()))
	out := &pb.ProcessSecretsResponse{Values: map[string][]byte{}}
	for name, value := range values {
		out.Values[name] = []byte(value)
	}
	return out, err
}

func (c *accessClient) SetSecret(ctx context.Context, call CallInfo, group, name string, value model.Secret) error {
	in := &pb.SetSecretRequest{Group: group, Name: name, Value: []byte(value)}
	_, err := callWrite(withCall(ctx, call), c.pb.SetSecret, in)
	return err
}

func (c *accessClient) DeleteSecrets(ctx context.Context, call CallInfo, req api.DeleteSecretsRequest) error {
	in := &pb.DeleteSecretsRequest{User: req.User, Group: req.Group, Name: req.Name}
	_, err := callWrite(withCall(ctx, call), c.pb.DeleteSecrets, in)
	return err
}

func (c *accessClient) Secrets(ctx context.Context, page api.Page) (api.SecretsResponse, error) {
	out, err := callRead(ctx, c.pb.Secrets, convert.PageToProto(page))
	return convert.SecretsResponseFromProto(out), err
}

func (c *accessClient) RekeySecrets(ctx context.Context) (string, error) {
	out, err := callRead(ctx, c.pb.RekeySecrets, &pb.Empty{})
	return out.GetKeyId(), err
}

func (c *accessClient) ProcessSecrets(
	ctx context.Context, ref model.ExecutorRef, credential model.Secret,
) (map[string]model.Secret, error) {
	in := &pb.ProcessSecretsRequest{Ref: convert.ExecutorRefToProto(ref), Credential: credential.Reveal()}
	out, err := callRead(ctx, c.pb.ProcessSecrets, in)
	values := map[string]model.Secret{}
	for name, value := range out.GetValues() {
		values[name] = model.Secret(value)
	}
	return values, err
}
