//go:build linux

package supervisor

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/unixsocket"
	"github.com/hearthd/hearth/workerd/supervisor/logfile"
)

// Client is the agent's connection to the supervisor. It is safe for concurrent use. Each call
// blocks until the supervisor responds, ctx is done or the connection closes. A call that gets no
// response may still have taken effect.
//
// If the connection closes without a prior Keep, the supervisor kills all its processes.
type Client struct {
	conn net.Conn
	info Info

	events  chan Event
	calls   chan call
	done    chan struct{} // closed when the connection is gone
	closing chan struct{} // closed by Close
	once    sync.Once
	loops   sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	nextID  uint64
	waiting map[uint64]chan *response
	queue   []Event // undelivered events; bounded by the number of entries
	queued  chan struct{}
	err     error // why the connection ended
}

type call struct {
	id    uint64
	frame []byte
}

// Attach connects to the worker's running supervisor. It replaces any attached agent and cancels
// any Keep. Call List to learn what happened while no agent was attached.
func Attach(ctx context.Context, socket, workerID string) (*Client, error) {
	conn, err := unixsocket.Dial(ctx, socket)
	if err != nil {
		return nil, err
	}
	c, err := attachConn(ctx, conn, workerID)
	if err != nil {
		return nil, fmt.Errorf("attach to supervisor at %s: %w", socket, err)
	}
	return c, nil
}

// attachConn performs the handshake and takes ownership of conn.
func attachConn(ctx context.Context, conn net.Conn, workerID string) (*Client, error) {
	ctx, cancel := hang.WithTimeout(ctx, helloTimeout, hang.CPUBusy)
	defer cancel()
	c := &Client{
		conn:    conn,
		events:  make(chan Event),
		calls:   make(chan call, maxQueuedCalls),
		done:    make(chan struct{}),
		closing: make(chan struct{}),
		waiting: make(map[uint64]chan *response),
		queued:  make(chan struct{}, 1),
	}
	c.loops.Go(c.readLoop)
	c.loops.Go(c.writeLoop)
	c.loops.Go(c.eventLoop)
	hello := &helloRequest{Versions: supportedVersions(), WorkerID: workerID}
	resp, err := c.call(ctx, &request{Hello: hello})
	if err == nil && resp.Hello == nil {
		err = errors.New("hello: unexpected response from supervisor")
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.info = *resp.Hello
	return c, nil
}

// Info describes the supervisor.
func (c *Client) Info() Info { return c.info }

// Events delivers process events in order. After a disconnect, the channel is closed once drained.
// Close closes it immediately.
func (c *Client) Events() <-chan Event { return c.events }

// Done is closed when the connection ends.
func (c *Client) Done() <-chan struct{} { return c.done }

// Err returns why the connection ended, or nil while it is open.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Close disconnects. Unless a Keep is in effect, the supervisor kills all its processes and exits.
func (c *Client) Close() error {
	c.once.Do(func() { close(c.closing) })
	err := c.conn.Close()
	c.loops.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Start starts a process. A rejection is returned as an *Error.
func (c *Client) Start(ctx context.Context, req StartRequest) (Started, error) {
	if err := checkStart(&req, c.info.WorkerID); err != nil {
		return Started{}, err
	}
	tooLong := func(secret string) bool { return len(secret) > logfile.MaxMaskedBytes } // they might overfill the frame
	req.Masked = slices.DeleteFunc(slices.Clone(req.Masked), tooLong)
	if c.info.Version == versionWithoutMasking {
		req.Masked = nil
	}
	resp, err := c.call(ctx, &request{Start: &req})
	if err != nil {
		return Started{}, err
	}
	if resp.Start == nil {
		return Started{}, fmt.Errorf("start %s: unexpected response from supervisor", req.Key)
	}
	return *resp.Start, nil
}

// Kill sends SIGTERM to all processes of key, then SIGKILL after grace (at most MaxGrace). It does
// not wait: EventExited or EventStuck reports the result. A repeated Kill can only shorten the
// grace period.
func (c *Client) Kill(ctx context.Context, key string, grace time.Duration) error {
	_, err := c.call(ctx, &request{Kill: &killRequest{Key: key, GraceMS: grace.Milliseconds()}})
	return err
}

// Signal sends one signal to the main process of key.
func (c *Client) Signal(ctx context.Context, key string, sig unix.Signal) error {
	_, err := c.call(ctx, &request{Signal: &signalRequest{Key: key, Signal: int(sig)}})
	return err
}

// List returns all entries, running and exited, sorted by key.
func (c *Client) List(ctx context.Context) ([]Entry, error) {
	var all []Entry
	for after := ""; ; {
		resp, err := c.call(ctx, &request{List: &listRequest{After: after}})
		if err != nil {
			return nil, err
		}
		if resp.List == nil {
			return nil, errors.New("list: unexpected response from supervisor")
		}
		all = append(all, resp.List.Entries...)
		if !resp.List.More || len(resp.List.Entries) == 0 {
			return all, nil
		}
		after = resp.List.Entries[len(resp.List.Entries)-1].Key
	}
}

// Sample measures the entries named by keys. It omits those that are not running, or have only just started. After an
// error it returns the samples that it has.
func (c *Client) Sample(ctx context.Context, keys []string) (all []Sample, err error) {
	var fault error
	for page := range slices.Chunk(keys, listPageEntries) {
		resp, err := c.call(ctx, &request{Sample: &sampleRequest{Keys: page}})
		if err != nil {
			return all, err
		}
		if resp.Sample == nil {
			return all, errors.New("sample: unexpected response from supervisor")
		}
		all = append(all, resp.Sample.Samples...)
		if resp.Sample.Fault != "" {
			fault = errors.New(resp.Sample.Fault)
		}
	}
	return all, fault
}

// Forget deletes an exited entry once the agent has persisted or reported it. Until then List
// includes it, even after a supervisor restart.
func (c *Client) Forget(ctx context.Context, key string) error {
	_, err := c.call(ctx, &request{Forget: &forgetRequest{Key: key}})
	return err
}

// Keep lets processes survive a disconnect until d from now (at most MaxKeep), so that a restarted
// agent can adopt them. Zero cancels it.
func (c *Client) Keep(ctx context.Context, d time.Duration) error {
	_, err := c.call(ctx, &request{Keep: &keepRequest{ForMS: d.Milliseconds()}})
	return err
}

// Lease replaces the lease of all Leased processes. The last call wins even if it shortens the
// lease, so do not call it concurrently.
func (c *Client) Lease(ctx context.Context, l Lease) error {
	_, err := c.call(ctx, &request{Lease: &l})
	return err
}

// Shutdown stops all processes, with SIGKILL after grace, and then the supervisor. It returns once
// the supervisor has sent every exit event and closed the connection. The events remain readable
// until Close.
func (c *Client) Shutdown(ctx context.Context, grace time.Duration) error {
	_, err := c.call(ctx, &request{Shutdown: &shutdownRequest{GraceMS: grace.Milliseconds()}})
	if err != nil && !errors.Is(err, ErrDisconnected) {
		return err
	}
	select {
	case <-c.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("shut down supervisor: %w", ctx.Err())
	}
}

// call sends a request to the supervisor and waits for the response with the same ID.
func (c *Client) call(ctx context.Context, req *request) (*response, error) {
	recv := make(chan *response, 1)
	c.mu.Lock()
	c.nextID++
	req.ID = c.nextID
	c.waiting[req.ID] = recv
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		delete(c.waiting, req.ID)
		c.mu.Unlock()
	}()
	frame, err := encodeFrame(req)
	if err != nil {
		return nil, err
	}
	select {
	case c.calls <- call{req.ID, frame}:
	case <-ctx.Done():
		return nil, fmt.Errorf("call supervisor: %w", ctx.Err())
	case <-c.done:
		return nil, c.disconnected()
	}
	select {
	case resp := <-recv:
		return unwrap(resp)
	case <-ctx.Done():
		return nil, fmt.Errorf("call supervisor: %w", ctx.Err())
	case <-c.done:
	}
	select { // prefer a response that arrived just before the disconnect
	case resp := <-recv:
		return unwrap(resp)
	default:
		return nil, c.disconnected()
	}
}

func unwrap(resp *response) (*response, error) {
	if resp.Error != nil {
		return nil, resp.Error
	}
	return resp, nil
}

func (c *Client) disconnected() error {
	return fmt.Errorf("%w: %w", ErrDisconnected, c.Err())
}

// readLoop delivers the supervisor's responses and events until the connection ends, and then records why.
func (c *Client) readLoop() {
	var err error
	in := bufio.NewReaderSize(c.conn, readBufferBytes)
	for err == nil {
		var resp *response
		resp, err = readResponse(in)
		if err == nil {
			c.deliver(resp)
		}
	}
	_ = c.conn.Close()
	c.mu.Lock()
	c.err = err
	c.mu.Unlock()
	close(c.done)
}

// deliver passes a response to the call that waits for it. A response with ID 0 is an event, and is queued for
// eventLoop. It never blocks.
func (c *Client) deliver(resp *response) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if resp.ID == 0 {
		if resp.Event != nil {
			c.queue = append(c.queue, *resp.Event)
			select {
			case c.queued <- struct{}{}:
			default:
			}
		}
		return
	}
	if recv := c.waiting[resp.ID]; recv != nil {
		delete(c.waiting, resp.ID)
		recv <- resp
	}
}

// writeLoop sends queued requests, several in one write, until the connection ends.
func (c *Client) writeLoop() {
	for {
		select {
		case call := <-c.calls:
			frames := net.Buffers{call.frame}
			for more := true; more && len(frames) < maxQueuedCalls; { // batch queued requests
				select {
				case call = <-c.calls:
					frames = append(frames, call.frame)
				default:
					more = false
				}
			}
			if _, err := frames.WriteTo(c.conn); err != nil {
				_ = c.conn.Close() // readLoop reports the error
				return
			}
		case <-c.done:
			return
		}
	}
}

// eventLoop moves events from the queue to the Events channel, so that a slow consumer never delays responses. After
// a disconnect it delivers the rest and closes the channel.
func (c *Client) eventLoop() {
	defer close(c.events)
	for ended := false; ; {
		c.mu.Lock()
		batch := c.queue
		c.queue = nil
		c.mu.Unlock()
		for _, ev := range batch {
			select {
			case c.events <- ev:
			case <-c.closing:
				return
			}
		}
		if ended && len(batch) == 0 {
			return
		}
		select {
		case <-c.queued:
		case <-c.done:
			ended = true
		case <-c.closing:
			return
		}
	}
}
