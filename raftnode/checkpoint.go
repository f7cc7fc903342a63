package raftnode

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/raftnode/store"
)

// This file compares the local state with the checkpoints in the log. See
// docs/internals/adr/0023-feature-levels.md.

// ErrDiverged means that the same log entries have given this master another state than they gave a majority of the
// voters, or than they gave this master before it restarted.
var ErrDiverged = errors.New("the state has diverged")

// hashesKept is the least number of entries whose hashes a master remembers. A checkpoint follows its entry within
// seconds.
const hashesKept = 1 << 15

// CheckpointStatement returns what a master signs to confirm its state hash at a log index. It is part of the stored
// format. The hash covers the cluster's ID and epoch.
func CheckpointStatement(index uint64, hash []byte) []byte {
	return append(binary.BigEndian.AppendUint64([]byte("hearth checkpoint\x00"), index), hash...)
}

// HashAt returns the state hash after the command entry at index. ok is false if this master has not applied that
// entry, has received it in a snapshot of a later state, or no longer remembers it.
func (n *Node) HashAt(index uint64) (hash [16]byte, ok bool) {
	h := n.state.hashes
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.atLocked(index)
}

// NeedsCheckpoint reports whether this master has applied a command that no checkpoint covers. It is false below
// feature level 4.
func (n *Node) NeedsCheckpoint() bool {
	h := n.state.hashes
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lastCommand > h.confirmed
}

type indexedHash struct {
	index uint64
	hash  [16]byte
}

// hashHistory holds the state hashes after the recent entries, from feature level 4 on. Only the goroutine that
// applies entries may call add and reset.
type hashHistory struct {
	applied *store.Applied // nil if the files must not change
	log     hclog.Logger

	mu     sync.Mutex
	recent []indexedHash // by ascending index
	// lastCommand is the index of the newest entry that has a command other than a checkpoint. A rejected command
	// counts too, because another master may have accepted it.
	lastCommand uint64
	confirmed   uint64 // the highest index for which a checkpoint has the local hash
}

// reset starts again from a restored snapshot.
func (h *hashHistory) reset(v *fsm.View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.recent, h.lastCommand, h.confirmed = nil, 0, 0
	if v.FeatureLevel() >= fsm.FeatureLevel4 {
		h.recent, h.lastCommand = []indexedHash{{v.Index(), v.Hash()}}, v.Index()
	}
}

// add takes the state after an entry, and the Raft configuration at that entry. It returns ErrDiverged if the entry
// has a checkpoint that contradicts this master.
func (h *hashHistory) add(v *fsm.View, outcome fsm.Outcome, members *raft.Configuration) error {
	if v.FeatureLevel() < fsm.FeatureLevel4 {
		return nil
	}
	err := h.compare(v, outcome, members)
	switch {
	case h.applied == nil:
	case err != nil:
		// The record is of the wrong state, so it would keep the right version from starting.
		return errors.Join(err, h.applied.Forget())
	default:
		h.applied.Save(v.Index(), v.Hash())
	}
	return err
}

func (h *hashHistory) compare(v *fsm.View, outcome fsm.Outcome, members *raft.Configuration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range outcome.Checkpoints {
		own, known := h.atLocked(c.GetIndex())
		switch {
		case !known: // it is before the snapshot; any command since then leads to another checkpoint
		case bytes.Equal(own[:], c.GetHash()):
			h.confirmed = max(h.confirmed, c.GetIndex())
		case signedByMajority(c, v, members):
			return fmt.Errorf("%w: this master computes the hash %x at log index %d, but the checkpoint has %x, "+
				"which masters of version %s have signed",
				ErrDiverged, own, c.GetIndex(), c.GetHash(), signerVersions(c, v))
		default:
			h.log.Warn("ignoring a checkpoint that differs from the local state, because no majority has signed it",
				"entry", v.Index(), "index", c.GetIndex())
		}
	}
	if len(h.recent) == 2*hashesKept {
		h.recent = slices.Delete(h.recent, 0, hashesKept)
	}
	h.recent = append(h.recent, indexedHash{v.Index(), v.Hash()})
	if len(outcome.Results) > len(outcome.Checkpoints) {
		h.lastCommand = v.Index()
	}
	return nil
}

func (h *hashHistory) atLocked(index uint64) (hash [16]byte, ok bool) {
	i, ok := slices.BinarySearchFunc(h.recent, index, func(e indexedHash, index uint64) int {
		return cmp.Compare(e.index, index)
	})
	if !ok {
		return hash, false
	}
	return h.recent[i].hash, true
}

// signedByMajority does not take the leader's word for the majority, so that one faulty leader cannot stop the other
// masters.
func signedByMajority(c *replogv1.Checkpoint, v *fsm.View, members *raft.Configuration) bool {
	if members == nil {
		return false
	}
	statement := CheckpointStatement(c.GetIndex(), c.GetHash())
	voters, signed := 0, 0
	for _, s := range members.Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		m, ok := v.Master(model.MasterID(s.ID))
		if !ok || len(m.Key) != ed25519.PublicKeySize {
			continue
		}
		if slices.ContainsFunc(c.GetSignatures(), func(x *replogv1.CheckpointSignature) bool {
			return x.GetMaster() == string(s.ID) && ed25519.Verify([]byte(m.Key), statement, x.GetSignature())
		}) {
			signed++
		}
	}
	return signed > voters/2
}

// signerVersions tells the operator which version to run. In a rolling upgrade it can be the older or the newer one.
func signerVersions(c *replogv1.Checkpoint, v *fsm.View) string {
	var versions []string
	for _, s := range c.GetSignatures() {
		if m, ok := v.Master(model.MasterID(s.GetMaster())); ok {
			versions = append(versions, cmp.Or(m.Version, "unknown"))
		}
	}
	slices.Sort(versions)
	return strings.Join(slices.Compact(versions), " and ")
}
