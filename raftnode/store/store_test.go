package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/test/support/testtier"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t testing.TB, dir string) *Store {
	t.Helper()
	s, err := Open(dir, hclog.NewNullLogger())
	must(t, err)
	return s
}

func entry(index uint64, padding int) *raft.Log {
	return &raft.Log{Index: index, Term: 2, Data: append(fmt.Appendf(nil, "payload-%d;", index), make([]byte, padding)...)}
}

func snapshot(t testing.TB, s *Store, index uint64) {
	t.Helper()
	_, trans := raft.NewInmemTransport("")
	sink, err := s.Create(1, index, 2, raft.Configuration{Servers: []raft.Server{{ID: "m1", Address: "a:1"}}}, 1, trans)
	must(t, err)
	_, err = fmt.Fprint(sink, "state at ", index)
	must(t, errors.Join(err, sink.Close()))
}

// populate returns a store with a vote, two snapshots and a log that spans branch, leaf and
// overflow pages.
func populate(t testing.TB, dir string) *Store {
	t.Helper()
	s := open(t, dir)
	must(t, s.SetUint64([]byte(KeyCurrentTerm), 2))
	must(t, s.SetUint64([]byte(keyLastVoteTerm), 2))
	must(t, s.Set([]byte(keyLastVoteCand), []byte("m2")))
	for index := range uint64(8) {
		must(t, s.StoreLog(entry(index+1, 1100)))
	}
	snapshot(t, s, 2)
	snapshot(t, s, 3)
	must(t, s.DeleteRange(1, 2))
	must(t, s.StoreLog(entry(9, 4000)))
	return s
}

// contents returns everything that Raft needs from a store to restart.
func contents(t testing.TB, s *Store) []any {
	t.Helper()
	list, err := s.List()
	must(t, err)
	meta, data, err := s.Open(list[0].ID)
	must(t, err)
	defer data.Close()
	state, err := io.ReadAll(data)
	must(t, err)
	all := []any{s.state, meta.Version, meta.Index, meta.Term, meta.Size, meta.Configuration, meta.ConfigurationIndex, state}
	last, err := s.LastIndex()
	must(t, err)
	for index := meta.Index + 1; index <= last; index++ {
		var e raft.Log
		must(t, s.GetLog(index, &e))
		all = append(all, e.Index, e.Term, e.Type, e.Data)
	}
	return all
}

func readFiles(t testing.TB, dir string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files[path], err = os.ReadFile(path)
		}
		return err
	}))
	return files
}

func overwrite(t testing.TB, path string, data []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	_, err = f.Write(data)
	must(t, errors.Join(err, f.Close()))
}

func wantCorrupt(t testing.TB, err error, path string) {
	t.Helper()
	if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), path) {
		t.Fatalf("got %v, want ErrCorrupt that names %s", err, path)
	}
}

// Each byte that is not padding is flipped in turn. The store must either reject the directory or
// return exactly what was written. A full-scale run flips each bit separately.
func TestOpen_ByteFlips(t *testing.T) {
	dir := t.TempDir()
	s := populate(t, dir)
	want := contents(t, s)
	must(t, s.Close())
	files := readFiles(t, dir)
	masks := []byte{0x01}
	if testtier.Full() {
		masks = []byte{0x01, 0x02, 0x04, 0x08, 0x10, 0x20, 0x40, 0x80, 0xff}
	}
	var flips, rejected int
	for path, original := range files {
		for offset := range original {
			if len(bytes.Trim(original[max(0, offset-8):offset+1], "\x00")) == 0 {
				continue
			}
			for _, mask := range masks {
				flipped := bytes.Clone(original)
				flipped[offset] ^= mask
				overwrite(t, s.path(databaseFile), files[s.path(databaseFile)]) // Open commits a transaction
				overwrite(t, path, flipped)
				flips++
				reopened, err := Open(dir, hclog.NewNullLogger())
				if err != nil {
					wantCorrupt(t, err, dir)
					rejected++
					continue
				}
				if !reflect.DeepEqual(contents(t, reopened), want) {
					t.Fatalf("%s: flipping byte %d with %#x changed the contents without an error", path, offset, mask)
				}
				must(t, reopened.Close())
			}
		}
		overwrite(t, path, original)
	}
	t.Logf("%d files, %d flips, %d rejected", len(files), flips, rejected)
}

// The IDs of two snapshots from the same millisecond can differ in one bit.
func TestOpen_SnapshotWithAnothersID(t *testing.T) {
	dir := t.TempDir()
	s := populate(t, dir)
	list, err := s.List()
	must(t, errors.Join(err, s.Close()))
	path := s.path(snapshotsDir, list[0].ID, "meta.json")
	overwrite(t, path, bytes.Replace(readFiles(t, dir)[path], []byte(list[0].ID), []byte(list[1].ID), 1))
	_, err = Open(dir, hclog.NewNullLogger())
	wantCorrupt(t, err, dir)
}

func TestOpen_LostOrTruncatedFiles(t *testing.T) {
	for name, damage := range map[string]func(s *Store) error{
		"database deleted":   func(s *Store) error { return os.Remove(s.path(databaseFile)) },
		"database emptied":   func(s *Store) error { return os.Truncate(s.path(databaseFile), 0) },
		"database truncated": func(s *Store) error { return os.Truncate(s.path(databaseFile), 10000) },
		"database replaced":  func(s *Store) error { return os.WriteFile(s.path(databaseFile), []byte("text"), 0o600) },
		"snapshots deleted":  func(s *Store) error { return os.RemoveAll(s.path(snapshotsDir)) },
		"only snapshots left": func(s *Store) error {
			return errors.Join(os.Remove(s.path(databaseFile)), os.Remove(s.path(watermarkFile)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := populate(t, t.TempDir())
			must(t, errors.Join(s.Close(), damage(s)))
			for range 2 { // a rejected start must not make the next one succeed
				_, err := Open(s.dir, hclog.NewNullLogger())
				wantCorrupt(t, err, s.dir)
			}
		})
	}
}

func TestOpen_AcceptsEveryValidHistory(t *testing.T) {
	dir, rng := t.TempDir(), rand.New(rand.NewPCG(1, 2))
	s := populate(t, dir)
	last, snapshotted := uint64(9), uint64(3)
	for range 200 {
		first, err := s.FirstIndex()
		must(t, err)
		switch op := rng.IntN(10); {
		case op == 0 && last > snapshotted: // a conflicting suffix
			keep := snapshotted + rng.Uint64N(last-snapshotted)
			must(t, s.DeleteRange(keep+1, last))
			last = keep
		case op == 1 && last > snapshotted: // compaction
			snapshotted += 1 + rng.Uint64N(last-snapshotted)
			snapshot(t, s, snapshotted)
			must(t, s.DeleteRange(first, snapshotted-1))
		case op == 2: // a snapshot from the leader, sometimes with a crash before the log is cleared
			snapshotted = last + 5
			snapshot(t, s, snapshotted)
			if rng.IntN(2) == 0 {
				must(t, s.DeleteRange(first, last))
			}
			last = snapshotted
		default:
			var batch []*raft.Log
			for range rng.IntN(60) {
				last++
				batch = append(batch, entry(last, rng.IntN(3000)))
			}
			must(t, s.StoreLogs(batch))
		}
		want := contents(t, s)
		must(t, s.Close())
		s = open(t, dir)
		if !reflect.DeepEqual(contents(t, s), want) {
			t.Fatal("the contents changed across a restart")
		}
	}
	must(t, s.Close())
}

// A power failure may lose unsynced watermark updates.
func TestOpen_AcceptsStaleWatermark(t *testing.T) {
	s := populate(t, t.TempDir())
	stale := s.mark.encode()
	must(t, s.StoreLogs([]*raft.Log{entry(10, 0), entry(11, 0), entry(12, 0)}))
	snapshot(t, s, 11)
	must(t, errors.Join(s.DeleteRange(3, 10), s.Close()))
	overwrite(t, s.path(watermarkFile), stale)
	must(t, open(t, s.dir).Close())
}

func TestGetLog_CorruptionWhileOpen(t *testing.T) {
	s := populate(t, t.TempDir())
	defer s.Close()
	path := s.path(databaseFile)
	overwrite(t, path, bytes.ReplaceAll(readFiles(t, s.dir)[path], []byte("payload-5"), []byte("payload-X")))
	wantCorrupt(t, s.GetLog(5, new(raft.Log)), path)
	for _, index := range []uint64{1, 10} {
		if err := s.GetLog(index, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("entry %d: got %v, want ErrLogNotFound", index, err)
		}
	}
}

func TestStable_VoteIsAtomic(t *testing.T) {
	s := populate(t, t.TempDir())
	must(t, s.SetUint64([]byte(keyLastVoteTerm), 3))
	must(t, s.Close()) // before the candidate is written
	s = open(t, s.dir)
	defer s.Close()
	term, err := s.GetUint64([]byte(keyLastVoteTerm))
	must(t, err)
	candidate, err := s.Get([]byte(keyLastVoteCand))
	must(t, err)
	if term != 2 || string(candidate) != "m2" {
		t.Errorf("got a vote for %q in term %d, want m2 in term 2", candidate, term)
	}
}

func TestOpen_AfterFailedCreation(t *testing.T) {
	if os.Getenv("STORE_TEST_CHILD") == "" { // the file size limit would also hit go test's own files
		t.Setenv("STORE_TEST_CHILD", "1")
		if out, err := exec.Command(os.Args[0], "-test.run", t.Name()).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	dir := t.TempDir()
	var limit syscall.Rlimit
	must(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
	must(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 8192, Max: limit.Max}))
	_, err := Open(dir, hclog.NewNullLogger())
	must(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit))
	if !errors.Is(err, syscall.EFBIG) {
		t.Fatalf("got %v, want EFBIG", err)
	}
	must(t, open(t, dir).Close())
}
