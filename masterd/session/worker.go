package session

import (
	"context"
	"fmt"
	"sync"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// WorkerSession serves one worker session on the leader.
func (m *Manager) WorkerSession(ctx context.Context, stream rpc.WorkerSessionStream) error {
	return m.inTerm(ctx, func(ctx context.Context, cancel context.CancelFunc) error {
		hello, err := recvWithin(ctx, helloTimeout, stream.Recv)
		if err != nil {
			return fmt.Errorf("worker hello: %w", err)
		}
		if hello.Hello == nil {
			return fmt.Errorf("%w: the first message of a worker session must be a hello", model.ErrInvalid)
		}
		ws := &workerSession{
			m: m, stream: stream, hello: *hello.Hello, cancel: cancel, reported: hello.Hello.ReportSeq,
			out:     make(chan []wire.WorkerDown, sessionOutbound),
			reports: make(chan wire.WorkerReport, sessionReports),
			jobs:    make(map[model.JobID]int),
			open:    make(map[model.ExecutorRef]sentRequests),
		}
		return ws.serve(ctx)
	})
}

// workerSession is the leader's side of a worker session. Launch and kill requests are
// level-triggered: the session compares the replicated state with what it has sent. syncLoop owns
// jobs, open, scan, purging and mustPoll.
type workerSession struct {
	m       *Manager
	stream  rpc.WorkerSessionStream
	hello   wire.WorkerHello
	cancel  context.CancelFunc
	out     chan []wire.WorkerDown
	reports chan wire.WorkerReport
	sending sync.Mutex // serializes sends after the Welcome
	// reported is the sequence number of the last report, initially from the Hello. recvLoop owns
	// it.
	reported uint64
	// requestMu is held from reading a view until its requests are queued, because the worker
	// ignores requests from a view older than the newest it has seen.
	requestMu sync.Mutex

	// open holds the worker's unfinished executors as of the last sync.
	open map[model.ExecutorRef]sentRequests
	// jobs holds the jobs that still need an AppEnded notice, with their counts in open.
	jobs map[model.JobID]int
	scan uint64 // number of the last full scan
	// purging is the generation of the latest removal of a user that this session has told the worker to purge.
	purging int64
	// mustPoll is set while a request may need resending, or a job
	// with no processes here may terminate.
	mustPoll bool
}

func (s *workerSession) serve(ctx context.Context) error {
	if err := s.admit(); err != nil {
		return err
	}
	release, err := s.m.claimWorker(ctx, &s.hello)
	if err != nil {
		return err
	}
	release = sync.OnceFunc(release)
	defer release()
	if reregister, err := s.register(ctx); err != nil {
		return err
	} else if reregister != "" {
		again := &wire.Reregister{Fence: s.fence(s.m.View()), Reason: reregister}
		return s.stream.Send(wire.WorkerDown{Reregister: again})
	}
	changes, unwatch := s.m.Hub.WatchWorker(s.hello.Worker)
	defer unwatch()
	detach := s.m.attachWorker(s.hello.Worker, s.cancel) //nolint:contextcheck // the probe outlives the session
	defer detach()
	release()
	s.m.Log.Info("worker session open",
		"worker", string(s.hello.Worker), "incarnation", s.hello.Incarnation, "inventory", len(s.hello.Inventory))

	if err := s.stream.Send(wire.WorkerDown{Welcome: s.welcome()}); err != nil {
		return err
	}
	err = s.runLoops(ctx, changes)
	s.m.Log.Info("worker session closed", "worker", string(s.hello.Worker), "err", err)
	return err
}

// runLoops runs the session until a loop fails, and returns that error. Goroutine stacks are much of what a worker
// costs the leader, so no goroutine only waits for another.
func (s *workerSession) runLoops(ctx context.Context, changes *watch.ExecutorWatch) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	run := func(what string, loop func(context.Context) error) {
		fail(panics.Guard(s.m.Log, what, func() error { return loop(ctx) }))
	}
	// These two are not awaited, because an unresponsive peer must not delay the end of a term. They exit when the
	// handler returns and gRPC closes the stream.
	go run("worker session receive loop", s.recvLoop)
	go run("worker session send loop", s.sendLoop)
	var reports sync.WaitGroup
	reports.Go(func() { run("worker session report loop", s.reportLoop) })
	run("worker session sync loop", func(ctx context.Context) error { return s.syncLoop(ctx, changes) })
	reports.Wait()
	return context.Cause(ctx)
}

func (s *workerSession) fence(v *fsm.View) wire.Fence {
	return wire.Fence{
		Cluster:     v.Cluster(),
		Term:        s.m.Term,
		Incarnation: s.hello.Incarnation,
		ViewIndex:   v.Index(),
		Predecessor: v.Predecessor(),
	}
}

func (s *workerSession) welcome() *wire.WorkerWelcome {
	return &wire.WorkerWelcome{
		Fence:       s.fence(s.m.View()),
		Leader:      s.m.ID,
		Masters:     masterAddrs(s.m.View()),
		SerfSeeds:   serfAddrs(s.m.View()),
		HeartbeatMs: s.m.cfg.WorkerHeartbeat.Milliseconds(),
		LeaseMs:     s.m.cfg.SingletonLease.Milliseconds(),

		FailedTimeoutMs: s.m.cfg.WorkerFailedTimeout.Milliseconds(),
		TokensRequired:  s.m.cfg.TokensRequired,
	}
}

func (s *workerSession) recvLoop(ctx context.Context) error {
	for {
		up, err := s.stream.Recv()
		if err != nil {
			return err
		}
		switch {
		case up.Heartbeat != nil:
			s.m.recordWorkerHeartbeat(s.hello.Worker, up.Heartbeat.Number)
			// Sent directly, so the ack does not queue behind launch requests.
			err = s.send(wire.WorkerDown{HeartbeatAck: &wire.Heartbeat{Number: up.Heartbeat.Number}})
		case up.Report != nil:
			err = s.takeReport(ctx, *up.Report)
		case up.Leave != nil:
			err = s.leave(ctx, up.Leave.Reason)
		case up.Restart != nil:
			err = s.restart(ctx, up.Restart.WindowMs)
		case up.Stopping != nil:
			s.m.stoppingWorker(s.hello.Worker)
			err = s.announceStop(ctx)
		case up.Drain != nil:
			err = s.drain(ctx, *up.Drain)
		case up.Stats != nil:
			err = s.takeStats(*up.Stats)
		default:
			err = fmt.Errorf("%w: unknown worker session message", model.ErrInvalid)
		}
		if err != nil {
			return err
		}
	}
}

// takeStats passes on a sample. In a large cluster, it tells the worker when to send the next.
func (s *workerSession) takeStats(stats wire.WorkerStats) error {
	pause := s.m.ReportStats(s.hello.Worker, stats)
	if pause == 0 {
		return nil
	}
	return s.send(wire.WorkerDown{StatsPause: &wire.StatsPause{Ms: pause.Milliseconds()}})
}

// takeReport queues a report for commit. Acks are cumulative, so a sequence gap closes the session.
// The worker resends unacknowledged reports after reconnecting.
func (s *workerSession) takeReport(ctx context.Context, r wire.WorkerReport) error {
	switch due := s.reported + 1; {
	case r.Seq < due:
		return nil // duplicate
	case r.Seq > due:
		return fmt.Errorf("%w: worker %s: received report %d, expected %d",
			model.ErrUnavailable, s.hello.Worker, r.Seq, due)
	}
	s.reported = r.Seq
	select {
	case s.reports <- r:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *workerSession) push(ctx context.Context, list ...wire.WorkerDown) error {
	select {
	case s.out <- list:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *workerSession) sendLoop(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case list := <-s.out:
			if err := s.send(list...); err != nil {
				return err
			}
		}
	}
}

// send writes to the stream. It is safe for concurrent use.
func (s *workerSession) send(list ...wire.WorkerDown) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	return s.stream.SendAll(list)
}

// masterAddrs lists the gRPC addresses of all masters in the state.
func masterAddrs(v *fsm.View) []string {
	var out []string
	v.Masters(func(rec *model.Master) bool {
		if !rec.Removed {
			out = append(out, rec.GRPCAddr)
		}
		return true
	})
	return out
}

// serfAddrs lists the gossip addresses of all masters in the state.
func serfAddrs(v *fsm.View) []string {
	var out []string
	v.Masters(func(rec *model.Master) bool {
		if !rec.Removed && rec.SerfAddr != "" {
			out = append(out, rec.SerfAddr)
		}
		return true
	})
	return out
}
