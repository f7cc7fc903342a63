package rpc

import (
	"context"
	"errors"
	"math/rand"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/test/support/testtier"
)

// guarded serves f on a simulated network, and returns a function that connects with a role's token.
func guarded(t *testing.T, f *fakeServices) (s *Server, as func(role string) *Conn) {
	t.Helper()
	host := simnet.New(rand.New(rand.NewSource(1))).Host("m")
	lis, err := host.Listen(":7070")
	if err != nil {
		t.Fatal(err)
	}
	s, _ = serve(t, ServerConfig{Listener: lis, Access: newFakePolicy(t, true)}, allServices(f))
	return s, func(role string) *Conn {
		return dial(t, "127.0.0.1:7070", DialConfig{Dial: host.Dial, Token: bearerFor(t, role)})
	}
}

// withhold opens a call and never sends its request. wait returns the server's error.
func withhold(t *testing.T, c *Conn, method string) (wait func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*messageTimeout)
	t.Cleanup(cancel)
	stream, err := c.cc.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, method)
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(10 * time.Millisecond) // beyond the latency of the network
	return func() error { return fromStatus(stream.RecvMsg(&pb.Empty{})) }
}

func TestAdmit_AuthenticatesBeforeReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, as := guarded(t, &fakeServices{})
		if err := withhold(t, as("eve"), pb.Cluster_SubmitJob_FullMethodName)(); !errors.Is(err, model.ErrUnauthenticated) {
			t.Errorf("got %v, want ErrUnauthenticated", err)
		}
	})
}

func TestAdmit_UnfinishedRequestsBlockOnlyTheirUser(t *testing.T) {
	for _, method := range []string{pb.Cluster_SubmitJob_FullMethodName, pb.Cluster_ReadLog_FullMethodName} {
		synctest.Test(t, func(t *testing.T) {
			_, as := guarded(t, &fakeServices{})
			bob := as("submitter")
			first := withhold(t, bob, method)
			for range maxRequestBytes / MaxMessageBytes {
				withhold(t, bob, method)
			}
			status := func(c *Conn) error {
				_, err := ClusterClient(c).Status(t.Context())
				return err
			}
			if err := status(bob); !errors.Is(err, model.ErrUnavailable) || !strings.Contains(err.Error(), "arriving gRPC requests") {
				t.Errorf("%s: got %v, want a refusal that names the limit", method, err)
			}
			if err := errors.Join(status(as("viewer")), status(as("operator"))); err != nil {
				t.Errorf("%s: other users: %v", method, err)
			}
			if err := first(); !errors.Is(err, model.ErrUnavailable) {
				t.Errorf("%s: got %v, want a stalled transfer", method, err)
			}
			time.Sleep(time.Second)
			if err := status(bob); err != nil {
				t.Errorf("%s: after the timeout: %v", method, err)
			}
		})
	}
}

func TestAdmit_EndsStreamOfSlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan error, 1)
		_, as := guarded(t, &fakeServices{readLog: func(_ context.Context, _ api.LogRequest, send func(api.LogChunk) error) (err error) {
			for err == nil {
				err = send(api.LogChunk{Data: make([]byte, api.MaxLogChunk)})
			}
			ended <- err
			return err
		}})
		req := api.LogRequest{Stream: api.LogStdout, Follow: true}
		_ = ClusterClient(as("viewer")).ReadLog(t.Context(), req, func(api.LogChunk) error {
			if time.Sleep(messageTimeout + time.Second); len(ended) == 0 {
				t.Error("the handler still waits for the reader")
			}
			return context.Canceled
		})
	})
}

func TestAdmit_CountsDecodedRequestAndUnreadResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s *Server
		var during int
		caller := make(chan limit.User, 1)
		s, as := guarded(t, &fakeServices{app: func(ctx context.Context, _ api.JobRequest) (api.JobView, error) {
			during = s.requests.Held(limit.UserFrom(ctx))
			caller <- limit.UserFrom(ctx)
			return api.JobView{Name: strings.Repeat("x", 8*streamWindow)}, nil
		}})
		conn := as("viewer")
		stream, err := conn.cc.NewStream(t.Context(), &grpc.StreamDesc{}, pb.Cluster_Job_FullMethodName)
		if err != nil {
			t.Fatal(err)
		}
		_ = stream.SendMsg(&pb.CommitUploadRequest{Sha256: strings.Repeat("x", 10_000)}) // any string field
		user := <-caller
		time.Sleep(time.Second)
		unread := s.requests.Held(user)
		_, small := ClusterClient(conn).Status(t.Context())
		if err := errors.Join(small, stream.RecvMsg(&pb.Empty{})); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if after := s.requests.Held(user); during < 10_000*decodeGrowth || unread < 8*streamWindow || after != 0 {
			t.Errorf("held %d bytes in the handler, %d before reading and %d after; want request, response and 0", during, unread, after)
		}
	})
}

func TestAdmit_BurstWaitsForItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := guarded(t, &fakeServices{})
		errs := make(chan error, 200)
		slow := func(any) error { time.Sleep(time.Millisecond); return nil }
		for range cap(errs) {
			go func() {
				_, err := s.shareOf("bob").receive(t.Context(), slow, &pb.Empty{})
				errs <- err
			}()
		}
		for range cap(errs) {
			if err := <-errs; err != nil {
				t.Error(err)
			}
		}
	})
}

// unreadStream keeps the last response.
type unreadStream struct {
	grpc.ServerStream
	last *rawFrame
}

func (s *unreadStream) SendMsg(m any) error {
	s.last, _ = m.(*rawFrame)
	return nil
}

func TestAdmit_EndedStreamCountsUntilWritten(t *testing.T) {
	s, peer := &Server{requests: limit.NewPool("bytes", maxRequestBytes, nil)}, &unreadStream{}
	ss, end, _ := s.limitStream(limit.WithUser(t.Context(), "bob"), peer, method{}, true)
	_ = ss.SendMsg(&pb.Empty{})
	end()
	unread := s.requests.Held("bob")
	peer.last.pool.Put(nil)
	if after := s.requests.Held("bob"); unread < streamWindow || after != 0 {
		t.Errorf("held %d bytes, then %d; want at least the window, then 0", unread, after)
	}
}

func TestAdmit_BoundsSessionMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := simnet.New(rand.New(rand.NewSource(1))).Host("m")
		lis, _ := host.Listen(":7070")
		s := grpc.NewServer(grpc.ForceServerCodecV2(newCodec()), grpc.UnknownServiceHandler(func(_ any, ss grpc.ServerStream) error {
			if _, err := readSessionMessage(ss); err != nil {
				return toStatus(err)
			}
			return ss.SendMsg(&pb.Empty{})
		}))
		go s.Serve(lis)
		defer s.Stop()
		c := dial(t, "127.0.0.1:7070", DialConfig{Dial: host.Dial})
		for size, want := range map[int]error{0: nil, 5 * MaxConfirm: nil, maxSessionMessage: model.ErrTooLarge} {
			err := c.cc.Invoke(t.Context(), "/any/Method", &pb.CommitUploadRequest{Sha256: strings.Repeat("x", size)}, &pb.Empty{})
			if !errors.Is(err, want) && !errors.Is(fromStatus(err), want) {
				t.Errorf("%d bytes: got %v, want %v", size, err, want)
			}
		}
	})
}

func TestAdmit_TokenSelectsShareOfSharedCertificate(t *testing.T) {
	testtier.Real(t)
	ca := newPKI(t, "prod")
	cfg := ServerConfig{TLS: ca.issue(tlsconf.RoleMaster, "m1").Server(), Access: newFakePolicy(t, true)}
	s, _ := serve(t, cfg, allServices(&fakeServices{}))
	shared := ca.issue(tlsconf.RoleClient, "team").Client()
	if _, err := s.requests.Take("viewer", maxRequestBytes/2); err != nil {
		t.Fatal(err)
	}
	for who, want := range map[string]error{"viewer": model.ErrUnavailable, "submitter": nil, "eve": nil} {
		c := dial(t, s.Addr().String(), DialConfig{TLS: shared, Token: bearerFor(t, who)})
		if _, err := ClusterClient(c).Staleness(testContext(t)); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", who, err, want)
		}
	}
}

func TestAdmit_DropsOversizedRequest(t *testing.T) {
	var f userFrame
	err := newCodec().Unmarshal(mem.BufferSlice{make(mem.SliceBuffer, maxUserMessage+1)}, &f)
	if err != nil || f.data != nil || f.size <= maxUserMessage {
		t.Errorf("kept %d of %d bytes, %v; want only the size", len(f.data), f.size, err)
	}
}
