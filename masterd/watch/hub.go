package watch

import (
	"maps"
	"slices"
	"sync"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// maxWatchedRefs limits the backlog of an ExecutorWatch.
const maxWatchedRefs = 1 << 16

// Hub fans out change notifications from the Raft apply goroutine. It is safe for concurrent use.
// Each Watch method also returns a function that cancels the watch.
type Hub struct {
	mu      sync.Mutex
	workers map[model.WorkerID]map[*ExecutorWatch]struct{}
	drivers map[model.JobID]map[*ExecutorWatch]struct{}
	jobs    map[model.JobID]map[Notifier]struct{}
	any     map[Notifier]struct{}
	masters map[Notifier]struct{}
	named   map[Notifier]struct{}
	touched map[*ExecutorSet]struct{}
	records map[*RecordWatch]struct{}
}

// ExecutorWatch collects the changed executors of one worker or application.
type ExecutorWatch struct {
	Notifier
	mu   sync.Mutex
	refs []model.ExecutorRef // in order of change; may contain duplicates
	all  bool                // a full scan is needed
}

// RecordWatch collects the IDs of changed jobs and workers.
type RecordWatch struct {
	Notifier
	mu      sync.Mutex
	jobs    map[model.JobID]struct{}
	workers map[model.WorkerID]struct{}
	all     bool // a full scan is needed
}

// ExecutorSet collects all changed executors without sending notifications.
type ExecutorSet struct {
	mu   sync.Mutex
	refs map[model.ExecutorRef]struct{}
	all  bool // a full scan is needed
}

// NewHub returns a Hub without watchers.
func NewHub() *Hub {
	return &Hub{
		workers: make(map[model.WorkerID]map[*ExecutorWatch]struct{}),
		drivers: make(map[model.JobID]map[*ExecutorWatch]struct{}),
		jobs:    make(map[model.JobID]map[Notifier]struct{}),
		any:     make(map[Notifier]struct{}),
		masters: make(map[Notifier]struct{}),
		named:   make(map[Notifier]struct{}),
		touched: make(map[*ExecutorSet]struct{}),
		records: make(map[*RecordWatch]struct{}),
	}
}

// Publish notifies the watchers of the changed records. It never blocks. A nil slice means that a
// snapshot was restored and notifies all watchers; an empty one notifies none.
func (h *Hub) Publish(_ uint64, changes []fsm.Change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if changes != nil && len(changes) == 0 {
		return
	}
	for p := range h.any {
		p.Notify()
	}
	for t := range h.touched {
		t.add(changes)
	}
	for r := range h.records {
		r.add(changes)
	}
	if changes == nil {
		h.wakeAllLocked()
		return
	}
	for _, c := range changes {
		if c.Kind == fsm.ChangeMaster || c.Kind == fsm.ChangeCluster {
			for p := range h.masters {
				p.Notify()
			}
		}
		if c.Kind == fsm.ChangeNamedJob {
			for p := range h.named {
				p.Notify()
			}
		}
		for w := range h.workers[c.Worker] {
			w.add(c)
		}
		for w := range h.drivers[c.Job] {
			w.add(c)
		}
		for p := range h.jobs[c.Job] {
			p.Notify()
		}
	}
}

func (h *Hub) wakeAllLocked() {
	for p := range h.masters {
		p.Notify()
	}
	for p := range h.named {
		p.Notify()
	}
	for _, m := range h.workers {
		for w := range m {
			w.addAll()
		}
	}
	for _, m := range h.drivers {
		for w := range m {
			w.addAll()
		}
	}
	for _, m := range h.jobs {
		for p := range m {
			p.Notify()
		}
	}
}

func (w *ExecutorWatch) add(c fsm.Change) {
	if c.Kind == fsm.ChangeExecutor {
		w.mu.Lock()
		if len(w.refs) < maxWatchedRefs {
			w.refs = append(w.refs, model.ExecutorRef{Job: c.Job, Executor: c.Executor})
		} else {
			w.all = true // the consumer is too slow
		}
		w.mu.Unlock()
	}
	w.Notify()
}

func (w *ExecutorWatch) addAll() {
	w.mu.Lock()
	w.all = true
	w.mu.Unlock()
	w.Notify()
}

// Drain returns the executors changed since the last call, reusing the storage of into. If all is
// true, the caller must scan every executor.
func (w *ExecutorWatch) Drain(into []model.ExecutorRef) (refs []model.ExecutorRef, all bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	refs, all = append(into[:0], w.refs...), w.all
	w.refs, w.all = w.refs[:0], false
	return refs, all
}

func (r *RecordWatch) add(changes []fsm.Change) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = r.all || changes == nil
	for _, c := range changes {
		if c.Job != "" {
			r.jobs[c.Job] = struct{}{}
		}
		if c.Worker != "" {
			r.workers[c.Worker] = struct{}{}
		}
	}
	r.Notify()
}

// Drain returns the changes since the last call, sorted to keep scheduling deterministic.
func (r *RecordWatch) Drain() scheduler.Changes {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := scheduler.Changes{All: r.all}
	if !r.all {
		out.Jobs, out.Workers = slices.Sorted(maps.Keys(r.jobs)), slices.Sorted(maps.Keys(r.workers))
	}
	clear(r.jobs)
	clear(r.workers)
	r.all = false
	return out
}

func (t *ExecutorSet) add(changes []fsm.Change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if changes == nil {
		t.all = true
	}
	for _, c := range changes {
		if c.Kind == fsm.ChangeExecutor {
			t.refs[model.ExecutorRef{Job: c.Job, Executor: c.Executor}] = struct{}{}
		}
	}
}

// Drain returns the executors changed since the last call. If all is true, the caller must scan
// every executor.
func (t *ExecutorSet) Drain() (refs map[model.ExecutorRef]struct{}, all bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	refs, all = t.refs, t.all
	t.refs = make(map[model.ExecutorRef]struct{})
	t.all = false
	return refs, all
}

func subscribe[K, W comparable](h *Hub, m map[K]map[W]struct{}, key K, w W) func() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m[key] == nil {
		m[key] = make(map[W]struct{})
	}
	m[key][w] = struct{}{}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(m[key], w)
		if len(m[key]) == 0 {
			delete(m, key)
		}
	}
}

// WatchWorker watches a worker and its executors. The first Drain requests a full scan.
func (h *Hub) WatchWorker(id model.WorkerID) (*ExecutorWatch, func()) {
	w := &ExecutorWatch{Notifier: NewNotifier(), all: true}
	return w, subscribe(h, h.workers, id, w)
}

// WatchExecutors watches an application and its executors. The first Drain requests a full scan.
func (h *Hub) WatchExecutors(id model.JobID) (*ExecutorWatch, func()) {
	w := &ExecutorWatch{Notifier: NewNotifier(), all: true}
	return w, subscribe(h, h.drivers, id, w)
}

// WatchJob notifies when a job or one of its processes changes.
func (h *Hub) WatchJob(id model.JobID) (Notifier, func()) {
	p := NewNotifier()
	return p, subscribe(h, h.jobs, id, p)
}

// WatchRecords watches all jobs and workers. The first Drain requests a full scan.
func (h *Hub) WatchRecords() (*RecordWatch, func()) {
	r := &RecordWatch{
		Notifier: NewNotifier(), all: true,
		jobs: make(map[model.JobID]struct{}), workers: make(map[model.WorkerID]struct{}),
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.records[r] = struct{}{}
	return r, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.records, r)
	}
}

// WatchAny notifies after every entry that changes the state.
func (h *Hub) WatchAny() (Notifier, func()) { return h.watchIn(h.any) }

// WatchMasters notifies when a master record or the cluster identity changes. Unlike WatchAny, it
// lets a standby stay idle while other entries are applied.
func (h *Hub) WatchMasters() (Notifier, func()) { return h.watchIn(h.masters) }

// WatchNamedJobs notifies when a named job changes.
func (h *Hub) WatchNamedJobs() (Notifier, func()) { return h.watchIn(h.named) }

func (h *Hub) watchIn(m map[Notifier]struct{}) (Notifier, func()) {
	p := NewNotifier()
	h.mu.Lock()
	defer h.mu.Unlock()
	m[p] = struct{}{}
	return p, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(m, p)
	}
}

// WatchTouched collects all changed executors. The first Drain requests a full scan.
func (h *Hub) WatchTouched() (*ExecutorSet, func()) {
	t := &ExecutorSet{
		refs: make(map[model.ExecutorRef]struct{}),
		all:  true,
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.touched[t] = struct{}{}
	return t, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.touched, t)
	}
}
