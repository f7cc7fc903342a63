package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/hearthd/hearth/internal/atomicfile"
)

// watermark is a lower bound on what the store contains, kept in a file of its own.
//
// Checksums cannot detect data that has disappeared. One flipped bit in a bbolt meta page silently
// rolls back the last transaction, and hashicorp/raft skips a snapshot with unreadable metadata.
// A replica that forgets an acknowledged entry or a vote breaks Raft's safety guarantees.
//
// The file is smaller than a disk sector, so overwriting it in place is atomic.
type watermark struct {
	file          *os.File
	logIndex      uint64 // last log entry
	snapshotIndex uint64 // newest snapshot
	stateVersion  uint64 // hardState.version
}

func openWatermark(path string) (*watermark, error) {
	w := &watermark{}
	sealed, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		sealed = w.encode()
		err = atomicfile.Write(path, sealed, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("open Raft watermark: %w", err)
	}
	data, err := unseal(sealed, 3*8)
	if err != nil {
		return nil, corrupt(path, err)
	}
	decodeUint64s(data, &w.logIndex, &w.snapshotIndex, &w.stateVersion)
	w.file, err = os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("open Raft watermark: %w", err)
	}
	return w, nil
}

func (w *watermark) encode() []byte {
	return seal(encodeUint64s(w.logIndex, w.snapshotIndex, w.stateVersion))
}

// saveRaised is called after new data has been synced. It neither syncs nor reports an error,
// because the previous watermark is still a valid lower bound.
func (w *watermark) saveRaised() { _, _ = w.file.WriteAt(w.encode(), 0) }

// saveLowered must succeed before data is deleted.
func (w *watermark) saveLowered() error {
	if _, err := w.file.WriteAt(w.encode(), 0); err != nil {
		return err
	}
	return w.file.Sync()
}

func (w *watermark) close() error { return w.file.Close() }
