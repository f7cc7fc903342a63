//go:build linux

package session

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// scriptedStream responds to Hello with fixed messages and then closes the stream.
type scriptedStream struct {
	hello    chan struct{}
	messages []wire.WorkerDown
}

func (l *scriptedStream) Send(wire.WorkerUp) error {
	close(l.hello)
	return nil
}

func (l *scriptedStream) Recv() (wire.WorkerDown, error) {
	<-l.hello
	if len(l.messages) == 0 {
		return wire.WorkerDown{}, io.EOF
	}
	w := l.messages[0]
	l.messages = l.messages[1:]
	return w, nil
}

func (*scriptedStream) Close() error { return nil }

// busyHandler takes a second to handle Reregister.
type busyHandler struct {
	hellos, reregisters int
	stop                context.CancelFunc // called at the second Hello
}

func (o *busyHandler) Hello(context.Context) (wire.WorkerHello, error) {
	if o.hellos++; o.hellos == 2 {
		o.stop()
	}
	return wire.WorkerHello{}, nil
}

func (*busyHandler) Welcome(context.Context, string, *wire.WorkerWelcome, chan<- wire.WorkerUp) error {
	return nil
}

func (o *busyHandler) Reregister(ctx context.Context, _ *wire.Reregister) error {
	_ = retry.Sleep(ctx, time.Second)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	o.reregisters++
	return nil
}

func (*busyHandler) Deliver(context.Context, wire.WorkerDown) error { return nil }

func (*busyHandler) Closed() {}

func (*busyHandler) ForeignCluster(context.Context, model.ClusterIdentity) model.ClusterIdentity {
	return model.ClusterIdentity{}
}

// The leader closes the stream right after Reregister. A busy worker must still start a new
// incarnation.
func TestManager_ReregistersWhileHandlerBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		handler := &busyHandler{stop: cancel}
		open := func(context.Context, string, bool) (rpc.WorkerSessionClient, func() error, error) {
			reregister := wire.WorkerDown{Reregister: &wire.Reregister{Reason: "declared dead"}}
			return &scriptedStream{hello: make(chan struct{}), messages: []wire.WorkerDown{reregister}}, func() error { return nil }, nil
		}
		finder := client.NewLeaderFinder([]string{"m1:7070"}, nil)
		m := NewManager(hclog.NewNullLogger(), finder, rpc.DialConfig{}, handler, NewLeaseTracker(func() time.Duration { return 0 }))
		m.open = open
		m.Run(ctx)
		if handler.hellos != 2 || handler.reregisters != 1 {
			t.Errorf("%d Hellos with %d new incarnations, want a second Hello after one", handler.hellos, handler.reregisters)
		}
	})
}

// slowStream responds to Hello with a Welcome after a delay, and then sends nothing.
type slowStream struct {
	ctx      context.Context
	delay    time.Duration
	welcomed bool
}

func (*slowStream) Send(wire.WorkerUp) error { return nil }

func (l *slowStream) Recv() (wire.WorkerDown, error) {
	if l.welcomed {
		<-l.ctx.Done()
	}
	l.welcomed = true
	welcome := &wire.WorkerWelcome{HeartbeatMs: 1000, LeaseMs: 10_000}
	return wire.WorkerDown{Welcome: welcome}, retry.Sleep(l.ctx, l.delay)
}

func (*slowStream) Close() error { return nil }

// A Hello without a response does not show that the leader is slow, so the next attempt must not
// wait much longer. A leader that always needs longer than helloTimeout must still be reached.
func TestManager_TimeoutsGrowOnlyForSlowLeader(t *testing.T) {
	const never = time.Hour
	for name, tc := range map[string]struct {
		delays []time.Duration // of the Welcome, per attempt
		want   []int           // seconds until the worker closes each attempt
		leased bool            // it has run a singleton
	}{
		"lost handshakes":           {[]time.Duration{never, never, never, 0, never}, []int{8, 8, 8, 3, 8}, false},
		"no response at all":        {slices.Repeat([]time.Duration{never}, 8), []int{8, 8, 8, 12, 18, 27, 38, 38}, false},
		"leader needs 10 s":         {slices.Repeat([]time.Duration{10 * time.Second}, 5), []int{8, 8, 8, 43, 43}, false},
		"lost after a slow Welcome": {[]time.Duration{5 * time.Second, never}, []int{38, 15}, false},
		"the same with a singleton": {[]time.Duration{5 * time.Second, never}, []int{8, 8}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				boot := time.Now()
				leases := NewLeaseTracker(func() time.Duration { return time.Since(boot) })
				m := NewManager(hclog.NewNullLogger(), client.NewLeaderFinder(nil, nil), rpc.DialConfig{}, &busyHandler{stop: func() {}}, leases)
				if tc.leased {
					leases.Need()
				}
				var got []int
				for _, delay := range tc.delays {
					m.open = func(ctx context.Context, _ string, _ bool) (rpc.WorkerSessionClient, func() error, error) {
						return &slowStream{ctx: ctx, delay: delay}, func() error { return nil }, nil
					}
					began := time.Now()
					if _, err := m.attempt(t.Context(), "m1:7070"); !errors.Is(err, errLeaderTimeout) {
						t.Fatalf("got %v, want %v", err, errLeaderTimeout)
					}
					got = append(got, int(time.Since(began).Seconds()))
				}
				if diff := cmp.Diff(tc.want, got); diff != "" {
					t.Errorf("seconds per attempt (-want +got):\n%s", diff)
				}
			})
		})
	}
}

// The leader counts the lease from when it received the Hello, however late its Welcome arrives.
func TestManager_FirstLeaseStartsAtHello(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const helloAt = time.Hour
		boot := time.Now().Add(-helloAt)
		leases := NewLeaseTracker(func() time.Duration { return time.Since(boot) })
		finder := client.NewLeaderFinder(nil, nil)
		m := NewManager(hclog.NewNullLogger(), finder, rpc.DialConfig{}, &busyHandler{}, leases)
		m.open = func(ctx context.Context, _ string, _ bool) (rpc.WorkerSessionClient, func() error, error) {
			return &slowStream{ctx: ctx, delay: 4 * time.Second}, func() error { return nil }, nil
		}
		if welcomed, err := m.attempt(t.Context(), "m1:7070"); !welcomed {
			t.Fatal(err)
		}
		if got := leases.LastAck(); got != helloAt {
			t.Errorf("got a lease from %s, want from %s", got, helloAt)
		}
	})
}
