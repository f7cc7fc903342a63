//go:build linux

package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hearthd/hearth/internal/recordlog"
)

const (
	exitLogName   = "exits.log"
	exitLogHeader = "hearth-supervisor-exits 1\n"
)

func exitFormat() recordlog.Format {
	return recordlog.Format{Header: exitLogHeader, Limit: maxExitBytes}
}

// exitStore persists exits until the agent acknowledges them with Forget. A saved exit survives a
// process crash immediately and is synced a few milliseconds later. After a power loss in between,
// the executor is reported as lost, just as if it had still been running. It is safe for concurrent
// use.
type exitStore struct {
	path string

	mu   sync.Mutex // guards the fields below
	log  *recordlog.Log
	live map[string][]byte // encoded exits by key, for compaction
}

// exitRecord is either an exit or a tombstone for one.
type exitRecord struct {
	Exit      *Entry `json:"exit,omitempty"`
	Forgotten string `json:"forgotten,omitempty"`
}

func newExitStore(path string) *exitStore {
	return &exitStore{path: path, live: make(map[string][]byte)}
}

// load replays and compacts the log, then opens it for appending. note describes a dropped torn
// write, if any.
func (s *exitStore) load() (entries []Entry, note string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := make(map[string]Entry)
	note, err = readExits(s.path, func(payload []byte) error {
		r, err := decodeExit(payload)
		if err != nil {
			return err
		}
		if r.Exit == nil {
			delete(found, r.Forgotten)
			return nil
		}
		found[r.Exit.Key] = *r.Exit
		return nil
	})
	if err != nil {
		return nil, "", fmt.Errorf("load exit log: %w", err)
	}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		e := found[key]
		s.live[key], err = encodeExit(exitRecord{Exit: &e})
		if err != nil {
			return nil, "", err
		}
		entries = append(entries, e)
	}
	s.log, err = recordlog.Create(s.path, exitFormat(), s.records()...)
	if err != nil {
		return nil, "", fmt.Errorf("open exit log: %w", err)
	}
	return entries, note, nil
}

// readExits is recordlog.Read with repair instructions for a corrupt file.
func readExits(path string, each func(payload []byte) error) (note string, err error) {
	note, err = recordlog.Read(path, exitFormat(), each)
	if errors.Is(err, recordlog.ErrCorrupt) {
		err = fmt.Errorf("%w; delete it and restart the worker, "+
			"which reports executors with an unknown exit status as lost", err)
	}
	return note, err
}

// records returns the compacted log. The caller holds mu.
func (s *exitStore) records() [][]byte {
	out := make([][]byte, 0, len(s.live))
	for _, key := range slices.Sorted(maps.Keys(s.live)) {
		out = append(out, s.live[key])
	}
	return out
}

// save records the exit of e. It is idempotent.
func (s *exitStore) save(e Entry) error {
	record, err := encodeExit(exitRecord{Exit: &e})
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.live[e.Key] = record
	if err := s.write(record); err != nil {
		return fmt.Errorf("write exit of %s: %w", e.Key, err)
	}
	return nil
}

// forget deletes the exit of key, if any. If the tombstone is lost, the next supervisor reports the
// exit again, which is harmless.
func (s *exitStore) forget(key string) error {
	record, err := encodeExit(exitRecord{Forgotten: key})
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.live[key]; !known {
		return nil
	}
	delete(s.live, key)
	if err := s.write(record); err != nil {
		return fmt.Errorf("forget exit of %s: %w", key, err)
	}
	return nil
}

// write appends record to the log, or rewrites the log from s.live if it is broken or due for
// compaction. The caller holds mu and has already updated s.live.
func (s *exitStore) write(record []byte) error {
	if s.log == nil {
		return errors.New("exit log is not open")
	}
	_, records, broken := s.log.Size()
	mostlyGarbage := records >= compactMinRecords && records >= compactMinRatio*len(s.live)
	if broken || mostlyGarbage {
		return s.log.Rewrite(s.records()...)
	}
	return s.log.Append(record)
}

// close syncs and closes the log. It is idempotent.
func (s *exitStore) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.log == nil {
		return nil
	}
	err := s.log.Close()
	s.log = nil
	return err
}

func encodeExit(r exitRecord) ([]byte, error) {
	b, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode exit: %w", err)
	}
	return b, nil
}

// decodeExit parses and validates one record of the exit log.
func decodeExit(b []byte) (r exitRecord, err error) {
	if err := decodeStrict(b, &r); err != nil {
		return r, err
	}
	if (r.Exit == nil) == (r.Forgotten == "") {
		return r, errors.New("record must hold either an exit or a tombstone")
	}
	if r.Exit == nil {
		return r, checkKey(r.Forgotten)
	}
	if r.Exit.State != StateExited || r.Exit.Exit == nil {
		return r, errors.New("recorded entry has not exited")
	}
	return r, checkKey(r.Exit.Key)
}
