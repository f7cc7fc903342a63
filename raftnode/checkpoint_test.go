package raftnode

import (
	"errors"
	"testing"
	"time"

	"github.com/hearthd/hearth/fsm"
)

// With another statement, the signatures in stored logs would be invalid, and their checkpoints ignored.
func TestCheckpointStatement_NeverChanges(t *testing.T) {
	const want = "hearth checkpoint\x00\x00\x00\x00\x00\x00\x00\x01\x02hash"
	if got := string(CheckpointStatement(0x102, []byte("hash"))); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A new leader starts to launch processes after its barrier, which may be the first to commit a checkpoint.
func TestSimBarrier_FailsAfterAnEntryThatStopsTheNode(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newRigWith(t, seed, 1, nil, func(_ *rig, _ *member, d *Deps) {
			d.OnApplied = func(uint64, []fsm.Change) { time.Sleep(time.Second) } // until the barrier is pending
		})
		defer r.stop()
		n := r.leader().node
		n.raft.Apply(nil, 0) // an empty batch
		n.raft.Apply([]byte("not a batch"), 0)
		if err := n.Barrier(t.Context()); !errors.Is(err, fsm.ErrBroken) {
			t.Errorf("got %v, want ErrBroken", err)
		}
	})
}
