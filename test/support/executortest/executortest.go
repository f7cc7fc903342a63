package executortest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// Timeout limits every wait in a test.
const Timeout = 20 * time.Second

// App is the ID of the application under test.
const App = model.JobID("app-20261130061500-0001")

// T is the subset of testing.TB that this package uses.
type T interface {
	Helper()
	Cleanup(f func())
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

// Executor is a fake executor that a test drives over a real gRPC stream.
type Executor struct {
	t      T
	id     model.ExecutorID
	conn   *rpc.Conn
	Stream rpc.ExecutorSessionClient
	Down   chan wire.ExecutorDown
	Closed chan error
}

// Connect opens a stream and sends hello. The caller reads the welcome.
func Connect(t T, addr string, hello wire.ExecutorHello) *Executor {
	t.Helper()
	conn, err := rpc.Dial(addr, rpc.DialConfig{})
	if err != nil {
		t.Fatal(err)
	}
	e := &Executor{t: t, id: hello.Executor, conn: conn, Down: make(chan wire.ExecutorDown, 4096), Closed: make(chan error, 1)}
	if e.Stream, err = rpc.OpenExecutorSession(context.Background(), conn); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e.Close)
	_ = e.Stream.Send(wire.ExecutorUp{Hello: &hello}) // Recv reports any failure
	go func() {
		for {
			m, err := e.Stream.Recv()
			if err != nil {
				e.Closed <- err
				return
			}
			m.Tasks = slices.Clone(m.Tasks) // valid until the next Recv
			e.Down <- m
		}
	}()
	return e
}

// Hello returns a valid hello from an executor that holds the running tasks.
func Hello(id model.ExecutorID, running ...wire.TaskID) wire.ExecutorHello {
	return wire.ExecutorHello{App: App, Executor: id, Secret: Secret(id), Cores: 1, Host: "h", PID: 4, Running: running}
}

// Close closes the stream and its connection.
func (e *Executor) Close() {
	_ = e.Stream.Close()
	_ = e.conn.Close()
}

// Next returns the next message other than a heartbeat ack.
func (e *Executor) Next() wire.ExecutorDown {
	e.t.Helper()
	for {
		select {
		case m := <-e.Down:
			if m.HeartbeatAck == nil {
				return m
			}
		case err := <-e.Closed:
			e.t.Fatalf("executor %d: the stream ended: %v", e.id, err)
		case <-time.After(Timeout):
			e.t.Fatalf("executor %d: no message", e.id)
		}
	}
}

// AwaitClose returns the error with which the driver closes the stream.
func (e *Executor) AwaitClose() error {
	e.t.Helper()
	select {
	case err := <-e.Closed:
		return err
	case <-time.After(Timeout):
		e.t.Fatalf("executor %d: the stream was not closed", e.id)
		return nil
	}
}

// Tasks waits for at least n tasks.
func (e *Executor) Tasks(n int) []wire.ExecTask {
	e.t.Helper()
	var out []wire.ExecTask
	for len(out) < n {
		out = append(out, e.Next().Tasks...)
	}
	return out
}

// Report sends results without waiting for acks.
func (e *Executor) Report(results ...wire.TaskResult) {
	e.t.Helper()
	if err := e.Stream.Send(wire.ExecutorUp{Results: results}); err != nil {
		e.t.Fatalf("executor %d: %v", e.id, err)
	}
}

// Done returns a successful result whose stdout is the name of the program.
func Done(t wire.ExecTask) wire.TaskResult {
	return wire.TaskResult{
		ID: t.ID, Attempt: t.Attempt, Outcome: wire.TaskDone,
		Stdout: []byte(t.Argv[0]), StdoutBytes: int64(len(t.Argv[0])),
	}
}

// Secret returns an executor's secret.
func Secret(id model.ExecutorID) model.Secret {
	return model.Secret(fmt.Sprintf("secret-%d", id))
}

// Eventually polls check until it returns nil, and fails the test after Timeout.
func Eventually(t T, what string, check func() error) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(Timeout)
	err := errors.New("not checked")
	for err != nil {
		select {
		case <-tick.C:
			err = check()
		case <-deadline:
			t.Fatalf("timed out: %s: %v", what, err)
		}
	}
}
