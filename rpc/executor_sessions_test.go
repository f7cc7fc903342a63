package rpc

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// serveSecured starts a server with an ephemeral certificate and returns a connection that pins it.
func serveSecured(t testing.TB, session func(context.Context, ExecutorSessionStream) error) *Conn {
	t.Helper()
	cfg, pin, err := tlsconf.Ephemeral("driver")
	if err != nil {
		t.Fatal(err)
	}
	s, _ := serve(t, ServerConfig{TLS: cfg}, allServices(&fakeServices{executors: session}))
	return dial(t, s.Addr().String(), DialConfig{TLS: tlsconf.Pinned(pin)})
}

// echoTasks responds to each result with a task that has the same ID and payload.
func echoTasks(_ context.Context, s ExecutorSessionStream) error {
	return untilEnd(s.Recv, func(m wire.ExecutorUp) error {
		return s.Send(wire.ExecutorDown{Tasks: each(m.Results, func(r wire.TaskResult) wire.ExecTask {
			return wire.ExecTask{ID: r.ID, Attempt: 1, Files: []model.File{{Name: "f", Data: r.Stdout}}}
		})})
	})
}

func TestExecutorSession_SplitsLargeBatches(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	es, err := OpenExecutorSession(testContext(t), serveSecured(t, echoTasks))
	if err != nil {
		t.Fatal(err)
	}
	defer es.Close()
	rnd := rand.New(rand.NewPCG(1, 1))
	results := make([]wire.TaskResult, 3000)
	for i := range results {
		size := rnd.IntN(300)
		if i%500 == 0 {
			size = 1 << 20 // together these exceed MaxMessageBytes
		}
		results[i] = wire.TaskResult{ID: wire.TaskID(i + 1), Outcome: wire.TaskDone, Stdout: bytes.Repeat([]byte{byte(i)}, size)}
	}
	sent := make(chan error, 1)
	go func() { sent <- es.Send(wire.ExecutorUp{Results: results}) }()
	var kept []wire.ExecTask
	for len(kept) < len(results) {
		m, err := es.Recv()
		if err != nil {
			t.Fatal(err)
		}
		kept = append(kept, m.Tasks...) // the files must not change with the next messages
	}
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
	for i := range kept {
		if kept[i].ID != results[i].ID || kept[i].Files[0].Name != "f" || !bytes.Equal(kept[i].Files[0].Data, results[i].Stdout) {
			t.Fatalf("task %d came as number %d with %d bytes, want %d", i+1, kept[i].ID, len(kept[i].Files[0].Data), len(results[i].Stdout))
		}
	}
}

func TestExecutorSession_RejectionReachesBusySender(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		end  error
		want func(error) bool
	}{
		"refused":       {model.ErrRejected, func(err error) bool { return errors.Is(err, model.ErrRejected) }},
		"without error": {nil, func(err error) bool { return errors.Is(err, io.EOF) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			es, err := OpenExecutorSession(testContext(t), serveSecured(t, func(_ context.Context, s ExecutorSessionStream) error {
				if _, err := s.Recv(); err != nil {
					return err
				}
				return tc.end
			}))
			if err != nil {
				t.Fatal(err)
			}
			defer es.Close()
			sending := make(chan struct{})
			go func() {
				defer close(sending)
				big := wire.ExecutorUp{Results: []wire.TaskResult{{ID: 1, Stdout: make([]byte, 1<<20)}}}
				for es.Send(big) == nil { // until the driver has closed the connection
				}
			}()
			if _, err := es.Recv(); !tc.want(err) {
				t.Errorf("Recv: unexpected result %v", err)
			}
			_ = es.Close()
			<-sending
		})
	}
}

func TestExecutorSession_RecoversFromPanic(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	conn := serveSecured(t, func(context.Context, ExecutorSessionStream) error { panic("a mistake") })
	for range 2 {
		es, err := OpenExecutorSession(testContext(t), conn)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := es.Recv(); err == nil || !strings.Contains(err.Error(), "internal error") {
			t.Errorf("Recv: got %v, want an internal error", err)
		}
		_ = es.Close()
	}
}

func TestExecutorSession_ReportsWrongCertificate(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	conn := serveSecured(t, echoTasks)
	_, other, err := tlsconf.Ephemeral("another driver")
	if err != nil {
		t.Fatal(err)
	}
	_, err = OpenExecutorSession(testContext(t), dial(t, conn.Addr(), DialConfig{TLS: tlsconf.Pinned(other)}))
	if !errors.Is(err, model.ErrUnavailable) || !strings.Contains(err.Error(), tlsconf.ErrWrongPin.Error()) {
		t.Errorf("got error %v, want ErrUnavailable and ErrWrongPin", err)
	}
}

func TestExecutorSession_RejectsOversizedMessage(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	es, err := OpenExecutorSession(testContext(t), serveSecured(t, echoTasks))
	if err != nil {
		t.Fatal(err)
	}
	defer es.Close()
	_ = es.Send(wire.ExecutorUp{Results: []wire.TaskResult{{Stdout: make([]byte, MaxMessageBytes)}}}) // Recv reports the error
	if _, err := es.Recv(); !errors.Is(err, model.ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}
