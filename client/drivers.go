package client

import (
	"context"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// DriverFromEnv returns the cluster-mode driver attempt identified by the environment variables
// that a worker sets. id is empty if there is none.
func DriverFromEnv(env []string) (id model.JobID, attempt int) {
	for _, kv := range env {
		if v, ok := strings.CutPrefix(kv, "HEARTH_DRIVER_ID="); ok {
			id = model.JobID(v)
		}
		if v, ok := strings.CutPrefix(kv, "HEARTH_DRIVER_ATTEMPT="); ok {
			attempt, _ = strconv.Atoi(v) // 0 on error, rejected below
		}
	}
	if !model.ValidDriverID(id) || attempt < 1 {
		return "", 0
	}
	return id, attempt
}

// owned links spec to this client's cluster-mode driver, if any.
func (c *Client) owned(spec model.JobSpec) model.JobSpec {
	if spec.Driver == "" {
		spec.Driver, spec.Attempt = c.cfg.Driver, c.cfg.Attempt
	}
	return spec
}

// SubmitDriver queues a cluster-mode driver under a new request ID. It does not wait for the driver
// to start.
func (c *Client) SubmitDriver(ctx context.Context, spec model.JobSpec) (api.SubmitDriverResponse, error) {
	return c.SubmitDriverWithID(ctx, c.NewRequestID(), spec)
}

// SubmitDriverWithID queues a driver. Calls with the same request ID return the same driver, even
// from different clients.
func (c *Client) SubmitDriverWithID(
	ctx context.Context, requestID string, spec model.JobSpec,
) (api.SubmitDriverResponse, error) {
	var out api.SubmitDriverResponse
	err := c.mutate(ctx, "submit driver "+spec.Name, requestID,
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (err error) {
			out, err = m.SubmitDriver(ctx, info, spec)
			return err
		})
	if err != nil {
		return api.SubmitDriverResponse{}, err
	}
	c.sawIndex(out.Index)
	c.leader.Hint(out.LeaderAddr)
	return out, nil
}

// KillDriver kills a driver. A launched driver becomes terminal when its process exits.
func (c *Client) KillDriver(ctx context.Context, id model.JobID, reason string) error {
	return c.mutate(ctx, "kill driver "+string(id), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.KillDriver(ctx, info, id, reason)
		})
}

// KillDrivers kills all drivers. It requires the operator role.
func (c *Client) KillDrivers(ctx context.Context, reason string) error {
	return c.mutate(ctx, "kill all drivers", c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.KillDrivers(ctx, info, reason)
		})
}

// Drivers lists cluster-mode drivers. It follows pages; see api.Page.
func (c *Client) Drivers(ctx context.Context, req api.DriversRequest) (api.DriversResponse, error) {
	out, err := readPages(ctx, c, "list drivers", &req.Page,
		func(ctx context.Context, m rpc.MasterClient) (api.DriversResponse, error) { return m.Drivers(ctx, req) },
		func(v *api.DriversResponse) (*[]api.DriverView, string) { return &v.Drivers, v.NextPageToken })
	out.Drivers = withoutRepeats(out.Drivers, func(d *api.DriverView) model.JobID { return d.ID })
	return out, err
}

// Driver returns a driver and its attempts. If a replica does not have it, Driver checks with the
// leader.
func (c *Client) Driver(ctx context.Context, id string) (api.DriverView, error) {
	return getView(ctx, c, "describe driver ", id, c.DriverFromLeader,
		func(ctx context.Context, m rpc.MasterClient) (api.DriverView, error) {
			return m.Driver(ctx, api.DriverRequest{ID: id})
		})
}

// WaitDriver blocks until the driver's ChangeIndex exceeds after or the driver terminates.
func (c *Client) WaitDriver(ctx context.Context, id model.JobID, after uint64) (api.DriverView, error) {
	return waitView(ctx, c, "wait for driver ", string(id), c.DriverFromLeader,
		func(ctx context.Context, m rpc.MasterClient) (api.DriverView, bool, error) {
			v, err := m.WaitDriver(ctx, api.WaitDriverRequest{ID: id, After: after})
			return v, v.ChangeIndex > after || v.Terminal, err
		})
}

// DriverFromLeader is like Driver, but the result is never stale. It needs a leader.
func (c *Client) DriverFromLeader(ctx context.Context, id string) (api.DriverView, error) {
	what := "describe driver " + id
	return readLeader(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) (api.DriverView, error) {
		return m.Driver(ctx, api.DriverRequest{ID: id, Strong: true})
	})
}

// StartConnectServer returns the driver of the caller's Spark Connect server, which it queues if necessary.
// It does not wait for the driver to start. Stop the server with KillDriver.
func (c *Client) StartConnectServer(
	ctx context.Context, req api.StartConnectServerRequest,
) (api.SubmitDriverResponse, error) {
	var out api.SubmitDriverResponse
	err := c.mutate(ctx, "start your Spark Connect server", c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (err error) {
			out, err = m.StartConnectServer(ctx, info, req)
			return err
		})
	c.sawIndex(out.Index)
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
