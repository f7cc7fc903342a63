package dynalloc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
)

const (
	// interval is how often the load is sampled, as in Spark.
	interval = 100 * time.Millisecond
	// requestTimeout limits one request to the leader. It is also the delay before a kill request
	// is repeated.
	requestTimeout = 5 * time.Second
)

// Manager scales the executors of one application. Set the exported fields, then call Run.
type Manager struct {
	App         model.JobID
	Slots       int           // expected slots per executor; 0 if unknown
	Gang        int           // number of executors that start together
	IdleTimeout time.Duration // how long an idle executor is kept
	// Load and Retire are those of tasksched.Scheduler.
	Load      func(context.Context) (tasksched.Load, error)
	Retire    func(context.Context, []model.ExecutorID) (retired, busy []model.ExecutorID)
	SetTarget func(ctx context.Context, executors int) error
	Killer    tasksched.Killer
	Logger    hclog.Logger

	alloc     *allocator
	requested int                            // last target that the leader accepted
	killed    map[model.ExecutorID]time.Time // time of the last accepted kill request
}

// Run blocks until ctx is done or the scheduler stops.
func (m *Manager) Run(ctx context.Context) {
	m.alloc = newAllocator(m.Slots, m.Gang, m.IdleTimeout)
	m.requested, m.killed = m.alloc.target, make(map[model.ExecutorID]time.Time)
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		load, err := m.Load(ctx)
		if err != nil {
			return
		}
		m.killIdle(ctx, m.scale(ctx, load))
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// warn logs a failed request, unless the application is terminating.
func (m *Manager) warn(msg string, err error, args ...any) {
	if !errors.Is(err, model.ErrEnded) && !errors.Is(err, context.Canceled) {
		m.Logger.Warn(msg, append(args, "err", err)...)
	}
}

// scale updates the target and returns the executors to remove.
func (m *Manager) scale(ctx context.Context, l tasksched.Load) []model.ExecutorID {
	remove := m.alloc.decide(l, time.Now())
	target := m.alloc.target
	if target == m.requested {
		return remove
	}
	// Lower the target before killing, or the cluster would replace the killed executors.
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := m.SetTarget(ctx, target); err != nil {
		m.warn("failed to update executor target; retrying", err, "target", target)
		return nil
	}
	m.Logger.Debug("updated executor target", "target", target, "waiting", l.Waiting, "running", l.Running)
	m.requested = target
	return remove
}

// killIdle kills executors, except those that have received a task since they were selected.
func (m *Manager) killIdle(ctx context.Context, ids []model.ExecutorID) {
	retired, busy := m.Retire(ctx, ids)
	for _, id := range busy {
		delete(m.alloc.leaving, id)
	}
	var due []model.ExecutorID
	now := time.Now()
	for _, id := range retired {
		if t, ok := m.killed[id]; !ok || now.Sub(t) >= requestTimeout {
			due = append(due, id)
		}
	}
	for id := range m.killed {
		if !slices.Contains(retired, id) {
			delete(m.killed, id)
		}
	}
	if len(due) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := m.Killer.KillExecutors(ctx, api.KillExecutorsRequest{
		App: m.App, Executors: due, Reason: fmt.Sprintf("idle for %s; removed by dynamic allocation", m.IdleTimeout),
	})
	if err != nil {
		m.warn("failed to kill idle executors; retrying", err, "executors", due)
		return
	}
	m.Logger.Debug("killed idle executors", "executors", due)
	for _, id := range due {
		m.killed[id] = now
	}
}
