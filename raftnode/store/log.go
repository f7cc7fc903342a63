package store

import (
	"bytes"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"
)

// EntryChecksum returns the checksum of an entry's index, term, type and data. The leader stores it
// in raft.Log.Extensions, and it is replicated unchanged from there.
func EntryChecksum(e *raft.Log) []byte {
	return checksum(encodeUint64s(e.Index, e.Term, uint64(e.Type)), e.Data)
}

// VerifyEntry returns an error if the entry's checksum is missing or wrong.
func VerifyEntry(e *raft.Log) error {
	if !bytes.Equal(e.Extensions, EntryChecksum(e)) {
		return errChecksum
	}
	return nil
}

// FirstIndex implements raft.LogStore.
func (s *Store) FirstIndex() (_ uint64, err error) {
	defer s.recoverCorruption(&err, debug.SetPanicOnFault(true))
	return s.db.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (s *Store) LastIndex() (_ uint64, err error) {
	defer s.recoverCorruption(&err, debug.SetPanicOnFault(true))
	return s.db.LastIndex()
}

// GetLog implements raft.LogStore. It returns [ErrCorrupt] if the entry fails verification, or if
// it is missing although it was neither truncated nor covered by a snapshot.
func (s *Store) GetLog(index uint64, e *raft.Log) error {
	err := s.readEntry(index, e)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	// Read again under the lock, so that a concurrent append does not look like data loss.
	s.mu.Lock()
	defer s.mu.Unlock()
	err = s.readEntry(index, e)
	if errors.Is(err, raft.ErrLogNotFound) && s.mark.snapshotIndex < index && index <= s.mark.logIndex {
		return corrupt(s.path(databaseFile), fmt.Errorf("log entry %d is missing", index))
	}
	return err
}

func (s *Store) readEntry(index uint64, e *raft.Log) (err error) {
	defer s.recoverCorruption(&err, debug.SetPanicOnFault(true))
	*e = raft.Log{}
	err = s.db.GetLog(index, e)
	switch {
	case errors.Is(err, raft.ErrLogNotFound), errors.Is(err, bolterrors.ErrDatabaseNotOpen):
		return err
	case err == nil && e.Index != index:
		err = fmt.Errorf("found entry %d instead", e.Index)
	case err == nil:
		err = VerifyEntry(e)
	}
	if err != nil {
		return corrupt(s.path(databaseFile), fmt.Errorf("log entry %d: %w", index, err))
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (s *Store) StoreLog(e *raft.Log) error { return s.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore. It adds the checksum, in place, to entries that have none.
// Those were created by this node: the caller must check entries from a peer with [VerifyEntry].
func (s *Store) StoreLogs(entries []*raft.Log) (err error) {
	if len(entries) == 0 {
		return nil
	}
	for _, e := range entries {
		if len(e.Extensions) == 0 {
			e.Extensions = EntryChecksum(e)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.recoverCorruption(&err, debug.SetPanicOnFault(true))
	if err := s.db.StoreLogs(entries); err != nil {
		return err
	}
	for _, e := range entries {
		s.sizes.add(e.Index, entryBytes(e))
	}
	s.mark.logIndex = entries[len(entries)-1].Index
	s.mark.saveRaised()
	return nil
}

// DeleteRange implements raft.LogStore.
func (s *Store) DeleteRange(first, last uint64) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.recoverCorruption(&err, debug.SetPanicOnFault(true))
	if 0 < first && first <= s.mark.logIndex && s.mark.logIndex <= last {
		before := s.mark.logIndex
		s.mark.logIndex = first - 1
		if err := s.mark.saveLowered(); err != nil {
			s.mark.logIndex = before // a retry must save it again
			return err
		}
	}
	if err := s.db.DeleteRange(first, last); err != nil {
		return err
	}
	s.sizes.remove(first, last)
	return nil
}

// IsMonotonic implements raft.MonotonicLogStore. It makes Raft delete the whole log after it
// installs a snapshot. Otherwise conflicting entries after the snapshot would survive
// (https://github.com/hashicorp/raft/issues/697).
func (*Store) IsMonotonic() bool { return true }

// verifyLog reads and measures the log from its end. It must reach back to the newest snapshot without a gap.
func (s *Store) verifyLog() error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	s.mark.logIndex = max(s.mark.logIndex, last)
	var sizes []int64 // the newest first
	for index := s.mark.logIndex; index > 0; index-- {
		var e raft.Log
		err := s.GetLog(index, &e)
		if errors.Is(err, raft.ErrLogNotFound) {
			break
		}
		if err != nil {
			return err
		}
		sizes = append(sizes, entryBytes(&e))
	}
	for age, size := range slices.Backward(sizes) {
		s.sizes.add(s.mark.logIndex-uint64(age), size)
	}
	return nil
}
