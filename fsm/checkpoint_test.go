package fsm

import (
	"bytes"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func checkpoint(index uint64) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_Checkpoint{Checkpoint: &replogv1.Checkpoint{
		Index: index, Hash: bytes.Repeat([]byte{7}, 16),
		Signatures: []*replogv1.CheckpointSignature{{Master: "m1", Signature: bytes.Repeat([]byte{9}, 64)}},
	}}}
}

// If a checkpoint expired records like other commands, the leader would have to write another checkpoint.
func TestCheckpoint_ChangesNothing(t *testing.T) {
	t.Parallel()
	const tenYears = 10 * 365 * 24 * 3_600_000
	w := populatedWorld(t)
	for level := w.v().FeatureLevel(); level < FeatureLevel4; level++ {
		w.rejected(checkpoint(1), model.RejectFeatureLevel)
		w.must(raiseLevel(level + 1))
	}
	before := w.v().HashString()
	w.after(tenYears).must(withID(checkpoint(1), "request", 0))
	if got := w.v().HashString(); got != before {
		t.Errorf("got the hash %s, want %s", got, before)
	}
}
