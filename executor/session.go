package executor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// Reasons for ending a session or the executor.
var (
	errStopped       = errors.New("driver requested shutdown")
	errStreamIdle    = errors.New("driver stream timed out")
	errDriverTimeout = errors.New("no response")
)

// isPermanent reports whether err is a rejection that reconnecting cannot fix.
func isPermanent(err error) bool {
	for _, target := range []error{
		model.ErrUnauthenticated, model.ErrRejected, model.ErrNotFound, model.ErrEnded,
		model.ErrInvalid, errTooMany,
	} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// connectLoop runs sessions, reconnecting with backoff, until ctx is done or the driver stops or rejects
// the executor.
func (x *executor) connectLoop(ctx context.Context, conn *rpc.Conn) error {
	backoff, warned := retry.New(BackoffFirst, BackoffMax), false
	for {
		welcomed, err := x.session(ctx, conn)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx) //nolint:wrapcheck // our own, or the caller's
		case errors.Is(err, errStopped):
			return err
		case isPermanent(err):
			return fmt.Errorf("register with the driver at %s: %w", x.cfg.DriverAddr, err)
		}
		switch {
		case welcomed:
			backoff.Reset()
			warned = false
			x.logger.Warn("lost connection to driver; reconnecting", "driver", x.cfg.DriverAddr, "err", err)
		case !warned: // warn once, so that errors such as an unresolvable name are visible
			warned = true
			x.logger.Warn("failed to connect to driver; retrying", "driver", x.cfg.DriverAddr, "err", err)
		default:
			x.logger.Debug("failed to connect to driver", "driver", x.cfg.DriverAddr, "err", err)
		}
		_ = backoff.Wait(ctx) // the next iteration handles cancellation
	}
}

// session runs one stream to the driver and returns why it ended.
func (x *executor) session(parent context.Context, conn *rpc.Conn) (welcomed bool, err error) {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	silence := time.AfterFunc(x.cfg.timing.silence, func() { cancel(errStreamIdle) })
	defer silence.Stop()

	s, err := rpc.OpenExecutorSession(ctx, conn)
	if err != nil {
		return false, fmt.Errorf("open stream: %w", err)
	}
	defer s.Close() //nolint:errcheck // the session error takes precedence
	err = s.Send(wire.ExecutorUp{Hello: &wire.ExecutorHello{
		App: x.cfg.App, Executor: x.cfg.Executor, Secret: x.cfg.Secret,
		Cores: x.cfg.Cores, Host: x.cfg.Host, PID: os.Getpid(), Running: x.tasks.ids(), MaxTasks: MaxHeldTasks,
	}})
	if err != nil {
		// Send returns only EOF; Recv returns the gRPC status.
		if _, reason := s.Recv(); reason != nil {
			err = reason
		}
		return false, causeOf(ctx, fmt.Errorf("send hello: %w", err))
	}
	onContact := func() {
		silence.Reset(x.cfg.timing.silence)
		x.onContact()
	}
	welcome, err := awaitWelcome(s, onContact)
	if err != nil {
		return false, causeOf(ctx, err)
	}
	x.tasks.adopt(welcome, x.cfg.Cores)
	// The last line of stderr is quoted if the executor crashes, so this must not be it.
	x.logger.Debug("registered with the driver", "driver", x.cfg.DriverAddr, "adopted", len(welcome.Adopted))

	fetches := make(chan wire.OutputFetch, maxPendingFetches)
	read := make(chan error, 1)
	go func() { read <- x.readLoop(ctx, s, onContact, fetches) }()
	err = x.writeLoop(ctx, s, heartbeatInterval(welcome), fetches, read)
	cancel(err) // stops readLoop
	_ = s.Close()
	if readErr := <-read; errors.Is(err, errReaderEnded) || isPermanent(readErr) || errors.Is(readErr, errStopped) {
		err = readErr
	}
	return true, causeOf(ctx, err)
}

// awaitWelcome waits for the driver to accept the executor. The driver sends heartbeats while it
// waits for the leader to confirm the executor.
func awaitWelcome(s rpc.ExecutorSessionClient, onContact func()) (*wire.ExecutorWelcome, error) {
	for {
		m, err := s.Recv()
		switch {
		case err != nil:
			return nil, fmt.Errorf("wait for welcome: %w", err)
		case m.Welcome != nil:
			onContact()
			return m.Welcome, nil
		case m.HeartbeatAck == nil:
			return nil, fmt.Errorf("%w: the driver's first message is neither a welcome nor a heartbeat",
				model.ErrInvalid)
		}
		onContact()
	}
}

// causeOf returns the local timeout that cancelled ctx, if any, instead of gRPC's generic error.
func causeOf(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, errStreamIdle) || errors.Is(cause, errDriverTimeout) {
		return cause //nolint:wrapcheck // our own
	}
	return err
}

func heartbeatInterval(w *wire.ExecutorWelcome) time.Duration {
	if w.HeartbeatMs <= 0 {
		return DefaultHeartbeat
	}
	if w.HeartbeatMs > MaxHeartbeat.Milliseconds() {
		return MaxHeartbeat
	}
	return max(time.Duration(w.HeartbeatMs)*time.Millisecond, MinHeartbeat)
}

// errReaderEnded means that the real error is readLoop's.
var errReaderEnded = errors.New("read loop exited")

// readLoop handles messages from the driver until the stream ends.
func (x *executor) readLoop(
	ctx context.Context, s rpc.ExecutorSessionClient, onContact func(), fetches chan<- wire.OutputFetch,
) error {
	for {
		m, err := s.Recv()
		if err != nil {
			return fmt.Errorf("receive from the driver: %w", err)
		}
		onContact()
		// Order matters: ack an old attempt before adding a new one, and add a task before
		// cancelling it.
		if len(m.Ack) > 0 {
			x.tasks.ack(m.Ack)
		}
		if len(m.Tasks) > 0 {
			if err := x.tasks.add(m.Tasks); err != nil {
				return err
			}
		}
		if len(m.Cancel) > 0 {
			x.tasks.cancel(m.Cancel)
		}
		if len(m.Recall) > 0 {
			x.tasks.recall(m.Recall)
		}
		switch {
		case m.Stop:
			return errStopped
		case m.Fetch != nil:
			select {
			case fetches <- *m.Fetch:
			case <-ctx.Done():
				return context.Cause(ctx) //nolint:wrapcheck // our own
			}
		}
	}
}

// writeLoop is the only sender of a session after Hello.
func (x *executor) writeLoop(
	ctx context.Context, s rpc.ExecutorSessionClient, heartbeat time.Duration,
	fetches <-chan wire.OutputFetch, read chan error,
) error {
	ticker := time.NewTicker(heartbeat)
	defer ticker.Stop()
	number := uint64(0)
	for {
		var up wire.ExecutorUp
		select {
		case <-ctx.Done():
			return context.Cause(ctx) //nolint:wrapcheck // our own, or the caller's
		case err := <-read:
			read <- err // for the caller
			return errReaderEnded
		case <-ticker.C:
			number++
			up.Heartbeat = &wire.Heartbeat{Number: number}
		case f := <-fetches:
			chunk := x.tasks.fetch(f)
			up.Chunk = &chunk
		case <-x.tasks.ready:
			up.Results = x.tasks.unsent()
			if len(up.Results) == 0 {
				continue
			}
		}
		if err := s.Send(up); err != nil {
			return fmt.Errorf("send to the driver: %w", err)
		}
	}
}
