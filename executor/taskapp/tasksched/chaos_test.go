package tasksched

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// flakyExecutor completes every task, but randomly duplicates results and drops its stream.
type flakyExecutor struct {
	addr string
	id   model.ExecutorID
	rnd  *rand.Rand
	held map[wire.TaskID]wire.TaskResult
}

func (x *flakyExecutor) run(ctx context.Context) {
	conn, err := rpc.Dial(x.addr, rpc.DialConfig{})
	if err != nil {
		return
	}
	defer conn.Close()
	for ctx.Err() == nil {
		if err := x.session(ctx, conn); err != nil && strings.Contains(err.Error(), "has been removed") {
			return
		}
	}
}

func (x *flakyExecutor) session(ctx context.Context, conn *rpc.Conn) error {
	s, err := rpc.OpenExecutorSession(ctx, conn)
	if err != nil {
		return err
	}
	defer s.Close()
	hello := executortest.Hello(x.id)
	for id := range x.held {
		hello.Running = append(hello.Running, id)
	}
	if err := s.Send(wire.ExecutorUp{Hello: &hello}); err != nil {
		_, err = s.Recv()
		return err
	}
	for {
		m, err := s.Recv()
		if err != nil || m.Stop {
			return err
		}
		var report []wire.TaskResult
		if m.Welcome != nil {
			wanted := map[wire.TaskID]wire.TaskResult{}
			for _, id := range m.Welcome.Adopted {
				wanted[id] = x.held[id]
				report = append(report, x.held[id])
			}
			x.held = wanted
		}
		for _, t := range m.Tasks {
			x.held[t.ID] = executortest.Done(t)
			report = append(report, x.held[t.ID])
		}
		for _, id := range m.Ack {
			delete(x.held, id)
		}
		if len(report) == 0 {
			continue
		}
		if x.rnd.IntN(10) == 0 {
			return nil // disconnect before reporting
		}
		if x.rnd.IntN(4) == 0 {
			report = append(report, report...)
		}
		if err := s.Send(wire.ExecutorUp{Results: report}); err != nil {
			return err
		}
		if x.rnd.IntN(20) == 0 {
			return nil // disconnect after reporting
		}
	}
}

func TestScheduler_OneResultPerTaskUnderChaos(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	for _, seed := range []uint64{1, 2, 3} {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			t.Parallel()
			const tasks, executors = 1000, 4
			rnd := rand.New(rand.NewPCG(seed, 0))
			r := start(t, nil)
			addr := r.addr
			var wg sync.WaitGroup
			defer wg.Wait()
			stop := map[model.ExecutorID]context.CancelFunc{}
			next := model.ExecutorID(0)
			launch := func() {
				ctx, cancel := context.WithCancel(context.Background())
				x := &flakyExecutor{addr: addr, id: next, rnd: rand.New(rand.NewPCG(seed, uint64(next)+1)), held: map[wire.TaskID]wire.TaskResult{}}
				stop[next] = cancel
				r.cluster.place(next, 1+rnd.IntN(8))
				next++
				wg.Go(func() { x.run(ctx) })
			}
			for range executors {
				launch()
			}
			go func() {
				for range tasks {
					if _, err := r.Submit(context.Background(), Task{Argv: []string{"t"}}); err != nil {
						return
					}
				}
			}()
			seen := map[wire.TaskID]int{}
			lost := 0
			for len(seen) < tasks {
				res := r.result()
				seen[res.ID]++
				if res.Outcome != wire.TaskDone {
					t.Errorf("task %d: %s: %s", res.ID, res.Outcome, res.Error)
				}
				if rnd.IntN(40) != 0 {
					continue
				}
				// Pick a recent executor. Half of the victims keep running, unaware that they are
				// lost.
				victim := next - model.ExecutorID(1+rnd.IntN(executors))
				if stop[victim] == nil {
					continue
				}
				if rnd.IntN(2) == 0 {
					stop[victim]()
				}
				r.cluster.lost(victim)
				defer stop[victim]()
				delete(stop, victim)
				lost++
				launch()
			}
			for _, cancel := range stop {
				cancel()
			}
			r.noResult()
			for id, n := range seen {
				if n != 1 {
					t.Errorf("task %d has %d results", id, n)
				}
			}
			if lost == 0 {
				t.Error("vacuous run: no executor was lost")
			}
			if err := r.call(t.Context(), func(l *loop) {
				if len(l.tasks) != 0 || l.running != 0 || l.queued() != 0 || l.out.bytes != 0 {
					t.Errorf("%d tasks, %d running, %d queued, %d bytes remain", len(l.tasks), l.running, l.queued(), l.out.bytes)
				}
			}); err != nil {
				t.Error(err)
			}
		})
	}
}
