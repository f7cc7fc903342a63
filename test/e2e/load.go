//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e/history"
)

// Load parameters.
const (
	LoadClients  = 6
	loadEvery    = 40 * time.Millisecond // interval between one client's requests
	loadRecent   = 12                    // applications in the working set
	loadFlappers = 4                     // executors that keep exiting and restarting
	// LoadTimeout is long enough to span a leader change.
	LoadTimeout = 20 * time.Second
	// loadShortTimeout makes some requests give up early with an unknown outcome.
	loadShortTimeout = 30 * time.Millisecond
	// Budget of registrations and application kills per leader kill. The final check looks up every
	// application, and the cluster retains only 200 terminated ones.
	loadKeysPerKill  = 6
	loadKillsPerKill = 1
)

// LoadApp is an application that the load has registered, or has tried to.
type LoadApp struct {
	Spec    model.JobSpec // its name is the key of the history
	Request string
	ID      model.JobID
	token   model.Secret
}

// Load generates requests from concurrent clients and records them in rec.
type Load struct {
	Prefix string        // of application names
	Every  time.Duration // interval between one client's requests
	Rec    *history.Recorder
	Stop   context.CancelFunc
	Done   sync.WaitGroup
	keys   atomic.Int64 // registrations left
	kills  atomic.Int64 // kills left
	gate   sync.RWMutex // read-locked during each request

	mu     sync.Mutex
	next   int
	Recent []LoadApp // registered, newest last
	Errs   []string  // unexpected errors
}

// StartLoad starts the clients. Call end to stop them.
func StartLoad(t testing.TB, c *Cluster, rec *history.Recorder, seed uint64, clients int) *Load {
	t.Helper()
	l := &Load{Prefix: "load", Every: loadEvery, Rec: rec}
	l.Start(t, c, seed, clients)
	return l
}

// Start starts the given number of clients.
func (l *Load) Start(t testing.TB, c *Cluster, seed uint64, clients int) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l.Stop = cancel
	l.More()
	for n := range clients {
		cl, err := c.Access.Client("load", strings.Split(c.MasterList, ",")...) // one user, who may retry any request
		if err != nil {
			t.Fatal(err)
		}
		rnd := rand.New(rand.NewPCG(seed, uint64(n)))
		l.Done.Go(func() { l.run(ctx, n, cl, rnd) })
	}
}

// More adds the budget for one leader kill.
func (l *Load) More() {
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

// Pause waits for in-flight requests, and holds back new ones until resume is called.
func (l *Load) Pause() (resume func()) {
	l.gate.Lock()
	return l.gate.Unlock
}

// End stops the clients and waits for in-flight requests.
func (l *Load) End(t testing.TB) {
	t.Helper()
	l.Stop()
	l.Done.Wait()
	for _, line := range l.Errs {
		t.Error(line)
	}
}

func (l *Load) run(ctx context.Context, n int, cl *client.Client, rnd *rand.Rand) {
	tick := time.NewTicker(l.Every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			if err := cl.Close(); err != nil {
				l.errorf("close client %d: %v", n, err)
			}
			return
		case <-tick.C:
			l.gate.RLock()
			l.once(n, cl, rnd)
			l.gate.RUnlock()
		}
	}
}

// once sends one random request. Stopping the load does not cancel it.
func (l *Load) once(n int, cl *client.Client, rnd *rand.Rand) {
	limit := LoadTimeout
	if rnd.IntN(5) == 0 {
		limit = time.Duration(1 + rnd.Int64N(int64(loadShortTimeout)))
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	roll := rnd.IntN(100)
	if roll < 15 && take(&l.keys) {
		l.Register(ctx, n, cl, l.fresh(cl))
		return
	}
	a, ok := l.pick(rnd)
	if !ok {
		return
	}
	op := history.Operation{Client: n, Key: a.Spec.Name, App: string(a.ID)}
	switch {
	case roll < 22:
		l.Register(ctx, n, cl, a)
	case roll < 50:
		op.Kind, op.Target = history.SetTarget, rnd.IntN(4)
		l.Rec.Do(op, func(op *history.Operation) {
			op.Outcome = l.Outcome(cl.SetTargets(ctx, api.SetTargetsRequest{
				App: a.ID, Token: a.token, Totals: map[int]int{model.ProfileDefault: op.Target},
			}))
		})
	case roll < 56 && take(&l.kills):
		op.Kind = history.Kill
		l.Rec.Do(op, func(op *history.Operation) { op.Outcome = l.Outcome(cl.KillJob(ctx, a.ID, "the load kills it")) })
	case roll < 64:
		// Not recorded: killing executors does not change the modeled state.
		l.Outcome(cl.KillExecutors(ctx, api.KillExecutorsRequest{App: a.ID, Executors: []model.ExecutorID{0, 1}, Reason: "the load kills them"}))
	default:
		l.Rec.Do(op, func(op *history.Operation) { strongRead(ctx, cl, op, l.Outcome) })
	}
}

// fresh returns a new application. One in three can be placed; the others are too large for any
// worker.
func (l *Load) fresh(cl *client.Client) LoadApp {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.next
	l.next++
	cores := 1
	if n%3 != 0 {
		cores = 4096
	}
	return LoadApp{Spec: CommandSpec(fmt.Sprintf("%s-%05d", l.Prefix, n), cores, "sleep", "3600"), Request: cl.NewRequestID()}
}

// Register registers an application, or repeats that with the same request id.
func (l *Load) Register(ctx context.Context, n int, cl *client.Client, a LoadApp) {
	var r api.SubmitJobResponse
	op := l.Rec.Do(history.Operation{Client: n, Key: a.Spec.Name, Kind: history.Register, Target: a.Spec.Executors},
		func(op *history.Operation) {
			var err error
			r, err = cl.SubmitJobWithID(ctx, a.Request, a.Spec)
			op.Outcome, op.GotApp, op.Index = l.Outcome(err), string(r.Job), r.Index
		})
	if op.Outcome != history.Done || a.ID != "" {
		return
	}
	a.ID, a.token = r.Job, r.Token
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Recent = append(l.Recent, a)
	if len(l.Recent) > loadRecent {
		l.Recent = l.Recent[1:]
	}
}

func (l *Load) pick(rnd *rand.Rand) (LoadApp, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.Recent) == 0 {
		return LoadApp{}, false
	}
	return l.Recent[rnd.IntN(len(l.Recent))], true
}

// strongRead performs a linearizable read and stores the result in op.
func strongRead(ctx context.Context, cl *client.Client, op *history.Operation, outcome func(error) history.Outcome) {
	op.Kind = history.Read
	v, err := cl.Job(ctx, api.JobRequest{ID: op.App, Strong: true, RecordOnly: true})
	op.Outcome = outcome(err)
	op.GotTarget, op.GotEnded = v.Target, v.Terminal
}

// Outcome classifies an error. Package client guarantees that a failed request had no effect unless
// the error is ErrOutcomeUnknown.
func (l *Load) Outcome(err error) history.Outcome {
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

func (l *Load) errorf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.Errs) < 20 {
		l.Errs = append(l.Errs, fmt.Sprintf(format, args...))
	}
}

// StartFlappers registers short-lived, restarting executors, which produce a steady stream of
// status reports.
func StartFlappers(t testing.TB, c *Cluster) model.JobID {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), RequestTimeout)
	defer cancel()
	spec := CommandSpec("flappers", 1, "sleep", "0.2")
	spec.Executors = loadFlappers
	r, err := c.Client.SubmitJob(ctx, spec)
	if err != nil {
		t.Fatalf("register %s: %v", spec.Name, err)
	}
	return r.Job
}

// BusyMachine starts two busy loops per core at normal priority. They time out if the test fails to
// kill them.
func BusyMachine(t *testing.T, during time.Duration) {
	t.Helper()
	limit := strconv.Itoa(int(during.Seconds()) + 30)
	for range 2 * runtime.NumCPU() {
		cmd := exec.Command("timeout", limit, "sh", "-c", "while :; do :; done")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		if err := cmd.Start(); err != nil {
			t.Fatalf("start a busy process: %v", err)
		}
		t.Cleanup(func() {
			if err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); err != nil {
				t.Errorf("end a busy process: %v", err)
			}
			_ = cmd.Wait() // it was killed
		})
	}
}

// CommandSpec returns a spec that runs argv in one executor.
func CommandSpec(name string, cores int, argv ...string) model.JobSpec {
	return model.JobSpec{
		Name: name, Kind: model.KindService, Executors: 1,
		Profile:     model.Profile{Cores: cores, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: argv}},
	}
}
