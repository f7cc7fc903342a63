//go:build linux

package workerd

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/wire"
)

// fakeLeader is a gRPC server whose sessions the test scripts.
type fakeLeader struct {
	t        *testing.T
	addr     string
	sessions chan *fakeSession
	lease    time.Duration // also sets how long the worker waits for a silent leader

	mu     sync.Mutex
	hint   string // leader address returned while leads is false
	leads  bool
	silent bool // do not acknowledge heartbeats
	mute   bool // do not acknowledge planned restarts
	// lag delays heartbeat acks. Another message is sent immediately to keep the session open.
	lag time.Duration
	// cluster, if set, must match the Hello. rejections counts mismatches.
	cluster    model.ClusterIdentity
	rejections int
}

func newFakeLeader(t *testing.T) *fakeLeader {
	t.Helper()
	l := testport.Listen(t)
	f := &fakeLeader{t: t, addr: l.Addr().String(), sessions: make(chan *fakeSession, 16), lease: time.Hour, leads: true}
	srv := rpc.NewServer(rpc.ServerConfig{Listener: l}, rpc.Services{Workers: f, Cluster: clusterOf{leader: f}})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- srv.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("fake leader: %v", err)
		}
	})
	return f
}

// shortLease makes the worker reconnect after 3 s, send SIGTERM after 5 s and send SIGKILL after 7 s.
// The gaps must exceed the stalls of a busy machine, which reach a second.
const shortLease = 10 * time.Second

// newShortLeaseLeader is only for tests of expiry.
// Such a test must not be parallel, because make race gives all tests one thread.
func newShortLeaseLeader(t *testing.T) *fakeLeader {
	t.Helper()
	f := newFakeLeader(t)
	f.lease = shortLease
	return f
}

func (f *fakeLeader) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

// clusterOf serves only the cluster identity.
type clusterOf struct {
	rpc.ClusterService
	leader *fakeLeader
}

// Status implements rpc.ClusterService.
func (c clusterOf) Status(context.Context) (api.ClusterView, error) {
	c.leader.mu.Lock()
	defer c.leader.mu.Unlock()
	return api.ClusterView{Cluster: c.leader.cluster.ID, Epoch: c.leader.cluster.Epoch}, nil
}

// WorkerSession implements rpc.WorkerSessionService.
func (f *fakeLeader) WorkerSession(ctx context.Context, stream rpc.WorkerSessionStream) error {
	f.mu.Lock()
	leads, hint := f.leads, f.hint
	f.mu.Unlock()
	if !leads {
		return rpc.NotLeader(hint)
	}
	first, err := stream.Recv()
	if err != nil || first.Hello == nil {
		return fmt.Errorf("first message %+v, %w", first, err)
	}
	f.mu.Lock()
	refused := f.cluster.Accepts(first.Hello.Cluster)
	if refused != nil {
		f.rejections++
	}
	f.mu.Unlock()
	if refused != nil {
		return fmt.Errorf("worker %s: %w", first.Hello.Worker, refused)
	}
	s := &fakeSession{
		leader: f, stream: stream, hello: *first.Hello, end: make(chan error, 1), gone: make(chan struct{}),
		latest: make(map[model.ExecutorRef]model.ExecutorReport), acks: true,
	}
	go s.read()
	f.sessions <- s
	select {
	case err = <-s.end:
	case <-s.gone:
	case <-ctx.Done():
	}
	return err
}

// next waits for the next session.
func (f *fakeLeader) next() *fakeSession {
	f.t.Helper()
	select {
	case s := <-f.sessions:
		return s
	case <-time.After(waitTimeout):
		f.t.Fatal("no worker has opened a session")
		return nil
	}
}

// welcomed waits for the next session and welcomes it in this term.
func (f *fakeLeader) welcomed(term uint64) *fakeSession {
	f.t.Helper()
	return f.welcomedAt(term, 1)
}

// welcomedAt is like welcomed with the given view index.
func (f *fakeLeader) welcomedAt(term, index uint64) *fakeSession {
	f.t.Helper()
	s := f.next()
	s.fence = wire.Fence{Cluster: clusterA1, Term: term, Incarnation: s.hello.Incarnation, ViewIndex: index}
	s.send(wire.WorkerDown{Welcome: &wire.WorkerWelcome{
		Fence: s.fence, Leader: "m1", Masters: []string{f.addr}, HeartbeatMs: 50, LeaseMs: f.lease.Milliseconds(),
	}})
	return s
}

type fakeSession struct {
	leader *fakeLeader
	stream rpc.WorkerSessionStream
	hello  wire.WorkerHello
	fence  wire.Fence
	end    chan error    // closes the session from the leader's side
	gone   chan struct{} // closed when the worker has ended it
	sendMu sync.Mutex

	mu     sync.Mutex
	acks   bool // whether to acknowledge reports
	latest map[model.ExecutorRef]model.ExecutorReport
	counts map[uint64]int // reports per sequence
	left   bool
	stats  *wire.WorkerStats // the latest
	// stopping and restart record the worker's shutdown messages.
	stopping bool
	restart  *wire.WorkerRestart
}

func (s *fakeSession) send(d wire.WorkerDown) {
	s.sendMu.Lock()
	defer s.sendMu.Unlock()
	_ = s.stream.Send(d) // the test fails later, when it waits for the effect
}

func (s *fakeSession) read() {
	defer close(s.gone)
	for {
		up, err := s.stream.Recv()
		if err != nil {
			return
		}
		s.leader.mu.Lock()
		silent, mute, lag := s.leader.silent, s.leader.mute, s.leader.lag
		s.leader.mu.Unlock()
		switch {
		case up.Heartbeat != nil && lag > 0:
			s.send(wire.WorkerDown{RestartAck: &wire.RestartAck{}}) // unsolicited; resets the worker's watchdog
			time.AfterFunc(lag, func() { s.send(wire.WorkerDown{HeartbeatAck: up.Heartbeat}) })
		case up.Heartbeat != nil && !silent:
			s.send(wire.WorkerDown{HeartbeatAck: up.Heartbeat})
		case up.Report != nil:
			s.handleReport(up.Report)
		case up.Stats != nil:
			s.mu.Lock()
			s.stats = up.Stats
			s.mu.Unlock()
		case up.Restart != nil:
			s.mu.Lock()
			s.restart = up.Restart
			s.mu.Unlock()
			if !mute {
				s.send(wire.WorkerDown{RestartAck: &wire.RestartAck{}})
			}
		case up.Stopping != nil:
			s.mu.Lock()
			s.stopping = true
			s.mu.Unlock()
		case up.Leave != nil:
			s.mu.Lock()
			s.left = true
			s.mu.Unlock()
			s.send(wire.WorkerDown{LeaveAck: &wire.LeaveAck{}})
		}
	}
}

// handleReport sends the ack under the lock, so that a test that has seen the report cannot end the
// session before the ack.
func (s *fakeSession) handleReport(r *wire.WorkerReport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range r.Executors {
		s.latest[e.Ref] = e
	}
	if s.counts == nil {
		s.counts = make(map[uint64]int)
	}
	s.counts[r.Seq]++
	if s.acks {
		s.send(wire.WorkerDown{ReportAck: &wire.ReportAck{Seq: r.Seq}})
	}
}

// roundTrip runs a command to completion, which shows that the worker accepted the Welcome.
func (s *fakeSession) roundTrip(r model.ExecutorRef) {
	s.leader.t.Helper()
	s.run(r, "/bin/true")
	s.reported(r, model.ExecutorExited)
}

// waitClosed waits until the worker closes the session.
func (s *fakeSession) waitClosed() {
	s.leader.t.Helper()
	select {
	case <-s.gone:
	case <-time.After(waitTimeout):
		s.leader.t.Fatal("the worker did not close the session")
	}
}

func (s *fakeSession) sequences() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.counts)
}

func (s *fakeSession) hasLeft() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.left
}

func (s *fakeSession) report(r model.ExecutorRef) model.ExecutorReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest[r]
}

// reported waits until an executor was reported in this state.
func (s *fakeSession) reported(r model.ExecutorRef, want model.ExecutorState) model.ExecutorReport {
	s.leader.t.Helper()
	eventually(s.leader.t, fmt.Sprintf("%s is reported %s", r, want), func() bool { return s.report(r).State == want })
	return s.report(r)
}

// run launches a command.
func (s *fakeSession) run(r model.ExecutorRef, argv ...string) {
	s.send(wire.WorkerDown{Launch: s.launch(r, argv...)})
}

func (s *fakeSession) launch(r model.ExecutorRef, argv ...string) *wire.LaunchRequest {
	return &wire.LaunchRequest{
		Fence: s.fence, Ref: r, Cores: 1, MemoryMiB: 64, MasterAddr: []string{s.leader.addr},
		Spec: wire.LaunchSpec{Kind: model.KindService, ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: argv}}},
	}
}

func (s *fakeSession) kill(r model.ExecutorRef, grace time.Duration) {
	s.send(wire.WorkerDown{Kill: &wire.KillRequest{Fence: s.fence, Ref: r, GraceMs: grace.Milliseconds(), Reason: "test"}})
}
