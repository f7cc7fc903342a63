package raftnode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/raftnode/store"
)

// In format 2 of the Raft directory, every log entry of the early form is marked as such (see fsm.Origin). Format 1 has
// no formatFile. A version that writes format 1 in its later form ignores that file, so a rollback to it works.
const (
	formatFile    = "format.json"
	currentFormat = 2
)

type formatRecord struct {
	Format int `json:"format"`
}

// Upgrade converts the Raft files of a stopped master to the current format. Call it before Open or Recover.
//
// It changes nothing unless it can read everything, and otherwise returns fsm.ErrVersion or store.ErrCorrupt. Before
// it changes a log of the early form, it calls excludeOlder, which must durably keep older versions from
// opening the directory. Each step is atomic and repeatable, and the format is recorded last, so the next call
// completes an interrupted one.
func Upgrade(dataDir string, excludeOlder func() error, log hclog.Logger) error {
	dir := filepath.Join(dataDir, Dir)
	path := filepath.Join(dir, formatFile)
	var recorded formatRecord
	switch err := statefile.Read(path, &recorded); {
	case errors.Is(err, fs.ErrNotExist):
	case errors.Is(err, statefile.ErrCorrupt):
		return fmt.Errorf("%w: %w", store.ErrCorrupt, err)
	case err != nil:
		return err
	case recorded.Format != currentFormat:
		return fmt.Errorf("%s was %w (it has format %d, and this version reads up to %d); run the newer version",
			dir, fsm.ErrVersion, recorded.Format, currentFormat)
	default:
		return nil
	}
	var origin fsm.Origin
	entries, err := readFormat1(dir, &origin, log)
	if err != nil {
		return err
	}
	if err := origin.Err(); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if origin.Early() {
		log.Info("converting the Raft log; older versions can no longer open it", "entries", len(entries))
		if err := excludeOlder(); err != nil {
			return err
		}
	}
	if mark := origin.Mark(); mark != nil {
		if err := markEntries(dir, entries, mark, log); err != nil {
			return fmt.Errorf("convert the Raft log in %s: %w", dir, err)
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create Raft directory: %w", err)
	}
	return statefile.Write(path, formatRecord{Format: currentFormat})
}

// readFormat1 verifies the files without changing them, adds them to origin, and returns the log.
func readFormat1(dir string, origin *fsm.Origin, log hclog.Logger) (entries []*raft.Log, err error) {
	st, err := store.OpenReadOnly(dir, log)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, st.Close()) }()
	snapshotIndex, err := addNewestSnapshot(origin, st)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	first, firstErr := st.FirstIndex()
	last, lastErr := st.LastIndex()
	if err := errors.Join(firstErr, lastErr); err != nil {
		return nil, err
	}
	for index := max(first, 1); index <= last; index++ {
		entry := new(raft.Log)
		err := st.GetLog(index, entry)
		if errors.Is(err, raft.ErrLogNotFound) { // the snapshot covers it
			continue
		}
		if err != nil {
			return nil, err
		}
		entries = append(entries, entry)
		if entry.Type != raft.LogCommand {
			continue
		}
		// This master never applies the entries before its snapshot, so they may be of any age.
		if err := origin.AddEntry(entry.Data); err != nil && index > snapshotIndex {
			return nil, fmt.Errorf("%s: log entry %d: %w", dir, index, err)
		}
	}
	return entries, nil
}

// addNewestSnapshot returns the index of that snapshot, or 0 if there is none.
func addNewestSnapshot(origin *fsm.Origin, st *store.Store) (uint64, error) {
	list, err := st.List()
	if err != nil || len(list) == 0 {
		return 0, err
	}
	meta, data, err := st.Open(list[0].ID)
	if err != nil {
		return 0, err
	}
	return meta.Index, errors.Join(origin.AddSnapshot(data), data.Close())
}

// markEntries replaces the entries in one transaction. It includes those before the snapshot, because this master may
// have to send them to one that lags behind.
func markEntries(dir string, entries []*raft.Log, mark []byte, log hclog.Logger) error {
	for _, entry := range entries {
		if entry.Type == raft.LogCommand {
			entry.Data = slices.Concat(entry.Data, mark)
			entry.Extensions = store.EntryChecksum(entry)
		}
	}
	st, err := store.Open(dir, log)
	if err != nil {
		return err
	}
	return errors.Join(st.StoreLogs(entries), st.Close())
}
