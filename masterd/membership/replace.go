package membership

import (
	"context"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
)

// commitHistory is the age, in ticks, of the commit index that a new master must reach to count as
// caught up. Peer stats can be two seconds old.
const commitHistory = 3

// members is a snapshot of the leader's knowledge of the masters.
type members struct {
	servers  []raftnode.Server
	alive    map[model.MasterID]bool   // according to gossip; includes the leader
	removed  map[model.MasterID]string // Raft addresses of removed masters
	caughtUp map[model.MasterID]bool   // has reached a recent commit index
}

// predecessor returns the dead voter that has the same Raft address as s. A master that lost its
// data directory returns with a new ID at its old address. Once its log advances, the transport
// handshake has confirmed that it owns the address.
func (ms members) predecessor(s raftnode.Server) (old raftnode.Server, ok bool) {
	for _, v := range ms.servers {
		if v.Voter && v.ID != s.ID && v.Addr == s.Addr && !ms.alive[v.ID] {
			return v, true
		}
	}
	return raftnode.Server{}, false
}

// inherits reports whether s has the address of a removed master, as it does halfway through a
// replacement.
func (ms members) inherits(s raftnode.Server) bool {
	for _, addr := range ms.removed {
		if addr == s.Addr {
			return true
		}
	}
	return false
}

// mayLose reports whether the live voters form a quorum after one dead voter is removed.
func (ms members) mayLose() bool {
	voters, live := 0, 0
	for _, s := range ms.servers {
		if s.Voter {
			voters++
			if ms.alive[s.ID] {
				live++
			}
		}
	}
	return live > (voters-1)/2
}

// swap replaces a dead voter with a new master.
type swap struct {
	out model.MasterID // empty if already removed
	in  raftnode.Server
}

// nextSwap returns the next replacement, preferring one that is half complete.
//
// The old voter is removed before the new one is promoted. Both orders tolerate the same number of
// failures, but promoting first makes the quorum depend on the new master. If it then failed, no
// quorum would be left to remove it.
func (ms members) nextSwap() (s swap, ok bool) {
	for _, in := range ms.servers {
		if in.Voter || !ms.alive[in.ID] || !ms.caughtUp[in.ID] {
			continue
		}
		if old, found := ms.predecessor(in); found {
			if !ok && ms.mayLose() {
				s, ok = swap{out: old.ID, in: in}, true
			}
		} else if ms.inherits(in) {
			return swap{in: in}, true
		}
	}
	return s, ok
}

// replaceWiped replaces at most one master that lost its data.
func (rc *Reconciler) replaceWiped(ctx context.Context, ms members) error {
	s, ok := ms.nextSwap()
	if !ok {
		return nil
	}
	if s.out != "" {
		rc.Log.Warn("replacing master that lost its data and rejoined with a new ID",
			"old", string(s.out), "new", string(s.in.ID), "raft", s.in.Addr)
		if err := command.Commit(ctx, rc.Node, command.RemoveMaster(s.out)); err != nil {
			return fmt.Errorf("replace master %s by %s: %w", s.out, s.in.ID, err)
		}
		if err := rc.Node.RemoveServer(ctx, s.out); err != nil {
			return fmt.Errorf("replace master %s by %s: %w", s.out, s.in.ID, err)
		}
	}
	if err := rc.Node.AddVoter(ctx, s.in.ID, s.in.Addr); err != nil {
		return fmt.Errorf("promote replacement master %s: %w", s.in.ID, err)
	}
	return nil
}

// membersNow combines the Raft configuration, gossip and the master records. committed is the
// commit index from a few seconds ago.
func (rc *Reconciler) membersNow(committed uint64) (members, error) {
	servers, _, err := rc.Node.Servers()
	if err != nil {
		return members{}, fmt.Errorf("read the raft configuration: %w", err)
	}
	ms := members{
		servers:  servers,
		alive:    map[model.MasterID]bool{rc.Local.Record.ID: true},
		removed:  make(map[model.MasterID]string),
		caughtUp: make(map[model.MasterID]bool),
	}
	for _, mb := range rc.Gossip.Masters() {
		if mb.Status == gossip.StatusAlive {
			ms.alive[model.MasterID(mb.ID)] = true
		}
	}
	rc.View().Masters(func(rec *model.Master) bool {
		if rec.Removed && rec.RaftAddr != "" {
			ms.removed[rec.ID] = rec.RaftAddr
		}
		return true
	})
	for _, h := range rc.Node.Health() {
		ms.caughtUp[h.ID] = h.Healthy && h.LastIndex >= committed
	}
	return ms, nil
}

// indexHistory holds the commit index of the last few ticks.
type indexHistory []uint64

// push appends v and returns the oldest retained value.
func (k *indexHistory) push(v uint64) uint64 {
	*k = append(*k, v)
	if len(*k) > commitHistory {
		*k = slices.Delete(*k, 0, 1)
	}
	return (*k)[0]
}
