package rpc

import (
	"bytes"
	"context"
	"errors"
	"math/rand"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func TestServer_ReceivesCallInfo(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	var got CallInfo
	f := &fakeServices{killApp: func(_ context.Context, c CallInfo, _ model.JobID, _ string) error {
		got = c
		return nil
	}}
	s, _ := serve(t, ServerConfig{}, allServices(f))
	c := ClusterClient(dial(t, s.Addr().String(), DialConfig{Principal: "ann\nx"}))
	if err := c.KillJob(testContext(t), CallInfo{RequestID: "r-1", Base: 1<<63 + 5}, "app-1", ""); err != nil {
		t.Fatal(err)
	}
	if want := (CallInfo{RequestID: "r-1", Base: 1<<63 + 5, Principal: "ann?x", From: "127.0.0.1"}); got != want {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

func TestServer_RequiresRequestID(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	s, _ := serve(t, ServerConfig{}, allServices(&fakeServices{}))
	c := ClusterClient(dial(t, s.Addr().String(), DialConfig{}))
	for _, id := range []string{"", strings.Repeat("x", model.MaxRequestIDBytes+1)} {
		if err := c.KillJob(testContext(t), CallInfo{RequestID: id}, "app-1", ""); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("request id of %d bytes: %v", len(id), err)
		}
	}
}

func TestServer_RecoversFromPanic(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	f := &fakeServices{
		status:        func(context.Context) (api.ClusterView, error) { panic("boom") },
		killApp:       func(context.Context, CallInfo, model.JobID, string) error { panic("boom") },
		workerSession: func(context.Context, WorkerSessionStream) error { panic("boom") },
	}
	s, _ := serve(t, ServerConfig{}, allServices(f))
	conn := dial(t, s.Addr().String(), DialConfig{})
	c, ctx := ClusterClient(conn), testContext(t)
	if _, err := c.Status(ctx); err == nil || !strings.Contains(err.Error(), "internal error") {
		t.Errorf("a panicking read: %v", err)
	}
	if err := c.KillJob(ctx, CallInfo{RequestID: "r"}, "a", ""); !errors.Is(err, model.ErrOutcomeUnknown) {
		t.Errorf("a panicking change: %v", err)
	}
	ws, err := OpenWorkerSession(ctx, conn)
	if err != nil {
		t.Fatal(err)
	}
	defer ws.Close()
	if _, err := ws.Recv(); err == nil {
		t.Error("a panicking session ended without error")
	}
	if _, err := c.Staleness(ctx); err != nil {
		t.Errorf("after the panics: %v", err)
	}
}

func TestExecutorSession_ClosesWithClient(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	ended := make(chan error, 1)
	f := &fakeServices{}
	f.executors = func(_ context.Context, s ExecutorSessionStream) error {
		err := untilEnd(s.Recv, func(m wire.ExecutorUp) error {
			return s.Send(wire.ExecutorDown{Tasks: make([]wire.ExecTask, len(m.Results))})
		})
		ended <- err
		return err
	}
	s, _ := serve(t, ServerConfig{}, allServices(f))
	es, err := OpenExecutorSession(testContext(t), dial(t, s.Addr().String(), DialConfig{}))
	if err != nil {
		t.Fatal(err)
	}
	big := make([]byte, wire.MaxTaskOutput)
	results := make([]wire.TaskResult, 24) // 12 MiB in one call of Send
	for i := range results {
		results[i] = wire.TaskResult{ID: wire.TaskID(i), Stdout: big, Stderr: big}
	}
	if err := es.Send(wire.ExecutorUp{Results: results}); err != nil {
		t.Fatal(err)
	}
	for got := 0; got < len(results); {
		down, err := es.Recv()
		if err != nil {
			t.Fatal(err)
		}
		got += len(down.Tasks)
	}
	for range 2 {
		if err := es.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := es.Recv(); err == nil {
		t.Fatal("a closed session still receives")
	}
	select {
	case <-ended:
	case <-testContext(t).Done():
		t.Fatal("server did not observe the close")
	}
}

func TestReadLog_SplitsChunks(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	data := []byte(strings.Repeat("0123456789", api.MaxLogChunk/4))
	f := &fakeServices{readLog: func(_ context.Context, _ api.LogRequest, send func(api.LogChunk) error) error {
		return send(api.LogChunk{Offset: 7, Data: data})
	}}
	s, _ := serve(t, ServerConfig{}, allServices(f))
	w := WorkerClient(dial(t, s.Addr().String(), DialConfig{}))
	var got []byte
	err := w.ReadLog(testContext(t), api.LogRequest{Stream: api.LogStdout}, func(c api.LogChunk) error {
		if len(c.Data) > api.MaxLogChunk || c.Offset != 7+int64(len(got)) {
			t.Errorf("chunk of %d bytes at %d", len(c.Data), c.Offset)
		}
		got = append(got, c.Data...)
		return nil
	})
	if err != nil || !bytes.Equal(got, data) {
		t.Fatalf("%d bytes of %d, %v", len(got), len(data), err)
	}
	stop := errors.New("enough")
	if err := w.ReadLog(testContext(t), api.LogRequest{Stream: api.LogStdout}, func(api.LogChunk) error { return stop }); !errors.Is(err, stop) {
		t.Fatalf("callback error became %v", err)
	}
	if err := w.ReadLog(testContext(t), api.LogRequest{Stream: "stdlog"}, nil); !errors.Is(err, model.ErrInvalid) {
		t.Fatalf("an unknown stream: %v", err)
	}
}

func TestServer_RejectsOversizedRequest(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	s, _ := serve(t, ServerConfig{}, allServices(&fakeServices{}))
	c := ClusterClient(dial(t, s.Addr().String(), DialConfig{}))
	err := c.KillJob(testContext(t), CallInfo{RequestID: "r"}, "a", strings.Repeat("x", MaxMessageBytes+1))
	if !errors.Is(err, model.ErrTooLarge) || errors.Is(err, model.ErrOutcomeUnknown) {
		t.Fatalf("got %v", err)
	}
	spec := model.JobSpec{
		Name: "big", Kind: model.KindService,
		ProcessSpec: model.ProcessSpec{Files: []model.File{{Name: "f", Data: make([]byte, model.MaxSpecBytes+1)}}},
	}
	if _, err := c.SubmitJob(testContext(t), CallInfo{RequestID: "r"}, spec); !errors.Is(err, model.ErrTooLarge) || !errors.Is(err, model.ErrInvalid) {
		t.Fatalf("got %v", err)
	}
}

// The calls would also end when StopGrace expires. Virtual time tells the two apart on any machine.
func TestServer_StopCancelsBlockingCalls(t *testing.T) {
	t.Parallel()
	leaktest.Bubble(t, testStopCancelsBlockingCalls)
}

func testStopCancelsBlockingCalls(t *testing.T) {
	inside := make(chan struct{}, 2)
	f := &fakeServices{}
	f.waitApp = func(ctx context.Context, _ api.WaitJobRequest) (api.JobView, error) {
		inside <- struct{}{}
		<-ctx.Done()
		return api.JobView{}, ctx.Err()
	}
	f.driverSession = func(ctx context.Context, _ DriverSessionStream) error {
		inside <- struct{}{}
		<-ctx.Done()
		return ctx.Err()
	}
	network := simnet.New(rand.New(rand.NewSource(1)))
	lis, err := network.Host("master").Listen(":7070")
	if err != nil {
		t.Fatal(err)
	}
	s := NewServer(ServerConfig{Listener: lis}, allServices(f))
	ctx, stop := context.WithCancel(context.Background())
	ran := make(chan error, 1)
	go func() { ran <- s.Run(ctx) }()
	conn := dial(t, "master:7070", DialConfig{Dial: network.Host("client").Dial})
	ds, err := OpenDriverSession(testContext(t), conn, false)
	if err != nil {
		t.Fatal(err)
	}
	defer ds.Close()
	waited := make(chan error, 1)
	go func() {
		_, err := ClusterClient(conn).WaitJob(testContext(t), api.WaitJobRequest{})
		waited <- err
	}()
	<-inside
	<-inside
	began := time.Now()
	stop()
	if err := <-ran; err != nil {
		t.Fatal(err)
	}
	if d := time.Since(began); d >= StopGrace {
		t.Errorf("stopping took %s", d)
	}
	if err := <-waited; !errors.Is(err, model.ErrUnavailable) {
		t.Errorf("the wait ended with %v", err)
	}
	if _, err := ds.Recv(); !errors.Is(err, model.ErrUnavailable) {
		t.Errorf("the session ended with %v", err)
	}
}

func TestServer_StopAbortsStuckHandler(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	lis := testport.Listen(t)
	s := NewServer(ServerConfig{Listener: lis}, allServices(&fakeServices{})) // sessions block in Recv
	ctx, stop := context.WithCancel(context.Background())
	ran := make(chan error, 1)
	go func() { ran <- s.Run(ctx) }()
	ws, err := OpenWorkerSession(testContext(t), dial(t, lis.Addr().String(), DialConfig{}))
	if err != nil {
		t.Fatal(err)
	}
	defer ws.Close()
	if err := ws.Send(wire.WorkerUp{Heartbeat: &wire.Heartbeat{Number: 1}}); err != nil {
		t.Fatal(err)
	}
	if _, err := ws.Recv(); err != nil {
		t.Fatal(err)
	}
	stop()
	select {
	case err := <-ran:
		if err != nil {
			t.Fatal(err)
		}
	case <-testContext(t).Done():
		t.Fatal("the server did not stop")
	}
}

func TestServer_TLS(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	p := newPKI(t, "prod")
	s, _ := serve(t, ServerConfig{TLS: p.issue(tlsconf.RoleMaster, "m1").Server()}, allServices(&fakeServices{}))
	if _, err := ClusterClient(dial(t, s.Addr().String(), DialConfig{TLS: p.issue(tlsconf.RoleClient, "ann").Client()})).Staleness(testContext(t)); err != nil {
		t.Fatal(err)
	}
	ctx := testContext(t)
	if _, err := ClusterClient(dial(t, s.Addr().String(), DialConfig{})).Staleness(ctx); !errors.Is(err, model.ErrUnavailable) {
		t.Fatalf("a plain call to a TLS server: %v", err)
	}
}

func TestDial_IPv6AndHostnames(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	lis, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skipf("no IPv6 loopback here: %v", err)
	}
	s, _ := serve(t, ServerConfig{Listener: lis}, allServices(&fakeServices{}))
	if _, err := ClusterClient(dial(t, s.Addr().String(), DialConfig{})).Staleness(testContext(t)); err != nil {
		t.Fatal(err)
	}
	var asked []string
	d := DialConfig{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		asked = append(asked, addr)
		return (&net.Dialer{}).DialContext(ctx, "tcp", s.Addr().String())
	}}
	if _, err := ClusterClient(dial(t, "no-such-host.invalid:7070", d)).Staleness(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if want := []string{"no-such-host.invalid:7070"}; !cmp.Equal(asked, want) {
		t.Fatalf("dialed %q, want the unresolved name", asked)
	}
}
