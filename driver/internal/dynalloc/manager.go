package dynalloc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/driver/internal/tasksched"
	"github.com/hearthd/hearth/model"
)

const (
	// interval is how often the load is sampled, as in Spark.
	interval = 100 * time.Millisecond
	// requestTimeout limits one request to the leader. It is also the delay before a kill request
	// is repeated.
	requestTimeout = 5 * time.Second
)

// Scheduler is the part of tasksched.Scheduler that a Manager uses.
type Scheduler interface {
	Loads(ctx context.Context) (map[int]*tasksched.Load, error)
	Retire(ctx context.Context, ids []model.ExecutorID) (retired, busy []model.ExecutorID)
}

// Manager scales the executors of one application. Set the exported fields, then call Run.
type Manager struct {
	Config    Config // as returned by WithDefaults
	Slots     int    // expected slots per executor of the default profile; 0 if unknown
	Gang      int    // gang size of the default profile
	App       func() model.AppID
	Scheduler Scheduler
	SetTarget func(ctx context.Context, profile, executors int) error
	Killer    tasksched.Killer
	Logger    hclog.Logger

	mu       sync.Mutex   // held for a whole step, including its requests
	manual   map[int]bool // profiles passed to Release
	profiles map[int]*profileState
	killed   map[model.ExecutorID]time.Time // time of the last accepted kill request
}

type profileState struct {
	*allocator
	requested int // last target that the leader accepted
}

// Run blocks until ctx is done or the scheduler stops.
func (m *Manager) Run(ctx context.Context) {
	m.profiles = map[int]*profileState{
		model.ProfileDefault: {allocator: newAllocator(m.Config, m.Slots), requested: m.Config.Initial},
	}
	m.profiles[model.ProfileDefault].gang = m.Gang
	m.killed = make(map[model.ExecutorID]time.Time)
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for m.step(ctx) == nil {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (m *Manager) step(ctx context.Context) error {
	loads, err := m.Scheduler.Loads(ctx)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var remove []model.ExecutorID
	for profile, l := range loads {
		if !m.manual[profile] {
			remove = append(remove, m.scale(ctx, profile, l)...)
		}
	}
	m.killIdle(ctx, remove)
	return nil
}

// Release stops scaling a profile. It waits for requests in flight and is safe for concurrent use.
func (m *Manager) Release(profile int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.manual == nil {
		m.manual = make(map[int]bool)
	}
	m.manual[profile] = true
}

// warn logs a failed request, unless the application is terminating.
func (m *Manager) warn(msg string, err error, args ...any) {
	if !errors.Is(err, model.ErrEnded) && !errors.Is(err, context.Canceled) {
		m.Logger.Warn(msg, append(args, "err", err)...)
	}
}

// scale updates a profile's target and returns the executors to remove.
func (m *Manager) scale(ctx context.Context, profile int, l *tasksched.Load) []model.ExecutorID {
	p := m.profiles[profile]
	if p == nil {
		p = &profileState{allocator: newAllocator(m.Config, 1)}
		m.profiles[profile] = p
	}
	remove := p.decide(*l, time.Now())
	if p.target == p.requested {
		return remove
	}
	// Lower the target before killing, or the cluster would replace the killed executors.
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := m.SetTarget(ctx, profile, p.target); err != nil {
		m.warn("failed to update executor target; retrying", err, "profile", profile, "target", p.target)
		return nil
	}
	m.Logger.Debug("updated executor target", "profile", profile, "target", p.target, "waiting", l.Waiting, "running", l.Running)
	p.requested = p.target
	return remove
}

// killIdle kills executors, except those that have received a task since they were selected.
func (m *Manager) killIdle(ctx context.Context, ids []model.ExecutorID) {
	retired, busy := m.Scheduler.Retire(ctx, ids)
	for _, id := range busy {
		for _, p := range m.profiles {
			delete(p.leaving, id)
		}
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
	err := m.Killer.KillExecutors(ctx, model.KillExecutorsRequest{
		App: m.App(), Executors: due, Reason: fmt.Sprintf("idle for %s; removed by dynamic allocation", m.Config.IdleTimeout),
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
