package tasksched

import (
	"testing"
	"testing/synctest"

	"github.com/hearthd/hearth/executor"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/wire"
)

// An executor working through slow tasks keeps making progress, so the stall check alone would
// never recall them.
func TestRecall_RedistributesSlowTasks(t *testing.T) {
	synctest.Test(t, testRedistribution)
}

func testRedistribution(t *testing.T) {
	s, announce := simScheduler(t)
	submit := func(n int) {
		// Submit on the loop's goroutine, so that it sees all tasks together.
		err := s.call(t.Context(), func(*loop) {
			for range n {
				s.submits.put(newTask(&Task{Argv: []string{"p"}}))
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	received := func(p *pipe) (tasks []wire.ExecTask, recall []wire.TaskID) {
		for synctest.Wait(); len(p.down) > 0; synctest.Wait() {
			m := <-p.down
			tasks, recall = append(tasks, m.Tasks...), append(recall, m.Recall...)
		}
		return tasks, recall
	}
	report := func(p *pipe, id wire.TaskID, outcome wire.TaskOutcome, micro int64) {
		p.sendUp(wire.ExecutorUp{Results: []wire.TaskResult{{ID: id, Attempt: 1, Outcome: outcome, RuntimeMicro: micro}}})
	}
	var pipes [2]*pipe
	for id := range model.ExecutorID(2) {
		announce(wire.DriverExecutor{ID: id, Cores: 1, State: model.ExecutorRunning, Secret: executortest.Secret(id), Index: 1})
		p, hello := newPipe(t.Context(), 0), executortest.Hello(id)
		hello.MaxTasks, pipes[id] = executor.MaxHeldTasks, p
		go func() { _ = s.ExecutorSession(p.ctx, p) }()
		p.sendUp(wire.ExecutorUp{Hello: &hello})
	}
	synctest.Wait()
	submit(2)
	slow, other := pipes[0], pipes[1]
	first, _ := received(slow)
	second, _ := received(other)
	report(slow, first[0].ID, wire.TaskDone, 1)
	submit(40)
	prefetched, _ := received(slow)
	report(other, second[0].ID, wire.TaskDone, 1)
	synctest.Wait()

	report(slow, prefetched[0].ID, wire.TaskDone, 200_000)
	_, recall := received(slow)
	if len(prefetched) != 40 || len(recall) != 38 {
		t.Fatalf("recalled %d of %d tasks, want the 38 of 40 that have not started", len(recall), len(prefetched))
	}
	for _, id := range recall {
		report(slow, id, wire.TaskReturned, 0)
	}
	if got, _ := received(other); len(got) != 1 {
		t.Errorf("the other executor gets %d of them, want one for its slot", len(got))
	}
}
