//go:build linux

package state

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/supervisor"
)

const (
	identityFile = datadir.WorkerIdentity
	// identityVersion is the format of the whole data directory. Increment it for any change that an
	// older worker would misread, because only this check precedes all writes.
	identityVersion = 1
)

// LockFile is the name of the file that LockDir locks.
const LockFile = "lock"

// ErrLocked means that another worker holds the lock on the directory.
var ErrLocked = errors.New("each worker needs its own --data-dir and --work-dir")

// workerIDPattern validates IDs read from disk, which are used in paths and environment variables.
func workerIDPattern() *regexp.Regexp { return regexp.MustCompile(`^worker-[0-9]{14}-[0-9a-f]{8}$`) }

// Identity is the worker's persistent ID and incarnation. It holds the data directory lock until
// Close. Callers must not modify its fields. Not safe for concurrent use.
type Identity struct {
	dir  string
	lock *datadir.Lock

	ID          model.WorkerID
	Incarnation uint64
	BootID      string
	Proc        supervisor.Proc // this process
	// NewJournal is set from a start without a journal until Registered, also across restarts. The
	// journal may then lack processes that ran.
	NewJournal bool
}

type identityState struct {
	Version     int            `json:"version"`
	Worker      model.WorkerID `json:"worker_id"`
	Incarnation uint64         `json:"incarnation"`
	NewJournal  bool           `json:"new_journal,omitempty"`
}

// OpenIdentity creates dir with mode 0700 if necessary, locks it, loads or generates the worker ID,
// and persists a new incarnation. now is the timestamp for a new ID. Call it before OpenJournal.
func OpenIdentity(dir string, now time.Time) (*Identity, error) {
	if err := datadir.CheckDaemon(dir, "worker"); err != nil {
		return nil, err
	}
	if err := datadir.Prepare(dir); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if err := os.Chmod(dir, 0o700); err != nil { //nolint:gosec // a directory needs its x bit
		return nil, fmt.Errorf("set data directory permissions: %w", err)
	}
	lock, err := LockDir(dir)
	if err != nil {
		return nil, err
	}
	i := &Identity{dir: dir, lock: lock}
	if err := i.load(now); err != nil {
		return nil, errors.Join(err, i.Close())
	}
	return i, nil
}

// load reads the identity file, or generates a worker ID if there is none, and then starts a new incarnation.
func (i *Identity) load(now time.Time) error {
	boot, err := supervisor.BootID()
	if err != nil {
		return err
	}
	i.BootID = boot
	i.Proc, err = supervisor.ProcOf(os.Getpid())
	if err != nil {
		return err
	}
	var state identityState
	err = statefile.Read(i.path(), &state)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		id, err := newWorkerID(now)
		if err != nil {
			return err
		}
		state = identityState{Version: identityVersion, Worker: id}
	case errors.Is(err, statefile.ErrCorrupt):
		return fmt.Errorf("%w; move the data directory aside and restart the worker to join with a new ID", err)
	case err != nil:
		return fmt.Errorf("worker identity: %w", err)
	case state.Version != identityVersion:
		return fmt.Errorf("%s: the data directory has format %d, but this version reads format %d; "+
			"run the version of Hearth that wrote it, or move the directory aside to join with a new ID",
			i.path(), state.Version, identityVersion)
	case !workerIDPattern().MatchString(string(state.Worker)):
		return fmt.Errorf("worker identity: %s: invalid worker ID %q", i.path(), state.Worker)
	}
	_, err = os.Stat(filepath.Join(i.dir, JournalFile))
	journalMissing := errors.Is(err, fs.ErrNotExist)
	i.ID, i.Incarnation = state.Worker, state.Incarnation
	// The flag outlasts restarts until a leader has seen it, although this start creates a journal.
	i.NewJournal = state.NewJournal || journalMissing
	return i.Bump()
}

// Bump increments the incarnation and persists it.
func (i *Identity) Bump() error { return i.store(i.Incarnation+1, i.NewJournal) }

// Registered clears NewJournal. Call it once a leader has committed the worker's inventory.
func (i *Identity) Registered() error {
	if !i.NewJournal {
		return nil
	}
	return i.store(i.Incarnation, false)
}

func (i *Identity) store(incarnation uint64, newJournal bool) error {
	next := identityState{Version: identityVersion, Worker: i.ID, Incarnation: incarnation, NewJournal: newJournal}
	if err := statefile.Write(i.path(), next); err != nil {
		return fmt.Errorf("persist incarnation %d: %w", incarnation, err)
	}
	i.Incarnation, i.NewJournal = incarnation, newJournal
	return nil
}

func (i *Identity) path() string { return filepath.Join(i.dir, identityFile) }

// Close releases the data directory. Idempotent.
func (i *Identity) Close() error { return i.lock.Close() }

// LockDir locks dir without blocking, or returns ErrLocked. The lock is released on Close or
// process exit.
func LockDir(dir string) (*datadir.Lock, error) {
	path := filepath.Join(dir, LockFile)
	lock, err := datadir.TryLock(path)
	if errors.Is(err, datadir.ErrLocked) {
		return nil, fmt.Errorf("%s is in use by %s: %w", dir, proc.FileHolder(path), ErrLocked)
	}
	return lock, err
}

func newWorkerID(now time.Time) (model.WorkerID, error) {
	var b [4]byte
	if _, err := rand.Read(b[:]); err != nil {
		return "", fmt.Errorf("generate worker ID: %w", err)
	}
	return model.WorkerID("worker-" + now.UTC().Format("20060102150405") + "-" + hex.EncodeToString(b[:])), nil
}
