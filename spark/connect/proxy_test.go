package connect

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/guard"
	"github.com/hearthd/hearth/test/support/simnet"
)

const (
	testDriver = model.JobID("driver-20261130061500-0001")
	testSecret = "the attempt's secret"
)

// fakeCluster has one user, whose server starts immediately.
type fakeCluster struct {
	addr             string
	started, revoked atomic.Bool
	lagging          atomic.Bool // the leader knows of a server
	leaderless       atomic.Bool // nobody can confirm that a missing token was revoked
}

func (f *fakeCluster) Authenticate(r *http.Request) (Caller, error) {
	if f.revoked.Load() {
		if f.leaderless.Load() {
			return Caller{}, model.ErrUnavailable
		}
		return Caller{}, model.ErrUnauthenticated
	}
	return Caller{User: "ann", Token: model.Secret(r.Header.Get("Authorization"))}, nil
}

func (f *fakeCluster) Current(Caller) model.JobID {
	if f.started.Load() {
		return testDriver
	}
	return ""
}

func (f *fakeCluster) Start(context.Context, Caller) (model.JobID, error) {
	f.started.Store(true)
	return testDriver, nil
}

func (f *fakeCluster) Server(id model.JobID) Server {
	return Server{Addr: f.addr, Attempt: id.Ref(1), Secret: testSecret}
}

func (f *fakeCluster) CatchUp(context.Context) error {
	if f.lagging.Load() {
		f.started.Store(true)
	}
	return nil
}

func (*fakeCluster) Properties(Caller) map[string]string { return nil }

func (*fakeCluster) StopReason(Caller) string { return "" }

func (*fakeCluster) Why(Caller, model.JobID) string { return "" }

func (*fakeCluster) Notices() map[model.JobID]Notice { return nil }

func (*fakeCluster) Report(model.JobID, Activity) {}

// rig is a client and a proxy with TLS on a simulated network.
type rig struct {
	t         *testing.T
	net       *simnet.Network
	cluster   fakeCluster
	client    *grpc.ClientConn
	tasks     sync.WaitGroup
	proxy     *Proxy
	stop      context.CancelFunc // ends Run
	evictions atomic.Int32
}

func withRig(t *testing.T, test func(*testing.T, *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, net: simnet.New(rand.New(rand.NewSource(1)))}
		r.cluster.addr = r.net.Host("worker").IP().String() + ":4000"
		master := r.net.Host("master")
		listener, err := master.Listen(master.IP().String() + ":15002")
		r.check(err)
		serverTLS, pin, err := tlsconf.Ephemeral("master")
		r.check(err)
		listener = limit.Listen(listener, limit.Port{Conns: 16, Bytes: 1 << 20, Observe: func(string, error) { r.evictions.Add(1) }})
		r.proxy = NewProxy(Config{Listener: listener, TLS: serverTLS, Cluster: &r.cluster, Dial: master.Dial, StartTimeout: time.Second, Log: hclog.NewNullLogger()})
		var running context.Context
		running, r.stop = context.WithCancel(t.Context())
		r.tasks.Go(func() { _ = r.proxy.Run(running) })
		r.client, err = grpc.NewClient("passthrough:///"+listener.Addr().String(), grpc.WithContextDialer(r.net.Host("client").Dial),
			grpc.WithTransportCredentials(credentials.NewTLS(tlsconf.Pinned(pin))), grpc.WithStaticStreamWindowSize(64<<10))
		r.check(err)
		t.Cleanup(func() {
			_ = r.client.Close()
			r.proxy.Close()
			r.tasks.Wait()
			time.Sleep(time.Minute) // for the connections' last timers
		})
		test(t, r)
	})
}

func (r *rig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// serve starts a server whose key derives from secret.
func (r *rig) serve(secret string, handle func(grpc.ServerStream) error) *grpc.Server {
	cert, key, err := tlsconf.DriverPair("test", model.DriverRefName(testDriver.Ref(1)), secret)
	r.check(err)
	pair, err := tls.X509KeyPair(cert, key)
	r.check(err)
	listener, err := r.net.Host("worker").Listen(r.cluster.addr)
	r.check(err)
	server := grpc.NewServer(grpc.Creds(credentials.NewServerTLSFromCert(&pair)),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error { return handle(stream) }))
	r.tasks.Go(func() { _ = server.Serve(listener) })
	r.t.Cleanup(server.Stop)
	return server
}

// call sends the message "plan", with more encoded fields.
func (r *rig) call(method string, fields ...byte) grpc.ClientStream {
	ctx := metadata.AppendToOutgoingContext(r.t.Context(), "authorization", "Bearer user-token", "x-custom", "kept")
	stream, err := r.client.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	r.check(err)
	plan := wrapperspb.String("plan")
	plan.ProtoReflect().SetUnknown(fields)
	r.check(stream.SendMsg(plan))
	return stream
}

func (r *rig) wantStatus(stream grpc.ClientStream, code codes.Code, text string) {
	r.t.Helper()
	if err := stream.RecvMsg(&wrapperspb.StringValue{}); status.Code(err) != code || !strings.Contains(err.Error(), text) {
		r.t.Errorf("got error %v, want %s with %q", err, code, text)
	}
}

const executePlan = servicePath + "ExecutePlan"

func TestProxy_WaitsAndForwardsAllButTheToken(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		stream := r.call(executePlan)
		time.Sleep(5 * pollInterval)
		r.serve(testSecret, func(s grpc.ServerStream) error {
			md, _ := metadata.FromIncomingContext(s.Context())
			s.SetTrailer(metadata.MD{"seen": append(md["authorization"], md["x-custom"]...)})
			var plan wrapperspb.StringValue
			return errors.Join(s.RecvMsg(&plan), s.SendMsg(&plan))
		})
		var got wrapperspb.StringValue
		r.check(stream.RecvMsg(&got))
		end := stream.RecvMsg(&wrapperspb.StringValue{})
		seen := strings.Join(stream.Trailer()["seen"], ",")
		if got.GetValue() != "plan" || !errors.Is(end, io.EOF) || seen != "Bearer "+guard.ServerToken(testSecret)+",kept" {
			t.Errorf("got %q and then %v; the server saw the headers %s", got.GetValue(), end, seen)
		}
	})
}

func TestProxy_ForwardsEarlyError(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		r.serve(testSecret, func(grpc.ServerStream) error { return status.Error(codes.Internal, "no such column") })
		r.wantStatus(r.call(executePlan), codes.Internal, "no such column")
	})
}

func TestProxy_SendsNothingToAnImpostor(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		r.serve("another secret", func(grpc.ServerStream) error { return nil })
		r.wantStatus(r.call(executePlan), codes.FailedPrecondition, "another process has its port")
	})
}

func TestProxy_StartsNoNeedlessServer(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.wantStatus(r.call("/grpc.health.v1.Health/Check"), codes.Unimplemented, "only Spark Connect")
		r.wantStatus(r.call(servicePath+"ReleaseSession"), codes.FailedPrecondition, sessionChanged)
		observedID := []byte("\x42\x02id")
		r.wantStatus(r.call(executePlan, observedID...), codes.FailedPrecondition, sessionChanged)
		cleanMLCache := []byte("\x1a\x07\x12\x05\x8a\x01\x02\x3a\x00")
		r.wantStatus(r.call(executePlan, cleanMLCache...), codes.FailedPrecondition, sessionChanged)
		if r.cluster.started.Load() {
			t.Error("a server was started")
		}
		r.cluster.lagging.Store(true)
		r.serve(testSecret, func(grpc.ServerStream) error { return status.Error(codes.Internal, "served") })
		r.wantStatus(r.call(executePlan, observedID...), codes.Internal, "served")
	})
}

func TestProxy_ChargesAnonymousCalls(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.cluster.revoked.Store(true)
		for range 40 {
			_ = r.client.Invoke(t.Context(), executePlan, wrapperspb.String(""), wrapperspb.String(""))
		}
		if r.evictions.Load() == 0 {
			t.Error("the connection was not evicted")
		}
	})
}

func TestProxy_DialEndsWithItsCall(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		silent, err := r.net.Host("worker").Listen(r.cluster.addr)
		r.check(err)
		defer silent.Close()
		r.call(executePlan)
		conn, err := silent.Accept()
		r.check(err)
		defer conn.Close()
		r.check(r.client.Close())
		began := time.Now()
		if _, _ = io.Copy(io.Discard, conn); time.Since(began) > time.Second {
			t.Errorf("the socket outlived its call by %s", time.Since(began))
		}
	})
}

func TestProxy_RevocationEndsStalledCall(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.serve(testSecret, func(s grpc.ServerStream) error { return s.SendMsg(wrapperspb.Bytes(make([]byte, window))) })
		r.call(executePlan)
		time.Sleep(time.Second)
		before := r.proxy.calls.Held(limit.Operator)
		r.cluster.revoked.Store(true)
		time.Sleep(2 * recheckInterval)
		if after := r.proxy.calls.Held(limit.Operator); before != 1 || after != 0 {
			t.Errorf("got %d and then %d calls, want 1 and 0", before, after)
		}
	})
}

func TestProxy_EndsInterruptedCall(t *testing.T) {
	for name, tc := range map[string]struct {
		fault func(*rig, *grpc.Server)
		want  codes.Code
	}{
		"server exits":  {func(_ *rig, s *grpc.Server) { s.Stop() }, codes.Unavailable},
		"silent worker": {func(r *rig, _ *grpc.Server) { r.net.Isolate("worker") }, codes.Unavailable},
		"revoked token": {func(r *rig, _ *grpc.Server) { r.cluster.revoked.Store(true) }, codes.Unavailable},
		"revoked token without a leader": {func(r *rig, _ *grpc.Server) {
			r.cluster.leaderless.Store(true)
			r.cluster.revoked.Store(true)
		}, codes.Unavailable},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				server := r.serve(testSecret, func(s grpc.ServerStream) error {
					err := s.SendMsg(wrapperspb.String("row"))
					<-s.Context().Done()
					return err
				})
				stream := r.call(executePlan)
				r.check(stream.RecvMsg(&wrapperspb.StringValue{}))
				tc.fault(r, server)
				start := time.Now()
				r.wantStatus(stream, tc.want, "hearth: ")
				if took := time.Since(start); r.cluster.revoked.Load() && took > 10*time.Second {
					t.Errorf("the call outlived its token by %s, want at most 10s", took)
				}
				if name == "revoked token" { // the client retries, perhaps with a new token
					r.wantStatus(r.call(executePlan), codes.Unauthenticated, "hearth: ")
				}
			})
		})
	}
}

func TestProxy_SlowClientStallsTheServer(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		const batches, size = 64, 64 << 10
		var sent atomic.Int64
		r.serve(testSecret, func(s grpc.ServerStream) (err error) {
			for ; err == nil && sent.Load() < batches; sent.Add(1) {
				err = s.SendMsg(wrapperspb.Bytes(make([]byte, size)))
			}
			return err
		})
		stream := r.call(executePlan)
		time.Sleep(10 * time.Second)
		if got := sent.Load() * size; got == 0 || got > 2<<20 {
			t.Errorf("the server sent %d bytes that the client has not read, want at most 2 MiB", got)
		}
		for range batches {
			r.check(stream.RecvMsg(&wrapperspb.BytesValue{}))
		}
	})
}

const annsRequest = "\x00\x00\x00\x00\x0a" + "\x0a\x01s" + "\x12\x05\x0a\x03ann"

func TestPeekUser_KeepsTheBody(t *testing.T) {
	for body, want := range map[string]string{
		annsRequest:            "ann",
		"\x00\x00\x00\x00\x00": anonymousUser,
		// The user context is longer than peekBytes.
		"\x00\x00\x02\x00\x04" + "\x12\x80\x80\x08\x0a\x03bob" + strings.Repeat("x", 1<<17-5): "bob",
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, executePlan, strings.NewReader(body))
		got, err := peekUser(r)
		if rest, _ := io.ReadAll(r.Body); got != want || err != nil || string(rest) != body {
			t.Errorf("got user %q, error %v and %d bytes, want %q and %d", got, err, len(rest), want, len(body))
		}
	}
}

// net/http parses the frames. This covers the bytes that the proxy reads itself.
func FuzzProxy(f *testing.F) {
	f.Add([]byte(annsRequest))
	f.Add([]byte("\x00\x00\x00\x00\x02\x12\xff"))
	proxy := NewProxy(Config{Cluster: &fakeCluster{}, Log: hclog.NewNullLogger()})
	f.Fuzz(func(t *testing.T, body []byte) {
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, executePlan, bytes.NewReader(body)), httptest.NewRecorder()
		r.ProtoMajor, r.Header = 2, http.Header{"Content-Type": {contentType}}
		if proxy.handle(w, r); w.Header().Get("Grpc-Status") != "9" {
			t.Errorf("got %v, want FAILED_PRECONDITION from a proxy whose server never listens", w.Header())
		}
	})
}
