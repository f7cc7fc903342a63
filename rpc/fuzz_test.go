package rpc

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// replyWait is how long to wait for a reply to raw bytes. The server need not send one.
const replyWait = 2 * time.Second

// fuzzTarget is a server and a connection that must survive every input.
type fuzzTarget struct {
	addr    string
	conn    *Conn
	service string
	methods []grpc.MethodInfo
}

func newFuzzTarget(f *testing.F, service string) *fuzzTarget {
	f.Helper()
	s, _ := serve(f, ServerConfig{}, allServices(&fakeServices{}))
	name := "hearth.cluster.v1." + service
	info := s.grpc.GetServiceInfo()[name]
	methods := slices.SortedFunc(slices.Values(info.Methods), func(a, b grpc.MethodInfo) int { return strings.Compare(a.Name, b.Name) })
	if len(methods) == 0 {
		f.Fatalf("no service %s", name)
	}
	return &fuzzTarget{addr: s.Addr().String(), conn: dial(f, s.Addr().String(), DialConfig{}), service: name, methods: methods}
}

// rawBytes writes data directly to the TCP listener.
func (x *fuzzTarget) rawBytes(t *testing.T, data []byte) {
	c, err := net.DialTimeout("tcp", x.addr, testTimeout)
	if err != nil {
		t.Fatalf("the listener is gone: %v", err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(replyWait)); err != nil {
		t.Fatal(err)
	}
	// The server may close the connection during the write.
	if _, err := c.Write(data); err != nil {
		return
	}
	_, _ = c.Read(make([]byte, 64))
}

// body sends data as a request message. An out-of-range index selects a nonexistent method.
func (x *fuzzTarget) body(t *testing.T, index int, data []byte) {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	ctx = withCall(ctx, CallInfo{RequestID: "fuzz"})
	m := grpc.MethodInfo{Name: "Nonesuch"}
	if index < len(x.methods) {
		m = x.methods[index]
	}
	name := "/" + x.service + "/" + m.Name
	if !m.IsClientStream && !m.IsServerStream {
		// Any response is acceptable; only a hang fails.
		err := fromStatus(x.conn.cc.Invoke(ctx, name, &rawFrame{data: data}, &rawFrame{}))
		if ctx.Err() != nil {
			t.Fatalf("%s hangs: %v", name, err)
		}
		return
	}
	s, err := x.conn.cc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, name)
	if err != nil {
		t.Fatalf("open %s: %v", name, err)
	}
	for range 2 {
		if err := s.SendMsg(&rawFrame{data: data}); err != nil {
			break // the server has ended the stream
		}
	}
	_ = s.CloseSend()
	for {
		if err := s.RecvMsg(&rawFrame{}); err != nil {
			break
		}
	}
	if ctx.Err() != nil {
		t.Fatalf("%s hangs", name)
	}
}

func (x *fuzzTarget) stillServes(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if _, err := ClusterClient(x.conn).Staleness(ctx); err != nil {
		t.Fatalf("server stopped responding: %v", err)
	}
}

// hostileHTTP2 returns malformed HTTP/2 connection prefixes.
func hostileHTTP2(path string) [][]byte {
	var head bytes.Buffer
	enc := hpack.NewEncoder(&head)
	for _, h := range [][2]string{
		{":method", "POST"},
		{":scheme", "http"},
		{":path", path},
		{":authority", "x"},
		{"content-type", "application/grpc"},
		{"te", "trailers"},
		{"grpc-timeout", "1S"},
	} {
		_ = enc.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]}) // to memory
	}
	build := func(frames func(*http2.Framer)) []byte {
		b := bytes.NewBufferString(http2.ClientPreface)
		fr := http2.NewFramer(b, nil)
		fr.AllowIllegalWrites = true
		_ = fr.WriteSettings()
		frames(fr)
		return b.Bytes()
	}
	open := func(fr *http2.Framer) {
		_ = fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: head.Bytes(), EndHeaders: true})
	}
	return [][]byte{
		[]byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
		{0x16, 0x03, 0x01, 0x02, 0x00, 0x01},
		[]byte(http2.ClientPreface),
		build(func(fr *http2.Framer) { // a message that claims 4 GiB
			open(fr)
			_ = fr.WriteData(1, true, []byte{0, 0xff, 0xff, 0xff, 0xff, 1, 2, 3})
		}),
		build(func(fr *http2.Framer) { // compression that was not negotiated
			open(fr)
			_ = fr.WriteData(1, true, []byte{1, 0, 0, 0, 1, 0})
		}),
		build(func(fr *http2.Framer) { // data and resets on streams never opened
			_ = fr.WriteData(7, true, []byte{0, 0, 0, 0, 0})
			_ = fr.WriteRSTStream(9, http2.ErrCodeInternal)
		}),
		build(func(fr *http2.Framer) {
			_ = fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 2, BlockFragment: []byte{0xff, 0xff, 0xff}, EndHeaders: true})
		}),
		build(func(fr *http2.Framer) { _ = fr.WriteRawFrame(0xfa, 0xff, 0xffffffff, make([]byte, 100)) }),
	}
}

func fuzzListener(f *testing.F, service string, seeds ...proto.Message) {
	x := newFuzzTarget(f, service)
	for i := range len(x.methods) + 1 {
		f.Add(true, uint8(i), []byte{})
		f.Add(true, uint8(i), []byte{0x0a, 0xff, 0xff, 0xff, 0xff, 0x0f})
		f.Add(true, uint8(i), bytes.Repeat([]byte{0x0a, 0x02}, 64))
	}
	for _, m := range seeds {
		data, err := proto.Marshal(m)
		if err != nil {
			f.Fatal(err)
		}
		for i := range x.methods {
			f.Add(true, uint8(i), data)
		}
	}
	for _, data := range hostileHTTP2("/" + x.service + "/" + x.methods[0].Name) {
		f.Add(false, uint8(0), data)
	}
	f.Fuzz(func(t *testing.T, framed bool, method uint8, data []byte) {
		if framed {
			x.body(t, int(method)%(len(x.methods)+1), data)
		} else {
			x.rawBytes(t, data)
		}
		x.stillServes(t)
	})
}

func FuzzClusterListener(f *testing.F) {
	testtier.Real(f)
	fuzzListener(f, "Cluster",
		&pb.SubmitJobRequest{Spec: convert.JobSpecToProto(commandSpec)},
		convert.SetTargetsRequestToProto(api.SetTargetsRequest{App: "a", Totals: map[int]int{0: -1}, Profiles: map[int]model.Profile{1: {Cores: -5}}}),
		convert.LogRequestToProto(api.LogRequest{Stream: api.LogStdout, Offset: -1 << 63}))
}

func FuzzWorkerSessionsListener(f *testing.F) {
	testtier.Real(f)
	fuzzListener(f, "WorkerSessions",
		convert.WorkerUpToProto(wire.WorkerUp{Hello: &wire.WorkerHello{Worker: "w", Inventory: []model.ExecutorReport{{PID: -1}}}}),
		convert.WorkerUpToProto(wire.WorkerUp{Heartbeat: &wire.Heartbeat{Number: 1}}),
		convert.WorkerUpToProto(wire.WorkerUp{Report: &wire.WorkerReport{Seq: 1<<64 - 1}}))
}

func FuzzDriverSessionsListener(f *testing.F) {
	testtier.Real(f)
	fuzzListener(f, "DriverSessions",
		convert.DriverUpToProto(wire.DriverUp{Hello: &wire.DriverHello{App: "a", Token: "t"}}),
		convert.DriverUpToProto(wire.DriverUp{Confirm: []model.ExecutorID{-1, 1 << 62}}))
}

func FuzzPeerListener(f *testing.F) {
	testtier.Real(f)
	fuzzListener(f, "Peer",
		convert.PromiseRequestToProto(wire.PromiseRequest{From: "m", Expect: -1}),
		convert.HashReportToProto(wire.HashReport{From: "m"}), &pb.HashReport{Hash: []byte{1}})
}

func FuzzWorkerListener(f *testing.F) {
	testtier.Real(f)
	fuzzListener(f, "Worker", convert.LogRequestToProto(api.LogRequest{Stream: api.LogStderr, Follow: true}))
}

func FuzzExecutorsListener(f *testing.F) {
	testtier.Real(f)
	fuzzListener(f, "Executors",
		convert.ExecutorUpToProto(wire.ExecutorUp{Hello: &wire.ExecutorHello{App: "a", Executor: -1}}),
		convert.ExecutorUpToProto(wire.ExecutorUp{Results: []wire.TaskResult{{ID: 1, Stdout: []byte("x")}}, Heartbeat: &wire.Heartbeat{}}))
}

// Any ErrorDetail must decode to usable errors.
func FuzzErrorDetail(f *testing.F) {
	seed, err := proto.Marshal(&pb.ErrorDetail{Codes: []pb.ErrorCode{1, 99}, Rejection: "X", LeaderAddr: "m:1"})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		detail := &pb.ErrorDetail{}
		if proto.Unmarshal(data, detail) != nil {
			return
		}
		for _, w := range wrapsOf(detail) {
			if w == nil || w.Error() == "" {
				t.Fatalf("an empty error came from %x", data)
			}
		}
	})
}
