//go:build linux

package state

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/test/support/fliptest"
)

func TestIdentity_PersistsAcrossRestarts(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	now := time.Date(2026, 11, 30, 6, 15, 0, 0, time.UTC)
	first, err := OpenIdentity(dir, now)
	if err != nil {
		t.Fatal(err)
	}
	if !workerIDPattern().MatchString(string(first.ID)) || !strings.HasPrefix(string(first.ID), "worker-20261130061500-") {
		t.Errorf("id %q is not of the documented form", first.ID)
	}
	if err := first.Bump(); err != nil {
		t.Fatal(err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	second, err := OpenIdentity(dir, now.Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = second.Close() }()
	if second.ID != first.ID || second.Incarnation != 3 {
		t.Errorf("got %s incarnation %d, want %s incarnation 3", second.ID, second.Incarnation, first.ID)
	}
	info, err := os.Stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode().Perm(); got != 0o700 {
		t.Errorf("data directory has mode %o, want 700", got)
	}
}

func TestIdentity_LocksDataDir(t *testing.T) {
	dir := t.TempDir()
	first, err := OpenIdentity(dir, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = first.Close() }()
	if _, err := OpenIdentity(dir, time.Now()); !errors.Is(err, ErrLocked) {
		t.Errorf("second worker: got %v, want ErrLocked", err)
	}
}

func TestIdentity_RejectsCorruptFile(t *testing.T) {
	for name, content := range map[string]string{
		"invalid JSON":         "worker",
		"empty":                "",
		"unknown version":      `{"version":9,"worker_id":"worker-20261130061500-00000000","incarnation":1}`,
		"path traversal in ID": `{"version":1,"worker_id":"../x","incarnation":1}`,
		"trailing data":        `{"version":1,"worker_id":"worker-20261130061500-00000000","incarnation":1} x`,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			// Valid JSON gets a valid checksum, so that its fields are checked.
			if b, err := statefile.Marshal(json.RawMessage(content)); err == nil {
				content = string(b)
			}
			if err := os.WriteFile(filepath.Join(dir, identityFile), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			if i, err := OpenIdentity(dir, time.Now()); err == nil {
				t.Errorf("got %s, want an error", i.ID)
			}
			// The failed open must release the lock.
			if err := os.Remove(filepath.Join(dir, identityFile)); err != nil {
				t.Fatal(err)
			}
			i, err := OpenIdentity(dir, time.Now())
			if err != nil {
				t.Fatal(err)
			}
			_ = i.Close()
		})
	}
}

func TestIdentity_NewerDirectoryIsLeftUnchanged(t *testing.T) {
	for _, newer := range []string{`{"version":2}`, `{"version":2,"added":true}`} {
		dir := t.TempDir()
		i, err := OpenIdentity(dir, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(i.Close(), statefile.Write(i.path(), json.RawMessage(newer))); err != nil {
			t.Fatal(err)
		}
		if err := fliptest.Unchanged(dir, func() { _, err = OpenIdentity(dir, time.Now()) }); err != nil {
			t.Error(err)
		}
		if err == nil || !strings.Contains(err.Error(), "version of Hearth") {
			t.Errorf("%s: got %v, want an error that names the fix", newer, err)
		}
	}
}
