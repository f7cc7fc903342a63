package raftnode

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/internal/datadir"
)

// outageAfter is how long a follower may be without a leader before it has to catch up.
const outageAfter = 5 * time.Second

var errCatchingUp = errors.New("the disk was full; this master is catching up with the leader")

// spaceGuard takes a node out of Raft while its disk is full. A node that cannot store entries adds
// nothing to a quorum. If it stayed connected it would look healthy to its peers and its clients,
// and it could win elections only to step down again. It is safe for concurrent use.
type spaceGuard struct {
	dir     string
	closing <-chan struct{}

	mu    sync.Mutex
	full  error         // nil while there is space
	extra int64         // size of the snapshot that did not fit
	freed chan struct{} // closed when full is cleared
	// behind is set by a start, an outage or a full disk, until the node has applied leaderCommit. That
	// is the leader's commit index as of the last append since then, or 0.
	behind       bool
	wasFull      bool // behind was set by a full disk
	leaderCommit uint64
	// appended is set by the first append since then, whose commit index does not count: the leader may have built it
	// up to transport.RPCTimeout earlier, and redialed since. Raft sends the next append even if it is idle.
	appended bool
}

// record takes the node out of Raft if err is caused by a full disk, and reports whether it is.
func (g *spaceGuard) record(err error, extra int64) bool {
	if !datadir.IsFull(err) {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.full == nil {
		g.freed = make(chan struct{})
	}
	g.full = fmt.Errorf("disk is full: %w; free space there and this master rejoins by itself", err)
	g.extra, g.wasFull = max(g.extra, extra), true
	g.behind, g.leaderCommit, g.appended = true, 0, false
	return true
}

// fallBehind records that the node may have missed entries.
func (g *spaceGuard) fallBehind() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.behind, g.leaderCommit, g.appended = true, 0, false
}

// admit is the transport's gate.
func (g *spaceGuard) admit(incoming any) error {
	if req, ok := incoming.(*raft.InstallSnapshotRequest); ok && req.Size > 0 {
		g.record(datadir.CheckSpace(g.dir, req.Size), req.Size)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	req, ok := incoming.(*raft.AppendEntriesRequest)
	if ok && g.full == nil && req.LeaderCommitIndex > 0 { // a heartbeat has no commit index
		if g.appended {
			g.leaderCommit = max(g.leaderCommit, req.LeaderCommitIndex)
		}
		g.appended = true
	}
	return g.full
}

// await blocks while the disk is full. If the node closes first, it terminates the calling goroutine
// as watchdog.halt does.
func (g *spaceGuard) await() {
	g.mu.Lock()
	full, freed := g.full, g.freed
	g.mu.Unlock()
	if full == nil {
		return
	}
	select {
	case <-freed:
	case <-g.closing:
		runtime.Goexit()
	}
}

// check measures the free space and closes or opens the gate. disk is Deps.Disk.
func (g *spaceGuard) check(disk func(what string) error) {
	g.mu.Lock()
	full, extra := g.full, g.extra
	g.mu.Unlock()
	if full == nil {
		g.record(datadir.CheckSpace(g.dir, 0), 0)
		return
	}
	// After any other error the gate opens, and the next write fails the node.
	if g.record(errors.Join(disk("probe the disk"), datadir.CheckRecovered(g.dir, extra)), 0) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.full, g.extra = nil, 0
	close(g.freed)
}

// watchSpace runs until the node closes.
func (n *Node) watchSpace() {
	ticker := time.NewTicker(storeCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-n.closing:
			return
		case <-ticker.C:
			n.watchdog.space.check(n.watchdog.disk)
			if time.Since(n.LastContact()) > outageAfter {
				n.watchdog.space.fallBehind()
			}
			_ = n.CatchingUp() // notices the end of the catch-up
		}
	}
}

// DiskFull returns an error from the moment the disk is full until there is space again and the
// node has caught up. In that time its state may be arbitrarily stale.
func (n *Node) DiskFull() error {
	if !n.CatchingUp() {
		return nil
	}
	g := &n.watchdog.space
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.full == nil && g.wasFull {
		return errCatchingUp
	}
	return g.full
}

// CatchingUp reports whether the node has yet to reach the leader's commit index after a start, an
// outage or a full disk. Contact with the leader does not show that: hashicorp/raft resumes heartbeats
// up to 10 s before replication.
func (n *Node) CatchingUp() bool {
	g := &n.watchdog.space
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.full != nil || !g.behind {
		return g.behind
	}
	leads := n.raft.State() == raft.Leader
	if leads || n.hasReached(g.leaderCommit) {
		g.behind, g.wasFull = false, false
	}
	return g.behind
}

// hasReached reports whether the FSM has applied a commit index other than 0, or is in the last batch before it.
// Raft counts an entry as applied once it is in the FSM's queue, which holds thousands. Node.AppliedIndex cannot
// serve here, because it counts only commands, and an idle cluster's last entry may be none.
func (n *Node) hasReached(commit uint64) bool {
	return commit > 0 && n.raft.AppliedIndex() >= commit && n.raft.Stats()["fsm_pending"] == "0"
}
