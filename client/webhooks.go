package client

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// SetWebhook creates a webhook for use in model.ProcessSpec.Notify, or replaces its URL. It requires the operator
// role.
func (c *Client) SetWebhook(ctx context.Context, name string, url model.Secret) error {
	return c.mutate(ctx, "set webhook "+name, c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.SetWebhook(ctx, info, name, url)
		})
}

// DeleteWebhook deletes a webhook. It requires the operator role.
func (c *Client) DeleteWebhook(ctx context.Context, name string) error {
	return c.mutate(ctx, "delete webhook "+name, c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.DeleteWebhook(ctx, info, name)
		})
}

// TestWebhook makes the leader post a test message, and returns the receiver's failure. It requires the operator
// role.
func (c *Client) TestWebhook(ctx context.Context, name string) error {
	_, err := readLeader(ctx, c, "test webhook "+name, func(ctx context.Context, m rpc.MasterClient) (struct{}, error) {
		return struct{}{}, m.TestWebhook(ctx, name)
	})
	return err
}

// Webhooks lists the webhooks. No call returns their URLs.
func (c *Client) Webhooks(ctx context.Context) (api.WebhooksView, error) {
	const what = "list webhooks"
	return readLeader(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) (api.WebhooksView, error) {
		return m.Webhooks(ctx)
	})
}
