package dynalloc

import (
	"math"
	"slices"
	"time"

	"github.com/hearthd/hearth/driver/internal/tasksched"
	"github.com/hearthd/hearth/model"
)

// headroom is how far an immediate target may exceed twice the executors granted so far.
const headroom = 32

// allocator computes the executor target of one profile. It does no I/O and reads no clock. It is
// not safe for concurrent use.
type allocator struct {
	cfg    Config
	target int
	// initial holds the target at Config.Initial until the first backlog or idle timeout.
	initial bool
	step    int       // size of the next increase
	addAt   time.Time // time of the next increase; zero without a backlog
	slots   int       // largest slot count seen on an executor
	gang    int       // with Config.Immediate, the lowest target while tasks are waiting
	idle    map[model.ExecutorID]time.Time
	leaving map[model.ExecutorID]bool // selected for removal
}

func newAllocator(cfg Config, slots int) *allocator {
	return &allocator{
		cfg: cfg, target: cfg.Initial, initial: true, step: 1, slots: max(1, slots),
		idle: make(map[model.ExecutorID]time.Time), leaving: make(map[model.ExecutorID]bool),
	}
}

// decide updates the target and returns the idle executors to remove. An executor is returned on
// every call until it is gone.
func (a *allocator) decide(l tasksched.Load, now time.Time) (remove []model.ExecutorID) {
	a.observe(l, now)
	idle := a.timedOut(l, now)
	if l.Waiting > 0 || len(idle) > 0 {
		a.initial = false
	}
	total := 0
	for _, e := range l.Executors {
		if !a.leaving[e.ID] && e.State != tasksched.ExecutorLeaving {
			total++
		}
	}
	a.updateTarget(l, now, total-len(idle))
	for _, id := range idle {
		if total <= a.cfg.Min || total <= a.target {
			break
		}
		total--
		a.leaving[id] = true
	}
	for _, e := range l.Executors {
		if a.leaving[e.ID] {
			remove = append(remove, e.ID)
		}
	}
	return remove
}

// observe updates the idle and backlog timers.
func (a *allocator) observe(l tasksched.Load, now time.Time) {
	a.slots = max(a.slots, l.Slots)
	live := make(map[model.ExecutorID]bool, len(l.Executors))
	for _, e := range l.Executors {
		live[e.ID] = true
		a.slots = max(a.slots, e.Slots)
		switch since, known := a.idle[e.ID]; {
		case e.Running > 0 || e.State == tasksched.ExecutorAnnounced || e.State == tasksched.ExecutorLeaving:
			delete(a.idle, e.ID)
		case !known || since.IsZero():
			a.idle[e.ID] = now
		}
	}
	for id := range a.idle {
		if !live[id] {
			delete(a.idle, id)
		}
	}
	for id := range a.leaving {
		if !live[id] {
			delete(a.leaving, id)
		}
	}
	switch {
	case l.Waiting == 0:
		a.addAt, a.step = time.Time{}, 1
	case a.addAt.IsZero():
		a.addAt = now.Add(a.cfg.BacklogTimeout)
	}
}

// timedOut returns the executors past their idle timeout, sorted by ID.
func (a *allocator) timedOut(l tasksched.Load, now time.Time) []model.ExecutorID {
	var out []model.ExecutorID
	for _, e := range l.Executors {
		since, ok := a.idle[e.ID]
		if !ok || a.leaving[e.ID] || now.Sub(since) < a.cfg.IdleTimeout || a.cfg.Keep != nil && a.cfg.Keep(e) {
			continue
		}
		out = append(out, e.ID)
	}
	slices.Sort(out)
	return out
}

// updateTarget sets the target. active counts the executors that have not timed out.
func (a *allocator) updateTarget(l tasksched.Load, now time.Time, active int) {
	needed := int(math.Ceil(float64(l.Waiting+l.Running) / float64(a.slots)))
	switch {
	case a.initial:
	case a.cfg.Immediate:
		// Each change is a Raft entry, so the target does not follow a long queue or a short pause.
		target := max(min(needed, 2*active+headroom), active, a.cfg.Min)
		if l.Waiting > 0 {
			target = max(target, a.gang)
		}
		a.target = min(target, a.cfg.Max)
	case needed < a.target:
		a.target, a.step = max(needed, a.cfg.Min), 1
	case !a.addAt.IsZero() && !now.Before(a.addAt):
		a.grow(needed, len(l.Executors))
		a.addAt = now.Add(a.cfg.SustainedTimeout)
	}
}

// grow raises the target by one step. The step doubles whenever it is fully used.
func (a *allocator) grow(needed, live int) {
	old := a.target
	a.target = min(max(a.target, live)+a.step, needed, a.cfg.Max)
	a.target = max(a.target, a.cfg.Min)
	if a.target-old >= a.step {
		a.step = min(2*a.step, model.MaxExecutors)
	} else {
		a.step = 1
	}
}
