package client

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// SetSecret creates or replaces one of the caller's secrets, for use in model.ProcessSpec.Secrets. Running
// processes keep the old value.
func (c *Client) SetSecret(ctx context.Context, name string, value model.Secret) error {
	return c.SetGroupSecret(ctx, "", name, value)
}

// SetGroupSecret is like SetSecret for a secret that all members of a group may use. It requires the operator role,
// unless group is empty, which means the caller.
func (c *Client) SetGroupSecret(ctx context.Context, group, name string, value model.Secret) error {
	if err := model.ValidSecretName(name); err != nil {
		return err
	}
	return c.mutate(ctx, "set secret "+name, c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.SetSecret(ctx, info, group, name, value)
		})
}

// DeleteSecrets deletes the secret that req names. The error wraps model.ErrNotFound if it does not exist.
func (c *Client) DeleteSecrets(ctx context.Context, req api.DeleteSecretsRequest) error {
	return c.mutate(ctx, "delete secret", c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.DeleteSecrets(ctx, info, req)
		})
}

// Secrets lists the secrets of the caller and the caller's groups, or all for an operator.
// No call returns their values.
func (c *Client) Secrets(ctx context.Context) ([]api.SecretView, error) {
	var page api.Page
	fn := func(ctx context.Context, m rpc.MasterClient) (api.SecretsResponse, error) {
		return m.Secrets(ctx, page)
	}
	out, err := followPages(&page,
		func() (api.SecretsResponse, error) { return readLeader(ctx, c, "list secrets", fn) },
		func(v *api.SecretsResponse) (*[]api.SecretView, string) { return &v.Secrets, v.NextPageToken })
	return out.Secrets, err
}

// RekeySecrets encrypts all secrets under the first key in the leader's key file, and returns that key's
// ID. After an error, another call continues the work.
func (c *Client) RekeySecrets(ctx context.Context) (string, error) {
	return readLeader(ctx, c, "re-encrypt secrets", func(ctx context.Context, m rpc.MasterClient) (string, error) {
		return m.RekeySecrets(ctx)
	})
}
