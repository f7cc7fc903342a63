package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/hearthd/hearth/internal/atomicfile"
)

const (
	databaseFile  = "raft.db"
	watermarkFile = "watermark"
	appliedFile   = "applied"
	snapshotsDir  = "snapshots"
	// These two names are chosen by raft.FileSnapshotStore.
	snapshotData     = "state.bin"
	unfinishedSuffix = ".tmp"

	snapshotsRetained = 2
	// lockTimeout is how long Open waits for another process to release the database.
	lockTimeout = 2 * time.Second
)

// ErrCorrupt is wrapped by every error that reports corrupt or lost data. The message names the
// file. The repair depends on the caller.
var ErrCorrupt = errors.New("corrupt Raft data")

// Store implements raft.LogStore, raft.StableStore and raft.SnapshotStore on one directory. It is
// safe for concurrent use. Writes block until they are synced to disk.
type Store struct {
	dir       string
	readOnly  bool
	db        *raftboltdb.BoltStore
	snapshots *raft.FileSnapshotStore
	sizes     Sizes
	applied   Applied

	mu              sync.Mutex // serializes writes with the watermark updates that describe them
	mark            *watermark
	state           hardState
	pendingVoteTerm uint64
}

// Open opens or creates the store in dir and verifies the log, the term and vote, and the newest
// snapshot. It returns [ErrCorrupt] if verification fails, and another error if the directory is
// inaccessible or in use by another process.
func Open(dir string, logger hclog.Logger) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create Raft directory: %w", err)
	}
	return opened(&Store{dir: dir}, logger)
}

// OpenReadOnly is Open for a caller that must leave the database as it is, which bbolt otherwise writes to as it
// opens. It returns fs.ErrNotExist if there is no database.
func OpenReadOnly(dir string, logger hclog.Logger) (*Store, error) {
	if _, err := os.Stat(filepath.Join(dir, databaseFile)); err != nil {
		return nil, err
	}
	return opened(&Store{dir: dir, readOnly: true}, logger)
}

func opened(s *Store, logger hclog.Logger) (*Store, error) {
	if err := s.open(logger); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Store) open(logger hclog.Logger) (err error) {
	defer s.recoverCorruption(&err, debug.SetPanicOnFault(true))
	if err = s.openDatabase(); err != nil {
		return err
	}
	if !s.readOnly {
		if err = s.removeUnfinished("*"); err != nil {
			return fmt.Errorf("remove unfinished Raft snapshots: %w", err)
		}
	}
	s.applied.load(s.path(appliedFile))
	s.snapshots, err = raft.NewFileSnapshotStoreWithLogger(s.dir, snapshotsRetained, logger)
	if err != nil {
		return fmt.Errorf("open Raft snapshots in %s: %w", s.dir, err)
	}
	s.mark, err = openWatermark(s.path(watermarkFile))
	if err != nil {
		return err
	}
	if err = s.loadHardState(); err != nil {
		return err
	}
	if err = s.verifyNewestSnapshot(); err != nil {
		return err
	}
	return s.verifyLog()
}

func (s *Store) openDatabase() error {
	path := s.path(databaseFile)
	err := createDatabase(path)
	if err == nil {
		err = checkPages(path)
	}
	if err == nil {
		s.db, err = raftboltdb.New(raftboltdb.Options{
			Path: path, MsgpackUseNewTimeFormat: true,
			// As in Consul and Vault: log compaction leaves a large freelist, which bbolt would
			// otherwise rewrite on every commit.
			BoltOptions: &bbolt.Options{
				Timeout: lockTimeout, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, ReadOnly: s.readOnly,
			},
		})
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("%s is locked by another process; is a second master running on this data directory?", path)
	case isSystemError(err):
		return fmt.Errorf("open %s: %w", path, err)
	}
	return corrupt(path, err)
}

// createDatabase creates a missing database atomically. A partial file left by a crash or a full
// disk would look corrupt on the next start.
func createDatabase(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	temp := path + ".tmp"
	if err := os.RemoveAll(temp); err != nil {
		return err
	}
	db, err := bbolt.Open(temp, 0o600, nil)
	if err != nil {
		return err
	}
	if err := errors.Join(db.Close(), os.Rename(temp, path)); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

// Close releases the files. Call it once, after Raft has shut down.
func (s *Store) Close() error {
	errs := []error{s.applied.close()}
	if s.mark != nil {
		errs = append(errs, s.mark.close())
	}
	if s.db != nil {
		errs = append(errs, s.db.Close())
	}
	return errors.Join(errs...)
}

func (s *Store) path(elem ...string) string { return filepath.Join(s.dir, filepath.Join(elem...)) }

// recoverCorruption turns a panic into ErrCorrupt: bbolt trusts its memory-mapped pages, and panics
// or faults on a corrupt one. Defer it with the result of debug.SetPanicOnFault(true).
func (s *Store) recoverCorruption(err *error, panicOnFault bool) {
	debug.SetPanicOnFault(panicOnFault)
	if r := recover(); r != nil {
		*err = corrupt(s.path(databaseFile), fmt.Errorf("%v", r))
	}
}

func corrupt(path string, cause error) error {
	// The cause is not wrapped, so that a lost entry does not match raft.ErrLogNotFound.
	return fmt.Errorf("%w in %s: %s", ErrCorrupt, path, cause.Error())
}

// isSystemError reports whether err describes the environment, such as a missing permission, and
// not the content of a file.
func isSystemError(err error) bool {
	var errno syscall.Errno
	return errors.As(err, &errno) && !errors.Is(err, fs.ErrNotExist)
}

var errChecksum = errors.New("checksum mismatch")

// checksum returns the big-endian CRC-32C of the concatenated parts.
func checksum(parts ...[]byte) []byte {
	h := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	for _, part := range parts {
		h.Write(part)
	}
	return h.Sum(nil)
}

// seal prefixes data with its checksum.
func seal(data []byte) []byte { return append(checksum(data), data...) }

// unseal verifies the output of seal and returns the data, which has at least minSize bytes.
func unseal(sealed []byte, minSize int) ([]byte, error) {
	if len(sealed) < crc32.Size+minSize || !bytes.Equal(sealed[:crc32.Size], checksum(sealed[crc32.Size:])) {
		return nil, errChecksum
	}
	return sealed[crc32.Size:], nil
}

func encodeUint64s(values ...uint64) []byte {
	b := make([]byte, 0, 8*len(values))
	for _, v := range values {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

// decodeUint64s is the inverse of encodeUint64s. It returns the remaining bytes.
func decodeUint64s(b []byte, values ...*uint64) []byte {
	for _, v := range values {
		*v, b = binary.BigEndian.Uint64(b), b[8:]
	}
	return b
}
