package tasksched

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func TestAdmission_RejectsBadCredentials(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, func(c *Config) { c.AnnounceWait = 50 * time.Millisecond })
	addr := r.addr
	r.cluster.place(0, 1)
	r.cluster.place(1, 1)
	r.cluster.announce(wire.DriverExecutor{ID: 3, Cores: 1, State: model.ExecutorLaunching})
	for range 3 { // an executor whose updates are merged ends without an event
		r.event(EventExecutorAdded)
	}
	r.cluster.lost(1)
	r.event(EventExecutorEnded)
	for name, c := range map[string]struct {
		change func(*wire.ExecutorHello)
		want   error
		text   string
	}{
		"another secret":      {func(h *wire.ExecutorHello) { h.Secret = "guess" }, model.ErrUnauthenticated, "wrong secret"},
		"no secret":           {func(h *wire.ExecutorHello) { h.Secret = "" }, model.ErrUnauthenticated, "wrong secret"},
		"no secret announced": {func(h *wire.ExecutorHello) { h.Executor, h.Secret = 3, "" }, model.ErrUnauthenticated, "announced no secret"},
		"terminated executor": {func(h *wire.ExecutorHello) { h.Executor, h.Secret = 1, executortest.Secret(1) }, model.ErrEnded, "executor 1"},
		"unknown executor":    {func(h *wire.ExecutorHello) { h.Executor = 7 }, model.ErrNotFound, "not announced"},
		"another application": {func(h *wire.ExecutorHello) { h.App = "app-20261130061500-0002" }, model.ErrRejected, "0002"},
	} {
		hello := executortest.Hello(0)
		c.change(&hello)
		err := executortest.Connect(t, addr, hello).AwaitClose()
		if !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: %v, want %v with %q", name, err, c.want, c.text)
		}
	}
	if got := r.Executors(t.Context()); len(got) != 2 || got[0].State != ExecutorAnnounced {
		t.Errorf("executors %+v, want 0 and 3, announced", got)
	}
	r.join(addr, 0) // the correct secret still works
}

func TestAdmission_ParksUntilAnnounced(t *testing.T) {
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	early := executortest.Connect(t, addr, executortest.Hello(0))
	impostor := executortest.Connect(t, addr, wire.ExecutorHello{App: executortest.App, Executor: 0, Secret: "guess"})
	gone := executortest.Connect(t, addr, executortest.Hello(0))
	gone.Close()
	gone.AwaitClose()
	executortest.Eventually(t, "two streams are parked", func() error {
		n := 0
		if err := r.call(t.Context(), func(l *loop) { n = len(l.parked) }); err != nil || n != 2 {
			return errors.Join(err, errors.New("not parked"))
		}
		return nil
	})
	r.cluster.place(0, 1)
	if m := early.Next(); m.Welcome == nil {
		t.Errorf("message %+v, want a welcome", m)
	}
	if err := impostor.AwaitClose(); !errors.Is(err, model.ErrUnauthenticated) {
		t.Errorf("wrong secret: got %v, want ErrUnauthenticated", err)
	}
}

func TestReconnect_AdoptsTasks(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	addr := r.addr
	r.cluster.place(0, 4)
	a := r.join(addr, 0)
	for range 4 {
		r.submit("t")
	}
	tasks := a.Tasks(4)
	a.Report(executortest.Done(tasks[0]))
	if res := r.result(); res.ID != 1 {
		t.Fatalf("result %+v", res)
	}
	if err := r.cancel(3); err != nil {
		t.Fatal(err)
	}
	// The old stream stays open, as on a half-open connection. The executor missed the ack for task
	// 1 and never received task 4.
	b := executortest.Connect(t, addr, executortest.Hello(0, 1, 2, 3))
	if err := a.AwaitClose(); !errors.Is(err, model.ErrConflict) {
		t.Errorf("the old stream ended with %v, want ErrConflict", err)
	}
	welcome := b.Next().Welcome
	if welcome == nil {
		t.Fatal("no welcome")
	}
	if diff := cmp.Diff([]wire.TaskID{2, 3}, welcome.Adopted); diff != "" {
		t.Errorf("adopted (-want +got):\n%s", diff)
	}
	if again := b.Next().Tasks; len(again) != 1 || again[0].ID != 4 || again[0].Attempt != 1 {
		t.Errorf("sent again: %+v, want task 4, attempt 1", again)
	}
	if m := b.Next(); len(m.Cancel) != 1 || m.Cancel[0] != 3 {
		t.Errorf("message %+v, want the cancellation of 3 again", m)
	}
	killed := executortest.Done(tasks[2])
	killed.Outcome = wire.TaskKilled
	b.Report(executortest.Done(tasks[0]), executortest.Done(tasks[1]), killed, executortest.Done(tasks[3]))
	for _, want := range []wire.TaskID{2, 3, 4} {
		if res := r.result(); res.ID != want || res.Reruns != 0 {
			t.Errorf("result %+v, want task %d, never lost", res, want)
		}
	}
	r.noResult()
	r.event(EventExecutorRecovered)
}

func TestAuthenticate_RejectsBadCredentials(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, func(c *Config) { c.AnnounceWait = 300 * time.Millisecond })
	r.cluster.place(0, 1)
	r.event(EventExecutorAdded)
	placed, secret := model.ExecutorRef{Job: executortest.App}, executortest.Secret(0)
	for name, tc := range map[string]struct {
		ref    model.ExecutorRef
		secret model.Secret
		want   error
	}{
		"the right secret":    {placed, secret, nil},
		"a wrong secret":      {placed, executortest.Secret(1), model.ErrUnauthenticated},
		"no secret":           {placed, "", model.ErrUnauthenticated},
		"another application": {model.ExecutorRef{Job: "app-20261130061500-0002"}, secret, model.ErrRejected},
		"an unknown executor": {model.ExecutorRef{Job: executortest.App, Executor: 7}, executortest.Secret(7), model.ErrNotFound},
	} {
		if err := r.Authenticate(t.Context(), tc.ref, tc.secret); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
	r.cluster.lost(0)
	r.event(EventExecutorEnded)
	if err := r.Authenticate(t.Context(), placed, secret); !errors.Is(err, model.ErrEnded) {
		t.Errorf("terminated executor: got %v, want ErrEnded", err)
	}
}

func TestAuthenticate_WaitsForAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, announce := simScheduler(t)
		secret, began := executortest.Secret(3), time.Now()
		time.AfterFunc(time.Second, func() {
			announce(wire.DriverExecutor{ID: 3, Cores: 1, State: model.ExecutorLaunching, Secret: secret})
		})
		err := s.Authenticate(t.Context(), model.ExecutorRef{Job: executortest.App, Executor: 3}, secret)
		if took := time.Since(began); err != nil || took < time.Second {
			t.Errorf("got %v after %s, want success after the announcement", err, took)
		}
	})
}
