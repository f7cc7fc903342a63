package raftnode

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/raftnode/store"
)

// watchdog detects store writes that fail or hang, which hashicorp/raft does not act on.
//
// A hung write is fatal on a leader, because its heartbeats would prevent the election of a working
// one. A follower is left to recover. A write that is slow because the host is busy gets more time.
type watchdog struct {
	disk    func(what string) error
	busy    hang.Busy // only check calls it
	leading func() bool
	fail    func(error)
	space   spaceGuard

	mu      sync.Mutex
	nextID  uint64
	pending map[uint64]*pendingCall
}

// Stall is a call to the log or stable store that does not return.
type Stall struct {
	What  string // "append to the log"
	Since time.Time
}

type pendingCall struct {
	what  string
	since time.Time
	seen  int // number of checks that found it pending
	quiet int // the same, since the host was last busy
}

const (
	storeCheckInterval = time.Second
	// storeStallChecks counts checks instead of time, so that a paused process does not look like a
	// stalled disk.
	storeStallChecks = int(storeStallLimit / storeCheckInterval)
	// storeBusyChecks bounds the wait on a busy host. It is far below hang.MaxExtension, because the whole cluster
	// waits for the leader's write, and another master may be faster.
	storeBusyChecks = 3 * storeStallChecks
)

func newWatchdog(disk func(string) error, busy hang.Busy, leading func() bool, fail func(error)) *watchdog {
	return &watchdog{disk: disk, busy: busy, leading: leading, fail: fail, pending: make(map[uint64]*pendingCall)}
}

// run checks pending calls until done is closed or the leader's store stalls.
func (w *watchdog) run(done <-chan struct{}) {
	ticker := time.NewTicker(storeCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return
		case <-ticker.C:
			// A follower can be elected while a compaction hangs, so check leadership every time.
			w.check()
			if stall, ok := w.stalled(); ok && w.leading() {
				w.fail(fmt.Errorf("raft store stalled: the leader's call to %s has not returned for %s",
					stall.What, time.Since(stall.Since).Round(time.Second)))
				return
			}
		}
	}
}

func (w *watchdog) check() {
	busy := w.hasSlowCall() && w.busy()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, call := range w.pending {
		call.seen++
		if busy && call.quiet <= storeStallChecks { // a stalled call stays stalled
			call.quiet = 0
		} else {
			call.quiet++
		}
	}
}

// hasSlowCall reports whether a call was already pending at the previous check.
func (w *watchdog) hasSlowCall() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, call := range w.pending {
		if call.seen > 0 {
			return true
		}
	}
	return false
}

// stalled returns the oldest stalled call.
func (w *watchdog) stalled() (stall Stall, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, call := range w.pending {
		oldest := !ok || call.since.Before(stall.Since)
		stalled := call.quiet > storeStallChecks || call.seen > storeBusyChecks
		if stalled && oldest {
			stall, ok = Stall{What: call.what, Since: call.since}, true
		}
	}
	return stall, ok
}

// call runs one write. Any error except a full disk is fatal, because the disk's contents are
// unknown after a failed sync. A full disk takes the node out of Raft until space is freed.
func (w *watchdog) call(what string, write func() error) error {
	w.mu.Lock()
	id := w.nextID
	w.nextID++
	w.pending[id] = &pendingCall{what: what, since: time.Now()}
	w.mu.Unlock()
	err := w.disk(what)
	if err == nil {
		err = write()
	}
	w.mu.Lock()
	delete(w.pending, id)
	w.mu.Unlock()
	if err != nil && !w.space.record(err, 0) {
		w.fail(fmt.Errorf("raft store failed: %s: %w", what, err))
	}
	return err
}

// insist is call for the writes whose failure hashicorp/raft cannot handle. It blocks while the disk
// is full, which to Raft is only a slow write.
func (w *watchdog) insist(what string, write func() error) error {
	for {
		w.space.await()
		if err := w.call(what, write); !datadir.IsFull(err) {
			return err
		}
	}
}

// halt fails the node and terminates the calling goroutine, which must belong to hashicorp/raft.
// It is for the store calls whose errors make Raft panic: the master should exit with an explanation
// instead of a stack trace.
func (w *watchdog) halt(err error) {
	w.fail(err)
	runtime.Goexit()
}

// watchedLog reports a log store's stalls and failures to the watchdog.
//
// A follower that replaces conflicting entries waits for space. If either the truncation or the next
// append failed, hashicorp/raft would keep the old last index, and later treat the conflicting
// entries as committed.
type watchedLog struct {
	raft.LogStore
	w         *watchdog
	snapshots raft.SnapshotStore
	replacing atomic.Bool
}

// GetLog implements raft.LogStore.
func (l *watchedLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.LogStore.GetLog(index, entry)
	if errors.Is(err, store.ErrCorrupt) {
		l.w.halt(err)
	}
	return err
}

// StoreLog implements raft.LogStore.
func (l *watchedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *watchedLog) StoreLogs(entries []*raft.Log) error {
	call := l.w.call
	if l.replacing.Swap(false) {
		call = l.w.insist
	}
	return call("append to the log", func() error { return l.LogStore.StoreLogs(entries) })
}

// DeleteRange implements raft.LogStore.
func (l *watchedLog) DeleteRange(first, last uint64) error {
	err := l.w.insist("truncate the log", func() error { return l.LogStore.DeleteRange(first, last) })
	if end, endErr := l.LastIndex(); endErr != nil || end <= last { // not a compaction
		l.replacing.Store(true)
		if err == nil && l.spansSnapshot(first, last) {
			// Raft keeps its old last index after clearing the log, and would reject all appends.
			l.w.fail(fmt.Errorf("%w: a snapshot replaced a longer, conflicting log", ErrStuck))
		}
	}
	return err
}

func (l *watchedLog) spansSnapshot(first, last uint64) bool {
	list, err := l.snapshots.List()
	return err == nil && len(list) > 0 && first <= list[0].Index && list[0].Index < last
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l *watchedLog) IsMonotonic() bool {
	inner, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && inner.IsMonotonic()
}

// watchedStable reports a stable store's stalls and failures to the watchdog.
type watchedStable struct {
	raft.StableStore
	w *watchdog
}

// Set implements raft.StableStore.
func (s watchedStable) Set(key, value []byte) error {
	return s.w.call("write the vote", func() error { return s.StableStore.Set(key, value) })
}

// SetUint64 implements raft.StableStore.
func (s watchedStable) SetUint64(key []byte, value uint64) error {
	if string(key) != store.KeyCurrentTerm {
		return s.StableStore.SetUint64(key, value) // buffered until Set
	}
	if saved, err := s.GetUint64(key); err == nil && saved == value {
		return nil // Raft rewrites the term at startup, which must work on a full disk
	}
	if err := s.w.insist("write the term", func() error { return s.StableStore.SetUint64(key, value) }); err != nil {
		s.w.halt(err)
	}
	return nil
}

// watchedSnapshots fails the node when a snapshot turns out to be corrupt, and counts the snapshots
// that fail before persister sees them.
type watchedSnapshots struct {
	raft.SnapshotStore
	w        *watchdog
	observer Observer
}

// Create implements raft.SnapshotStore.
func (s watchedSnapshots) Create(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64,
	trans raft.Transport,
) (raft.SnapshotSink, error) {
	began := time.Now()
	sink, err := s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
	if err != nil {
		s.observer.snapshot(0, began, err)
	}
	return sink, err
}

// Open implements raft.SnapshotStore.
func (s watchedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, data, err := s.SnapshotStore.Open(id)
	if errors.Is(err, store.ErrCorrupt) {
		s.w.fail(err)
	}
	return meta, data, err
}
