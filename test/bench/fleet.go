package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// These match a real worker with default settings.
const (
	reportLimit   = 256 // executors per report
	welcomeWait   = 8 * time.Second
	leaderTimeout = 3 * time.Second
)

// startBatch is the number of workers that register concurrently.
const startBatch = 100

// fleet is a set of simulated workers. Each holds a real session with the leader, reports every
// launch and reconnects like a real worker. It starts no processes and does not gossip, so a
// benchmark measures only the masters' work.
type fleet struct {
	masters []string
	offer   model.Offer
	started model.ExecutorState // reported for each launch

	launches tally
	sessions atomic.Int64 // opened so far
	workers  []*simWorker
	stop     context.CancelFunc
	running  sync.WaitGroup
}

// start runs n workers until close is called, and waits for them to register.
func (f *fleet) start(ctx context.Context, n int) error {
	ctx, f.stop = context.WithCancel(ctx)
	registering, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for i := range n {
		w := &simWorker{
			fleet: f, id: model.WorkerID(fmt.Sprintf("worker-20260101000000-%08x", i+1)), incarnation: 1,
			held: make(map[model.ExecutorRef]struct{}), wake: make(chan struct{}, 1),
		}
		f.workers = append(f.workers, w)
		f.running.Go(func() { w.run(ctx) })
		if (i+1)%startBatch != 0 && i+1 < n {
			continue
		}
		if err := poll(registering, pollInterval, func() (bool, error) { return f.sessions.Load() > int64(i), nil }); err != nil {
			return fmt.Errorf("register simulated workers: %w", err)
		}
	}
	return nil
}

// close disconnects all workers. It accepts a nil receiver.
func (f *fleet) close() {
	if f != nil {
		f.stop()
		f.running.Wait()
	}
}

// finish reports every executor as exited and waits until those reports are sent.
func (f *fleet) finish(ctx context.Context) error {
	for _, w := range f.workers {
		w.mu.Lock()
		for ref := range w.held {
			w.unsent = append(w.unsent, model.ExecutorReport{Ref: ref, State: model.ExecutorExited})
		}
		clear(w.held)
		w.mu.Unlock()
		w.notify()
		if err := poll(ctx, pollInterval, func() (bool, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return len(w.unsent) == 0, nil
		}); err != nil {
			return fmt.Errorf("report exits of %s: %w", w.id, err)
		}
	}
	return nil
}

// tally counts launches across all simulated workers.
type tally struct {
	mu     sync.Mutex
	count  int
	target int
	done   chan struct{} // closed when count reaches target
	last   time.Time
}

// expect resets the count and returns a channel that is closed after n launches.
func (t *tally) expect(n int) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count, t.target, t.done = 0, n, make(chan struct{})
	return t.done
}

func (t *tally) add(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count += n
	if t.done != nil && t.count >= t.target {
		t.last = time.Now()
		close(t.done)
		t.done = nil
	}
}

// reached returns the time at which the target was reached.
func (t *tally) reached() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last
}

func (t *tally) seen() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.count
}

// simWorker is one member of a fleet.
type simWorker struct {
	fleet       *fleet
	id          model.WorkerID
	incarnation uint64
	slack       retry.Slack
	wake        chan struct{} // capacity 1: a report may be due

	mu         sync.Mutex
	held       map[model.ExecutorRef]struct{} // launched and not exited
	unsent     []model.ExecutorReport
	seq, acked uint64
	pings      []time.Time // send times of unacknowledged heartbeats
	statsDue   time.Time   // the end of the last wire.StatsPause
}

func (w *simWorker) notify() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// run maintains a session until ctx is canceled.
func (w *simWorker) run(ctx context.Context) {
	finder := client.NewLeaderFinder(w.fleet.masters, nil)
	for finder.Wait(ctx) == nil {
		addr := finder.Next()
		finder.Failed(addr, w.session(ctx, addr, finder))
	}
}

// session runs one session and returns the error that closed it.
func (w *simWorker) session(ctx context.Context, addr string, finder *client.LeaderFinder) error {
	conn, err := rpc.Dial(addr, rpc.DialConfig{Principal: "bench"})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	var sender sync.WaitGroup
	defer sender.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watchdog := time.AfterFunc(w.slack.Handshake(welcomeWait), cancel)
	defer watchdog.Stop()
	stream, err := rpc.OpenWorkerSession(ctx, conn)
	if err != nil {
		return err
	}
	sent := time.Now()
	_ = stream.Send(wire.WorkerUp{Hello: w.hello()}) // Recv returns the error
	for welcomed := false; ; welcomed = true {
		down, err := stream.Recv()
		if !welcomed && err == nil {
			w.slack.Observe(time.Since(sent))
		} else if !welcomed && ctx.Err() != nil {
			w.slack.TimedOut(time.Since(sent))
		}
		if err != nil {
			return err
		}
		switch {
		case down.Welcome != nil:
			finder.Reached(addr)
			w.fleet.sessions.Add(1)
			sender.Go(func() { w.sendLoop(ctx, stream, time.Duration(down.Welcome.HeartbeatMs)*time.Millisecond) })
		case down.Reregister != nil:
			cancel()
			sender.Wait()
			w.incarnation++
			return errors.New(down.Reregister.Reason)
		default:
			w.handle(down)
		}
		watchdog.Reset(leaderTimeout + w.slack.Extra())
	}
}

// hello returns the first message of a session. Its inventory replaces all earlier reports.
func (w *simWorker) hello() *wire.WorkerHello {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unsent, w.pings, w.acked = nil, nil, w.seq
	h := &wire.WorkerHello{Worker: w.id, Incarnation: w.incarnation, BootID: "simulated", Offer: w.fleet.offer, ReportSeq: w.seq}
	for ref := range w.held {
		h.Inventory = append(h.Inventory, w.report(ref))
	}
	return h
}

func (w *simWorker) report(ref model.ExecutorRef) model.ExecutorReport {
	return model.ExecutorReport{Ref: ref, State: w.fleet.started, ExitCode: -1, PID: 1}
}

func (w *simWorker) handle(down wire.WorkerDown) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case down.HeartbeatAck != nil:
		w.slack.Observe(time.Since(w.pings[0]))
		w.pings = w.pings[1:]
		return
	case down.StatsPause != nil:
		w.statsDue = time.Now().Add(time.Duration(down.StatsPause.Ms) * time.Millisecond)
		return
	case down.Launch != nil:
		if _, again := w.held[down.Launch.Ref]; !again {
			w.held[down.Launch.Ref] = struct{}{}
			w.unsent = append(w.unsent, w.report(down.Launch.Ref))
			w.fleet.launches.add(1)
		}
	case down.Kill != nil:
		delete(w.held, down.Kill.Ref)
		w.unsent = append(w.unsent, model.ExecutorReport{Ref: down.Kill.Ref, State: model.ExecutorKilled, ExitCode: -1})
	case down.ReportAck != nil:
		w.acked = max(w.acked, down.ReportAck.Seq)
	}
	if w.acked == w.seq {
		w.notify()
	}
}

// sendLoop sends heartbeats, reports and samples until ctx is canceled or the stream fails.
func (w *simWorker) sendLoop(ctx context.Context, stream rpc.WorkerSessionClient, heartbeat time.Duration) {
	due := time.NewTicker(heartbeat)
	defer due.Stop()
	sampleDue := time.NewTimer(0)
	defer sampleDue.Stop()
	var number uint64
	for {
		var up wire.WorkerUp
		select {
		case <-ctx.Done():
			return
		case <-due.C:
			number++
			w.mu.Lock()
			w.pings = append(w.pings, time.Now())
			w.mu.Unlock()
			up.Heartbeat = &wire.Heartbeat{Number: number}
		case <-sampleDue.C:
			w.mu.Lock()
			pause := time.Until(w.statsDue)
			w.mu.Unlock()
			if pause > 0 {
				sampleDue.Reset(pause)
				continue
			}
			up.Stats = w.sample()
			sampleDue.Reset(wire.StatsInterval)
		case <-w.wake:
			if up.Report = w.nextReport(); up.Report == nil {
				continue
			}
		}
		if stream.Send(up) != nil {
			return
		}
	}
}

// sample returns what the worker's executors use. Unlike a real worker, an idle one samples no less often.
func (w *simWorker) sample() *wire.WorkerStats {
	w.mu.Lock()
	defer w.mu.Unlock()
	stats := &wire.WorkerStats{
		Host:         model.Used{MilliCores: 15_000, MemoryMiB: 30_000, DiskMiB: 200_000},
		DiskTotalMiB: 1 << 20, Processes: make([]wire.ProcessStats, 0, len(w.held)),
	}
	for ref := range w.held {
		stats.Processes = append(stats.Processes, wire.ProcessStats{
			Ref: ref, Used: model.Used{MilliCores: 700, MemoryMiB: 1400, DiskMiB: 9000},
			CPUMs: 2_520_000, UsedMemoryMiBMs: 5_040_000_000, // after an hour
		})
	}
	return stats
}

// nextReport returns nil if there is nothing to send, or if a report is in flight.
func (w *simWorker) nextReport() *wire.WorkerReport {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := min(len(w.unsent), reportLimit)
	if n == 0 || w.acked != w.seq {
		return nil
	}
	w.seq++
	r := &wire.WorkerReport{Incarnation: w.incarnation, Seq: w.seq, Executors: w.unsent[:n:n]}
	w.unsent = w.unsent[n:]
	return r
}
