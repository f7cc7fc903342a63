package raftnode

import (
	"context"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/raftnode/store"
)

// hashicorp/raft compacts its log by the number of entries, but an entry has between 100 bytes and
// 512 KiB. This file adds limits in bytes. See docs/internals/adr/0006-raft-storage.md.

const (
	// pacedBytesPerSecond is how fast a leader appends while compaction or a follower has to catch up.
	pacedBytesPerSecond = 8 << 20
	// followerCatchUp is the time that a follower gets to restore a snapshot and to fetch the entries after it.
	followerCatchUp = 10 * time.Second
)

// logBudget returns how many bytes of entries trigger a snapshot. It is at least the size of a snapshot, so that
// a large state is not rewritten for a few entries.
func (n *Node) logBudget() int64 { return max(n.cfg.SnapshotBytes, n.store.Sizes().Snapshot()) }

// snapshotDue counts only applied entries, because a snapshot cannot replace the others.
func (n *Node) snapshotDue() bool {
	return n.store.Sizes().SinceSnapshot(n.AppliedIndex()) >= n.logBudget()
}

// requestSnapshotIfDue wakes compact. It does not block.
func (n *Node) requestSnapshotIfDue() {
	if !n.snapshotDue() {
		return
	}
	select {
	case n.snapshotWanted <- struct{}{}:
	default:
	}
}

// compact takes the snapshots that are due by size, on leaders and followers, until the node closes.
func (n *Node) compact() {
	backoff := retry.New(time.Second, time.Minute)
	for {
		select {
		case <-n.snapshotWanted:
		case <-n.closing:
			return
		}
		for n.snapshotDue() {
			err := n.Snapshot(context.Background()) // hashicorp/raft logs a failure
			if err == nil {
				backoff.Reset()
				break
			}
			if !n.sleep(backoff.Next()) {
				return
			}
		}
	}
}

// limitTrailingLogs sets how many entries hashicorp/raft keeps when it next truncates the log. It runs at the
// end of every snapshot, whatever has triggered that.
//
// It keeps two budgets. The first reaches back to the previous snapshot, which a follower may still be
// installing. The second covers what the leader appends during that installation.
func (n *Node) limitTrailingLogs() error {
	<-n.started
	c := n.raft.ReloadableConfig()
	c.TrailingLogs = min(n.cfg.TrailingLogs, n.store.Sizes().NewestWithin(2*n.logBudget()))
	return n.raft.ReloadConfig(c)
}

// dropFirstEntry deletes log entry 1 if a snapshot has replaced it. A leader without that entry sends a new master its
// snapshot instead of the whole log, which an earlier version may have applied by other rules. It runs at the start,
// because that is when the version changes.
func dropFirstEntry(st *store.Store) error {
	snapshots, err := st.List()
	if err != nil || len(snapshots) == 0 || snapshots[0].Index <= 1 {
		return err
	}
	first, err := st.FirstIndex()
	if err != nil || first != 1 {
		return err
	}
	return st.DeleteRange(1, 1)
}

// pace delays the leader after an entry, in proportion to its size, while a snapshot is being written or sent.
// Otherwise large commands could fill the disk before a slow snapshot is complete. They could also push the
// entries that a follower needs next out of the log, so that it would install one snapshot after another.
func (n *Node) pace(entryBytes int) {
	if n.snapshotDue() || time.Since(n.trans.LastSnapshotSend()) < followerCatchUp {
		n.sleep(time.Duration(entryBytes) * time.Second / pacedBytesPerSecond)
	}
}

// sleep returns false if the node closes first.
func (n *Node) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-n.closing:
		return false
	}
}
