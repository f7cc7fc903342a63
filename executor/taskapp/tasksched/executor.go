package tasksched

import (
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// executorEntry is the loop's state for one executor.
type executorEntry struct {
	info        wire.DriverExecutor
	conn        *conn // nil while disconnected
	ready       bool  // has authenticated at least once
	suspect     bool
	retired     bool   // about to be killed; gets no new tasks
	excluded    bool   // on an excluded worker; gets no new tasks
	evicted     string // if set, the reason for which it is killed once idle
	spared      bool   // on a draining worker, but kept until a replacement connects
	pid         int
	lastContact time.Time // zero until ready
	readyAt     time.Time
	slots       int
	busy        int // tasks in state taskRunning
	// held is an intrusive list of the assigned tasks, newest first; count is its length.
	held  *task
	count int
	// bytes is the total size of the assigned tasks' files.
	bytes int
	// canPrefetch means that the executor can queue tasks and return unstarted ones. taskMicros is its
	// estimated task run time in microseconds, or negative if unknown.
	canPrefetch bool
	taskMicros  float64
	// progress is when the executor last went from idle to busy or completed a task. stalled means
	// that its prefetched tasks have been recalled since then.
	progress time.Time
	stalled  bool
	load     *loadRules
	// batch and acks are sent by the next flush.
	touched bool
	batch   []*task
	acks    []wire.TaskID
	ackNow  bool
	ackSize int
}

func newExecutorEntry(info wire.DriverExecutor, load *loadRules) *executorEntry {
	ex := &executorEntry{load: load, taskMicros: -1}
	ex.update(info)
	return ex
}

func (ex *executorEntry) update(info wire.DriverExecutor) {
	ex.info = info
	ex.slots = min(info.Cores/ex.load.taskCores, MaxSlots)
}

// leaving reports whether the executor is being killed or preempted, or is on a draining worker and
// has a replacement.
func (ex *executorEntry) leaving() bool {
	if ex.info.State == model.ExecutorKilling || ex.info.State == model.ExecutorStuck {
		return true
	}
	return ex.decommissioning() && !ex.spared
}

// usable reports whether the executor can run tasks, now or once it has connected and has a free slot.
func (ex *executorEntry) usable() bool {
	healthy := !ex.suspect && !ex.excluded
	return ex.slots > 0 && healthy && !ex.retired && !ex.leaving()
}

// isolated reports whether the executor holds a task that must run alone.
func (ex *executorEntry) isolated() bool { return ex.held != nil && ex.held.runsAlone() }

// free returns how many more tasks the executor can accept now.
func (ex *executorEntry) free() int {
	if ex.conn == nil || !ex.usable() || ex.isolated() {
		return 0
	}
	if ex.load.crashed && !ex.info.State.Confirmed() {
		return 0 // until then, the leader would count a crash against the application
	}
	return max(0, min(ex.window()-ex.busy, ex.slots+MaxFetching+ex.prefetchLimit()-ex.count))
}

func (ex *executorEntry) state() ExecutorState {
	switch {
	case ex.leaving():
		return ExecutorLeaving
	case !ex.ready:
		return ExecutorAnnounced
	case ex.suspect:
		return ExecutorSuspect
	case ex.conn == nil:
		return ExecutorDisconnected
	}
	return ExecutorReady
}

// addTask links t into the executor's task list.
func (ex *executorEntry) addTask(t *task) {
	t.state, t.executor = taskRunning, ex
	t.prev, t.next = nil, ex.held
	if ex.held != nil {
		ex.held.prev = t
	}
	ex.held = t
	ex.count++
	ex.busy++
	ex.bytes += t.bytes()
}

func (ex *executorEntry) removeTask(t *task) {
	if t.state == taskRunning {
		ex.busy--
	}
	if t.prev != nil {
		t.prev.next = t.next
	} else {
		ex.held = t.next
	}
	if t.next != nil {
		t.next.prev = t.prev
	}
	t.executor, t.prev, t.next = nil, nil, nil
	ex.count--
	ex.bytes -= t.bytes()
}

// flush moves the pending tasks and acks to the outbox.
func (ex *executorEntry) flush() {
	if ex.conn == nil {
		ex.resetPending()
		return
	}
	if len(ex.batch) == 0 && !ex.ackNow && len(ex.acks) < fullBatch && ex.ackSize < maxAckBytes {
		return // hold the acks until there are tasks to send
	}
	ex.conn.out.put(func(o *outbox) {
		o.acks = append(o.acks, ex.acks...)
		if len(o.acks) > maxPendingAcks {
			ex.conn.cancel(errNotReading)
		}
		o.tasks = slices.Grow(o.tasks, len(ex.batch))
		for _, t := range ex.batch {
			o.tasks = append(o.tasks, t.spec)
		}
	})
	ex.resetPending()
}

// assign adds t to the executor and queues it for the next flush.
func (ex *executorEntry) assign(t *task) {
	ex.addTask(t)
	ex.batch = append(ex.batch, t)
}

// resetPending clears the pending tasks and acks.
func (ex *executorEntry) resetPending() {
	clear(ex.batch)
	ex.batch, ex.acks = ex.batch[:0], ex.acks[:0]
	ex.ackNow, ex.ackSize = false, 0
}

// heldTask returns the task if it is assigned to the executor, and nil otherwise.
func (l *loop) heldTask(ex *executorEntry, id wire.TaskID) *task {
	if t := l.tasks[id]; t != nil && t.executor == ex {
		return t
	}
	return nil
}

// toFetching frees the slot of a task whose output is being fetched. toRunning undoes this when the
// executor reconnects and will resend the result.
func (ex *executorEntry) toFetching(t *task) {
	if t.state == taskRunning {
		t.state = taskFetching
		ex.busy--
	}
}

func (ex *executorEntry) toRunning(t *task) {
	if t.state == taskFetching {
		t.state = taskRunning
		ex.busy++
	}
}

// tasks returns the assigned tasks, oldest first.
func (ex *executorEntry) tasks() []*task {
	out := make([]*task, 0, ex.count)
	for t := ex.held; t != nil; t = t.next {
		out = append(out, t)
	}
	slices.SortFunc(out, func(a, b *task) int {
		if a.spec.ID < b.spec.ID {
			return -1
		}
		return 1
	})
	return out
}

// goneSet remembers the last maxGone executors that terminated.
type goneSet struct {
	ids   map[model.ExecutorID]struct{}
	order []model.ExecutorID
}

func (g *goneSet) add(id model.ExecutorID) {
	if g.ids == nil {
		g.ids = make(map[model.ExecutorID]struct{})
	}
	if _, ok := g.ids[id]; ok {
		return
	}
	g.ids[id] = struct{}{}
	g.order = append(g.order, id)
	if len(g.order) > maxGone {
		delete(g.ids, g.order[0])
		g.order = g.order[1:]
	}
}

func (g *goneSet) has(id model.ExecutorID) bool {
	_, ok := g.ids[id]
	return ok
}
