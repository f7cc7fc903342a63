//go:build e2e

package masters

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

const (
	pauseOf      = 30 * time.Second
	followsAfter = 2 * time.Second
)

// stickyWorker is a fake worker that never closes a session, so a paused leader still has it when
// it resumes. It acknowledges no requests.
type stickyWorker struct {
	id     string
	tls    *tls.Config // nil without TLS
	offer  model.Offer
	cancel []context.CancelFunc
	ended  sync.WaitGroup

	mu       sync.Mutex
	highest  uint64              // highest term seen
	requests map[string][]uint64 // terms of the requests received, by leader
	accepted map[string]int      // requests that passed the fence, by leader
}

func newStickyWorker(t *testing.T, offer model.Offer) *stickyWorker {
	t.Helper()
	w := &stickyWorker{id: "worker-sticky", offer: offer, requests: map[string][]uint64{}, accepted: map[string]int{}}
	for _, addr := range []*string{&w.offer.GRPCAddr, &w.offer.SerfAddr} { // so that dial-backs succeed
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		*addr = l.Addr().String()
	}
	t.Cleanup(func() {
		for _, cancel := range w.cancel {
			cancel()
		}
		w.ended.Wait()
	})
	return w
}

// join opens a session with a master and waits for its Welcome.
func (w *stickyWorker) join(t *testing.T, m *e2e.Node) {
	t.Helper()
	conn, err := rpc.Dial(m.GRPC, rpc.DialConfig{TLS: w.tls})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = append(w.cancel, cancel)
	s, err := rpc.OpenWorkerSession(ctx, conn)
	if err != nil {
		t.Fatal(err)
	}
	hello := wire.WorkerHello{Worker: model.WorkerID(w.id), Incarnation: 1, BootID: "boot", Offer: w.offer}
	if err := s.Send(wire.WorkerUp{Hello: &hello}); err != nil {
		t.Fatal(err)
	}
	first, err := s.Recv()
	if err != nil || first.Welcome == nil {
		t.Fatalf("%s responded to Hello with %+v, %v", m.Name, first, err)
	}
	w.observeTerm(first.Welcome.Fence.Term)
	w.ended.Go(func() {
		defer func() { _ = conn.Close() }()
		for {
			down, err := s.Recv()
			if err != nil {
				return
			}
			switch {
			case down.Launch != nil:
				w.receive(m.Name, down.Launch.Fence.Term)
			case down.Kill != nil:
				w.receive(m.Name, down.Kill.Fence.Term)
			case down.AppEnded != nil:
				w.receive(m.Name, down.AppEnded.Fence.Term)
			}
		}
	})
	w.ended.Go(func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for n := uint64(1); s.Send(wire.WorkerUp{Heartbeat: &wire.Heartbeat{Number: n}}) == nil; n++ {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	})
}

func (w *stickyWorker) observeTerm(term uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.highest = max(w.highest, term)
}

// receive records a request and accepts it unless its term is stale.
func (w *stickyWorker) receive(by string, term uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requests[by] = append(w.requests[by], term)
	if term >= w.highest {
		w.highest = term
		w.accepted[by]++
	}
}

func (w *stickyWorker) count(by string) (requests, accepted int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.requests[by]), w.accepted[by]
}

// A paused leader is replaced. When it resumes with a worker still connected, its requests are
// fenced off and it becomes a standby.
func TestLeaderLoss_ResumedLeaderIsFenced(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2})
	app := c.Run(t, "submit", "--service", "--executors", "2", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.PIDs(c.AwaitRunning(t, app, 2))
	old := c.Leader(t)
	w := newStickyWorker(t, model.Offer{Hostname: "127.0.0.1", Cores: 1, MemoryMiB: 64 << 10})
	if e2e.Secure() {
		_, w.tls = c.Issue(t, tlsconf.RoleWorker, w.id)
	}
	w.join(t, old)
	// This fits only on the fake worker, which never acknowledges, so the leader keeps resending
	// the launch.
	large := e2e.CommandSpec("pending", 1, "sleep", "600")
	large.Profile.MemoryMiB = 32 << 10
	pending := registerApp(t, c, large)
	e2e.Eventually(t, e2e.SettleWithin, "the old leader sends a launch request", func() string {
		if n, _ := w.count(old.Name); n == 0 {
			return "none received"
		}
		return ""
	})

	old.Stop(t)
	paused := time.Now()
	next := c.Leader(t)
	t.Logf("%s leads %s after the pause of %s", next.Name, time.Since(paused).Round(time.Millisecond), old.Name)
	w.join(t, next)
	r := c.Run(t, "submit", "--service", "--", "sleep", "600").WantCode(t, 0)
	t.Logf("a submission with a paused master in the list took %s", r.Took.Round(time.Millisecond))
	e2e.Steady(t, pauseOf-time.Since(paused), "the executors of the real workers stay", func() string {
		return cmp.Diff(before, e2e.PIDs(c.Describe(t, app)))
	})
	_, accepted := w.count(old.Name)
	old.Cont(t)
	woke := time.Now()
	wrote := writeThrough(t, c, old, "woken", woke)
	follows := e2e.Eventually(t, e2e.LeaderWithin, "the old leader follows", func() string {
		v, err := old.View()
		if err != nil {
			return err.Error()
		}
		if v.Staleness.Leader == "" || string(v.Staleness.Leader) == old.ID {
			return fmt.Sprintf("it names %q", v.Staleness.Leader)
		}
		return ""
	})
	t.Logf("a standby %s after it woke up", follows.Round(time.Millisecond))
	if took := time.Since(woke); took > followsAfter {
		testtier.Timed(t).Errorf("it followed after %s, want at most %s", took, followsAfter)
	}
	// A write acknowledged by the old leader must exist on the new one.
	if v := c.Describe(t, wrote); v.Name != "woken" {
		t.Errorf("the new leader has %+v", v)
	}
	requests, now := w.count(old.Name)
	t.Logf("the connected worker received %d requests from %s", requests, old.Name)
	if now != accepted {
		t.Errorf("%d requests from the resumed leader were accepted", now-accepted)
	}
	if diff := cmp.Diff(before, e2e.PIDs(c.AwaitRunning(t, app, 2))); diff != "" {
		t.Errorf("executors changed (-before +after):\n%s", diff)
	}
	c.Run(t, "kill", string(pending)).WantCode(t, 0)
	c.AwaitRunning(t, r.App(t), 1)
}

// registerApp registers an application and does not wait for it.
func registerApp(t testing.TB, c *e2e.Cluster, spec model.JobSpec) model.JobID {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
	defer cancel()
	r, err := c.Client.SubmitJob(ctx, spec)
	if err != nil {
		t.Fatalf("register %s: %v", spec.Name, err)
	}
	return r.Job
}

// writeThrough registers an application through m only.
func writeThrough(t *testing.T, c *e2e.Cluster, m *e2e.Node, name string, since time.Time) model.JobID {
	t.Helper()
	cl, err := c.Access.Client("e2e", m.GRPC)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
	defer cancel()
	reply, err := cl.SubmitJob(ctx, e2e.CommandSpec(name, 64, "sleep", "600"))
	if err != nil {
		t.Fatalf("register at %s: %v", m.Name, err)
	}
	t.Logf("registration through %s took %s", m.Name, time.Since(since).Round(time.Millisecond))
	return reply.Job
}
