package raftnode

import (
	"fmt"
	"syscall"
	"testing"
	"time"
)

// Rejected appends make the leader go back to entries, and then to a snapshot, that the follower
// already has. The follower must keep what it has acknowledged, and replication must resume.
func TestSimSnapshot_ResendKeepsAcknowledgedEntries(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newRig(t, seed, 3, func(c *Config) { c.TrailingLogs = 2 })
		defer r.stop()
		leader, follower := r.leader(), r.follower()
		r.crash(follower)
		for i := range 20 {
			r.propose(fmt.Sprint("before-", i))
		}
		if err := leader.node.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		r.start(follower)
		r.converge()
		acknowledged := r.propose("acknowledged").Index
		r.converge()

		r.setDisk(func(m *member, what string) error { // probes succeed, so the follower keeps returning
			if m == follower && what == "append to the log" {
				return syscall.ENOSPC
			}
			return nil
		})
		r.propose("during")
		time.Sleep(10 * time.Second)
		if last, err := follower.node.store.LastIndex(); err != nil || last < acknowledged {
			t.Errorf("the follower's log ends at %d (%v), want at least %d", last, err, acknowledged)
		}
		r.setDisk(nil)
		r.converge()
	})
}

func TestSimSnapshot_ReplacesLongerConflictingLog(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newRig(t, seed, 3, func(c *Config) { c.TrailingLogs = 1 })
		defer r.stop()
		r.converge()
		old := r.leader()
		r.net.Isolate(old.host)
		for range 50 {
			old.node.raft.Barrier(0)
		}
		r.propose("committed")
		if err := r.leader().node.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		r.crash(old)
		time.Sleep(15 * time.Second) // appends built before the compaction time out
		r.net.Heal()
		r.start(old)
		time.Sleep(30 * time.Second)
		r.restartFailed()
		r.propose("after")
		r.converge()
	})
}
