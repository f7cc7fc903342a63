package executor

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// heldTask tracks a task from its arrival until the driver acknowledges its result. Mutable fields
// are guarded by registry.mu.
type heldTask struct {
	spec wire.ExecTask
	// outcome is set by the first kill.
	outcome wire.TaskOutcome
	// abandoned means that the driver no longer wants the result.
	abandoned bool

	started bool     // has a slot
	process *process // nil until it runs
	// timer tracks the timeout, and after a kill the grace period. It may be nil.
	timer *time.Timer

	finished bool // has a result
	sent     bool // sent on the current session
	result   wire.TaskResult
	output   [2]*capture // stdout, stderr; set with the result
	tarball  *capture    // returned files; set before the result

	prev, next *heldTask // in registry.results
}

// registry holds the tasks of an executor across sessions. Safe for concurrent
// use.
type registry struct {
	mu      sync.Mutex
	held    map[wire.TaskID]*heldTask
	results resultList // unacknowledged
	closed  bool
	running sync.WaitGroup
	run     func(*heldTask) (wire.TaskResult, [2]*capture) // runs a process
	// waiting queues tasks, and busy counts the running ones.
	waiting []*heldTask
	busy    int
	discard func(*capture)
	slots   int           // 0 until the first session
	grace   time.Duration // between SIGTERM and SIGKILL
	// ready signals that there may be something to send.
	ready chan struct{}
	// flush wakes the sender for a partial batch.
	flush *time.Timer
}

func newRegistry(run func(*heldTask) (wire.TaskResult, [2]*capture), discard func(*capture)) *registry {
	r := &registry{
		held: make(map[wire.TaskID]*heldTask),
		run:  run, discard: discard, ready: make(chan struct{}, 1),
	}
	r.flush = time.AfterFunc(time.Hour, r.wake)
	r.flush.Stop()
	return r
}

// errTooMany is fatal: the driver ignored the limit in Hello.
var errTooMany = fmt.Errorf("%w: driver sent more than %d tasks without acknowledging results",
	model.ErrTooLarge, 2*MaxHeldTasks)

// add queues tasks and takes ownership of them. A duplicate attempt is not run again. A later
// attempt replaces an earlier one, whose result is discarded.
func (r *registry) add(tasks []wire.ExecTask) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range tasks {
		spec := &tasks[i]
		if r.closed {
			return nil
		}
		if old := r.held[spec.ID]; old != nil {
			if old.spec.Attempt >= spec.Attempt {
				if old.finished { // the driver may have missed the result
					r.results.resend(old)
					r.wake()
				}
				continue
			}
			r.dropLocked(old)
		}
		if len(r.held) >= 2*MaxHeldTasks {
			return errTooMany
		}
		t := &heldTask{spec: *spec}
		// During a rolling upgrade, `hearth run` may be an old client. Its files would be deleted with a new directory.
		command, _ := model.Command{Env: spec.Env, Dir: spec.Dir}.WithStoredDir()
		t.spec.Env, t.spec.Dir = command.Env, command.Dir
		full := len(r.held) >= MaxHeldTasks
		r.held[spec.ID] = t
		if full {
			r.finishLocked(t, &wire.TaskResult{
				Outcome: wire.TaskNotRun, ExitCode: -1,
				Error: fmt.Sprintf("executor is at its limit of %d tasks", MaxHeldTasks),
			}, [2]*capture{})
			r.wake()
			continue
		}
		r.waiting = append(r.waiting, t)
	}
	r.startLocked()
	return nil
}

// recall returns tasks that have not started to the driver.
func (r *registry) recall(ids []wire.TaskID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		if t := r.held[id]; t != nil && !t.finished && !t.started {
			r.finishLocked(t, &wire.TaskResult{Outcome: wire.TaskReturned, ExitCode: -1}, [2]*capture{})
			r.wake()
		}
	}
}

func (r *registry) finishLocked(t *heldTask, res *wire.TaskResult, output [2]*capture) {
	t.finished, t.output = true, output
	t.spec.Files, t.spec.Env = nil, nil // no longer needed; may be large
	if t.abandoned {
		r.discardOutput(t)
		return
	}
	t.result = *res
	t.result.ID, t.result.Attempt = t.spec.ID, t.spec.Attempt
	// File names can hold arbitrary bytes, but protobuf strings must be UTF-8.
	t.result.Error = model.TrimReason(res.Error)
	r.results.push(t)
}

func (r *registry) wake() {
	select {
	case r.ready <- struct{}{}:
	default:
	}
}

// ids lists all held tasks, for Hello.
func (r *registry) ids() []wire.TaskID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.held))
}

// adopt starts a new session. It drops the tasks that the driver did not adopt and queues all
// remaining results for resending. Hello listed every task, since tasks arrive only during a
// session.
func (r *registry) adopt(w *wire.ExecutorWelcome, cores int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	keep := make(map[wire.TaskID]bool, len(w.Adopted))
	for _, id := range w.Adopted {
		keep[id] = true
	}
	for _, t := range r.held {
		if !keep[t.spec.ID] {
			r.dropLocked(t)
		}
	}
	r.results.resendAll()
	r.slots = cores
	if w.Slots > 0 {
		r.slots = min(w.Slots, cores)
	}
	r.startLocked()
	r.wake()
}

// ack drops acknowledged results.
func (r *registry) ack(ids []wire.TaskID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		if t := r.held[id]; t != nil && t.finished {
			r.dropLocked(t)
		}
	}
}

// dropLocked removes a task, killing it if it is unfinished and discarding its result.
func (r *registry) dropLocked(t *heldTask) {
	delete(r.held, t.spec.ID)
	if !t.finished {
		t.abandoned = true
		r.killLocked(t, wire.TaskKilled)
		return
	}
	r.results.remove(t)
	r.discardOutput(t)
}

func (r *registry) discardOutput(t *heldTask) {
	for _, c := range append(t.output[:], t.tarball) {
		if c != nil {
			r.discard(c)
		}
	}
}

// cancel kills unfinished tasks with the outcome KILLED.
func (r *registry) cancel(ids []wire.TaskID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		if t := r.held[id]; t != nil && !t.finished {
			r.killLocked(t, wire.TaskKilled)
		}
	}
}

func (r *registry) killLocked(t *heldTask, outcome wire.TaskOutcome) {
	if t.outcome != "" {
		return
	}
	t.outcome = outcome
	if t.started {
		r.killProcessLocked(t)
		return
	}
	r.finishLocked(t, &wire.TaskResult{Outcome: outcome, ExitCode: -1, Error: "cancelled before it ran"}, [2]*capture{})
	r.wake()
}

// unsent returns the next batch of results for this session and marks them as sent.
func (r *registry) unsent() []wire.TaskResult {
	r.mu.Lock()
	defer r.mu.Unlock()
	results := make([]wire.TaskResult, 0, r.results.waiting)
	for size := 0; r.results.unsent != nil; r.results.markSent() {
		if size >= maxBatchBytes {
			r.wake() // for the next batch
			break
		}
		res := r.results.unsent.result
		size += len(res.Stdout) + len(res.Stderr) + len(res.Error)
		results = append(results, res)
	}
	return results
}

// fetch reads a chunk of a finished task's output.
func (r *registry) fetch(f wire.OutputFetch) wire.OutputChunk {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := wire.OutputChunk{ID: f.ID, Stderr: f.Stderr, Offset: f.Offset}
	t := r.held[f.ID]
	switch {
	case t == nil:
		out.Error = fmt.Sprintf("task %d: %v: its result was acknowledged or it never ran here",
			f.ID, model.ErrNotFound)
		return out
	case !t.finished:
		out.Error = fmt.Sprintf("task %d: %v: it is still running", f.ID, model.ErrConflict)
		return out
	}
	c := t.output[0]
	if f.Stderr {
		c = t.output[1]
	}
	if f.Tarball {
		c = t.tarball
	}
	if c == nil {
		return out // never ran: no output
	}
	data, err := c.readAt(f.Offset, f.Limit)
	if err != nil {
		out.Error = fmt.Sprintf("task %d: %v", f.ID, err)
	}
	out.Data = data
	return out
}

// close kills all tasks, rejects new ones and removes spilled output. done is closed when all tasks
// have exited. Call it once.
func (r *registry) close() (done <-chan struct{}) {
	r.mu.Lock()
	r.closed = true
	for _, t := range r.held {
		r.dropLocked(t)
	}
	r.flush.Stop()
	r.mu.Unlock()
	ch := make(chan struct{})
	go func() {
		r.running.Wait()
		close(ch)
	}()
	return ch
}
