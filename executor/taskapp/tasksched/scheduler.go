package tasksched

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// Killer sends kill requests to the leader.
type Killer interface {
	KillExecutors(ctx context.Context, req api.KillExecutorsRequest) error
}

// Config configures a Scheduler. The caller validates it and fills in the defaults.
type Config struct {
	// App returns the application ID, which must be known by the time Serve is called.
	App    func() model.JobID
	Killer Killer
	// Exclude replaces the workers on which the leader places no executors. Its error wraps
	// model.ErrConflict if no other worker could run them.
	Exclude func(context.Context, []model.WorkerID) error

	// The remaining fields are documented in taskapp.Config.
	CoresPerTask    int
	MaxRunning      int
	NoPrefetch      bool
	AtMostOnce      bool
	Pause           func(*wire.TaskResult) bool
	SuspectAfter    time.Duration
	ExecutorTimeout time.Duration
	AnnounceWait    time.Duration
	Spill           func(Spill) (io.WriteCloser, error)
	Observer        func(Event)
	Logger          hclog.Logger
}

// Scheduler assigns the tasks of one application to its executors. Its lifecycle is New, Start,
// Serve, Close, and Serve may be skipped. All other methods are safe for concurrent use.
type Scheduler struct {
	cfg Config

	// Inputs of the loop. wake signals new entries in submits or mail, or space in out.
	wake    chan struct{}
	submits submitQueue
	mail    mailbox
	calls   chan func(*loop)
	updates *Updates

	out      resultQueue
	results  chan Result
	want     chan struct{} // closed by the first call to Results
	wanted   sync.Once
	stopPump func()

	done chan struct{}
	err  error // set before done is closed
}

// New returns a Scheduler that can queue tasks immediately.
func New(cfg Config) *Scheduler {
	s := &Scheduler{
		cfg: cfg, wake: make(chan struct{}, 1), calls: make(chan func(*loop)), updates: newUpdates(),
		results: make(chan Result), want: make(chan struct{}), done: make(chan struct{}),
	}
	s.submits.wake, s.mail.wake, s.out.wake = s.wake, s.wake, s.wake
	s.out.ready = make(chan struct{}, 1)
	return s
}

// Start starts the goroutine that feeds Results. It runs until Close, even if ctx is cancelled.
func (s *Scheduler) Start(ctx context.Context) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { s.pump(ctx) })
	s.stopPump = func() {
		cancel()
		wg.Wait()
	}
}

// Serve runs the loop until Stop is called, the application terminates, ctx is done, or the
// session or gRPC server reports an error on its channel.
func (s *Scheduler) Serve(ctx context.Context, session Session, sessionEnded, serverEnded <-chan error) error {
	l := newLoop(s, session)
	killCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { l.kills.run(killCtx, s.cfg.Killer, s.cfg.App(), s.cfg.Logger) })
	requests, responses := l.exclusions.requests, l.exclusions.responses
	wg.Go(func() { sendExclusions(killCtx, &s.cfg, requests, responses) })
	err := l.run(ctx, sessionEnded, serverEnded)
	cancel()
	l.abandon()
	for _, msg := range s.mail.close() {
		discard(msg)
	}
	wg.Wait()
	return err
}

// BeginShutdown stops accepting and dispatching tasks.
func (s *Scheduler) BeginShutdown(ctx context.Context) error {
	return s.call(ctx, func(l *loop) {
		l.finishing = true
		l.submits.close()
	})
}

// Stop makes Serve stop the executors and return. It waits for Close, even if ctx is cancelled.
func (s *Scheduler) Stop(ctx context.Context) {
	_ = s.call(context.WithoutCancel(ctx), func(l *loop) { l.stop = true }) // fails only if already stopped
	<-s.done
}

// Close discards undelivered results. Blocked and later calls fail with err, or with ErrStopped if
// err is nil.
func (s *Scheduler) Close(err error) {
	s.err = err
	s.out.close()
	s.stopPump()
	close(s.done)
}

// Done returns a channel that Close closes.
func (s *Scheduler) Done() <-chan struct{} { return s.done }

// Err returns the reason the scheduler stopped. Call it only after Done is closed.
func (s *Scheduler) Err() error {
	if s.err != nil {
		return s.err
	}
	return ErrStopped
}

// Updates returns the handler for the session with the leader.
func (s *Scheduler) Updates() *Updates { return s.updates }

// CancelAll cancels every unfinished task.
func (s *Scheduler) CancelAll() error {
	return s.call(context.Background(), func(l *loop) {
		for _, t := range l.tasksByID() {
			l.cancelTask(t)
		}
	})
}

// CancelQueued cancels the tasks not yet sent to an executor.
func (s *Scheduler) CancelQueued() error {
	return s.call(context.Background(), func(l *loop) {
		for _, t := range l.tasksByID() {
			if t.state == taskQueued {
				l.cancelTask(t)
			}
		}
	})
}

// Resume acknowledges one paused result.
func (s *Scheduler) Resume() error {
	return s.call(context.Background(), func(l *loop) { l.pauses-- })
}

// take blocks until it can move at least one result into buf. After Close it returns io.EOF.
func (s *Scheduler) take(ctx context.Context, buf []Result) (int, error) {
	for {
		n, closed := s.out.take(buf)
		switch {
		case n > 0:
			return n, nil
		case closed:
			return 0, io.EOF
		}
		select {
		case <-s.out.ready:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// Results returns the results as a channel.
func (s *Scheduler) Results() <-chan Result {
	s.wanted.Do(func() { close(s.want) })
	return s.results
}

// call runs fn on the loop's goroutine and waits for it.
func (s *Scheduler) call(ctx context.Context, fn func(*loop)) error {
	ran := make(chan struct{})
	select {
	case s.calls <- func(l *loop) { fn(l); close(ran) }:
		<-ran
		return nil
	case <-s.done:
		return s.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}
