package store

import (
	"os"
)

// Applied records the newest log entry that this master has applied, with the state hash after it.
//
// The record is only evidence for the next start, so it is never synced, and a missing or corrupt file counts as no
// record. It survives a crash of the process, but may be out of date after a power cut. Use it from one goroutine.
type Applied struct {
	path  string
	file  *os.File // opened by the first Save
	index uint64
	hash  [16]byte
}

// Applied returns the store's record of the newest applied entry.
func (s *Store) Applied() *Applied { return &s.applied }

func (a *Applied) load(path string) {
	a.path = path
	sealed, _ := os.ReadFile(path) // unseal rejects an empty result
	if data, err := unseal(sealed, 8+len(a.hash)); err == nil {
		copy(a.hash[:], decodeUint64s(data, &a.index))
	}
}

// Last returns the record. The index is 0 if there is none.
func (a *Applied) Last() (index uint64, hash [16]byte) { return a.index, a.hash }

// Save replaces the record, unless it is of a later entry, as it is while the master replays its log. It reports no
// error, because the previous record is still true.
func (a *Applied) Save(index uint64, hash [16]byte) {
	if index < a.index {
		return
	}
	if a.file == nil {
		file, err := os.OpenFile(a.path, os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return
		}
		a.file = file
	}
	a.index, a.hash = index, hash
	_, _ = a.file.WriteAt(seal(append(encodeUint64s(index), hash[:]...)), 0)
}

// Forget removes the record. Do not call Save afterwards.
func (a *Applied) Forget() error { return os.RemoveAll(a.path) }

func (a *Applied) close() error {
	if a.file == nil {
		return nil
	}
	return a.file.Close()
}
