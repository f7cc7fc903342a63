package rpc

import (
	"context"
	"errors"
	"math/rand"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// pair starts a leader and a standby that follows it.
func pair(t *testing.T, f *fakeServices) (leader *Server, cut func(), standby *Server) {
	t.Helper()
	leader, lis := serve(t, ServerConfig{Leader: ready()}, allServices(f))
	standby, _ = serve(t, ServerConfig{Leader: leaderAt(leader.Addr().String())}, allServices(&fakeServices{
		registerApp: func(context.Context, CallInfo, model.JobSpec) (api.SubmitJobResponse, error) {
			t.Error("standby served a leader-only call")
			return api.SubmitJobResponse{}, nil
		},
	}))
	return leader, lis.cut, standby
}

// withSimStandby runs test in virtual time against a standby that believes leader is the leader's
// address. The host "down" refuses connections. A standby responds shortly before the caller's
// deadline, and in real time a busy machine can miss that margin.
func withSimStandby(t *testing.T, leader string, test func(t *testing.T, conn *Conn)) {
	t.Helper()
	leaktest.Bubble(t, func(t *testing.T) {
		network := simnet.New(rand.New(rand.NewSource(1)))
		network.Host("down")
		host := network.Host("standby")
		lis, err := host.Listen(":7070")
		if err != nil {
			t.Fatal(err)
		}
		serve(t, ServerConfig{Listener: lis, Leader: leaderAt(leader), Dial: host.Dial}, allServices(&fakeServices{}))
		test(t, dial(t, "standby:7070", DialConfig{Dial: network.Host("client").Dial}))
	})
}

// shortContext is for calls that are expected to time out.
func shortContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	t.Cleanup(cancel)
	return ctx
}

var commandSpec = model.JobSpec{
	Name: "app", Kind: model.KindService, Executors: 1,
	Profile:     model.Profile{MemoryMiB: 1},
	ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
}

func TestForward_PreservesRequestAndMetadata(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	var info CallInfo
	var spec model.JobSpec
	_, _, standby := pair(t, &fakeServices{registerApp: func(_ context.Context, c CallInfo, s model.JobSpec) (api.SubmitJobResponse, error) {
		info, spec = c, s
		return api.SubmitJobResponse{Job: "app-7", Token: "t", Index: 9}, nil
	}})
	c := ClusterClient(dial(t, standby.Addr().String(), DialConfig{Principal: "ann"}))
	got, err := c.SubmitJob(testContext(t), CallInfo{RequestID: "r-7", Base: 3}, commandSpec)
	if err != nil {
		t.Fatal(err)
	}
	if want := (api.SubmitJobResponse{Job: "app-7", Token: "t", Index: 9}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if want := (CallInfo{RequestID: "r-7", Base: 3, Principal: "ann", From: "127.0.0.1"}); info != want {
		t.Errorf("the leader saw %+v, want %+v", info, want)
	}
	if !cmp.Equal(spec, commandSpec) {
		t.Errorf("spec changed:\n%s", cmp.Diff(commandSpec, spec))
	}
}

func TestForward_ReturnsLeaderError(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	_, _, standby := pair(t, &fakeServices{killApp: func(context.Context, CallInfo, model.JobID, string) error {
		return model.RejectUnknownJob.Err("no such application")
	}})
	err := ClusterClient(dial(t, standby.Addr().String(), DialConfig{})).KillJob(testContext(t), CallInfo{RequestID: "r"}, "a", "")
	var rej *model.RejectedError
	if !errors.As(err, &rej) || rej.Reason != model.RejectUnknownJob || !errors.Is(err, model.ErrNotFound) {
		t.Fatalf("got %v", err)
	}
}

func TestForward_SingleHop(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	second, _ := serve(t, ServerConfig{Leader: leaderAt("third:1")}, allServices(&fakeServices{}))
	first, _ := serve(t, ServerConfig{Leader: leaderAt(second.Addr().String())}, allServices(&fakeServices{}))
	// The first standby holds the call for CallHold, which is within the test's deadline.
	err := ClusterClient(dial(t, first.Addr().String(), DialConfig{})).KillJob(testContext(t), CallInfo{RequestID: "r"}, "a", "")
	if hint, _ := LeaderHint(err); !errors.Is(err, model.ErrNotLeader) || hint != "third:1" {
		t.Fatalf("got %v", err)
	}
}

func TestForward_NoLeaderServesOnlyStaleReads(t *testing.T) {
	t.Parallel()
	withSimStandby(t, "", func(t *testing.T, conn *Conn) {
		c, ctx := ClusterClient(conn), testContext(t)
		if err := c.KillJob(shortContext(t), CallInfo{RequestID: "r"}, "a", ""); !errors.Is(err, model.ErrNoLeader) {
			t.Errorf("a write: %v", err)
		}
		if _, err := c.Job(shortContext(t), api.JobRequest{ID: "a", Strong: true}); !errors.Is(err, model.ErrNoLeader) {
			t.Errorf("a strong read: %v", err)
		}
		if _, err := c.Job(ctx, api.JobRequest{ID: "a"}); err != nil {
			t.Errorf("a read: %v", err)
		}
	})
}

func TestForward_RefusedConnectionIsUnambiguous(t *testing.T) {
	t.Parallel()
	withSimStandby(t, "down:7070", func(t *testing.T, conn *Conn) {
		err := ClusterClient(conn).KillJob(shortContext(t), CallInfo{RequestID: "r"}, "a", "")
		if !errors.Is(err, model.ErrNoLeader) || errors.Is(err, model.ErrOutcomeUnknown) {
			t.Fatalf("got %v", err)
		}
	})
}

func TestForward_LostResponseIsOutcomeUnknown(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	var cutLeader func()
	f := &fakeServices{killApp: func(ctx context.Context, _ CallInfo, _ model.JobID, _ string) error {
		cutLeader()
		<-ctx.Done()
		return ctx.Err()
	}}
	leader, cut, standby := pair(t, f)
	cutLeader = cut
	for name, addr := range map[string]string{"directly": leader.Addr().String(), "through a standby": standby.Addr().String()} {
		ctx := testContext(t)
		err := ClusterClient(dial(t, addr, DialConfig{})).KillJob(ctx, CallInfo{RequestID: "r"}, "a", "")
		if !errors.Is(err, model.ErrOutcomeUnknown) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestForward_FollowsLeaderChange(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	var served [2]int
	addrs := make([]string, 2)
	for i := range addrs {
		s, _ := serve(t, ServerConfig{Leader: ready()}, allServices(&fakeServices{
			killApp: func(context.Context, CallInfo, model.JobID, string) error { served[i]++; return nil },
		}))
		addrs[i] = s.Addr().String()
	}
	info := leaderAt(addrs[0])
	s, _ := serve(t, ServerConfig{Leader: info}, allServices(&fakeServices{}))
	c := ClusterClient(dial(t, s.Addr().String(), DialConfig{}))
	for i := range addrs {
		info.follow(addrs[i])
		if err := c.KillJob(testContext(t), CallInfo{RequestID: "r"}, "a", ""); err != nil {
			t.Fatal(err)
		}
	}
	if served != [2]int{1, 1} {
		t.Fatalf("calls served by the two leaders: %v", served)
	}
}

func TestProxy_OnlyOnRequest(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader, _, standby := pair(t, &fakeServices{driverSession: func(ctx context.Context, s DriverSessionStream) error {
		m, err := s.Recv()
		if err != nil {
			return err
		}
		if err := s.Send(wire.DriverDown{Executors: &wire.DriverExecutors{Index: 4, HeartbeatMs: 5}}); err != nil {
			return err
		}
		_, err = s.Recv()
		if err != nil {
			return err
		}
		return model.RejectBadToken.Err("token of " + string(m.Hello.App))
	}})
	ctx := testContext(t)
	conn := dial(t, standby.Addr().String(), DialConfig{})
	plain, err := OpenDriverSession(ctx, conn, false)
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	_, err = plain.Recv()
	if hint, _ := LeaderHint(err); hint != leader.Addr().String() {
		t.Fatalf("without proxy: %v", err)
	}
	proxied, err := OpenDriverSession(ctx, conn, true)
	if err != nil {
		t.Fatal(err)
	}
	defer proxied.Close()
	if err := proxied.Send(wire.DriverUp{Hello: &wire.DriverHello{App: "app-1"}}); err != nil {
		t.Fatal(err)
	}
	got, err := proxied.Recv()
	if want := (wire.DriverDown{Executors: &wire.DriverExecutors{Index: 4, HeartbeatMs: 5}}); err != nil || !cmp.Equal(got, want) {
		t.Fatalf("got %+v, %v", got, err)
	}
	if err := proxied.Send(wire.DriverUp{Heartbeat: &wire.Heartbeat{Number: 1}}); err != nil {
		t.Fatal(err)
	}
	_, err = proxied.Recv()
	var rej *model.RejectedError
	if !errors.As(err, &rej) || rej.Text != "token of app-1" || !FromService(err) {
		t.Fatalf("the leader's rejection arrived as %v", err)
	}
}

func TestProxy_ClosesWithEitherSide(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	left := make(chan struct{}, 2)
	_, cut, standby := pair(t, &fakeServices{workerSession: func(_ context.Context, s WorkerSessionStream) error {
		defer func() { left <- struct{}{} }()
		return untilEnd(s.Recv, func(m wire.WorkerUp) error { return s.Send(wire.WorkerDown{HeartbeatAck: m.Heartbeat}) })
	}})
	conn := dial(t, standby.Addr().String(), DialConfig{})
	open := func() WorkerSessionClient {
		s, err := OpenProxiedWorkerSession(testContext(t), conn)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Send(wire.WorkerUp{Heartbeat: &wire.Heartbeat{Number: 8}}); err != nil {
			t.Fatal(err)
		}
		if m, err := s.Recv(); err != nil || m.HeartbeatAck.Number != 8 {
			t.Fatalf("got %+v, %v", m, err)
		}
		return s
	}
	gone := open()
	if err := gone.Close(); err != nil {
		t.Fatal(err)
	}
	<-left
	s := open()
	defer s.Close()
	cut()
	if _, err := s.Recv(); !errors.Is(err, model.ErrUnavailable) {
		t.Fatalf("after the leader's death: %v", err)
	}
	<-left
}

func TestForward_TransferSurvivesItsOwnLeaderChange(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	standbys := make(chan *Server, 1)
	_, _, standby := pair(t, &fakeServices{onTransfer: func() { (<-standbys).fwd.leaderChanged("127.0.0.1:1") }})
	standbys <- standby
	if err := ClusterClient(dial(t, standby.Addr().String(), DialConfig{})).TransferLeadership(testContext(t), ""); err != nil {
		t.Fatal(err)
	}
}

// The call would otherwise hang at a partitioned leader until its deadline.
func TestForward_LeaderChangeAbortsCall(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	arrived := make(chan struct{})
	old, _ := serve(t, ServerConfig{Leader: ready()}, allServices(&fakeServices{
		killApp: func(ctx context.Context, _ CallInfo, _ model.JobID, _ string) error {
			close(arrived)
			<-ctx.Done()
			return ctx.Err()
		},
	}))
	known := leaderAt(old.Addr().String())
	standby, _ := serve(t, ServerConfig{Leader: known}, allServices(&fakeServices{}))
	go func() {
		<-arrived
		known.follow("127.0.0.1:1")
	}()
	conn := dial(t, standby.Addr().String(), DialConfig{})
	err := ClusterClient(conn).KillJob(testContext(t), CallInfo{RequestID: "r"}, "a", "")
	if !errors.Is(err, model.ErrOutcomeUnknown) {
		t.Fatalf("got %v, want outcome unknown", err)
	}
}

func TestForwarder_ReplacesConnectionThatThePoolClosed(t *testing.T) {
	t.Parallel()
	const addr = "127.0.0.1:1" // never dialed, because no call is made
	var pooled *Conn
	f := &forwarder{conns: func(addr string) (_ *Conn, err error) {
		pooled, err = Dial(addr, DialConfig{})
		return pooled, err
	}}
	defer f.close()
	for range 2 {
		lc, done, err := f.use(addr)
		if err != nil {
			t.Fatal(err)
		}
		if lc.conn.isClosed() {
			t.Error("the forwarder uses a closed connection")
		}
		done()
		if err := pooled.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
