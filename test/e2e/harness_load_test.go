//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e/history"
)

// Load parameters.
const (
	loadClients  = 6
	loadEvery    = 40 * time.Millisecond // interval between one client's requests
	loadRecent   = 12                    // applications in the working set
	loadFlappers = 4                     // executors that keep exiting and restarting
	// loadTimeout is long enough to span a leader change.
	loadTimeout = 20 * time.Second
	// loadShortTimeout makes some requests give up early with an unknown outcome.
	loadShortTimeout = 30 * time.Millisecond
	// Budget of registrations and application kills per leader kill. The final check looks up every
	// application, and the cluster retains only 200 terminated ones.
	loadKeysPerKill  = 6
	loadKillsPerKill = 1
)

// loadApp is an application that the load has registered, or has tried to.
type loadApp struct {
	spec    model.AppSpec // its name is the key of the history
	request string
	id      model.AppID
	token   model.Secret
}

// load generates requests from concurrent clients and records them in rec.
type load struct {
	prefix string        // of application names
	every  time.Duration // interval between one client's requests
	rec    *history.Recorder
	stop   context.CancelFunc
	done   sync.WaitGroup
	keys   atomic.Int64 // registrations left
	kills  atomic.Int64 // kills left

	mu     sync.Mutex
	next   int
	recent []loadApp // registered, newest last
	errs   []string  // unexpected errors
}

// startLoad starts the clients. Call end to stop them.
func startLoad(t testing.TB, c *cluster, rec *history.Recorder, seed uint64, clients int) *load {
	t.Helper()
	l := &load{prefix: "load", every: loadEvery, rec: rec}
	l.start(t, c, seed, clients)
	return l
}

func (l *load) start(t testing.TB, c *cluster, seed uint64, clients int) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l.stop = cancel
	l.more()
	for n := range clients {
		cl, err := c.access.client(fmt.Sprintf("load-%d", n), strings.Split(c.masterList, ",")...)
		if err != nil {
			t.Fatal(err)
		}
		rnd := rand.New(rand.NewPCG(seed, uint64(n)))
		l.done.Go(func() { l.run(ctx, n, cl, rnd) })
	}
}

// more adds the budget for one leader kill.
func (l *load) more() {
	l.keys.Add(loadKeysPerKill)
	l.kills.Add(loadKillsPerKill)
}

// take decrements a budget and reports whether it was positive.
func take(left *atomic.Int64) bool {
	for {
		n := left.Load()
		if n <= 0 {
			return false
		}
		if left.CompareAndSwap(n, n-1) {
			return true
		}
	}
}

// end stops the clients and waits for in-flight requests.
func (l *load) end(t testing.TB) {
	t.Helper()
	l.stop()
	l.done.Wait()
	for _, line := range l.errs {
		t.Error(line)
	}
}

func (l *load) run(ctx context.Context, n int, cl *client.Client, rnd *rand.Rand) {
	tick := time.NewTicker(l.every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			if err := cl.Close(); err != nil {
				l.errorf("close client %d: %v", n, err)
			}
			return
		case <-tick.C:
			l.once(n, cl, rnd)
		}
	}
}

// once sends one random request. Stopping the load does not cancel it.
func (l *load) once(n int, cl *client.Client, rnd *rand.Rand) {
	limit := loadTimeout
	if rnd.IntN(5) == 0 {
		limit = time.Duration(1 + rnd.Int64N(int64(loadShortTimeout)))
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	roll := rnd.IntN(100)
	if roll < 15 && take(&l.keys) {
		l.register(ctx, n, cl, l.fresh(cl))
		return
	}
	a, ok := l.pick(rnd)
	if !ok {
		return
	}
	op := history.Operation{Client: n, Key: a.spec.Name, App: string(a.id)}
	switch {
	case roll < 22:
		l.register(ctx, n, cl, a)
	case roll < 50:
		op.Kind, op.Target = history.SetTarget, rnd.IntN(4)
		l.rec.Do(op, func(op *history.Operation) {
			op.Outcome = l.outcome(cl.SetTargets(ctx, model.SetTargetsRequest{
				App: a.id, Token: a.token, Totals: map[int]int{model.ProfileDefault: op.Target},
			}))
		})
	case roll < 56 && take(&l.kills):
		op.Kind = history.Kill
		l.rec.Do(op, func(op *history.Operation) { op.Outcome = l.outcome(cl.KillApp(ctx, a.id, "the load kills it")) })
	case roll < 64:
		// Not recorded: killing executors does not change the modeled state.
		l.outcome(cl.KillExecutors(ctx, model.KillExecutorsRequest{App: a.id, Executors: []model.ExecutorID{0, 1}, Reason: "the load kills them"}))
	default:
		l.rec.Do(op, func(op *history.Operation) { strongRead(ctx, cl, op, l.outcome) })
	}
}

// fresh returns a new application. One in three can be placed; the others are too large for any
// worker.
func (l *load) fresh(cl *client.Client) loadApp {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.next
	l.next++
	cores := 1
	if n%3 != 0 {
		cores = 4096
	}
	return loadApp{spec: commandSpec(fmt.Sprintf("%s-%05d", l.prefix, n), cores, "sleep", "3600"), request: cl.NewRequestID()}
}

// register registers an application, or repeats that with the same request id.
func (l *load) register(ctx context.Context, n int, cl *client.Client, a loadApp) {
	var r model.RegisterAppResponse
	op := l.rec.Do(history.Operation{Client: n, Key: a.spec.Name, Kind: history.Register, Target: a.spec.Executors},
		func(op *history.Operation) {
			var err error
			r, err = cl.RegisterAppWithID(ctx, a.request, a.spec)
			op.Outcome, op.GotApp, op.Index = l.outcome(err), string(r.App), r.Index
		})
	if op.Outcome != history.Done || a.id != "" {
		return
	}
	a.id, a.token = r.App, r.Token
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recent = append(l.recent, a)
	if len(l.recent) > loadRecent {
		l.recent = l.recent[1:]
	}
}

func (l *load) pick(rnd *rand.Rand) (loadApp, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.recent) == 0 {
		return loadApp{}, false
	}
	return l.recent[rnd.IntN(len(l.recent))], true
}

// strongRead performs a linearizable read and stores the result in op.
func strongRead(ctx context.Context, cl *client.Client, op *history.Operation, outcome func(error) history.Outcome) {
	op.Kind = history.Read
	v, err := cl.App(ctx, model.AppRequest{ID: op.App, Strong: true})
	op.Outcome = outcome(err)
	op.GotTarget, op.GotEnded = v.Target, v.Terminal
}

// outcome classifies an error. Package client guarantees that a failed request had no effect unless
// the error is ErrOutcomeUnknown.
func (l *load) outcome(err error) history.Outcome {
	switch {
	case err == nil:
		return history.Done
	case errors.Is(err, model.ErrOutcomeUnknown):
		return history.Unknown
	case errors.Is(err, model.ErrEnded):
		return history.Ended
	case errors.Is(err, model.ErrNotFound):
		return history.Absent
	case errors.Is(err, model.ErrNoLeader), errors.Is(err, model.ErrUnavailable):
		return history.Failed
	}
	l.errorf("unexpected client error: %v", err)
	return history.Failed
}

func (l *load) errorf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.errs) < 20 {
		l.errs = append(l.errs, fmt.Sprintf(format, args...))
	}
}

// startFlappers registers short-lived, restarting executors, which produce a steady stream of
// status reports.
func startFlappers(t testing.TB, c *cluster) model.AppID {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	spec := commandSpec("flappers", 1, "sleep", "0.2")
	spec.Executors = loadFlappers
	r, err := c.client.RegisterApp(ctx, spec)
	if err != nil {
		t.Fatalf("register %s: %v", spec.Name, err)
	}
	return r.App
}
