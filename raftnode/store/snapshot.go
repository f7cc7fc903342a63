package store

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/hashicorp/raft"
)

// metaChecksum covers a snapshot's metadata, which raft.FileSnapshotStore leaves unprotected. It is
// stored at the start of the snapshot's data, which that store does checksum.
func metaChecksum(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64,
) []byte {
	parts := [][]byte{encodeUint64s(uint64(version), index, term, membersIndex)}
	for _, m := range members.Servers {
		parts = append(parts, fmt.Appendf(nil, "%d %s %s\n", m.Suffrage, m.ID, m.Address))
	}
	return checksum(parts...)
}

// Create implements raft.SnapshotStore.
func (s *Store) Create(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64,
	trans raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.snapshots.Create(version, index, term, members, membersIndex, trans)
	if err != nil {
		return nil, errors.Join(err, s.removeUnfinished(fmt.Sprintf("%d-%d-*", term, index)))
	}
	k := &snapshotSink{SnapshotSink: sink, store: s, index: index}
	k.data, err = os.OpenFile(s.path(snapshotsDir, sink.ID()+unfinishedSuffix, snapshotData), os.O_WRONLY, 0)
	if err == nil {
		_, err = sink.Write(metaChecksum(version, index, term, members, membersIndex))
	}
	if err != nil {
		return nil, errors.Join(err, k.Cancel())
	}
	return k, nil
}

// removeUnfinished removes the temporary directories of the snapshots whose IDs match pattern.
// raft.FileSnapshotStore leaves them behind after a crash and after most errors.
func (s *Store) removeUnfinished(pattern string) error {
	names, err := fs.Glob(os.DirFS(s.path(snapshotsDir)), pattern+unfinishedSuffix)
	for _, name := range names {
		err = errors.Join(err, os.RemoveAll(s.path(snapshotsDir, name)))
	}
	return err
}

// snapshotSink raises the watermark when its snapshot is complete, and frees its space otherwise.
type snapshotSink struct {
	raft.SnapshotSink
	store    *Store
	index    uint64
	data     *os.File
	bytes    int64
	finished bool
}

// Write implements raft.SnapshotSink.
func (k *snapshotSink) Write(p []byte) (int, error) {
	n, err := k.SnapshotSink.Write(p)
	k.bytes += int64(n)
	return n, err
}

// Cancel implements raft.SnapshotSink.
func (k *snapshotSink) Cancel() error {
	if k.finished {
		return nil
	}
	k.finished = true
	defer k.data.Close()
	return errors.Join(k.SnapshotSink.Cancel(), k.discard())
}

// discard removes the snapshot unless it was moved into place. It also truncates the data, because
// after a failed write hashicorp/raft keeps the file open until it is garbage collected.
func (k *snapshotSink) discard() error {
	if _, err := os.Stat(k.store.path(snapshotsDir, k.ID())); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return errors.Join(k.data.Truncate(0), k.store.removeUnfinished(k.ID()))
}

// Close implements raft.SnapshotSink.
func (k *snapshotSink) Close() error {
	if k.finished {
		return nil
	}
	k.finished = true
	defer k.data.Close()
	if err := k.SnapshotSink.Close(); err != nil {
		return errors.Join(err, k.discard())
	}
	s := k.store
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mark.snapshotIndex = max(s.mark.snapshotIndex, k.index)
	s.mark.saveRaised()
	s.sizes.addSnapshot(k.index, k.bytes)
	return nil
}

// List implements raft.SnapshotStore. The metadata is verified by Open, not here. It returns
// [ErrCorrupt] if the newest snapshot has disappeared, or if two have the same ID.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, err := s.snapshots.List()
	if err != nil {
		return nil, err
	}
	want := s.mark.snapshotIndex
	hasNewest := len(list) > 0 && list[0].Index >= want
	if want > 0 && !hasNewest {
		return nil, corrupt(s.path(snapshotsDir), fmt.Errorf("the snapshot at index %d is missing or unreadable", want))
	}
	for i, meta := range list {
		// hashicorp/raft opens and reaps a snapshot by the ID in its metadata, which has no checksum.
		if slices.ContainsFunc(list[:i], func(m *raft.SnapshotMeta) bool { return m.ID == meta.ID }) {
			return nil, corrupt(s.path(snapshotsDir), fmt.Errorf("two snapshots have the ID %s", meta.ID))
		}
		meta.Size -= crc32.Size
	}
	return list, nil
}

// Open implements raft.SnapshotStore. It reads the whole snapshot to verify it, and returns
// [ErrCorrupt] if the data or the metadata has changed.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, data, err := s.snapshots.Open(id)
	if err == nil {
		if err = s.verifySnapshotMeta(meta, data); err == nil {
			meta.Size -= crc32.Size
			return meta, data, nil
		}
		_ = data.Close() // read-only
	}
	// EINVAL is a NUL byte in an id that was read from corrupt metadata.
	if isSystemError(err) && !errors.Is(err, syscall.EINVAL) {
		return nil, nil, err
	}
	if errors.Is(err, fs.ErrNotExist) && s.reaped(id) {
		return nil, nil, err
	}
	return nil, nil, corrupt(s.path(snapshotsDir, id), err)
}

// reaped reports whether newer snapshots have replaced the one with this id.
func (s *Store) reaped(id string) bool {
	list, err := s.List()
	return err == nil && !slices.ContainsFunc(list, func(m *raft.SnapshotMeta) bool { return m.ID == id })
}

func (s *Store) verifySnapshotMeta(m *raft.SnapshotMeta, data io.Reader) error {
	stored := make([]byte, crc32.Size)
	if _, err := io.ReadFull(data, stored); err != nil {
		return err
	}
	info, err := os.Stat(s.path(snapshotsDir, m.ID, snapshotData))
	if err != nil {
		return err
	}
	want := metaChecksum(m.Version, m.Index, m.Term, m.Configuration, m.ConfigurationIndex)
	if info.Size() != m.Size || !bytes.Equal(stored, want) {
		return fmt.Errorf("metadata: %w", errChecksum)
	}
	return nil
}

func (s *Store) verifyNewestSnapshot() error {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return err
	}
	meta, data, err := s.Open(list[0].ID)
	if err != nil {
		return err
	}
	_ = data.Close() // read-only
	if meta.Term > s.state.term {
		return corrupt(s.path(databaseFile),
			fmt.Errorf("it is at term %d, older than snapshot %s at term %d", s.state.term, meta.ID, meta.Term))
	}
	s.mark.snapshotIndex = meta.Index
	s.sizes.addSnapshot(meta.Index, meta.Size)
	return nil
}
