package rpc

import (
	"bytes"
	"context"
	"errors"
	"math/rand"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/wire"
)

// unguarded serves f on a simulated network, without authentication.
func unguarded(t *testing.T, f *fakeServices) (*Server, DialFunc) {
	t.Helper()
	host := simnet.New(rand.New(rand.NewSource(1))).Host("m")
	lis, err := host.Listen("127.0.0.1:7070")
	if err != nil {
		t.Fatal(err)
	}
	s, _ := serve(t, ServerConfig{Listener: lis}, allServices(f))
	return s, host.Dial
}

// slowApp returns services in which App computes for 300 ms, and counts those calls.
func slowApp(served *atomic.Int64) *fakeServices {
	return &fakeServices{app: func(context.Context, api.JobRequest) (api.JobView, error) {
		served.Add(1)
		time.Sleep(300 * time.Millisecond)
		return api.JobView{}, nil
	}}
}

// floodApp calls App from 20 goroutines until the test ends, and keeps the last error.
func floodApp(t *testing.T, c *Conn) (last *atomic.Pointer[error]) {
	last = new(atomic.Pointer[error])
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	for range 20 {
		all.Go(func() {
			for t.Context().Err() == nil {
				if _, err := ClusterClient(c).Job(t.Context(), api.JobRequest{}); err != nil {
					last.Store(&err)
				}
			}
		})
	}
	return last
}

// prompt fails unless c's call takes no longer than the simulated network needs.
func prompt(t *testing.T, who string, c *Conn) {
	t.Helper()
	began := time.Now()
	if _, err := ClusterClient(c).Status(t.Context()); err != nil || time.Since(began) > 50*time.Millisecond {
		t.Errorf("%s got %v after %s, want a prompt response", who, err, time.Since(began))
	}
}

func TestTurns_FloodDelaysOnlyItsUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var served atomic.Int64
		_, as := guarded(t, slowApp(&served))
		last := floodApp(t, as("submitter"))
		viewer, operator := as("viewer"), as("operator")
		for range 20 {
			time.Sleep(time.Second)
			prompt(t, "another user", viewer)
			prompt(t, "the operator", operator)
		}
		if n := served.Load(); n > 30 {
			t.Errorf("served %d calls of 300 ms in 20 s, want at most 30", n)
		}
		if err := last.Load(); err == nil || !errors.Is(*err, model.ErrOverloaded) || model.RetryAfter(*err) < time.Second {
			t.Errorf("the flood got %v, want ErrOverloaded with the time to retry", err)
		}
	})
}

func TestTurns_UsersWithoutAuthenticationTakeTurnsByName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var served atomic.Int64
		s, dialer := unguarded(t, slowApp(&served))
		as := func(name string) *Conn {
			return dial(t, s.Addr().String(), DialConfig{Dial: dialer, Principal: name})
		}
		floodApp(t, as("bob"))
		time.Sleep(10 * time.Second)
		prompt(t, "another user", as("ann"))
		if _, err := PeerClient(as("bob")).LeaderGone(t.Context(), wire.LeaderGoneRequest{}); err != nil {
			t.Errorf("a call between masters: %v", err)
		}
		if n := served.Load(); n > 20 {
			t.Errorf("served %d calls of 300 ms in 10 s, want at most 20", n)
		}
	})
}

func TestTurns_FloodOfCallsDoesNotDelayTheUsersSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, as := guarded(t, &fakeServices{})
		_ = s.callQueue.Pace(t.Context(), limit.Operator.Named("127.0.0.1"), time.Minute) // a session's rule ignores the token
		began := time.Now()
		session, err := OpenDriverSession(t.Context(), as("submitter"), false)
		if err != nil {
			t.Fatal(err)
		}
		defer session.Close()
		err = session.Send(wire.DriverUp{Heartbeat: &wire.Heartbeat{Number: 1}})
		if _, recvErr := session.Recv(); err != nil || recvErr != nil || time.Since(began) > 50*time.Millisecond {
			t.Errorf("got %v and %v after %s, want a prompt ack", err, recvErr, time.Since(began))
		}
	})
}

func TestTurns_LargeRequestOfAUserInDebtIsNotDecoded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, as := guarded(t, &fakeServices{})
		garbage := &rawFrame{data: bytes.Repeat([]byte{0xff}, 2*maxUnpacedBytes)}
		for _, want := range []error{model.ErrInvalid, model.ErrOverloaded} {
			err := as("submitter").cc.Invoke(t.Context(), pb.Cluster_SubmitJob_FullMethodName, garbage, &rawFrame{})
			if !errors.Is(fromStatus(err), want) {
				t.Errorf("got %v, want %v", err, want)
			}
			_ = s.callQueue.Pace(t.Context(), "submitter", 3*time.Second)
		}
	})
}

func TestTurns_StandbyKeepsABurstFromTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var arrived, overtook atomic.Int64
		commit := make(chan struct{})
		host := simnet.New(rand.New(rand.NewSource(1))).Host("m")
		start := func(addr string, leader LeaderInfo) {
			lis, err := host.Listen(addr)
			if err != nil {
				t.Fatal(err)
			}
			serve(t, ServerConfig{Listener: lis, Leader: leader, Dial: host.Dial}, allServices(&fakeServices{
				killApp: func(ctx context.Context, call CallInfo, _ model.JobID, _ string) error {
					limit.TurnFrom(ctx).End()
					arrived.Add(1)
					if call.Principal == "ann" {
						overtook.Add(1)
					}
					<-commit
					return nil
				},
			}))
		}
		start("127.0.0.1:7070", ready())
		start("127.0.0.1:7080", leaderAt("127.0.0.1:7070"))
		standby := ClusterClient(dial(t, "127.0.0.1:7080", DialConfig{Dial: host.Dial}))
		var calls sync.WaitGroup
		kill := func(user string) {
			calls.Go(func() {
				if err := standby.KillJob(t.Context(), CallInfo{RequestID: "r", Principal: user}, "app", ""); err != nil {
					t.Error(err)
				}
			})
		}
		for range 3 * maxForwarding {
			kill("bob")
		}
		time.Sleep(100 * time.Millisecond)
		kill("ann")
		time.Sleep(100 * time.Millisecond)
		if n := arrived.Load(); n > maxForwarding || overtook.Load() != 1 {
			t.Errorf("%d calls reached the leader, %d of them Ann's; want at most %d, and hers", n, overtook.Load(), maxForwarding)
		}
		close(commit)
		calls.Wait()
	})
}

func TestTurns_DeniedCallsArePaced(t *testing.T) {
	for _, who := range []string{"viewer", "eve"} { // too low a role, and an unknown token
		synctest.Test(t, func(t *testing.T) {
			s, as := guarded(t, &fakeServices{})
			user := limit.Stranger("127.0.0.1")
			if who == "viewer" {
				user = "viewer"
			}
			_ = s.callQueue.Pace(t.Context(), user, time.Minute)
			began := time.Now()
			err := ClusterClient(as(who)).KillJob(t.Context(), CallInfo{RequestID: "r"}, "app", "")
			if err == nil || errors.Is(err, model.ErrOverloaded) || time.Since(began) < limit.MaxWait {
				t.Errorf("%s got %v after %s, want a denial after %s", who, err, time.Since(began), limit.MaxWait)
			}
			prompt(t, "another user of the host", as("submitter"))
		})
	}
}
