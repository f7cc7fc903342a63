package raftnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/transport"
)

// SaveSnapshot takes a snapshot of the local state and returns it as read back from the disk.
func (n *Node) SaveSnapshot(ctx context.Context) ([]byte, error) {
	var data []byte
	err := n.await(ctx, "take snapshot", func() error {
		future := n.raft.Snapshot()
		if err := future.Error(); err != nil {
			return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
		_, source, err := future.Open()
		if err != nil {
			return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
		data, err = io.ReadAll(source)
		return errors.Join(err, source.Close())
	})
	if err != nil {
		return nil, err // data may still be in use
	}
	return data, nil
}

// EncodeState returns a snapshot of the local state without using the disk, which may be full.
func (n *Node) EncodeState() ([]byte, error) {
	var data bytes.Buffer
	_, err := n.fsm.Snapshot().WriteTo(&data)
	return data.Bytes(), err
}

// Rewrite derives a new state from the current one.
type Rewrite func(current *fsm.View) (*fsm.Snapshot, error)

// Restore replaces the state of all masters with the result of rewrite, and blocks until a majority
// has installed it. Proposals wait meanwhile, so that none commits after rewrite has read the state.
// It fails with [model.ErrNotLeader] on a standby. After [model.ErrOutcomeUnknown] the masters may
// disagree, and the caller must repeat the restore.
func (n *Node) Restore(ctx context.Context, rewrite Rewrite) error {
	return n.await(ctx, "restore snapshot", func() error {
		select {
		case n.appending <- struct{}{}:
			defer func() { <-n.appending }()
		case <-n.closing:
			return raft.ErrRaftShutdown
		}
		if err := n.raft.Barrier(transport.RPCTimeout).Error(); err != nil {
			return err
		}
		next, err := rewrite(n.fsm.View().Upgraded())
		if err != nil {
			return err
		}
		var data bytes.Buffer
		size, err := next.WriteTo(&data)
		if err != nil {
			return err
		}
		meta := &raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Index: next.Index(), Size: size}
		err = n.raft.Restore(meta, &data, 0)
		if err != nil && n.AppliedIndex() >= next.Index() {
			// Not wrapped: raft.ErrNotLeader would claim that nothing has changed.
			return fmt.Errorf("%w: %s", model.ErrOutcomeUnknown, err.Error())
		}
		return err
	})
}
