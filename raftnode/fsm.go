package raftnode

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/fsm"
)

var errStateBroken = errors.New("an earlier entry could not be applied; the node must stop")

// adapter implements raft.FSM. After an entry fails to apply, it rejects further entries and
// snapshots, so that compaction cannot discard the failed entry. Raft calls it from one goroutine.
type adapter struct {
	fsm       *fsm.FSM
	onApplied func(index uint64, changes []fsm.Change)
	onOutcome func(index uint64, outcome fsm.Outcome) // may be nil
	// onSnapshot is called when a snapshot is on disk, before Raft truncates the log.
	onSnapshot func() error
	fail       func(error)
	snapshots  raft.SnapshotStore
	observer   Observer
	hashes     *hashHistory // nil in a quorum recovery

	clock       clock
	applied     atomic.Uint64
	configIndex atomic.Uint64 // index of the last applied configuration
	members     atomic.Pointer[raft.Configuration]
	broken      bool
}

// applied is the response of an ApplyFuture.
type applied struct {
	results []fsm.Result
	err     error
}

var (
	_ raft.FSM         = (*adapter)(nil)
	_ raft.BatchingFSM = (*adapter)(nil)
)

// ApplyBatch implements raft.BatchingFSM.
func (a *adapter) ApplyBatch(entries []*raft.Log) []any {
	out := make([]any, len(entries))
	for i, entry := range entries {
		if entry.Type == raft.LogConfiguration {
			members := raft.DecodeConfiguration(entry.Data)
			a.members.Store(&members)
			a.configIndex.Store(entry.Index)
			continue
		}
		out[i] = a.Apply(entry)
	}
	return out
}

// Apply implements raft.FSM.
func (a *adapter) Apply(entry *raft.Log) any {
	if a.broken {
		return applied{err: errStateBroken}
	}
	outcome, err := a.fsm.Apply(entry.Index, entry.Data)
	if err == nil && a.hashes != nil {
		err = a.hashes.add(a.fsm.View(), outcome, a.members.Load())
	}
	if err != nil {
		a.broken = true
		err = fmt.Errorf("apply entry %d of term %d: %w", entry.Index, entry.Term, err)
		a.fail(err)
		return applied{err: err}
	}
	a.clock.set(a.fsm.View().Tick(), time.Now())
	a.applied.Store(entry.Index)
	changes := outcome.Changes
	if changes == nil {
		changes = []fsm.Change{} // nil would signal a restore
	}
	if len(outcome.Terminations)+len(outcome.Audit) > 0 && a.onOutcome != nil {
		a.onOutcome(entry.Index, outcome)
	}
	a.onApplied(entry.Index, changes) // last, so that the loops that it wakes see the terminations
	return applied{results: outcome.Results}
}

// Snapshot implements raft.FSM. The snapshot is written concurrently with later calls to Apply.
func (a *adapter) Snapshot() (raft.FSMSnapshot, error) {
	if a.broken {
		return nil, errStateBroken
	}
	return persister{a.fsm.Snapshot(), a.onSnapshot, a.fail, a.observer}, nil
}

// Restore implements raft.FSM. A failed restore leaves the state as it was.
func (a *adapter) Restore(source io.ReadCloser) error {
	if a.broken {
		return errStateBroken
	}
	if err := a.fsm.Restore(source); err != nil {
		return fmt.Errorf("restore state: %w", err)
	}
	view := a.fsm.View()
	if a.hashes != nil {
		a.hashes.reset(view)
	}
	a.clock.set(view.Tick(), time.Now())
	a.applied.Store(view.Index())
	a.onApplied(view.Index(), nil)
	return a.readConfigIndex()
}

// readConfigIndex loads the Raft configuration and its index from the newest snapshot.
func (a *adapter) readConfigIndex() error {
	list, err := a.snapshots.List()
	if err != nil {
		return fmt.Errorf("list raft snapshots: %w", err)
	}
	if len(list) > 0 && list[0].ConfigurationIndex > a.configIndex.Load() {
		a.members.Store(&list[0].Configuration)
		a.configIndex.Store(list[0].ConfigurationIndex)
	}
	return nil
}

// persister writes a snapshot. If the state violates an invariant it also fails the node, because
// Raft would only log the error.
type persister struct {
	snapshot io.WriterTo
	written  func() error // may be nil
	fail     func(error)
	observer Observer
}

// Persist implements raft.FSMSnapshot.
func (p persister) Persist(sink raft.SnapshotSink) (err error) {
	began, out := time.Now(), &countingWriter{w: sink}
	defer func() { p.observer.snapshot(out.n, began, err) }()
	if _, err := p.snapshot.WriteTo(out); err != nil {
		if errors.Is(err, fsm.ErrBroken) {
			p.fail(err)
		}
		return errors.Join(fmt.Errorf("write snapshot %s: %w", sink.ID(), err), sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("finish snapshot %s: %w", sink.ID(), err)
	}
	if p.written == nil {
		return nil
	}
	return p.written()
}

// Release implements raft.FSMSnapshot.
func (persister) Release() {}

// clock is the cluster clock: the last applied tick plus the monotonic time since. It ignores wall
// clock jumps. It never moves backwards, because ticks are stamped before they commit, and
// resetting to each one would lose the commit latency every time.
type clock struct {
	mu   sync.Mutex
	tick int64 // ms
	at   time.Time
}

func (c *clock) set(tick int64, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if tick > c.atLocked(at) || c.at.IsZero() {
		c.tick, c.at = tick, at
	}
}

func (c *clock) now() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.atLocked(time.Now())
}

func (c *clock) atLocked(t time.Time) int64 {
	if c.at.IsZero() {
		return c.tick
	}
	return c.tick + t.Sub(c.at).Milliseconds()
}
