package session

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime/pprof"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// requestFence returns the fence of a request, or false for other messages.
func requestFence(d wire.WorkerDown) (wire.Fence, bool) {
	switch {
	case d.Launch != nil:
		return d.Launch.Fence, true
	case d.Kill != nil:
		return d.Kill.Fence, true
	case d.AppEnded != nil:
		return d.AppEnded.Fence, true
	}
	return wire.Fence{}, false
}

// A worker ignores requests from an older view. If two goroutines reordered theirs, messages that
// are sent only once (AppEnded, orphan kills) would be lost.
func TestWorkerSession_RequestsFollowViewOrder(t *testing.T) {
	testtier.Real(t)
	m := newTestManager(t)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	hello(t, m, 1)
	const ended = 5000
	s := &workerSession{
		m: m, hello: wire.WorkerHello{Worker: workerID, Incarnation: 1},
		out:  make(chan []wire.WorkerDown),
		jobs: make(map[model.JobID]int),
		open: make(map[model.ExecutorRef]sentRequests),
	}
	for n := range ended {
		s.jobs[model.JobID(fmt.Sprintf("app-20261130061500-%04d", 100+n))] = 0
	}
	done := make(chan error, 2)
	go func() { done <- s.sync(ctx, nil, true) }()
	requests := <-s.out
	first, _ := requestFence(requests[0])
	if err := command.Commit(ctx, m.Node, markCommand(decision{worker: workerOf(t, m), state: model.WorkerUnreachable, reason: "moves the index"})); err != nil {
		t.Fatal(err)
	}
	orphan := running(model.ExecutorRef{Job: "app-20261130061500-0099", Executor: 3})
	go func() { done <- s.killOrphans(ctx, []model.ExecutorReport{orphan}) }()
	highest := first.ViewIndex
	for left := ended + 1 - len(requests); left > 0; left -= len(requests) { // +1 for the kill
		select {
		case requests = <-s.out:
			for _, d := range requests {
				f, _ := requestFence(d)
				if f.ViewIndex < highest {
					t.Fatalf("got a request from view %d after one from view %d", f.ViewIndex, highest)
				}
				highest = f.ViewIndex
			}
		case <-ctx.Done():
			t.Fatal("timed out waiting for requests")
		}
	}
	if highest == first.ViewIndex {
		t.Error("precondition failed: the kill did not use the newer view")
	}
	for range 2 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// runSparkExecutor returns a manager with one running Spark executor, and a session of its worker.
func runSparkExecutor(t *testing.T, javaOpts ...string) (*Manager, *workerSession) {
	t.Helper()
	m := newTestManager(t)
	hello(t, m, 1)
	spec := model.JobSpec{
		Name: "job", Kind: model.KindSpark, Executors: 1, Profile: model.Profile{Cores: 1, MemoryMiB: 512},
		DriverAddr: "driver:1", Spark: &model.SparkSpec{MainClass: "Backend", Identity: "one", JavaOpts: javaOpts},
	}
	app := commit(t, m, &replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: &replogv1.SubmitJob{
		Spec: codec.SpecToProto(spec), Token: command.NewSecret(),
	}}}).Job
	commit(t, m, command.PlaceExecutors([]model.Placement{{Job: app, Worker: workerID, Incarnation: 1, Cores: 1, MemoryMiB: 512, Secret: "secret"}}))
	commit(t, m, command.ReportExecutors(workerID, wire.WorkerReport{
		Incarnation: 1, Seq: 1, Executors: []model.ExecutorReport{running(model.ExecutorRef{Job: app})},
	}))
	return m, &workerSession{m: m, hello: wire.WorkerHello{Worker: workerID}, jobs: map[model.JobID]int{}, open: map[model.ExecutorRef]sentRequests{}}
}

// The setting preempt_grace may be longer than the grace of a drain.
func TestWorkerSession_LeavesPreemptedExecutorItsGrace(t *testing.T) {
	m, s := runSparkExecutor(t)
	var victim model.Executor
	m.View().AllExecutors(func(e *model.Executor) bool { victim = *e; return false })
	victim.State, victim.PreemptTick = model.ExecutorDecommissioning, 1
	for _, after := range []time.Duration{0, sparkDecommissionGrace} {
		o := syncPass{s: s, v: m.View(), worker: workerOf(t, m), now: time.Now().Add(after)}
		if o.request(&victim); len(o.list) > 0 {
			t.Errorf("got %+v after %s, want no request", o.list, after)
		}
	}
}

func TestWorkerSession_DecommissionsSparkExecutorAfterGrace(t *testing.T) {
	m, s := runSparkExecutor(t)
	commit(t, m, &replogv1.Command{Kind: &replogv1.Command_DrainWorkers{DrainWorkers: &replogv1.DrainWorkers{Workers: []string{string(workerID)}}}})
	start := time.Now()
	for _, step := range []struct {
		after    time.Duration
		requests int
		polling  bool
	}{{0, 0, true}, {sparkDecommissionGrace - 1, 0, true}, {sparkDecommissionGrace, 1, false}, {time.Hour, 0, false}} {
		o := syncPass{s: s, v: m.View(), worker: workerOf(t, m), now: start.Add(step.after)}
		o.diffAll()
		if len(o.list) != step.requests || s.mustPoll != step.polling || len(o.list) > 0 && !o.list[0].Kill.Decommission {
			t.Errorf("got requests %+v and polling %v, want %+v", o.list, s.mustPoll, step)
		}
	}
}

// SIGPWR would make a running task fail when it stores a block.
func TestWorkerSession_GraceOfPausedExecutorStartsWhenIdle(t *testing.T) {
	m, s := runSparkExecutor(t, model.PausesOption)
	var e model.Executor
	m.View().AllExecutors(func(found *model.Executor) bool { e = *found; return false })
	e.State = model.ExecutorDecommissioning
	start := time.Now()
	for _, step := range []struct {
		after    time.Duration
		idle     bool
		requests int
	}{{0, false, 0}, {time.Hour, false, 0}, {time.Hour + time.Second, true, 0}, {time.Hour + sparkDecommissionGrace, true, 1}} {
		e.Idle = step.idle
		o := syncPass{s: s, v: m.View(), worker: workerOf(t, m), now: start.Add(step.after)}
		if o.request(&e); len(o.list) != step.requests {
			t.Errorf("got the requests %+v, want %+v", o.list, step)
		}
	}
}

// chanStream is a worker's stream. Recv fails once up is closed.
type chanStream struct {
	rpc.WorkerSessionStream
	up   chan wire.WorkerUp
	down chan wire.WorkerDown
}

func (s chanStream) SendAll(list []wire.WorkerDown) error {
	for _, d := range list {
		s.down <- d
	}
	return nil
}

func (s chanStream) Recv() (wire.WorkerUp, error) {
	if up, ok := <-s.up; ok {
		return up, nil
	}
	return wire.WorkerUp{}, io.EOF
}

// runSession runs a session's loops in a bubble until stop is called, and waits until they are idle.
func runSession(t *testing.T, m *Manager) (stream chanStream, stop func()) {
	t.Helper()
	hello(t, m, 1)
	stream = chanStream{up: make(chan wire.WorkerUp), down: make(chan wire.WorkerDown, 1)}
	s := &workerSession{m: m, stream: stream, hello: wire.WorkerHello{Worker: workerID, Incarnation: 1}}
	changes, unwatch := m.Hub.WatchWorker(workerID)
	ended := make(chan error, 1)
	go func() { ended <- s.runLoops(t.Context(), changes) }()
	synctest.Wait()
	return stream, func() {
		defer unwatch()
		close(stream.up)
		if err := <-ended; !errors.Is(err, io.EOF) {
			t.Errorf("got %v, want the error of the stream", err)
		}
	}
}

// Each goroutine costs the leader of 5,000 workers about 40 MiB.
func TestWorkerSession_NeedsFourGoroutines(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		var stop func()
		pprof.Do(t.Context(), pprof.Labels("test", t.Name()), func(context.Context) { _, stop = runSession(t, newTestManager(t)) })
		defer stop()
		var stacks strings.Builder
		if err := pprof.Lookup("goroutine").WriteTo(&stacks, 1); err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(stacks.String(), `"test":"`+t.Name()); got != 4 { // goroutines inherit labels
			t.Errorf("got %d goroutines, want 4:\n%s", got, &stacks)
		}
	})
}

func TestWorkerSession_PassesOnTheStatsPause(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		m := newTestManager(t)
		var pause time.Duration
		m.ReportStats = func(model.WorkerID, wire.WorkerStats) time.Duration { return pause }
		stream, stop := runSession(t, m)
		defer stop()
		for _, pause = range []time.Duration{0, 20 * time.Second} {
			stream.up <- wire.WorkerUp{Stats: &wire.WorkerStats{}}
			synctest.Wait()
		}
		if got := (<-stream.down).StatsPause; got == nil || got.Ms != 20_000 {
			t.Errorf("got %+v first, want a pause of 20 s", got)
		}
	})
}
