package testcluster

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// messageTimeout limits a FakeWorker's wait for a message.
const messageTimeout = 30 * time.Second

// FakeWorker is a worker that the scenario scripts. It sends heartbeats, records the leader's
// messages and runs nothing. It listens on its advertised ports, so that probes succeed. Its
// methods use the most recent session.
type FakeWorker struct {
	// ID is the worker's ID and its host name.
	ID model.WorkerID
	// Hello opens the next session. Report advances its ReportSeq.
	Hello wire.WorkerHello
	// Mute opens sessions without heartbeats.
	Mute bool
	// Listener is the gRPC port. Nothing serves it unless the scenario does.
	Listener net.Listener

	c       *Cluster
	serf    net.Listener
	session *fakeSession
	open    []*fakeSession
}

// fakeSession is one stream from a FakeWorker to a master.
type fakeSession struct {
	conn     *rpc.Conn
	stream   rpc.WorkerSessionClient
	interval time.Duration // between heartbeats
	cancel   context.CancelFunc
	canceled <-chan struct{}
	running  sync.WaitGroup
	sending  chan struct{} // a lock on which virtual time can advance
	arrived  chan struct{} // signals a new message; closed with the stream
	read     int           // messages that Next has consumed

	mu        sync.Mutex
	inbox     []message
	sent      map[uint64]time.Time // heartbeats by number
	lastHeard time.Time            // send time of the last acknowledged heartbeat, or of the Hello
}

type message struct {
	wire.WorkerDown
	at time.Time
}

// IsWelcome selects the response to a Hello.
func IsWelcome(d wire.WorkerDown) bool { return d.Welcome != nil }

// IsLaunch selects launch requests.
func IsLaunch(d wire.WorkerDown) bool { return d.Launch != nil }

// IsKill selects kill requests.
func IsKill(d wire.WorkerDown) bool { return d.Kill != nil }

// RunningReport returns the report of an executor that has started.
func RunningReport(ref model.ExecutorRef) model.ExecutorReport {
	return model.ExecutorReport{Ref: ref, State: model.ExecutorRunning, PID: 42, ExitCode: -1}
}

// NewFakeWorker returns a worker with 8 cores and 8 GiB that has no session yet.
func (c *Cluster) NewFakeWorker(id model.WorkerID) *FakeWorker {
	c.t.Helper()
	listen := func(port int) net.Listener {
		l, err := c.Net.Host(string(id)).Listen(fmt.Sprintf(":%d", port))
		if err != nil {
			c.t.Fatalf("start worker %s: %v", id, err)
		}
		return l
	}
	w := &FakeWorker{ID: id, Listener: listen(workerGRPC), serf: listen(workerSerf), c: c}
	w.Hello = wire.WorkerHello{Worker: id, Incarnation: 1, BootID: "boot", Offer: model.Offer{
		Hostname: string(id), GRPCAddr: w.Listener.Addr().String(), SerfAddr: w.serf.Addr().String(),
		Cores: 8, MemoryMiB: 8192,
	}}
	c.fakes = append(c.fakes, w)
	return w
}

// StartFakeWorker returns a FakeWorker that the leader has welcomed.
func (c *Cluster) StartFakeWorker(id model.WorkerID) *FakeWorker {
	c.t.Helper()
	w := c.NewFakeWorker(id)
	w.Connect()
	return w
}

// Connect closes all sessions, opens one with the leader and returns the Welcome.
func (w *FakeWorker) Connect(inventory ...model.ExecutorReport) wire.WorkerDown {
	w.c.t.Helper()
	w.Disconnect()
	w.Open(inventory...)
	first := w.Next("welcome", func(d wire.WorkerDown) bool { return d.HeartbeatAck == nil })
	if !IsWelcome(first) {
		w.c.t.Fatalf("worker %s: got %+v, want a welcome", w.ID, first)
	}
	return first
}

// Open sends the Hello to the leader and does not wait for a response. Earlier sessions stay open.
func (w *FakeWorker) Open(inventory ...model.ExecutorReport) {
	w.c.t.Helper()
	leader, err := w.c.Leader()
	if err != nil {
		w.c.t.Fatalf("worker %s connects: %v", w.ID, err)
	}
	conn := w.c.Dial(string(w.ID), leader)
	ctx, cancel := context.WithCancel(context.Background())
	stream, err := rpc.OpenWorkerSession(ctx, conn)
	if err != nil {
		cancel()
		w.c.t.Fatalf("worker %s connects: %v", w.ID, err)
	}
	s := &fakeSession{
		conn: conn, stream: stream, interval: leader.heartbeat, cancel: cancel, canceled: ctx.Done(),
		sending: make(chan struct{}, 1), arrived: make(chan struct{}, 1),
		sent: make(map[uint64]time.Time), lastHeard: time.Now(),
	}
	w.session, w.open = s, append(w.open, s)
	s.running.Go(s.receive)
	hello := w.Hello
	hello.Inventory = inventory
	w.Send(wire.WorkerUp{Hello: &hello})
	if !w.Mute {
		w.StartHeartbeats()
	}
}

// StartHeartbeats ends the silence of a session that was opened with Mute.
func (w *FakeWorker) StartHeartbeats() { w.session.running.Go(w.session.heartbeat) }

// Send sends a message and fails the test on error.
func (w *FakeWorker) Send(up wire.WorkerUp) {
	w.c.t.Helper()
	if err := w.session.send(up); err != nil {
		w.c.t.Fatalf("worker %s sends: %v", w.ID, err)
	}
}

// Report sends the next report and waits for its ack. Like Next, it skips other messages.
func (w *FakeWorker) Report(reports ...model.ExecutorReport) {
	w.c.t.Helper()
	w.Hello.ReportSeq++
	seq := w.Hello.ReportSeq
	w.Send(wire.WorkerUp{Report: &wire.WorkerReport{Incarnation: w.Hello.Incarnation, Seq: seq, Executors: reports}})
	w.Next(fmt.Sprintf("ack of report %d", seq), func(d wire.WorkerDown) bool {
		return d.ReportAck != nil && d.ReportAck.Seq >= seq
	})
}

// Next waits for the next message that pick selects, skipping the others.
func (w *FakeWorker) Next(what string, pick func(wire.WorkerDown) bool) wire.WorkerDown {
	w.c.t.Helper()
	for deadline := time.After(messageTimeout); ; {
		d, open := w.recv(what, deadline)
		if !open {
			w.c.t.Fatalf("worker %s: the session ended while waiting for %s", w.ID, what)
		}
		if pick(d) {
			return d
		}
	}
}

// AwaitClose waits for the leader to close the session, and returns the unread messages.
func (w *FakeWorker) AwaitClose() (unread []wire.WorkerDown) {
	w.c.t.Helper()
	for deadline := time.After(messageTimeout); ; {
		d, open := w.recv("end of the session", deadline)
		if !open {
			return unread
		}
		unread = append(unread, d)
	}
}

func (w *FakeWorker) recv(what string, deadline <-chan time.Time) (d wire.WorkerDown, ok bool) {
	w.c.t.Helper()
	s := w.session
	for open := true; ; {
		if inbox := s.messages(); s.read < len(inbox) {
			s.read++
			return inbox[s.read-1].WorkerDown, true
		}
		if !open {
			return d, false
		}
		select {
		case _, open = <-s.arrived:
		case <-deadline:
			w.c.t.Fatalf("worker %s: no %s within %s", w.ID, what, messageTimeout)
		}
	}
}

// Arrivals returns the arrival times of all messages that pick selects, read or not.
func (w *FakeWorker) Arrivals(pick func(wire.WorkerDown) bool) (times []time.Time) {
	for _, m := range w.session.messages() {
		if pick(m.WorkerDown) {
			times = append(times, m.at)
		}
	}
	return times
}

// Silence returns an upper bound on the time since the leader received a heartbeat.
func (w *FakeWorker) Silence() time.Duration {
	w.session.mu.Lock()
	defer w.session.mu.Unlock()
	return time.Since(w.session.lastHeard)
}

// Disconnect closes all sessions but keeps the listeners.
func (w *FakeWorker) Disconnect() {
	for _, s := range w.open {
		s.cancel()
		s.running.Wait()
		_ = s.conn.Close() // shutdown closes it again
	}
	w.open = nil
}

// Die closes the listeners and sessions, as a killed process would.
func (w *FakeWorker) Die() {
	_ = w.Listener.Close()
	_ = w.serf.Close()
	w.Disconnect()
}

func (s *fakeSession) messages() []message {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inbox
}

func (s *fakeSession) send(up wire.WorkerUp) error {
	s.sending <- struct{}{}
	defer func() { <-s.sending }()
	return s.stream.Send(up)
}

func (s *fakeSession) receive() {
	defer close(s.arrived)
	for {
		d, err := s.stream.Recv()
		if err != nil {
			return
		}
		s.mu.Lock()
		s.inbox = append(s.inbox, message{d, time.Now()})
		if d.HeartbeatAck != nil && !s.sent[d.HeartbeatAck.Number].IsZero() {
			s.lastHeard = s.sent[d.HeartbeatAck.Number]
		}
		s.mu.Unlock()
		select {
		case s.arrived <- struct{}{}:
		default:
		}
	}
}

func (s *fakeSession) heartbeat() {
	tick := time.NewTicker(s.interval)
	defer tick.Stop()
	for n := uint64(1); ; n++ {
		select {
		case <-s.canceled:
			return
		case <-tick.C:
		}
		s.mu.Lock()
		s.sent[n] = time.Now()
		s.mu.Unlock()
		if s.send(wire.WorkerUp{Heartbeat: &wire.Heartbeat{Number: n}}) != nil {
			return
		}
	}
}
