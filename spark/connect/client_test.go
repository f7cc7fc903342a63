package connect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hearthd/hearth/model"
	connectpb "github.com/hearthd/hearth/proto/spark/connect"
)

// scriptedCall is how a server responds to the next ExecutePlan or ReattachExecute. The response "end" completes the
// operation.
type scriptedCall struct {
	responses []string
	err       error
}

// scriptedSession returns a session with two masters, and a function that lists the calls so far.
func scriptedSession(t *testing.T, script ...scriptedCall) (*Session, func() []string) {
	var mu sync.Mutex
	var calls []string
	cfg := SessionConfig{Server: "driver-1", Token: func() (model.Secret, error) { return "", nil }}
	for master := range 2 {
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			method, _ := grpc.MethodFromServerStream(stream)
			call := fmt.Sprint(master, " ", path.Base(method))
			if path.Base(method) == "ReattachExecute" {
				var request connectpb.ReattachExecuteRequest
				stream.RecvMsg(&request)
				call += " after " + request.GetLastResponseId()
			}
			mu.Lock()
			defer mu.Unlock()
			calls = append(calls, call)
			if len(script) == 0 {
				return nil
			}
			next := script[0]
			script = script[1:]
			for _, id := range next.responses {
				response := &connectpb.ExecutePlanResponse{ResponseId: id, Extension: &anypb.Any{Value: []byte(id)}}
				if id == "end" {
					response = &connectpb.ExecutePlanResponse{ResponseId: id, ResultComplete: &connectpb.Ignored{}}
				}
				stream.SendMsg(response)
			}
			return next.err
		}))
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		go server.Serve(listener)
		t.Cleanup(server.Stop)
		cfg.Addrs = append(cfg.Addrs, listener.Addr().String())
	}
	s, err := NewSession(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(context.Background()) })
	return s, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(calls)
	}
}

func TestSession_ResumesAtItsLastResponse(t *testing.T) {
	s, calls := scriptedSession(t,
		scriptedCall{err: status.Error(codes.Unavailable, "the master is stopping")},
		scriptedCall{err: status.Error(codes.Internal, "[INVALID_HANDLE.OPERATION_ALREADY_EXISTS]")},
		scriptedCall{responses: []string{"a", "b"}}, // Spark has ended the stream early
		scriptedCall{[]string{"c"}, status.Error(codes.Unavailable, "lost the connection")},
		scriptedCall{responses: []string{"d", "end"}})
	got := ""
	err := s.execute(t.Context(), &anypb.Any{}, func(response *anypb.Any) error {
		got += string(response.GetValue())
		return nil
	})
	if err != nil || got != "abcd" {
		t.Errorf("got %q and %v, want abcd", got, err)
	}
	want := []string{
		"0 ExecutePlan", "1 ExecutePlan", "1 ReattachExecute after ", "1 ReattachExecute after b", "0 ReattachExecute after c", "0 ReleaseExecute",
	}
	if diff := cmp.Diff(want, calls()); diff != "" {
		t.Errorf("calls (-want +got):\n%s", diff)
	}
}

func TestSession_ReportsThatItsServerHasStopped(t *testing.T) {
	s, _ := scriptedSession(t, scriptedCall{err: status.Error(codes.FailedPrecondition, "hearth: "+sessionEnded("driver-1", "idle").Error())})
	if _, err := s.Parse(t.Context(), "SELECT 1"); !errors.Is(err, ErrSessionLost) {
		t.Errorf("got %v, want ErrSessionLost", err)
	}
}
