package client

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// RegisterApp registers an application under a new request ID.
func (c *Client) RegisterApp(ctx context.Context, spec model.AppSpec) (api.RegisterAppResponse, error) {
	return c.RegisterAppWithID(ctx, c.NewRequestID(), spec)
}

// RegisterAppWithID registers an application. Calls with the same request ID return the same
// application, even from different clients.
func (c *Client) RegisterAppWithID(
	ctx context.Context, requestID string, spec model.AppSpec,
) (api.RegisterAppResponse, error) {
	spec = c.owned(spec)
	var out api.RegisterAppResponse
	err := c.mutate(ctx, "register application "+spec.Name, requestID,
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (err error) {
			out, err = m.RegisterApp(ctx, info, spec)
			return err
		})
	if err != nil {
		return api.RegisterAppResponse{}, err
	}
	c.sawIndex(out.Index)
	c.leader.Hint(out.LeaderAddr)
	return out, nil
}

// FinishApp reports an application's final state on behalf of its driver.
func (c *Client) FinishApp(ctx context.Context, req api.FinishAppRequest) error {
	return c.mutate(ctx, "finish application "+string(req.App), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.FinishApp(ctx, info, req)
		})
}

// KillApp terminates an application as KILLED.
func (c *Client) KillApp(ctx context.Context, app model.AppID, reason string) error {
	return c.mutate(ctx, "kill application "+string(app), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.KillApp(ctx, info, app, reason)
		})
}

// KillExecutors kills executors. They are replaced unless the target is lowered.
func (c *Client) KillExecutors(ctx context.Context, req api.KillExecutorsRequest) error {
	return c.mutate(ctx, "kill executors of "+string(req.App), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.KillExecutors(ctx, info, req)
		})
}

// SetTargets sets the target executor count per profile.
func (c *Client) SetTargets(ctx context.Context, req api.SetTargetsRequest) error {
	return c.mutate(ctx, "set executor targets of "+string(req.App), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.SetTargets(ctx, info, req)
		})
}

// Apps lists applications.
func (c *Client) Apps(ctx context.Context, req api.AppsRequest) (api.AppsResponse, error) {
	return read(ctx, c, "list applications", func(ctx context.Context, m rpc.MasterClient) (api.AppsResponse, error) {
		return m.Apps(ctx, req)
	})
}

// History returns one page of the history.
func (c *Client) History(ctx context.Context, req api.HistoryRequest) (api.HistoryView, error) {
	return read(ctx, c, "list the history", func(ctx context.Context, m rpc.MasterClient) (api.HistoryView, error) {
		return m.History(ctx, req)
	})
}

// App returns an application and its executors. If a replica does not have it, App checks with the
// leader.
func (c *Client) App(ctx context.Context, req api.AppRequest) (api.AppView, error) {
	if req.Strong {
		return c.strongApp(ctx, req.ID)
	}
	return getView(ctx, c, "describe application ", req.ID, c.strongApp,
		func(ctx context.Context, m rpc.MasterClient) (api.AppView, error) { return m.App(ctx, req) })
}

// WaitApp blocks until the application's ChangeIndex exceeds after or the application terminates.
// The index does not follow every change of an executor; poll App for those.
func (c *Client) WaitApp(ctx context.Context, id model.AppID, after uint64) (api.AppView, error) {
	return waitView(ctx, c, "wait for application ", string(id), c.strongApp,
		func(ctx context.Context, m rpc.MasterClient) (api.AppView, bool, error) {
			v, err := m.WaitApp(ctx, api.WaitAppRequest{App: id, After: after})
			return v, v.ChangeIndex > after || v.Terminal, err
		})
}

func (c *Client) strongApp(ctx context.Context, id string) (api.AppView, error) {
	what := "describe application " + id
	return readLeader(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) (api.AppView, error) {
		return m.App(ctx, api.AppRequest{ID: id, Strong: true})
	})
}

// WaitEnded blocks until the application terminates.
func (c *Client) WaitEnded(ctx context.Context, app model.AppID) (api.AppView, error) {
	var after uint64
	for {
		view, err := c.WaitApp(ctx, app, after)
		if err != nil || view.Terminal {
			return view, err
		}
		after = view.ChangeIndex
	}
}
