//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// supervisorDir is the supervisor's state directory below the data directory.
const supervisorDir = "supervisor"

// ErrSupervisorLost is returned by Run if the supervisor crashes repeatedly without starting a process.
var ErrSupervisorLost = errors.New("process supervisor crashed too often")

// supervisorConn holds the connection to the current supervisor. get and hasStarted are safe for concurrent use;
// only the agent and its goroutines may use the other methods.
type supervisorConn struct {
	log      hclog.Logger
	open     OpenRunner
	workerID string

	mu     sync.Mutex
	client Runner // nil while there is none

	hasStarted atomic.Bool // a process was started since the last crash
	crashes    []time.Time // of supervisors that had started none, within supervisorRestartWindow
	handedOver bool        // to the next worker process
}

func newSupervisorConn(log hclog.Logger, open OpenRunner, workerID string) *supervisorConn {
	return &supervisorConn{log: log, open: open, workerID: workerID}
}

// connect attaches to a supervisor or starts one, and returns it with its process list.
func (k *supervisorConn) connect(ctx context.Context, known []supervisor.Proc) (Runner, []supervisor.Entry, error) {
	ctx, cancel := hang.WithTimeout(ctx, orphanTimeout+supervisorCallTimeout, hang.CPUBusy)
	defer cancel()
	c, err := k.open(ctx, k.workerID, known)
	if err != nil {
		return nil, nil, err
	}
	entries, err := c.List(ctx)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("list processes: %w", err), c.Close())
	}
	info := c.Info()
	k.log.Info("supervisor attached", "pid", info.Proc.PID, "processes", len(entries))
	if info.LimitsError != "" {
		k.log.Info("some limits are not enforced", "reason", info.LimitsError)
	}
	entries = slices.DeleteFunc(entries, func(e supervisor.Entry) bool { return e.Key == probeKey })
	return c, dropBuilds(ctx, c, entries), nil
}

func (k *supervisorConn) set(c Runner) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.client = c
}

// get returns the connection, nil while there is none.
func (k *supervisorConn) get() Runner {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.client
}

// take is like get, but leaves no connection behind.
func (k *supervisorConn) take() Runner {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.client
	k.client = nil
	return c
}

// watchSupervisor forwards the supervisor's events to the agent until the connection closes.
func (a *agent) watchSupervisor() {
	c := a.supervisor.get()
	a.offerCapabilities(c.Info())
	a.leases.Notify() // a new supervisor has no lease yet
	a.background.Go(func() {
		for {
			select {
			case ev, ok := <-c.Events():
				if !ok {
					_ = a.do(a.backgroundCtx, func() { a.replaceSupervisor(c) })
					return
				}
				_ = a.do(context.WithoutCancel(a.backgroundCtx), func() { a.handleEvent(ev) })
			case <-a.backgroundCtx.Done():
				return
			}
		}
	})
}

// replaceSupervisor replaces a crashed supervisor, or stops the worker after too many crashes. The
// old supervisor's processes die with it, but its exit records are on disk.
func (a *agent) replaceSupervisor(c Runner) {
	k := a.supervisor
	err := c.Err()
	_ = k.take()
	now := time.Now()
	// Count only crashes of a supervisor that has started no process. A job can kill the supervisor, and that
	// must not stop the worker.
	if !k.hasStarted.Swap(false) {
		expired := func(t time.Time) bool { return now.Sub(t) > supervisorRestartWindow }
		k.crashes = append(slices.DeleteFunc(k.crashes, expired), now)
	}
	if len(k.crashes) > maxSupervisorRestarts {
		a.fatalErr = fmt.Errorf("%w (%d times within %s, see supervisor/supervisor.log in the data directory): %w",
			ErrSupervisorLost, len(k.crashes), supervisorRestartWindow, errors.Join(err, c.Close()))
		return
	}
	a.metrics.supervisorDied()
	k.log.Error("supervisor died; restarting it", "err", err)
	known := a.table.Processes()
	a.background.Go(func() {
		_ = c.Close()
		next, entries, err := k.connect(a.backgroundCtx, known)
		_ = a.do(context.WithoutCancel(a.backgroundCtx), func() {
			if err != nil {
				a.fatalErr = fmt.Errorf("replace the supervisor: %w", err)
				return
			}
			k.set(next) // not earlier, or Reattach would report a process that has just started as lost
			a.perform(a.table.Reattach(slices.DeleteFunc(entries, isShuffleService), time.Now()))
			if a.shuffle != nil {
				a.shuffle.notify()
			}
			a.watchSupervisor()
		})
	})
}

// close shuts down the supervisor and its processes, unless they were handed over.
func (k *supervisorConn) close() error {
	c := k.take()
	if c == nil {
		return nil
	}
	if k.handedOver {
		return c.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), supervisorCallTimeout)
	defer cancel()
	return errors.Join(c.Shutdown(ctx, 0), c.Close())
}

// renewLeases sends the supervisor a new singleton lease after each ack from the leader, until ctx is canceled. A
// failed renewal is safe: the supervisor kills singletons when the previous lease expires.
func (a *agent) renewLeases(ctx context.Context) {
	for {
		select {
		case <-a.leases.Changed():
		case <-ctx.Done():
			return
		}
		if runner := a.supervisor.get(); runner != nil && a.leases.Needed() {
			call, cancel := context.WithTimeout(ctx, supervisorCallTimeout)
			if err := a.leases.Renew(call, runner); err != nil && ctx.Err() == nil {
				a.log.Debug("failed to renew singleton lease", "err", err)
			}
			cancel()
		}
	}
}
