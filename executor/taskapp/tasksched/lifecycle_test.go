package tasksched

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func decommissioning(id model.ExecutorID) wire.DriverExecutor {
	return wire.DriverExecutor{ID: id, Cores: 1, State: model.ExecutorDecommissioning, Secret: executortest.Secret(id)}
}

func TestDecommission_WaitsForReplacementAndIdle(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	r.cluster.place(0, 1)
	old := r.join(addr, 0)
	r.submit("first")
	first := old.Tasks(1)[0]
	r.cluster.announce(decommissioning(0))
	executortest.Eventually(t, "the update is applied", func() error {
		spared := false
		err := r.call(t.Context(), func(l *loop) { spared = l.executors[0].decommissioning() && !l.executors[0].leaving() })
		if err == nil && !spared {
			err = errors.New("not yet")
		}
		return err
	})
	old.Report(executortest.Done(first))
	r.result()
	r.submit("second")
	second := old.Tasks(1)[0]
	if killed := locked(r.cluster, func() []model.ExecutorID { return r.cluster.killed }); len(killed) > 0 {
		t.Fatalf("%v killed before a replacement connected", killed)
	}

	r.cluster.place(1, 1)
	fresh := r.join(addr, 1)
	executortest.Eventually(t, "the old executor is leaving", func() error {
		for _, e := range r.Executors(t.Context()) {
			if e.ID == 0 && e.State == ExecutorLeaving {
				return nil
			}
		}
		return errors.New("not yet")
	})
	r.submit("third")
	fresh.Tasks(1)
	if killed := locked(r.cluster, func() []model.ExecutorID { return r.cluster.killed }); len(killed) > 0 {
		t.Fatalf("%v killed while running a task", killed)
	}
	old.Report(executortest.Done(second))
	executortest.Eventually(t, "the old executor is killed", func() error {
		if killed := locked(r.cluster, func() []model.ExecutorID { return r.cluster.killed }); !slices.Equal(killed, []model.ExecutorID{0}) {
			return errors.New("not yet")
		}
		return nil
	})
}

func TestPreemption_ReleasesOnlyExecutorOnceIdle(t *testing.T) {
	t.Parallel()
	r := start(t, nil)
	r.cluster.place(0, 1)
	victim := r.join(r.addr, 0)
	r.submit("first")
	first := victim.Tasks(1)[0]
	notice := decommissioning(0)
	notice.Cause = model.CausePreempted
	r.cluster.announce(notice)
	executortest.Eventually(t, "the executor is leaving", func() error {
		if r.Executors(t.Context())[0].State != ExecutorLeaving {
			return errors.New("not yet")
		}
		return nil
	})
	r.submit("second") // must not keep the executor busy
	killed := func() []model.ExecutorID {
		return locked(r.cluster, func() []model.ExecutorID { return r.cluster.killed })
	}
	if got := killed(); len(got) > 0 {
		t.Fatalf("%v killed while running a task", got)
	}
	victim.Report(executortest.Done(first))
	executortest.Eventually(t, "the executor is killed", func() error {
		if !slices.Equal(killed(), []model.ExecutorID{0}) {
			return errors.New("not yet")
		}
		return nil
	})
}

func TestPreemption_RerunsWithoutLimit(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	r.submit("unlucky")
	const preemptions = MaxReruns + 1
	for id := range model.ExecutorID(preemptions + 2) {
		r.cluster.place(id, 1)
		p := r.join(r.addr, id)
		switch task := p.Tasks(1)[0]; {
		case id < preemptions:
			r.cluster.announce(wire.DriverExecutor{ID: id, State: model.ExecutorKilled, Cause: model.CausePreempted})
		case id == preemptions:
			r.cluster.lost(id)
		default:
			p.Report(executortest.Done(task))
		}
	}
	if res := r.result(); res.Outcome == wire.TaskNotRun || res.Error != "" || res.Reruns != preemptions+1 {
		t.Errorf("got %+v, want success after %d reruns", res, preemptions+1)
	}
}

// checkAssignments checks that the lost executor is gone and that every unfinished task is either
// queued or assigned to exactly one live executor.
func (l *loop) checkAssignments(t *testing.T, lost model.ExecutorID) {
	if _, ok := l.executors[lost]; ok {
		t.Errorf("executor %d is lost and in the table", lost)
	}
	if i := slices.IndexFunc(l.order, func(m *executorEntry) bool { return m.info.ID == lost }); i >= 0 {
		t.Errorf("executor %d is lost but still eligible for tasks", lost)
	}
	for _, m := range l.byConn {
		if l.executors[m.info.ID] != m {
			t.Errorf("executor %d is connected but not in the table", m.info.ID)
		}
	}
	held, queued := 0, 0
	for _, m := range l.executors {
		for _, task := range m.tasks() {
			id := task.spec.ID
			if held++; l.tasks[id] != task || task.executor != m {
				t.Errorf("executor %d holds task %d, which is not assigned to it", m.info.ID, id)
			}
		}
	}
	for _, task := range l.tasks {
		id := task.spec.ID
		switch {
		case task.executor == nil:
			queued++
		case l.executors[task.executor.info.ID] != task.executor:
			t.Errorf("task %d is with executor %d, which is not in the table", id, task.executor.info.ID)
		}
	}
	if held+queued != len(l.tasks) || queued != l.queued() {
		t.Errorf("%d tasks: %d held, %d without an executor, %d queued", len(l.tasks), held, queued, l.queued())
	}
}

// joinResponsive connects an executor that completes every task immediately.
func (r *rig) joinResponsive(addr string, id model.ExecutorID, wg *sync.WaitGroup) *executortest.Executor {
	r.t.Helper()
	r.cluster.place(id, 2)
	p := r.join(addr, id)
	wg.Go(func() {
		for {
			select {
			case m := <-p.Down:
				for _, task := range m.Tasks {
					if p.Stream.Send(wire.ExecutorUp{Results: []wire.TaskResult{executortest.Done(task)}}) != nil {
						return
					}
				}
			case <-p.Closed:
				return
			}
		}
	})
	return p
}

// joinUnresponsive connects an executor that never reports results. The channel yields the number
// of tasks it received once its stream closes.
func (r *rig) joinUnresponsive(conn *rpc.Conn, id model.ExecutorID) <-chan int {
	r.t.Helper()
	r.cluster.place(id, 2)
	s, err := rpc.OpenExecutorSession(context.Background(), conn)
	if err != nil {
		r.t.Fatal(err)
	}
	hello := executortest.Hello(id)
	if err := s.Send(wire.ExecutorUp{Hello: &hello}); err != nil {
		r.t.Fatal(err)
	}
	for m := (wire.ExecutorDown{}); m.Welcome == nil; { // a parked executor receives heartbeats first
		if m, err = s.Recv(); err != nil {
			r.t.Fatalf("executor %d: %v, want a welcome", id, err)
		}
	}
	got := make(chan int, 1)
	go func() {
		n := 0
		for {
			m, err := s.Recv()
			if err != nil {
				got <- n
				return
			}
			n += len(m.Tasks)
		}
	}()
	return got
}

// The executor never disconnects, so the leader's update alone must remove it.
func TestExecutorLoss_RemovalIsAtomic(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const runs, tasks = 1000, 6
	rnd := rand.New(rand.NewPCG(4, 0))
	r := start(t, nil)
	addr := r.addr
	var wg sync.WaitGroup
	defer wg.Wait()
	defer r.joinResponsive(addr, 0, &wg).Close()
	conn, err := rpc.Dial(addr, rpc.DialConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	lostWithTasks := 0
	for run := range runs {
		victim := model.ExecutorID(run + 1)
		got := r.joinUnresponsive(conn, victim)
		at := rnd.IntN(tasks + 1)
		for n := range tasks {
			if n == at {
				r.cluster.lost(victim)
			}
			r.submit("t")
		}
		if at == tasks {
			r.cluster.lost(victim)
		}
		e := r.event(EventExecutorEnded)
		if e.Executor != victim {
			t.Fatalf("run %d: wrong executor %d removed", run, e.Executor)
		}
		if err := r.call(t.Context(), func(l *loop) { l.checkAssignments(t, victim) }); err != nil {
			t.Fatal(err)
		}
		seen := map[wire.TaskID]bool{}
		for range tasks {
			res := r.result()
			if res.Executor != 0 || seen[res.ID] {
				t.Errorf("run %d: task %d completed on executor %d; duplicate: %v", run, res.ID, res.Executor, seen[res.ID])
			}
			seen[res.ID] = true
		}
		if err := r.call(t.Context(), func(l *loop) { l.checkAssignments(t, victim) }); err != nil {
			t.Fatal(err)
		}
		// Tasks in flight at removal may never arrive.
		if n := <-got; n > e.Tasks {
			t.Errorf("run %d: the lost executor got %d tasks, and had %d when it was removed", run, n, e.Tasks)
		}
		if e.Tasks > 0 {
			lostWithTasks++
		}
		if t.Failed() {
			return
		}
	}
	if lostWithTasks < runs/10 {
		t.Errorf("vacuous run: only %d of %d lost executors held tasks", lostWithTasks, runs)
	}
}
