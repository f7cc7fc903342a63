package client

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// CreateToken adds an access token. Only the hash of its secret is sent.
func (c *Client) CreateToken(ctx context.Context, req api.CreateTokenRequest) error {
	return c.mutate(ctx, "create token for "+req.Name, c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.CreateToken(ctx, info, req)
		})
}

// RevokeToken invalidates an access token.
func (c *Client) RevokeToken(ctx context.Context, id model.TokenID) error {
	return c.mutate(ctx, "revoke "+string(id), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.RevokeToken(ctx, info, id)
		})
}

// RemoveUser atomically revokes a user's tokens, kills their work, and deletes their secrets and saved Spark Connect
// properties. It leaves groups, queues and limits, and does not wait for the workers; see UnpurgedWorkers.
func (c *Client) RemoveUser(ctx context.Context, name string) error {
	return c.mutate(ctx, "remove user "+name, c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.RemoveUser(ctx, info, name)
		})
}

// UnpurgedWorkers lists the workers that may still have processes or files from before a user's latest removal. It
// includes those that are DEAD or LEFT.
func (c *Client) UnpurgedWorkers(ctx context.Context, name string) ([]model.WorkerID, error) {
	what := "check the removal of " + name
	return read(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) ([]model.WorkerID, error) {
		return m.UnpurgedWorkers(ctx, name)
	})
}

// LinkUser lets the person with a subject at the cluster's OpenID Connect provider sign in as a user, and lets their
// jobs run under the Unix account of that name. If subject is empty, it is that with which the user has signed in.
func (c *Client) LinkUser(ctx context.Context, name, subject string) error {
	return c.mutate(ctx, "link user "+name, c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.LinkUser(ctx, info, name, subject)
		})
}

// Tokens lists access tokens.
func (c *Client) Tokens(ctx context.Context) ([]api.TokenView, error) {
	return read(ctx, c, "list tokens", func(ctx context.Context, m rpc.MasterClient) ([]api.TokenView, error) {
		return m.Tokens(ctx)
	})
}

// SparkSecret returns the spark.authenticate.secret that identifies the user of the client's token.
// It is valid for as long as that token is.
func (c *Client) SparkSecret(ctx context.Context) (api.SparkSecretResponse, error) {
	const what = "get Spark secret"
	return read(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) (api.SparkSecretResponse, error) {
		return m.SparkSecret(ctx)
	})
}

// Audit reads the audit log.
func (c *Client) Audit(ctx context.Context, req api.AuditRequest) (api.AuditResponse, error) {
	return read(ctx, c, "read audit log", func(ctx context.Context, m rpc.MasterClient) (api.AuditResponse, error) {
		return m.Audit(ctx, req)
	})
}
