package client

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// StartConnectServer returns the driver of the caller's Spark Connect server, which it queues if necessary.
// It does not wait for the driver to start. Stop the server with KillJob.
func (c *Client) StartConnectServer(
	ctx context.Context, req api.StartConnectServerRequest,
) (api.SubmitJobResponse, error) {
	var out api.SubmitJobResponse
	err := c.mutate(ctx, "start your Spark Connect server", c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (err error) {
			out, err = m.StartConnectServer(ctx, info, req)
			return err
		})
	c.sawIndex(out.Index)
	if err == nil {
		out.Warning = c.withClearKeysWarning(ctx, out.Warning, &model.ProcessSpec{SparkProperties: req.Properties})
	}
	return out, err
}

// ConnectServers lists the Spark Connect servers of all users.
func (c *Client) ConnectServers(ctx context.Context) (api.ConnectServersView, error) {
	var page api.Page
	return readPages(ctx, c, "list Spark Connect servers", &page,
		func(ctx context.Context, m rpc.MasterClient) (api.ConnectServersView, error) {
			return m.ConnectServers(ctx, page)
		},
		func(v *api.ConnectServersView) (*[]api.ConnectServerView, string) { return &v.Servers, v.NextPageToken })
}
