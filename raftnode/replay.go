package raftnode

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/raftnode/store"
)

// VerifyReplay replays the snapshot and the log of a stopped master into scratch, an empty FSM, and changes no file.
// It returns ErrDiverged if the state differs from a checkpoint in the log, or from the state that this master had
// when it stopped. Call it after Upgrade and before Open, which writes terms and votes before it applies anything.
//
// The log may end in uncommitted entries. A checkpoint among them counts, because its signers had applied the entry
// that it refers to, so that entry and all before it are committed.
func VerifyReplay(dataDir string, scratch *fsm.FSM, log hclog.Logger) (err error) {
	dir := filepath.Join(dataDir, Dir)
	st, err := store.OpenReadOnly(dir, log)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, st.Close()) }()
	if err := replay(st, scratch, log); err != nil {
		return fmt.Errorf("replay %s: %w", dir, err)
	}
	return nil
}

func replay(st *store.Store, scratch *fsm.FSM, log hclog.Logger) error {
	var failure error
	state := &adapter{
		fsm: scratch, snapshots: st, hashes: &hashHistory{log: log},
		onApplied: func(uint64, []fsm.Change) {}, fail: func(err error) { failure = err },
	}
	snapshotIndex, err := restoreNewestSnapshot(state, st)
	if err != nil {
		return err
	}
	last, err := st.LastIndex()
	if err != nil {
		return err
	}
	appliedIndex, appliedHash := st.Applied().Last()
	for index := snapshotIndex + 1; index <= last; index++ {
		entry := new(raft.Log)
		if err := st.GetLog(index, entry); err != nil {
			return err
		}
		if entry.Type != raft.LogCommand && entry.Type != raft.LogConfiguration {
			continue
		}
		state.ApplyBatch([]*raft.Log{entry})
		if errors.Is(failure, fsm.ErrBroken) && index > appliedIndex {
			return nil // the entry may be uncommitted; otherwise the node stops when it gets there
		}
		if failure != nil {
			return failure
		}
		hash := scratch.View().Hash()
		if index == appliedIndex && hash != appliedHash {
			return fmt.Errorf("%w: this master computes the hash %x at log index %d, but it had %x before it stopped",
				ErrDiverged, hash, index, appliedHash)
		}
	}
	return nil
}

// restoreNewestSnapshot returns the index of that snapshot, or 0 if there is none.
func restoreNewestSnapshot(state *adapter, st *store.Store) (uint64, error) {
	list, err := st.List()
	if err != nil || len(list) == 0 {
		return 0, err
	}
	meta, data, err := st.Open(list[0].ID)
	if err != nil {
		return 0, err
	}
	return meta.Index, errors.Join(state.Restore(data), data.Close())
}
