//go:build linux

package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"github.com/hearthd/hearth/internal/unixsocket"
	"github.com/hearthd/hearth/model"
)

// Limits on the window of a planned restart.
const (
	// DefaultRestartWindow is how long the leader and the supervisor wait for the worker to return.
	DefaultRestartWindow = time.Minute
	// MinRestartWindow leaves the worker enough time to start.
	MinRestartWindow = 5 * time.Second
	// MaxRestartWindow is the leader's limit.
	MaxRestartWindow = model.MaxRestartMs * time.Millisecond
)

// ErrNotRunning means that no worker is listening on the data directory's control socket.
var ErrNotRunning = errors.New("no worker is running in this data directory")

// Client calls a local worker's control socket. Its methods block until the worker responds or ctx
// is canceled, and return the status from before the operation. Errors preserve model.ErrNoLeader,
// ErrRejected, ErrConflict and ErrInvalid. Safe for concurrent use.
type Client struct{ dataDir string }

// NewClient returns a client for the worker in dataDir. It does not connect.
func NewClient(dataDir string) Client { return Client{dataDir: dataDir} }

// Status returns the worker's status.
func (c Client) Status(ctx context.Context) (Status, error) {
	return c.call(ctx, controlRequest{Op: opStatus})
}

// Handover holds the options of a planned restart.
type Handover struct {
	// Window is how long the leader and the supervisor wait for the worker to return; 0 means
	// DefaultRestartWindow.
	Window time.Duration
	// Force restarts the worker even if it has no leader.
	Force bool
}

// Restart restarts the worker and keeps its executors running. It returns once the handover is
// complete, just before the old worker exits.
func (c Client) Restart(ctx context.Context, h Handover) (Status, error) {
	return c.call(ctx, controlRequest{Op: opRestart, WindowMs: h.Window.Milliseconds(), Force: h.Force})
}

// StopKeepingExecutors is like Restart, but the caller must start the worker again within the
// window.
func (c Client) StopKeepingExecutors(ctx context.Context, h Handover) (Status, error) {
	return c.call(ctx, controlRequest{Op: opKeep, WindowMs: h.Window.Milliseconds(), Force: h.Force})
}

// Stop starts a graceful stop, like SIGTERM, and does not wait for it to finish.
func (c Client) Stop(ctx context.Context) (Status, error) {
	return c.call(ctx, controlRequest{Op: opStop})
}

// Decommission makes the worker request its own drain, and waits until the leader commits it.
func (c Client) Decommission(ctx context.Context, t model.DrainTerms) (Status, error) {
	req := controlRequest{Op: opDecommission, DeadlineMs: t.DeadlineMs, IdleOnly: t.IdleOnly, Reason: t.Reason}
	return c.call(ctx, req)
}

// Rejoin makes the worker leave cluster, which must be its current one, and join the cluster of its
// masters.
func (c Client) Rejoin(ctx context.Context, cluster string) (Status, error) {
	return c.call(ctx, controlRequest{Op: opRejoin, Cluster: cluster})
}

// call sends one request to the worker's control socket. It returns ErrNotRunning if no worker listens there.
func (c Client) call(ctx context.Context, req controlRequest) (Status, error) {
	resp, err := c.exchange(ctx, req)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
		return Status{}, fmt.Errorf("%w: %s", ErrNotRunning, c.dataDir)
	case err != nil:
		return Status{}, fmt.Errorf("contact the worker in %s: %w", c.dataDir, err)
	case resp.Version != controlVersion:
		return Status{}, fmt.Errorf("the worker in %s uses control protocol version %d, this command uses %d",
			c.dataDir, resp.Version, controlVersion)
	case resp.Error != nil:
		return Status{}, resp.Error
	case resp.Status == nil:
		return Status{}, fmt.Errorf("empty response from the worker in %s: %w", c.dataDir, model.ErrUnavailable)
	}
	return *resp.Status, nil
}

// exchange writes req to a new connection and reads the response. Canceling ctx interrupts both.
func (c Client) exchange(ctx context.Context, req controlRequest) (resp controlResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout+2*controlReadTimeout)
	defer cancel()
	conn, err := unixsocket.Dial(ctx, SocketPath(c.dataDir))
	if err != nil {
		return resp, err
	}
	defer func() { _ = conn.Close() }()
	// A deadline in the past interrupts blocked reads and writes.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	req.Version = controlVersion
	b, err := json.Marshal(req)
	if err != nil {
		return resp, err
	}
	if _, err = conn.Write(b); err == nil {
		err = conn.CloseWrite()
	}
	if err == nil {
		err = readControl(conn, maxControlResponse, &resp)
	}
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	return resp, err
}
