package tasksched

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func TestDispatch_SpreadsAcrossExecutors(t *testing.T) {
	t.Parallel()
	r := start(t, func(c *Config) { c.MaxRunning = 2 })
	addr := r.addr
	r.cluster.place(0, 4)
	r.cluster.place(1, 4)
	a, b := r.join(addr, 0), r.join(addr, 1)
	for range 3 {
		r.submit("t")
	}
	one, two := a.Tasks(1), b.Tasks(1)
	if len(one) != 1 || len(two) != 1 {
		t.Errorf("executor 0 got %d tasks and executor 1 %d, want one each", len(one), len(two))
	}
	a.Report(executortest.Done(one[0]))
	if got := a.Tasks(1); got[0].ID != 3 { // held back by MaxRunning until now
		t.Errorf("got task %d, want 3", got[0].ID)
	}
}

func TestExecutorLoss_RerunsTasksFirst(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	r.cluster.place(0, 2)
	a := r.join(addr, 0)
	for range 4 {
		r.submit("t")
	}
	held := a.Tasks(2)
	r.cluster.lost(0)
	ended := r.event(EventExecutorEnded)
	if ended.Executor != 0 || ended.Tasks != 2 || !ended.Ready {
		t.Errorf("event %+v", ended)
	}
	if e := r.event(EventTaskRerun); e.Task != 1 || e.Attempt != 2 {
		t.Errorf("event %+v, want a rerun of task 1", e)
	}
	if err := a.AwaitClose(); !errors.Is(err, model.ErrEnded) {
		t.Errorf("the lost executor's stream ended with %v, want ErrEnded", err)
	}
	if got := r.Executors(t.Context()); len(got) != 0 {
		t.Errorf("still in the table: %+v", got)
	}
	r.cluster.place(1, 4)
	b := r.join(addr, 1)
	var got []wire.ExecTask
	for _, task := range b.Tasks(4) {
		got = append(got, wire.ExecTask{ID: task.ID, Attempt: task.Attempt})
	}
	want := []wire.ExecTask{{ID: 1, Attempt: 2}, {ID: 2, Attempt: 2}, {ID: 3, Attempt: 1}, {ID: 4, Attempt: 1}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("dispatched (-want +got):\n%s", diff)
	}
	b.Report(resultOf(held[0], 2), resultOf(held[0], 2))
	if res := r.result(); res.ID != 1 || res.Attempt != 2 || res.Reruns != 1 {
		t.Errorf("result %+v", res)
	}
}

func TestExecutorLoss_StopsAfterMaxReruns(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	r.submit("poison")
	for id := range model.ExecutorID(MaxReruns + 1) {
		r.cluster.place(id, 1)
		p := r.join(addr, id)
		if got := p.Tasks(1)[0].Attempt; got != int(id)+1 {
			t.Fatalf("attempt %d, want %d", got, id+1)
		}
		r.cluster.lost(id)
	}
	if res := r.result(); res.Outcome != wire.TaskNotRun || res.Reruns != MaxReruns || res.Error == "" {
		t.Errorf("result %+v", res)
	}
}

func TestResult_DuplicateIsAckedAndDropped(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	r.cluster.place(0, 1)
	p := r.join(addr, 0)
	r.submit("t")
	task := p.Tasks(1)[0]
	p.Report(executortest.Done(task))
	p.Report(executortest.Done(task), wire.TaskResult{ID: 99, Attempt: 1, Outcome: wire.TaskDone})
	var acks []wire.TaskID
	for len(acks) < 3 {
		acks = append(acks, p.Next().Ack...)
	}
	if diff := cmp.Diff([]wire.TaskID{1, 1, 99}, acks); diff != "" {
		t.Errorf("acknowledged (-want +got):\n%s", diff)
	}
	if res := r.result(); res.ID != 1 {
		t.Errorf("result %+v", res)
	}
	r.noResult()
}

func TestResult_IgnoresStaleAttempt(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	r.cluster.place(0, 1)
	a := r.join(addr, 0)
	r.submit("t")
	old := a.Tasks(1)[0]
	r.cluster.lost(0)
	r.cluster.place(1, 1)
	b := r.join(addr, 1)
	task := b.Tasks(1)[0]
	b.Report(executortest.Done(old))
	b.Report(executortest.Done(task))
	if res := r.result(); res.Attempt != 2 {
		t.Errorf("result %+v, want that of attempt 2", res)
	}
	r.noResult()
}

func TestCancel_ReportsEachTaskOnce(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	r.cluster.place(0, 1)
	p := r.join(addr, 0)
	running, waiting := r.submit("a"), r.submit("b")
	task := p.Tasks(1)[0]
	if err := r.CancelAll(); err != nil {
		t.Fatal(err)
	}
	if res := r.result(); res.ID != waiting || res.Outcome != wire.TaskKilled {
		t.Errorf("result %+v, want the waiting task killed", res)
	}
	if m := p.Next(); len(m.Cancel) != 1 || m.Cancel[0] != running {
		t.Errorf("message %+v, want the running task cancelled", m)
	}
	killed := resultOf(task, 1)
	killed.Outcome = wire.TaskKilled
	p.Report(killed)
	if res := r.result(); res.ID != running || res.Outcome != wire.TaskKilled {
		t.Errorf("result %+v, want the running task killed", res)
	}
	if err := r.cancel(running, 77); err != nil {
		t.Errorf("cancel finished tasks: %v", err)
	}
	lost := r.submit("c")
	p.Tasks(1)
	if err := r.cancel(lost); err != nil {
		t.Fatal(err)
	}
	r.cluster.lost(0)
	if res := r.result(); res.ID != lost || res.Outcome != wire.TaskKilled {
		t.Errorf("result %+v, want the lost task killed and not run again", res)
	}
}

func TestSubmit_BlocksWhenFull(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	for range MaxQueued {
		r.submit("t")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := r.Submit(ctx, Task{Argv: []string{"t"}}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("submit to a full queue: %v", err)
	}
	r.cluster.place(0, 1)
	r.join(addr, 0)
	r.submit("one more") // a slot was free
}

func TestDispatch_PausesOnUnreadResults(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	r.cluster.place(0, 1)
	p := r.join(addr, 0)
	go func() {
		for range MaxUndelivered + 2 {
			r.submit("t")
		}
	}()
	for range MaxUndelivered {
		p.Report(executortest.Done(p.Tasks(1)[0]))
	}
	executortest.Eventually(t, "the executor idles", func() error {
		if x := r.Executors(t.Context()); x[0].Running != 0 {
			return errors.New("it still has a task")
		}
		return nil
	})
	r.result()
	p.Tasks(1)
}

func TestSubmit_RetryBypassesFullQueue(t *testing.T) {
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	for range MaxQueued {
		r.submit("new")
	}
	id, err := r.Submit(t.Context(), Task{Argv: []string{"again"}, Retry: true})
	if err != nil {
		t.Fatal(err)
	}
	r.Executors(t.Context()) // wait for the loop to take the task
	r.cluster.place(0, 1)
	if got := r.join(addr, 0).Tasks(1)[0].ID; got != id {
		t.Errorf("task %d is the first, want %d", got, id)
	}
}

func TestTask_Validation(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		task Task
		err  error
		want string
	}{
		{Task{}, model.ErrInvalid, "Argv is required"},
		{Task{Argv: []string{strings.Repeat("x", wire.MaxTaskBytes+1)}}, model.ErrTooLarge, "4194305 bytes"},
		{Task{Argv: []string{"x"}, Timeout: -1}, model.ErrInvalid, "negative"},
		{Task{Argv: []string{strings.Repeat("x", wire.MaxTaskBytes)}}, nil, ""},
	} {
		err := tc.task.check()
		if !errors.Is(err, tc.err) || tc.err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%.60v: error %v, want %v with %q", tc.task.Argv, err, tc.err, tc.want)
		}
	}
}

func TestDispatch_SkipsExecutorBeingKilled(t *testing.T) {
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	r.cluster.place(0, 1)
	r.join(addr, 0)
	r.cluster.announce(wire.DriverExecutor{ID: 0, Cores: 1, State: model.ExecutorKilling, Secret: executortest.Secret(0)})
	executortest.Eventually(t, "the update is applied", func() error {
		if got := r.Executors(t.Context())[0].State; got != ExecutorLeaving {
			return errors.New(string(got))
		}
		return nil
	})
	r.submit("t")
	if got := r.Executors(t.Context())[0].Running; got != 0 {
		t.Errorf("executor has %d tasks, want 0", got)
	}
}
