package dynalloc

import (
	"slices"
	"time"

	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
)

// headroom is how far the target may exceed twice the executors granted so far.
const headroom = 32

// InitialTarget returns the number of executors with which an application registers.
func InitialTarget(gang int) int { return max(1, min(gang, model.MaxExecutors)) }

// allocator computes the executor target. It does no I/O and reads no clock. It is not safe for
// concurrent use.
type allocator struct {
	idleTimeout time.Duration
	target      int
	// initial holds the target at InitialTarget until the first backlog or idle timeout.
	initial bool
	slots   int // largest slot count seen on an executor
	gang    int // the lowest target while tasks are waiting
	idle    map[model.ExecutorID]time.Time
	leaving map[model.ExecutorID]bool // selected for removal
}

func newAllocator(slots, gang int, idleTimeout time.Duration) *allocator {
	return &allocator{
		idleTimeout: idleTimeout, target: InitialTarget(gang), initial: true, slots: max(1, slots), gang: gang,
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
	if !a.initial {
		a.updateTarget(l, total-len(idle))
	}
	for _, id := range idle {
		if total <= a.target {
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

// observe updates the idle timers.
func (a *allocator) observe(l tasksched.Load, now time.Time) {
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
}

// timedOut returns the executors past their idle timeout, sorted by ID.
func (a *allocator) timedOut(l tasksched.Load, now time.Time) []model.ExecutorID {
	var out []model.ExecutorID
	for _, e := range l.Executors {
		since, ok := a.idle[e.ID]
		if !ok || a.leaving[e.ID] || now.Sub(since) < a.idleTimeout {
			continue
		}
		out = append(out, e.ID)
	}
	slices.Sort(out)
	return out
}

// updateTarget sets the target. active counts the executors that have not timed out.
func (a *allocator) updateTarget(l tasksched.Load, active int) {
	needed := (l.Waiting + l.Running + a.slots - 1) / a.slots
	// Each change is a Raft entry, so the target does not follow a long queue or a short pause.
	target := max(min(needed, 2*active+headroom), active)
	if l.Waiting > 0 {
		target = max(target, a.gang)
	}
	a.target = min(target, model.MaxExecutors)
}
