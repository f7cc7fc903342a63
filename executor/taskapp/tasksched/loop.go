package tasksched

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// Session is the driver's session with the leader. Confirm reports that executors have connected.
type Session interface {
	Confirm(ids ...model.ExecutorID)
}

// loop holds the scheduling state. Only the goroutine in run accesses it.
type loop struct {
	cfg Config
	log hclog.Logger

	// Queues shared with other goroutines.
	wake    <-chan struct{}
	calls   <-chan func(*loop)
	submits *submitQueue
	mail    *mailbox
	updates *Updates
	out     *resultQueue

	session Session
	kills   *killList

	executors map[model.ExecutorID]*executorEntry
	order     []*executorEntry // connected executors, sorted by ID
	byConn    map[*conn]*executorEntry
	gone      goneSet
	parked    []parked
	unknown   map[model.ExecutorID]time.Time // first connection time of unannounced executors

	tasks   map[wire.TaskID]*task // unfinished tasks
	rules   loadRules
	queue   queue         // waiting tasks without a history
	retries []*retryQueue // waiting tasks with a history; they go first
	running int
	pauses  int // paused results awaiting Resume
	// completed collects this iteration's results, and touched the executors that may have outgoing
	// messages.
	completed []Result
	touched   []*executorEntry
	recalled  []*task // recalled in this iteration

	exclusions exclusions
	move       move
	reach      reachability
	// startFailed holds the workers for which a start failure has been reported.
	startFailed map[model.WorkerID]bool
	// idleCrashes counts the executors since the last result that crashed soon after connecting,
	// without a task.
	idleCrashes int

	err       error // run must return this error
	finishing bool  // dispatch has stopped
	stop      bool  // run must return
}

func newLoop(s *Scheduler, session Session) *loop {
	return &loop{
		cfg: s.cfg, log: s.cfg.Logger, session: session,
		wake: s.wake, calls: s.calls, submits: &s.submits, mail: &s.mail, updates: s.updates, out: &s.out,
		rules:      loadRules{taskCores: s.cfg.CoresPerTask, noPrefetch: s.cfg.NoPrefetch || s.cfg.AtMostOnce},
		kills:      newKillList(),
		executors:  make(map[model.ExecutorID]*executorEntry),
		byConn:     make(map[*conn]*executorEntry),
		unknown:    make(map[model.ExecutorID]time.Time),
		tasks:      make(map[wire.TaskID]*task),
		exclusions: newExclusions(), startFailed: make(map[model.WorkerID]bool),
	}
}

// run handles events until the scheduler stops.
func (l *loop) run(ctx context.Context, sessionEnded, serverEnded <-chan error) error {
	tick := time.NewTicker(min(time.Second, l.cfg.SuspectAfter/4, l.cfg.AnnounceWait/2))
	defer tick.Stop()
	for {
		l.flush()
		select {
		case <-ctx.Done():
			l.stopExecutors()
			return fmt.Errorf("driver of %s: %w", l.cfg.App(), ctx.Err())
		case <-l.wake:
			for _, msg := range l.mail.drain() {
				l.handle(msg)
			}
			l.takeSubmitted()
		case <-l.updates.wake:
			if ended := l.applyUpdates(); ended != nil {
				return l.appEnded(*ended)
			}
			if l.err != nil {
				l.stopExecutors()
				return l.err
			}
			l.decommission()
		case <-tick.C:
			l.tick(time.Now())
			if err := l.checkReachable(); err != nil {
				return err
			}
		case err := <-l.exclusions.responses:
			l.exclusionsSynced(err)
		case err := <-sessionEnded:
			if ended := l.applyUpdates(); ended != nil {
				return l.appEnded(*ended)
			}
			if l.finishing { // the leader has already removed the finished application
				sessionEnded = nil
				continue
			}
			return fmt.Errorf("driver of %s: session rejected by leader: %w", l.cfg.App(), err)
		case err := <-serverEnded:
			return fmt.Errorf("driver of %s: %w", l.cfg.App(), err)
		case fn := <-l.calls:
			l.takeSubmitted() // fn must see all earlier submissions
			fn(l)
			if l.stop {
				l.stopExecutors()
				return nil
			}
		}
	}
}

// tick runs the periodic checks and sends the delayed acks.
func (l *loop) tick(now time.Time) {
	l.checkTimeouts(now)
	l.rebalance(now)
	l.expireExclusions(now)
	l.decommission()
	for _, ex := range l.order {
		ex.ackNow = len(ex.acks) > 0
		l.touch(ex)
	}
}

// appEnded handles the leader's notice that the application has terminated. After BeginShutdown the
// notice is expected and is not an error.
func (l *loop) appEnded(e wire.DriverEnded) error {
	l.stopExecutors()
	if l.finishing {
		return nil
	}
	return &AppEndedError{App: l.cfg.App(), State: e.State, Reason: e.Reason}
}

// stopExecutors sends Stop to every executor and waits up to stopGrace for them to disconnect.
func (l *loop) stopExecutors() {
	for _, m := range l.order {
		m.conn.out.put(func(o *outbox) { o.stop = true })
	}
	t := time.NewTimer(stopGrace)
	defer t.Stop()
	for len(l.byConn) > 0 {
		select {
		case <-t.C:
			return
		case <-l.wake:
		}
		for _, msg := range l.mail.drain() {
			if m, ok := msg.(brokenMsg); ok {
				l.disconnect(m.c)
				continue
			}
			discard(msg)
		}
	}
}

// abandon closes the remaining streams and undelivered output files.
func (l *loop) abandon() {
	for c := range l.byConn {
		c.cancel(errClosing)
	}
	for _, p := range l.parked {
		p.reply <- errClosing
	}
	for i := range l.completed {
		closeFiles([2]io.WriteCloser{l.completed[i].StdoutFile, l.completed[i].StderrFile})
	}
	l.completed = nil
}

func (l *loop) takeSubmitted() {
	for _, t := range l.submits.drain() {
		l.tasks[t.spec.ID] = t
		l.enqueue(t)
	}
}

// flush completes a loop iteration. It publishes the results in one batch, dispatches tasks and
// sends each executor its tasks and acks.
func (l *loop) flush() {
	l.requeue()
	l.reviewRetries()
	l.syncExclusions()
	if len(l.completed) > 0 {
		l.completed = l.out.add(l.completed)
	}
	l.dispatch()
	l.submits.setQueued(l.queued())
	for _, ex := range l.touched {
		ex.touched = false
		ex.flush()
	}
	l.touched = l.touched[:0]
}

// touch schedules an executor for the next flush.
func (l *loop) touch(ex *executorEntry) {
	if !ex.touched {
		ex.touched = true
		l.touched = append(l.touched, ex)
	}
}

func (l *loop) handle(msg any) {
	switch m := msg.(type) {
	case helloMsg:
		l.hello(m)
	case brokenMsg:
		l.disconnect(m.c)
		l.parked = slices.DeleteFunc(l.parked, func(p parked) bool { return p.c == m.c })
	case upMsg:
		e := l.byConn[m.c]
		if e == nil {
			return // stale stream: the executor has reconnected and will resend, or is lost
		}
		l.recordContact(e)
		if m.up.Heartbeat != nil {
			m.c.out.put(func(o *outbox) { o.heartbeat = m.up.Heartbeat })
		}
		e.observe(m.up.Results)
		for i := range m.up.Results {
			l.result(e, &m.up.Results[i])
		}
		if !e.stalled { // otherwise a recall is already pending
			l.maybeRecall(e, e.lastContact)
		}
	case fetchedMsg:
		l.fetched(m)
	}
}
