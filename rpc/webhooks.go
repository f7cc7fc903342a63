package rpc

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
)

// WebhookService manages the webhooks that jobs can notify. All of its methods are leader only.
type WebhookService interface {
	// SetWebhook creates a webhook or replaces its URL.
	SetWebhook(ctx context.Context, call CallInfo, name string, url model.Secret) error
	// DeleteWebhook deletes a webhook.
	DeleteWebhook(ctx context.Context, call CallInfo, name string) error
	// TestWebhook posts a test message, and returns the receiver's failure.
	TestWebhook(ctx context.Context, name string) error
	// Webhooks lists the webhooks.
	Webhooks(ctx context.Context) (api.WebhooksView, error)
}

type webhooksServer struct {
	pb.UnimplementedWebhooksServer
	svc WebhookService
}

func (s *webhooksServer) SetWebhook(ctx context.Context, in *pb.SetWebhookRequest) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.SetWebhook(ctx, callInfo(ctx), in.GetName(), model.Secret(in.GetUrl()))
}

func (s *webhooksServer) DeleteWebhook(ctx context.Context, in *pb.WebhookRef) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.DeleteWebhook(ctx, callInfo(ctx), in.GetName())
}

func (s *webhooksServer) TestWebhook(ctx context.Context, in *pb.WebhookRef) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.TestWebhook(ctx, in.GetName())
}

func (s *webhooksServer) Webhooks(ctx context.Context, _ *pb.Empty) (*pb.WebhooksView, error) {
	out, err := s.svc.Webhooks(ctx)
	return convert.WebhooksViewToProto(out), err
}

type webhooksClient struct {
	pb pb.WebhooksClient
}

// WebhookClient returns a WebhookService that calls c. See ClusterClient for timeouts and errors.
func WebhookClient(c *Conn) WebhookService {
	return &webhooksClient{pb: pb.NewWebhooksClient(c.cc)}
}

func (c *webhooksClient) SetWebhook(ctx context.Context, call CallInfo, name string, url model.Secret) error {
	in := &pb.SetWebhookRequest{Name: name, Url: url.Reveal()}
	_, err := callWrite(withCall(ctx, call), c.pb.SetWebhook, in)
	return err
}

func (c *webhooksClient) DeleteWebhook(ctx context.Context, call CallInfo, name string) error {
	_, err := callWrite(withCall(ctx, call), c.pb.DeleteWebhook, &pb.WebhookRef{Name: name})
	return err
}

func (c *webhooksClient) TestWebhook(ctx context.Context, name string) error {
	_, err := callRead(ctx, c.pb.TestWebhook, &pb.WebhookRef{Name: name})
	return err
}

func (c *webhooksClient) Webhooks(ctx context.Context) (api.WebhooksView, error) {
	out, err := callRead(ctx, c.pb.Webhooks, &pb.Empty{})
	return convert.WebhooksViewFromProto(out), err
}
