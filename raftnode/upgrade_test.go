package raftnode

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/statefile"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/raftnode/store"
)

// signInEntry is in the early form if asOf is 0.
func signInEntry(t *testing.T, token byte, asOf uint64) []byte {
	t.Helper()
	signIn := &replogv1.SignIn{
		Issuer: "https://id.example.org", Subject: "1", Name: "ann", Role: "submitter",
		Hash: bytes.Repeat([]byte{token}, 32), AsOfIndex: asOf,
	}
	entry, err := fsm.EncodeBatch([]*replogv1.Command{{Wall: 1, Kind: &replogv1.Command_SignIn{SignIn: signIn}}})
	if err != nil {
		t.Fatal(err)
	}
	return entry
}

func withStore(t *testing.T, dataDir string, use func(*store.Store) error) {
	t.Helper()
	st, err := store.Open(filepath.Join(dataDir, Dir), hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(use(st), st.Close()); err != nil {
		t.Fatal(err)
	}
}

func appendEntries(t *testing.T, dataDir string, entries ...[]byte) {
	t.Helper()
	withStore(t, dataDir, func(st *store.Store) error {
		last, err := st.LastIndex()
		for i, data := range entries {
			err = errors.Join(err, st.StoreLog(&raft.Log{Index: last + uint64(i) + 1, Term: 1, Type: raft.LogCommand, Data: data}))
		}
		return err
	})
}

// acceptedCommands replays the log.
func acceptedCommands(t *testing.T, dataDir string) (accepted int) {
	t.Helper()
	withStore(t, dataDir, func(st *store.Store) error {
		state := fsm.New()
		var entry raft.Log
		for index := uint64(1); st.GetLog(index, &entry) == nil; index++ {
			out, err := state.Apply(index, entry.Data)
			if err != nil {
				return err
			}
			if out.Results[0].Err() == nil {
				accepted++
			}
		}
		return nil
	})
	return accepted
}

func fileContents(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		files[path] = string(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func upgrade(dataDir string) (excluded bool, err error) {
	err = Upgrade(dataDir, func() error { excluded = true; return nil }, hclog.NewNullLogger())
	return excluded, err
}

func TestUpgradeDir_CompletesAfterAnInterruptionAtAnyStep(t *testing.T) {
	t.Parallel()
	killed := errors.New("killed")
	for name, interrupt := range map[string]func(dataDir string) error{
		"before the log is marked": func(dataDir string) error {
			if err := Upgrade(dataDir, func() error { return killed }, hclog.NewNullLogger()); !errors.Is(err, killed) {
				return errors.Join(err, errors.New("the conversion has continued"))
			}
			return nil
		},
		"before the format is recorded": func(dataDir string) error {
			_, err := upgrade(dataDir)
			return errors.Join(err, os.Remove(filepath.Join(dataDir, Dir, formatFile)))
		},
	} {
		dir := t.TempDir()
		appendEntries(t, dir, signInEntry(t, 1, 0), signInEntry(t, 2, 0))
		if got := acceptedCommands(t, dir); got != 1 {
			t.Fatalf("today's rules accept %d early sign-ins, want 1", got)
		}
		if err := interrupt(dir); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if excluded, err := upgrade(dir); err != nil || !excluded {
			t.Fatalf("%s: got %v and excluded = %t, want older versions excluded", name, err, excluded)
		}
		if got := acceptedCommands(t, dir); got != 2 {
			t.Errorf("%s: %d sign-ins are accepted, want both", name, got)
		}
		appendEntries(t, dir, signInEntry(t, 3, 0))
		before := fileContents(t, dir)
		if _, err := upgrade(dir); err != nil || !maps.Equal(before, fileContents(t, dir)) {
			t.Errorf("%s: the next start has converted again (%v)", name, err)
		}
	}
}

func TestUpgradeDir_LeavesTheCurrentFormOpenToARollback(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	appendEntries(t, dir, signInEntry(t, 1, 1))
	before := fileContents(t, dir)
	excluded, err := upgrade(dir)
	after := fileContents(t, dir)
	delete(after, filepath.Join(dir, Dir, formatFile))
	if err != nil || excluded || !maps.Equal(before, after) {
		t.Errorf("got %v and excluded = %t, want only a new %s", err, excluded, formatFile)
	}
}

func TestUpgradeDir_NamesAnotherVersionAndChangesNothing(t *testing.T) {
	t.Parallel()
	older, newer := t.TempDir(), t.TempDir()
	unknownCommand := []byte{0x0a, 0x03, 0xfa, 0x3f, 0x00}
	appendEntries(t, older, signInEntry(t, 1, 0), unknownCommand)
	appendEntries(t, newer, signInEntry(t, 1, 1))
	if err := statefile.Write(filepath.Join(newer, Dir, formatFile), formatRecord{Format: currentFormat + 1}); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{older, newer} {
		before := fileContents(t, dir)
		excluded, err := upgrade(dir)
		if !errors.Is(err, fsm.ErrVersion) || strings.Contains(err.Error(), "corrupt") {
			t.Errorf("got %v, want ErrVersion", err)
		}
		if excluded || !maps.Equal(before, fileContents(t, dir)) {
			t.Errorf("files have changed, although: %v", err)
		}
	}
}

func TestUpgradeDir_RefusesACorruptEarlyLog(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	appendEntries(t, dir, signInEntry(t, 1, 0))
	path := filepath.Join(dir, Dir, "raft.db")
	damaged := strings.ReplaceAll(fileContents(t, dir)[path], "submitter", "submittex")
	if err := os.WriteFile(path, []byte(damaged), 0o600); err != nil {
		t.Fatal(err)
	}
	if excluded, err := upgrade(dir); !errors.Is(err, store.ErrCorrupt) || excluded {
		t.Errorf("got %v and excluded = %t, want ErrCorrupt", err, excluded)
	}
}
