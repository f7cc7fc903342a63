package rpc

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// untilHeld waits until s holds the given numbers of calls and sessions.
func untilHeld(t *testing.T, s *Server, calls, sessions int) {
	t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for ctx := testContext(t); ; {
		c, n := s.held.calls.Held(limit.Operator), s.held.sessions.Held(limit.Operator)
		if c == calls && n == sessions {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("holding %d calls and %d sessions, want %d and %d", c, n, calls, sessions)
		}
	}
}

// kill makes a call that only the leader can serve.
func kill(t *testing.T, addr string) <-chan error {
	t.Helper()
	c, ctx := ClusterClient(dial(t, addr, DialConfig{})), testContext(t)
	done := make(chan error, 1)
	go func() { done <- c.KillJob(ctx, CallInfo{RequestID: "r-1", Base: 4}, "a", "") }()
	return done
}

// readStrongly makes a call that only a leader that is ready can serve.
func readStrongly(t *testing.T, addr string) <-chan error {
	t.Helper()
	c, ctx := ClusterClient(dial(t, addr, DialConfig{})), testContext(t)
	done := make(chan error, 1)
	go func() {
		_, err := c.Job(ctx, api.JobRequest{ID: "a", Strong: true})
		done <- err
	}()
	return done
}

// counted returns services that count the requests sent by kill.
func counted(n *atomic.Int32) *fakeServices {
	return &fakeServices{killApp: func(_ context.Context, c CallInfo, _ model.JobID, _ string) error {
		if c.RequestID == "r-1" && c.Base == 4 {
			n.Add(1)
		}
		return nil
	}}
}

func TestHold_UntilLeaderElected(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	var served atomic.Int32
	leader, _ := serve(t, ServerConfig{Leader: ready()}, allServices(counted(&served)))
	known := leaderAt("")
	standby, _ := serve(t, ServerConfig{Leader: known}, allServices(&fakeServices{}))
	done := kill(t, standby.Addr().String())
	untilHeld(t, standby, 1, 0)
	known.follow(leader.Addr().String())
	if err := <-done; err != nil || served.Load() != 1 {
		t.Fatalf("got %v, served %d times", err, served.Load())
	}
	untilHeld(t, standby, 0, 0)
}

func TestHold_ServedLocallyAfterElection(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	known := leaderAt("127.0.0.1:1")
	standby, _ := serve(t, ServerConfig{Leader: known}, allServices(&fakeServices{}))
	done := readStrongly(t, standby.Addr().String())
	untilHeld(t, standby, 1, 0)
	known.set(func() { known.addr, known.elected = standby.Addr().String(), true })
	untilHeld(t, standby, 1, 0)
	known.set(func() { known.leading = true })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func TestHold_ForwardedCallWaitsForReadiness(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	self := leaderAt("")
	self.set(func() { self.elected = true })
	elected, _ := serve(t, ServerConfig{Leader: self}, allServices(&fakeServices{}))
	standby, _ := serve(t, ServerConfig{Leader: leaderAt(elected.Addr().String())}, allServices(&fakeServices{}))
	done := readStrongly(t, standby.Addr().String())
	untilHeld(t, elected, 1, 0)
	self.set(func() { self.leading = true })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// The FSM validates a command after applying all earlier entries, so the leader need not catch up
// first.
func TestHold_ProposalSkipsReadiness(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	var served atomic.Int32
	self := leaderAt("")
	elected, _ := serve(t, ServerConfig{Leader: self}, allServices(counted(&served)))
	done := kill(t, elected.Addr().String())
	untilHeld(t, elected, 1, 0)
	self.set(func() { self.elected = true })
	if err := <-done; err != nil || served.Load() != 1 {
		t.Fatalf("got %v, served %d times", err, served.Load())
	}
}

func TestForward_UsesWarmConnection(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader, lis := serve(t, ServerConfig{Leader: ready()}, allServices(&fakeServices{}))
	warm := dial(t, leader.Addr().String(), DialConfig{})
	if _, err := ClusterClient(warm).Status(testContext(t)); err != nil {
		t.Fatal(err)
	}
	standby, _ := serve(t, ServerConfig{
		Leader: leaderAt(leader.Addr().String()),
		Peers:  func(string) (*Conn, error) { return warm, nil },
		Dial: func(context.Context, string) (net.Conn, error) {
			return nil, errors.New("the standby dialled")
		},
	}, allServices(&fakeServices{}))
	for range 2 {
		if err := <-readStrongly(t, standby.Addr().String()); err != nil {
			t.Fatal(err)
		}
	}
	lis.mu.Lock()
	defer lis.mu.Unlock()
	if n := len(lis.conns); n != 1 {
		t.Errorf("the leader has %d connections, want 1", n)
	}
}

func TestHold_RetriesUnknownOutcomeAtNewLeader(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	var served atomic.Int32
	var cutLeader func()
	known := leaderAt("")
	var repeats atomic.Int32
	old, lis := serve(t, ServerConfig{Leader: ready()}, allServices(&fakeServices{
		killApp: func(ctx context.Context, _ CallInfo, _ model.JobID, _ string) error {
			if repeats.Add(1) == 1 {
				cutLeader()
			}
			<-ctx.Done()
			return ctx.Err()
		},
	}))
	cutLeader = lis.cut
	next, _ := serve(t, ServerConfig{Leader: ready()}, allServices(counted(&served)))
	known.follow(old.Addr().String())
	standby, _ := serve(t, ServerConfig{Leader: known}, allServices(&fakeServices{}))
	done := kill(t, standby.Addr().String())
	untilHeld(t, standby, 1, 0)
	known.follow(next.Addr().String())
	if err := <-done; err != nil || served.Load() != 1 {
		t.Fatalf("got %v, served %d times by the next leader", err, served.Load())
	}
}

func TestHold_StrongRead(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader, _ := serve(t, ServerConfig{Leader: ready()}, allServices(&fakeServices{}))
	known := leaderAt("")
	standby, _ := serve(t, ServerConfig{Leader: known}, allServices(&fakeServices{}))
	done := readStrongly(t, standby.Addr().String())
	untilHeld(t, standby, 1, 0)
	known.follow(leader.Addr().String())
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// A write without a request ID is unsafe to retry.
func TestHold_SkipsWriteWithoutRequestID(t *testing.T) {
	t.Parallel()
	withSimStandby(t, "", func(t *testing.T, conn *Conn) {
		began := time.Now()
		err := ClusterClient(conn).TransferLeadership(testContext(t), "")
		if took := time.Since(began); !errors.Is(err, model.ErrNoLeader) || took >= CallHold {
			t.Fatalf("got %v after %s", err, took)
		}
	})
}

func TestHold_RespondsBeforeDeadline(t *testing.T) {
	t.Parallel()
	withSimStandby(t, "", func(t *testing.T, conn *Conn) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := ClusterClient(conn).KillJob(ctx, CallInfo{RequestID: "r"}, "a", "")
		if !errors.Is(err, model.ErrNoLeader) || errors.Is(err, model.ErrOutcomeUnknown) || !FromService(err) {
			t.Fatalf("got %v", err)
		}
	})
}

func TestHold_Limits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(ServerConfig{Leader: leaderAt("")}, Services{})
		m := methodTable()["/hearth.cluster.v1.Cluster/KillJob"]
		if !m.needsRequestID {
			t.Fatal("the table has no such method")
		}
		began := time.Now()
		_, err := s.atLeader(t.Context(), "KillJob", m, nil, nil)
		if took := time.Since(began); !errors.Is(err, model.ErrNoLeader) || took != CallHold {
			t.Errorf("got %v after %s, want no leader after %s", err, took, CallHold)
		}
		for range MaxHeldCalls {
			if _, ok := s.held.call(limit.Operator, 0); !ok {
				t.Fatal("refused below the limit")
			}
		}
		began = time.Now()
		_, err = s.atLeader(t.Context(), "KillJob", m, nil, nil)
		if took := time.Since(began); !errors.Is(err, model.ErrNoLeader) || took != 0 {
			t.Errorf("got %v after %s with %d calls held, want ErrNoLeader immediately", err, took, MaxHeldCalls)
		}
		h := newHoldLimiter(nil)
		if _, ok := h.call(limit.Operator, MaxHeldBytes); !ok {
			t.Error("rejected a call within MaxHeldBytes")
		}
		if _, ok := h.call(limit.Operator, 1); ok {
			t.Error("accepted a call beyond MaxHeldBytes")
		}
	})
}

func TestHold_ExpiredRetryStaysUnknown(t *testing.T) {
	t.Parallel()
	h := &heldCall{s: NewServer(ServerConfig{}, Services{}), m: method{route: route{mutating: true, needsRequestID: true}}}
	if !h.retryable(t.Context(), model.ErrOutcomeUnknown) {
		t.Fatal("unknown outcome was not retried")
	}
	if h.retryable(t.Context(), model.ErrRequestExpired) {
		t.Error("expired request was retried")
	}
	if err := h.outcome(model.ErrRequestExpired); !errors.Is(err, model.ErrOutcomeUnknown) {
		t.Errorf("got %v", err)
	}
	if err := h.outcome(model.ErrInvalid); errors.Is(err, model.ErrOutcomeUnknown) {
		t.Errorf("a definite error became %v", err)
	}
}

func TestHold_Session(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := leaderAt("")
	standby, _ := serve(t, ServerConfig{Leader: leader}, allServices(&fakeServices{}))
	conn := dial(t, standby.Addr().String(), DialConfig{})
	open := func() WorkerSessionClient {
		s, err := OpenWorkerSession(testContext(t), conn)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Send(wire.WorkerUp{Heartbeat: &wire.Heartbeat{Number: 8}}); err != nil {
			t.Fatal(err)
		}
		untilHeld(t, standby, 0, 1)
		return s
	}
	elsewhere := open()
	defer elsewhere.Close()
	leader.follow("other:1")
	if _, err := elsewhere.Recv(); !errors.Is(err, model.ErrNotLeader) {
		t.Fatalf("got %v", err)
	} else if hint, _ := LeaderHint(err); hint != "other:1" {
		t.Fatalf("the hint is %q", hint)
	}
	leader.follow("")
	here := open()
	defer here.Close()
	leader.set(func() { leader.leading, leader.elected = true, true })
	if m, err := here.Recv(); err != nil || m.HeartbeatAck == nil || m.HeartbeatAck.Number != 8 {
		t.Fatalf("got %+v, %v", m, err)
	}
}

// idleStream is a server stream that must not be read.
type idleStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s idleStream) Context() context.Context { return s.ctx }

// Models one of two standbys when 5,000 workers reconnect during a failover.
func TestHold_StaggersSessionRelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const workers = 2500
		leader := leaderAt("")
		s := NewServer(ServerConfig{Leader: leader}, Services{})
		ctx := metadata.NewIncomingContext(t.Context(), metadata.MD{})
		let := make(chan time.Time, workers)
		for range workers {
			go func() {
				if err := s.leaderStream(ctx, idleStream{ctx: ctx}, "Session", nil); errors.Is(err, model.ErrNotLeader) {
					let <- time.Now()
				}
			}()
		}
		synctest.Wait()
		led := time.Now()
		leader.follow("other:1")
		perTick := map[time.Duration]int{}
		var last time.Duration
		for range workers {
			at := (<-let).Sub(led)
			perTick[at.Truncate(10*time.Millisecond)]++
			last = max(last, at)
		}
		if want := workers * heldSessionPace; last > want {
			t.Errorf("last session released after %s, want at most %s", last, want)
		}
		for at, n := range perTick {
			if most := int(10 * time.Millisecond / heldSessionPace); n > most {
				t.Errorf("%d sessions released within 10 ms at %s, want at most %d", n, at, most)
			}
		}
		began := time.Now()
		leader.follow("")
		if err := s.leaderStream(ctx, idleStream{ctx: ctx}, "Session", nil); !errors.Is(err, model.ErrNotLeader) || time.Since(began) != SessionHold {
			t.Errorf("without a leader: %v after %s", err, time.Since(began))
		}
	})
}
