package tasksched

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// pipe is an in-memory stream between the scheduler and a simulated executor.
type pipe struct {
	ctx     context.Context
	cancel  context.CancelFunc
	up      chan wire.ExecutorUp
	down    chan wire.ExecutorDown
	latency time.Duration
}

func newPipe(ctx context.Context, latency time.Duration) *pipe {
	ctx, cancel := context.WithCancel(ctx)
	return &pipe{ctx: ctx, cancel: cancel, up: make(chan wire.ExecutorUp, 64), down: make(chan wire.ExecutorDown, 64), latency: latency}
}

var errCut = errors.New("stream closed")

// Send is called by the scheduler. Like gRPC, it copies the message before returning.
func (p *pipe) Send(m wire.ExecutorDown) error {
	m.Tasks, m.Ack, m.Cancel = append([]wire.ExecTask(nil), m.Tasks...), append([]wire.TaskID(nil), m.Ack...), append([]wire.TaskID(nil), m.Cancel...)
	select {
	case p.down <- m:
		return nil
	case <-p.ctx.Done():
		return errCut
	}
}

// Recv is called by the scheduler.
func (p *pipe) Recv() (wire.ExecutorUp, error) {
	select {
	case m := <-p.up:
		return m, nil
	case <-p.ctx.Done():
		return wire.ExecutorUp{}, io.EOF
	}
}

// simExecutor models the executor protocol independently of the real implementation.
type simExecutor struct {
	s     *Scheduler
	id    model.ExecutorID
	rnd   *rand.Rand
	slots int
	// life is cancelled to simulate SIGKILL.
	life context.Context

	queue []wire.ExecTask
	done  map[wire.TaskID]wire.TaskResult // not acknowledged
	ran   map[string]int                  // how often each attempt was run here
}

func (x *simExecutor) run() {
	for x.life.Err() == nil {
		x.session()
		select {
		case <-time.After(time.Duration(x.rnd.IntN(50)) * time.Millisecond):
		case <-x.life.Done():
		}
	}
}

func (x *simExecutor) session() {
	p := newPipe(x.life, 0)
	defer p.cancel()
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = x.s.ExecutorSession(p.ctx, p)
		p.cancel()
	}()
	defer func() { p.cancel(); <-served }()
	hello := executortest.Hello(x.id)
	hello.MaxTasks = 1 << 14
	for _, t := range x.queue {
		hello.Running = append(hello.Running, t.ID)
	}
	for id := range x.done {
		hello.Running = append(hello.Running, id)
	}
	p.up <- wire.ExecutorUp{Hello: &hello}
	cut := time.After(time.Duration(1+x.rnd.IntN(400)) * time.Millisecond)
	heartbeat := time.NewTicker(100 * time.Millisecond)
	defer heartbeat.Stop()
	work := time.NewTimer(0)
	defer work.Stop()
	for {
		var report []wire.TaskResult
		select {
		case <-p.ctx.Done():
			return
		case <-cut:
			return
		case <-heartbeat.C:
			p.sendUp(wire.ExecutorUp{Heartbeat: &wire.Heartbeat{Number: 1}})
		case m := <-p.down:
			if m.Stop {
				return
			}
			report = x.take(&m)
		case <-work.C:
			report = x.work()
			if len(x.queue) > 0 {
				work.Reset(time.Duration(x.rnd.IntN(3)) * time.Millisecond)
			}
		}
		if len(x.queue) > 0 {
			work.Reset(time.Duration(x.rnd.IntN(3)) * time.Millisecond)
		}
		if len(report) > 0 && x.rnd.IntN(50) == 0 {
			return // disconnect before reporting
		}
		if len(report) > 0 && !p.sendUp(wire.ExecutorUp{Results: report}) {
			return
		}
	}
}

func (p *pipe) sendUp(m wire.ExecutorUp) bool {
	select {
	case p.up <- m:
		return true
	case <-p.ctx.Done():
		return false
	}
}

// take applies a message in the order Ack, Tasks, Cancel.
func (x *simExecutor) take(m *wire.ExecutorDown) (report []wire.TaskResult) {
	if m.Welcome != nil {
		x.slots = max(1, m.Welcome.Slots)
		wanted := map[wire.TaskID]bool{}
		for _, id := range m.Welcome.Adopted {
			wanted[id] = true
		}
		var queue []wire.ExecTask
		for _, t := range x.queue {
			if wanted[t.ID] {
				queue = append(queue, t)
			}
		}
		x.queue = queue
		for id, r := range x.done {
			if !wanted[id] {
				delete(x.done, id)
				continue
			}
			report = append(report, r)
		}
	}
	for _, id := range m.Ack {
		delete(x.done, id)
	}
	x.queue = append(x.queue, m.Tasks...)
	for _, id := range m.Cancel {
		for i, t := range x.queue {
			if t.ID == id {
				x.queue = append(x.queue[:i:i], x.queue[i+1:]...)
				report = append(report, x.ended(t, wire.TaskKilled))
				break
			}
		}
	}
	return report
}

// work completes a random number of queued tasks.
func (x *simExecutor) work() (report []wire.TaskResult) {
	n := min(len(x.queue), 1+x.rnd.IntN(64*x.slots))
	for _, t := range x.queue[:n] {
		x.ran[fmt.Sprint(t.ID, "/", t.Attempt)]++
		report = append(report, x.ended(t, wire.TaskDone))
	}
	x.queue = x.queue[n:]
	return report
}

func (x *simExecutor) ended(t wire.ExecTask, outcome wire.TaskOutcome) wire.TaskResult {
	r := wire.TaskResult{ID: t.ID, Attempt: t.Attempt, Outcome: outcome, Stdout: []byte(t.Argv[0]), RuntimeMicro: int64(x.rnd.IntN(20))}
	x.done[t.ID] = r
	return r
}

// simScheduler starts a scheduler without a network.
func simScheduler(t *testing.T) (s *Scheduler, announce func(wire.DriverExecutor)) {
	t.Helper()
	s = New(testConfig())
	c, stop := serve(s)
	t.Cleanup(stop)
	return s, c.announce
}

// Under random executor loss, disconnects and cancellations, every task gets exactly one result,
// with the right output unless it was cancelled.
func TestSimScheduler_OneResultPerTask(t *testing.T) {
	t.Parallel()
	const tasks, executors = 20_000, 5
	for seed := range testtier.Size[uint64](1, 6) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rnd := rand.New(rand.NewPCG(seed, 7))
				s, announce := simScheduler(t)
				life, end := context.WithCancel(context.Background())
				var wg sync.WaitGroup
				defer wg.Wait()
				defer end()
				kill := map[model.ExecutorID]context.CancelFunc{}
				next := model.ExecutorID(0)
				launch := func() {
					ctx, cancel := context.WithCancel(life)
					kill[next] = cancel
					announce(wire.DriverExecutor{ID: next, Host: "h", Cores: 1 + rnd.IntN(4), State: model.ExecutorRunning, Secret: executortest.Secret(next)})
					x := &simExecutor{
						s: s, id: next, life: ctx, slots: 1, rnd: rand.New(rand.NewPCG(seed, uint64(next)+100)),
						done: map[wire.TaskID]wire.TaskResult{}, ran: map[string]int{},
					}
					wg.Go(x.run)
					next++
				}
				for range executors {
					launch()
				}
				ids := make(chan wire.TaskID, tasks)
				wg.Go(func() {
					for n := range tasks {
						id, err := s.Submit(life, Task{Argv: []string{fmt.Sprint(n)}, Tag: n})
						if err != nil {
							t.Errorf("submit: %v", err)
							return
						}
						ids <- id
					}
				})
				seen := make([]int, tasks)
				cancelled := map[wire.TaskID]bool{}
				killed, lost := 0, 0
				var known []wire.TaskID
				buf := make([]Result, 100)
				limit, stop := context.WithTimeout(context.Background(), time.Hour)
				defer stop()
				for got := 0; got < tasks; {
					n, err := s.take(limit, buf)
					if err != nil {
						t.Fatalf("received %d of %d results: %v", got, tasks, err)
					}
					got += n
					for _, r := range buf[:n] {
						tag, _ := r.Tag.(int)
						seen[tag]++
						switch {
						case r.Outcome == wire.TaskKilled && cancelled[r.ID]:
							killed++
						case r.Outcome != wire.TaskDone || string(r.Stdout) != fmt.Sprint(tag):
							t.Errorf("task %d: %s %q: %s", r.ID, r.Outcome, r.Stdout, r.Error)
						}
					}
					if rnd.IntN(20) == 0 { // an executor dies
						victim := next - model.ExecutorID(1+rnd.IntN(executors))
						if cancel := kill[victim]; cancel != nil {
							delete(kill, victim)
							if rnd.IntN(2) == 0 {
								cancel()
							}
							announce(wire.DriverExecutor{ID: victim, State: model.ExecutorLost})
							defer cancel()
							lost++
							launch()
						}
					}
					if rnd.IntN(4) == 0 {
						var some []wire.TaskID
						for len(ids) > 0 {
							known = append(known, <-ids)
						}
						for range min(len(known), rnd.IntN(20)) { // cancel recent tasks
							id := known[len(known)-1-rnd.IntN(min(len(known), 4096))]
							some = append(some, id)
							cancelled[id] = true
						}
						if err := s.cancel(some...); err != nil {
							t.Errorf("cancel: %v", err)
						}
					}
				}
				for tag, n := range seen {
					if n != 1 {
						t.Errorf("task %d has %d results", tag, n)
					}
				}
				if lost == 0 || killed == 0 {
					t.Errorf("vacuous run: %d executors lost, %d tasks cancelled", lost, killed)
				}
				if err := s.call(context.Background(), func(l *loop) {
					checkCounters(t, l)
					if len(l.tasks) != 0 || l.out.bytes != 0 {
						t.Errorf("%d tasks and %d bytes remain", len(l.tasks), l.out.bytes)
					}
				}); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
