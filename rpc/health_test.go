package rpc

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testtier"
)

const clusterServiceName = "hearth.cluster.v1.Cluster"

func TestHealth_FollowsReadiness(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var ready atomic.Bool
		lis := bufconn.Listen(1 << 16)
		s, _ := serve(t, ServerConfig{Listener: lis, Ready: func(context.Context) bool { return ready.Load() }}, allServices(&fakeServices{}))
		conn := dial(t, "server:1", DialConfig{Dial: func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }})
		ctx, client := testContext(t), healthpb.NewHealthClient(conn.cc)
		watch, err := client.Watch(ctx, &healthpb.HealthCheckRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"NOT_SERVING", "SERVING", "NOT_SERVING"} {
			ready.Store(want == "SERVING")
			if got, err := watch.Recv(); got.GetStatus().String() != want {
				t.Errorf("Watch: got %v, %v; want %s", got, err, want)
			}
			if got, err := client.Check(ctx, &healthpb.HealthCheckRequest{Service: clusterServiceName}); got.GetStatus().String() != want {
				t.Errorf("Check: got %v, %v; want %s", got, err, want)
			}
			if got, err := client.List(ctx, &healthpb.HealthListRequest{}); got.GetStatuses()[clusterServiceName].GetStatus().String() != want {
				t.Errorf("List: got %v, %v; want %s", got, err, want)
			}
		}
		if _, err := client.Check(ctx, &healthpb.HealthCheckRequest{Service: "other"}); status.Code(err) != codes.NotFound {
			t.Errorf("Check of an unknown service: got %v, want NotFound", err)
		}
		s.stop()
		if _, err := watch.Recv(); !errors.Is(fromStatus(err), model.ErrUnavailable) {
			t.Errorf("Watch during shutdown: got %v, want ErrUnavailable", err)
		}
	})
}

func TestReflection_ListsAndDescribesServices(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	s, _ := serve(t, ServerConfig{}, allServices(&fakeServices{}))
	stream, err := reflectionpb.NewServerReflectionClient(dial(t, s.Addr().String(), DialConfig{}).cc).ServerReflectionInfo(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	query := func(req *reflectionpb.ServerReflectionRequest) *reflectionpb.ServerReflectionResponse {
		_ = stream.Send(req) // Recv reports the error
		resp, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	list := query(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{}})
	names := each(list.GetListServicesResponse().GetService(), (*reflectionpb.ServiceResponse).GetName)
	if !slices.Contains(names, clusterServiceName) {
		t.Errorf("services %v do not include %s", names, clusterServiceName)
	}
	for _, name := range names {
		resp := query(&reflectionpb.ServerReflectionRequest{
			MessageRequest: &reflectionpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: name},
		})
		if len(resp.GetFileDescriptorResponse().GetFileDescriptorProto()) == 0 {
			t.Errorf("%s has no descriptor: %v", name, resp)
		}
	}
}

func TestStandardServices_WorkerAndDriverRejectClients(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	p := newPKI(t, "prod")
	worker, _ := serve(t, ServerConfig{TLS: p.issue(tlsconf.RoleWorker, "w1").Server()}, Services{})
	driver, _ := serve(t, ServerConfig{AuthenticateExecutor: func(context.Context, model.ExecutorRef, model.Secret) error { return nil }}, Services{})
	for _, tc := range []struct {
		name   string
		server *Server
		cfg    DialConfig
		want   bool
	}{
		{"master to worker", worker, DialConfig{TLS: p.issue(tlsconf.RoleMaster, "m1").Client()}, true},
		{"client to worker", worker, DialConfig{TLS: p.issue(tlsconf.RoleClient, "ann").Client()}, false},
		{"client to driver", driver, DialConfig{}, false},
	} {
		conn := dial(t, tc.server.Addr().String(), tc.cfg)
		eachMethod(func(name string, m grpc.MethodInfo) {
			if _, ok := standardMethods()[name]; ok && call(t.Context(), t, conn, name, m) != tc.want {
				t.Errorf("%s, %s: admitted = %t, want %t", tc.name, name, !tc.want, tc.want)
			}
		})
	}
}
