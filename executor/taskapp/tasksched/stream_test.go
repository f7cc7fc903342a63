package tasksched

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func TestOutbox_BatchesTasksBetweenAcksAndCancels(t *testing.T) {
	ids := []wire.TaskID{7}
	tasks := make([]wire.ExecTask, maxBatch+1)
	o := outbox{acks: ids, tasks: tasks, cancels: ids}
	want := []wire.ExecutorDown{{Ack: ids, Tasks: tasks[:maxBatch]}, {Tasks: tasks[maxBatch:]}, {Cancel: ids}}
	if diff := cmp.Diff(want, o.drain()); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
	if got := o.drain(); len(got) != 0 {
		t.Errorf("second drain returned %d messages, want none", len(got))
	}
}

func TestExecutorSession_DisconnectsExecutorThatDoesNotRead(t *testing.T) {
	testtier.Real(t)
	r := start(t, nil)
	r.cluster.place(0, 1)
	p := newPipe(t.Context(), 0)
	p.down = nil // every Send blocks
	defer p.cancel()
	closed := make(chan error, 1)
	go func() { closed <- r.ExecutorSession(p.ctx, p) }()
	p.up <- wire.ExecutorUp{Hello: new(executortest.Hello(0))}
	r.event(EventExecutorReady)

	unknown := wire.ExecutorUp{Results: make([]wire.TaskResult, 1024)} // the driver acks each one
	timeout := time.After(executortest.Timeout)
	for {
		select {
		case p.up <- unknown:
		case err := <-closed:
			if !errors.Is(err, errNotReading) {
				t.Errorf("got %v, want %v", err, errNotReading)
			}
			return
		case <-timeout:
			t.Fatal("the session is still open")
		}
	}
}
