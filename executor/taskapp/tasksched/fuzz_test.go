package tasksched

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// fuzzScheduler starts a scheduler with executor 0 announced and tasks 1 to 3 queued.
func fuzzScheduler(tb testing.TB) (s *Scheduler, stop func()) {
	tb.Helper()
	cfg := testConfig()
	cfg.AnnounceWait = time.Millisecond
	cfg.Spill = func(Spill) (io.WriteCloser, error) { return &memoryFile{}, nil }
	s = New(cfg)
	_, stop = serve(s)
	if err := s.call(context.Background(), func(l *loop) {
		l.announced(wire.DriverExecutor{ID: 0, Cores: 2, State: model.ExecutorRunning, Secret: executortest.Secret(0)})
	}); err != nil {
		tb.Fatal(err)
	}
	for range 3 {
		if _, err := s.Submit(context.Background(), Task{Argv: []string{"t"}}); err != nil {
			tb.Fatal(err)
		}
	}
	return s, stop
}

// byteStream decodes executor messages from fuzz input.
type byteStream struct {
	data []byte
	ctx  context.Context
}

func (s *byteStream) Send(wire.ExecutorDown) error { return nil }

func (s *byteStream) number() int64 {
	n, size := binary.Varint(s.data)
	if size <= 0 {
		s.data = nil
		return 0
	}
	s.data = s.data[size:]
	return n
}

func (s *byteStream) Recv() (wire.ExecutorUp, error) {
	if len(s.data) == 0 {
		return wire.ExecutorUp{}, io.EOF
	}
	kind := s.data[0]
	s.data = s.data[1:]
	switch kind % 5 {
	case 0:
		h := executortest.Hello(0, wire.TaskID(s.number()), wire.TaskID(s.number()))
		h.Executor = model.ExecutorID(s.number())
		return wire.ExecutorUp{Hello: &h}, nil
	case 1:
		return wire.ExecutorUp{Heartbeat: &wire.Heartbeat{Number: uint64(s.number())}}, nil
	case 2, 3:
		r := wire.TaskResult{
			ID: wire.TaskID(s.number()), Attempt: int(s.number()), Outcome: wire.TaskDone,
			StdoutBytes: s.number(), StderrBytes: s.number(), Stdout: s.data,
		}
		return wire.ExecutorUp{Results: []wire.TaskResult{r, r}}, nil
	}
	return wire.ExecutorUp{Chunk: &wire.OutputChunk{
		ID: wire.TaskID(s.number()), Offset: s.number(), Stderr: kind > 127, Data: s.data,
	}}, nil
}

// FuzzExecutorMessages checks that no message sequence from an authenticated executor duplicates a
// result or corrupts the loop's counters.
func FuzzExecutorMessages(f *testing.F) {
	f.Add([]byte{0, 0, 0, 0, 2, 2, 2, 0, 0, 2, 4, 2, 0, 0})
	f.Add([]byte{0, 2, 4, 0, 2, 2, 2, 20, 0, 4, 2, 0, 'x', 'y', 3, 2, 2, 0, 0})
	f.Add([]byte{0, 0, 0, 14})
	f.Add([]byte{0, 0, 0, 0, 0, 0, 0, 0})
	f.Add([]byte{1, 1})
	f.Fuzz(func(t *testing.T, data []byte) {
		s, stop := fuzzScheduler(t)
		defer stop()
		seen := make(chan map[wire.TaskID]int)
		go func() {
			got := map[wire.TaskID]int{}
			for r := range s.Results() {
				got[r.ID]++
			}
			seen <- got
		}()
		for range 2 { // replay on a second stream
			ctx, cancel := context.WithCancel(context.Background())
			_ = s.ExecutorSession(ctx, &byteStream{data: data, ctx: ctx})
			cancel()
		}
		if err := s.call(context.Background(), func(l *loop) { checkCounters(t, l) }); err != nil {
			t.Error(err)
		}
		stop()
		for id, n := range <-seen {
			if n > 1 || id < 1 || id > 3 {
				t.Errorf("task %d has %d results", id, n)
			}
		}
	})
}

// checkCounters compares the loop's counters with its task and executor tables.
func checkCounters(t *testing.T, l *loop) {
	t.Helper()
	running, queued := 0, 0
	for _, rec := range l.tasks {
		id := rec.spec.ID
		switch rec.state {
		case taskRunning:
			running++
		case taskQueued:
			queued++
		case taskFinished:
			t.Errorf("task %d is finished but still in the table", id)
		}
		if held := rec.state == taskRunning || rec.state == taskFetching; held != (rec.executor != nil) || held && !slices.Contains(rec.executor.tasks(), rec) {
			t.Errorf("task %d in state %d is held by %v", id, rec.state, rec.executor)
		}
	}
	busy := 0
	for _, m := range l.executors {
		busy += m.busy
	}
	if running != l.running || busy != running || queued != l.queued() {
		t.Errorf("running %d, busy %d, queued %d, counted %d and %d", running, busy, queued, l.running, l.queued())
	}
	if len(l.order) != len(l.byConn) {
		t.Errorf("%d executors in order, %d connected", len(l.order), len(l.byConn))
	}
}

// FuzzListener checks that malformed input affects only its own connection.
func FuzzListener(f *testing.F) {
	testtier.Real(f)
	preface := "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Add([]byte(preface))
	f.Add([]byte(preface + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"))
	f.Add([]byte(preface + "\x00\x00\x00\x04\x00\x00\x00\x00\x00\xff\xff\xff\x00\x09\x00\x00\x00\x01"))
	f.Add([]byte{0x16, 0x03, 0x01, 0, 1, 0})
	s, stop := fuzzScheduler(f)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.Fatal(err)
	}
	srv := rpc.NewServer(rpc.ServerConfig{Listener: l}, rpc.Services{Executors: s})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- srv.Run(ctx) }()
	f.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			f.Error(err)
		}
		stop()
	})
	f.Fuzz(func(t *testing.T, data []byte) {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatalf("listener closed: %v", err)
		}
		_ = conn.SetDeadline(time.Now().Add(50 * time.Millisecond))
		_, _ = conn.Write(data)
		_, _ = io.Copy(io.Discard, conn)
		_ = conn.Close()
		if err := s.call(context.Background(), func(l *loop) { checkCounters(t, l) }); err != nil {
			t.Fatalf("scheduler stopped: %v", err)
		}
	})
}
