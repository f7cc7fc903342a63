//go:build linux

package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/unixsocket"
	"github.com/hearthd/hearth/model"
)

// Commands such as `hearth worker restart` reach the worker through a Unix socket in its data
// directory. A connection carries one JSON request and one JSON response, each terminated by EOF.
// Only the worker's user and root may connect.

const (
	controlFile    = "control.sock"
	controlVersion = 1

	maxControlConns    = 8
	maxControlRequest  = 4 << 10
	maxControlResponse = 16 << 20 // fits the status of a worker with the maximum number of executors

	acceptRetryDelay   = time.Second
	controlReadTimeout = 5 * time.Second
	checkTimeout       = 10 * time.Second // for the check before a restart
	// controlTimeout bounds the slowest operation: the check, a handover (15 s) and its final
	// supervisor call (20 s).
	controlTimeout = checkTimeout + 35*time.Second
)

// SocketPath returns the path of the control socket of the worker in dataDir.
func SocketPath(dataDir string) string { return filepath.Join(dataDir, controlFile) }

// Worker executes control requests. See Client for the semantics of each operation.
type Worker interface {
	Status(ctx context.Context) (Status, error)
	Stop(ctx context.Context) error
	Rejoin(ctx context.Context, cluster string) error
	Decommission(ctx context.Context, t model.DrainTerms) error
	// HandOver stops the worker, or restarts it if restart is set, and keeps its executors running.
	HandOver(ctx context.Context, h Handover, restart bool) error
}

type controlOp string

const (
	opStatus  controlOp = "status"
	opRestart controlOp = "restart"
	opStop    controlOp = "stop"
	opKeep    controlOp = "keep" // stop but keep executors running
	opRejoin  controlOp = "rejoin"

	opDecommission controlOp = "decommission"
)

type controlRequest struct {
	Version int       `json:"version"`
	Op      controlOp `json:"op"`
	// WindowMs and Force apply to restart and keep.
	WindowMs int64 `json:"window_ms,omitempty"`
	Force    bool  `json:"force,omitempty"`
	// Cluster is the cluster that rejoin leaves.
	Cluster string `json:"cluster_id,omitempty"`
	// DeadlineMs, IdleOnly and Reason apply to decommission.
	DeadlineMs int64  `json:"deadline_ms,omitempty"`
	IdleOnly   bool   `json:"idle_only,omitempty"`
	Reason     string `json:"reason,omitempty"`
}

type controlResponse struct {
	Version int           `json:"version"`
	Error   *controlError `json:"error,omitempty"`
	// Status is the worker's status before the operation.
	Status *Status `json:"status,omitempty"`
}

// controlError is the wire form of an error.
type controlError struct {
	Code string `json:"code"`
	Text string `json:"text"`
}

// controlCodes returns the sentinel errors that errors.Is still matches on the client.
func controlCodes() map[string]error {
	return map[string]error{
		"no-leader": model.ErrNoLeader, "refused": model.ErrRejected, "conflict": model.ErrConflict,
		"invalid": model.ErrInvalid, "timeout": context.DeadlineExceeded,
	}
}

func newControlError(err error) *controlError {
	e := &controlError{Code: "failed", Text: err.Error()}
	for code, sentinel := range controlCodes() {
		if errors.Is(err, sentinel) {
			e.Code = code
		}
	}
	return e
}

// Error returns the message of the original error.
func (e *controlError) Error() string { return e.Text }

// Unwrap returns the sentinel of the original error, nil if it had none.
func (e *controlError) Unwrap() error { return controlCodes()[e.Code] }

// ControlServer serves the control socket.
type ControlServer struct {
	log      hclog.Logger
	listener net.Listener // nil: there is no socket
	worker   Worker
	check    RestartCheck // may be nil
}

// RestartCheck runs before a restart, with the worker's current status. It cancels the restart by returning an error.
type RestartCheck func(context.Context, Status) error

// NewControlServer returns a server for l. Both l and check may be nil.
func NewControlServer(log hclog.Logger, l net.Listener, worker Worker, check RestartCheck) *ControlServer {
	return &ControlServer{log: log, listener: l, worker: worker, check: check}
}

// Run serves requests until ctx is canceled and then waits for those in flight.
func (c *ControlServer) Run(ctx context.Context) error {
	if c.listener == nil {
		<-ctx.Done()
		return nil
	}
	var conns sync.WaitGroup
	defer conns.Wait()
	stop := context.AfterFunc(ctx, func() { _ = c.listener.Close() })
	defer stop()
	slots := make(chan struct{}, maxControlConns)
	for {
		conn, err := c.listener.Accept()
		if err != nil {
			if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return nil
			}
			c.log.Warn("failed to accept control connection", "err", err)
			_ = retry.Sleep(ctx, acceptRetryDelay) // probably out of file descriptors
			continue
		}
		select {
		case slots <- struct{}{}:
		default:
			_ = conn.Close()
			continue
		}
		conns.Go(func() {
			defer func() { <-slots }()
			c.ServeConn(context.WithoutCancel(ctx), conn)
		})
	}
}

// ServeConn handles one request. Deadlines keep a slow client from holding the connection.
func (c *ControlServer) ServeConn(ctx context.Context, conn net.Conn) {
	defer func() { _ = conn.Close() }()
	if err := unixsocket.CheckPeer(conn); err != nil {
		c.log.Warn("rejected control connection", "err", err)
		return
	}
	_ = conn.SetDeadline(time.Now().Add(controlReadTimeout))
	req, err := readControlRequest(conn)
	var resp controlResponse
	if err == nil {
		bounded, cancel := context.WithTimeout(ctx, controlTimeout)
		defer cancel()
		_ = conn.SetDeadline(time.Now().Add(controlTimeout + controlReadTimeout))
		resp.Status, err = c.handle(bounded, req)
	}
	if err != nil {
		resp.Status, resp.Error = nil, newControlError(err)
	}
	resp.Version = controlVersion
	b, err := json.Marshal(resp)
	if err == nil {
		_, err = conn.Write(b)
	}
	if err != nil {
		c.log.Debug("failed to send control response", "err", err)
	}
}

func readControlRequest(r io.Reader) (controlRequest, error) {
	var req controlRequest
	if err := readControl(r, maxControlRequest, &req); err != nil {
		return req, fmt.Errorf("%w: control request: %w", model.ErrInvalid, err)
	}
	if req.Version != controlVersion {
		return req, fmt.Errorf("%w: control protocol version %d, this worker supports %d",
			model.ErrInvalid, req.Version, controlVersion)
	}
	return req, nil
}

// readControl decodes r, which must contain exactly one JSON object of at most limit bytes.
func readControl(r io.Reader, limit int64, into any) error {
	b, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return err
	}
	if int64(len(b)) > limit {
		return fmt.Errorf("more than %d bytes", limit)
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after JSON object")
	}
	return nil
}

// handle performs a control request, and returns the status that the worker had before it.
func (c *ControlServer) handle(ctx context.Context, req controlRequest) (*Status, error) {
	s, err := c.worker.Status(ctx)
	if err != nil {
		return nil, err
	}
	s.Version = statusVersion
	switch req.Op {
	case opStatus:
		return &s, nil
	case opStop:
		return &s, c.worker.Stop(ctx)
	case opRestart, opKeep:
		return &s, c.handOver(ctx, req, s)
	case opRejoin:
		return &s, c.worker.Rejoin(ctx, req.Cluster)
	case opDecommission:
		terms := model.DrainTerms{Reason: req.Reason, DeadlineMs: req.DeadlineMs, IdleOnly: req.IdleOnly}
		return &s, c.worker.Decommission(ctx, terms)
	}
	return nil, fmt.Errorf("%w: unknown control operation %q", model.ErrInvalid, req.Op)
}

// handOver validates a restart or keep request and blocks until the handover completes or fails.
func (c *ControlServer) handOver(ctx context.Context, req controlRequest, s Status) error {
	if req.WindowMs < 0 || req.WindowMs > MaxRestartWindow.Milliseconds() {
		return fmt.Errorf("%w: restart window of %d ms: must be at most %d",
			model.ErrInvalid, req.WindowMs, MaxRestartWindow.Milliseconds())
	}
	restart := req.Op == opRestart
	h := Handover{Window: time.Duration(req.WindowMs) * time.Millisecond, Force: req.Force}
	if h.Window == 0 {
		h.Window = DefaultRestartWindow
	}
	if restart && c.check != nil {
		checking, cancel := context.WithTimeout(ctx, checkTimeout)
		err := c.check(checking, s)
		cancel()
		if err != nil {
			return fmt.Errorf("%w: restart canceled because the new worker could not take over: %w",
				model.ErrRejected, err)
		}
	}
	return c.worker.HandOver(ctx, h, restart)
}
