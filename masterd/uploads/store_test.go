package uploads

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
)

// testStore returns a store on a simulated volume of the given size, which holds nothing else.
func testStore(t *testing.T, quota, volume int64) *Store {
	t.Helper()
	s, err := OpenStore(filepath.Join(t.TempDir(), "uploads"), quota, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	s.space = func(string) (datadir.Space, error) {
		return datadir.Space{Bytes: volume, FreeBytes: volume - s.Bytes()}, nil
	}
	return s
}

func keyOf(owner, text string) model.Upload {
	return model.Upload{Owner: owner, SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(text)))}
}

func put(s *Store, owner, text string) error {
	return s.Put(keyOf(owner, text), int64(len(text)), strings.NewReader(text))
}

func read(s *Store, key model.Upload) (string, error) {
	f, err := s.Open(key)
	if err != nil {
		return "", err
	}
	defer f.Close()
	data, err := io.ReadAll(f)
	return string(data), err
}

func want(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func wantFiles(t *testing.T, s *Store, n int, size int64) {
	t.Helper()
	if entries, _ := os.ReadDir(s.dir); len(entries) != n || s.Bytes() != size {
		t.Fatalf("got %v with %d bytes, want %d files with %d", entries, s.Bytes(), n, size)
	}
}

func TestStore_KeepsFilesByOwnerAcrossRestarts(t *testing.T) {
	s, text := testStore(t, 0, 1<<30), strings.Repeat("x", syncBytes+1)
	key := keyOf("../ann", text)
	want(t, "put", put(s, key.Owner, text), nil)
	for _, name := range []string{idOf(key).String() + ".1.part", "foreign.part"} {
		want(t, name, os.WriteFile(filepath.Join(s.dir, name), []byte("x"), 0o600), nil)
	}
	s, err := OpenStore(s.dir, 0, s.log)
	want(t, "reopen", err, nil)
	wantFiles(t, s, 2, syncBytes+1)
	if got, err := read(s, key); err != nil || got != text {
		t.Errorf("got %d bytes, %v; want %d", len(got), err, len(text))
	}
	_, err = read(s, keyOf("bob", text))
	want(t, "another owner", err, model.ErrNotFound)
}

func TestStore_KeepsNothingOfABadUpload(t *testing.T) {
	s, key := testStore(t, 4, 1<<30), keyOf("ann", "data")
	for _, text := range []string{"dat", "date", "data and more"} {
		want(t, text, s.Put(key, 4, strings.NewReader(text)), model.ErrInvalid)
	}
	want(t, "understated size", s.Put(key, 3, strings.NewReader("data")), model.ErrInvalid)
	want(t, "path as digest", s.Put(model.Upload{SHA256: "../x"}, 0, &bytes.Buffer{}), model.ErrInvalid)
	want(t, "broken stream", s.Put(key, 4, iotest.ErrReader(io.ErrUnexpectedEOF)), model.ErrUnavailable)
	wantFiles(t, s, 0, 0)
	want(t, "the whole quota", put(s, "ann", "data"), nil)
}

func TestStore_RemovesCorruptCopy(t *testing.T) {
	s, key := testStore(t, 0, 1<<30), keyOf("ann", "data")
	want(t, "put", put(s, "ann", "data"), nil)
	want(t, "corrupt", os.WriteFile(s.path(idOf(key)), []byte("date"), 0o600), nil)
	_, err := read(s, key)
	want(t, "read", err, model.ErrUnavailable)
	wantFiles(t, s, 0, 0)
}

func TestStore_CountsUploadsInFlight(t *testing.T) {
	for fix, limits := range map[string][2]int64{"uploads.user_quota": {6, 1 << 30}, "uploads.dir": {0, 8}} {
		leaktest.Bubble(t, func(t *testing.T) {
			s := testStore(t, limits[0], limits[1])
			r, w := io.Pipe()
			defer w.Close()
			go func() { _ = s.Put(keyOf("ann", "1111"), 4, r) }()
			synctest.Wait()
			if err := put(s, "ann", "222"); !errors.Is(err, model.ErrTooLarge) || !strings.Contains(err.Error(), fix) {
				t.Errorf("got %v, want an error that names %s", err, fix)
			}
			want(t, "a file that fits", put(s, "ann", "22"), nil)
		})
	}
}

func TestStore_LimitsTheNumberOfSmallFiles(t *testing.T) {
	s := testStore(t, maxFiles<<20, 1<<40)
	for i := range maxFiles - 1 {
		s.files[fileID{idOf(keyOf("ann", "")).owner, fmt.Sprint(i)}] = file{1, time.Now()}
	}
	want(t, "the last file", put(s, "ann", "a"), nil)
	want(t, "one more", put(s, "ann", "b"), model.ErrTooLarge)
	want(t, "another user", put(s, "bob", "b"), nil)
}

func TestStore_EvictsOnlyIdleFiles(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		s := testStore(t, 6, 16) // 12 bytes for uploads
		keys := []model.Upload{keyOf("bob", "b1"), keyOf("ann", "a1"), keyOf("ann", "a2"), keyOf("ann", "a3")}
		for i, text := range []string{"b1", "a1", "a2", "a3"} {
			want(t, text, put(s, keys[i].Owner, text), nil)
			time.Sleep(time.Second)
		}
		wantGone := func(gone ...model.Upload) {
			t.Helper()
			var got []model.Upload
			for _, key := range keys {
				if _, ok := s.files[idOf(key)]; !ok {
					got = append(got, key)
				}
			}
			if diff := cmp.Diff(gone, got); diff != "" {
				t.Fatalf("evicted (-want +got):\n%s", diff)
			}
		}
		s.Sweep(nil, 24*time.Hour)
		want(t, "all files are recent", put(s, "ann", "a4"), model.ErrTooLarge)
		time.Sleep(2 * minIdle)
		want(t, "references are unknown", put(s, "ann", "a4"), model.ErrTooLarge)
		s.Sweep(keys[1:2], 24*time.Hour)
		want(t, "eviction cannot help", put(s, "ann", "large"), model.ErrTooLarge)
		wantGone()
		want(t, "over the quota", put(s, "ann", "a4"), nil)
		wantGone(keys[2])
		want(t, "over the disk", put(s, "eve", "eeeeee"), nil)
		wantGone(keys[2], keys[3]) // ann has more than bob, whose file is older
	})
}

func TestStore_StopsIfTheVolumeFillsUp(t *testing.T) {
	s, free := testStore(t, 0, 0), int64(100)
	s.space = func(string) (datadir.Space, error) {
		defer func() { free = 1 }()
		return datadir.Space{Bytes: 100, FreeBytes: free}, nil
	}
	want(t, "put", put(s, "ann", "data"), model.ErrTooLarge)
	wantFiles(t, s, 0, 0)
}

func TestStore_OneUserCannotFillSharedVolume(t *testing.T) {
	s := testStore(t, 1000, 80) // 60 bytes of room
	s.Shared = true
	want(t, "half", put(s, "bob", strings.Repeat("x", 30)), nil)
	want(t, "more", put(s, "bob", "y"), model.ErrTooLarge)
	want(t, "another user", put(s, "ann", "y"), nil)
}

func TestStore_ChargesConcurrentUploadsOfAFileOnce(t *testing.T) {
	for first, result := range map[string]error{"data": nil, "da": model.ErrUnavailable} {
		leaktest.Bubble(t, func(t *testing.T) {
			s, later := testStore(t, 4, 8), make(chan error)
			r, w := io.Pipe()
			go func() { _ = s.Put(keyOf("ann", "data"), 4, r) }()
			synctest.Wait()
			go func() { later <- put(s, "ann", "data") }()
			synctest.Wait()
			_, err := io.WriteString(w, first)
			want(t, "the first upload", errors.Join(err, w.Close()), nil)
			want(t, "the later upload", <-later, result)
			want(t, "a retry", put(s, "ann", "data"), nil)
			wantFiles(t, s, 1, 4)
		})
	}
}

func TestStore_RepairObeysOnlyTheMinimumFreeSpace(t *testing.T) {
	s := testStore(t, 2, 8) // 6 bytes of room
	s.Sweep([]model.Upload{keyOf("ann", "1111"), keyOf("ann", "2222")}, time.Hour)
	want(t, "an unreferenced file", put(s, "ann", "3333"), model.ErrTooLarge)
	want(t, "over the quota", put(s, "ann", "1111"), nil)
	want(t, "over the disk", put(s, "ann", "2222"), model.ErrTooLarge)
}

func TestService_MissingIsUnknownUntilSwept(t *testing.T) {
	s := NewService(Deps{Store: testStore(t, 0, 0), View: fsm.New().View})
	before := s.Missing()
	if s.sweep(t.Context()); before != -1 || s.Missing() != 0 {
		t.Errorf("got %d before the first sweep and %d after it, want -1 and 0", before, s.Missing())
	}
}

func TestStore_RetryOvertakesAStalledUpload(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		s, first := testStore(t, 4, 1<<30), make(chan error)
		r, w := io.Pipe()
		go func() { first <- s.Put(keyOf("ann", "data"), 4, r) }()
		synctest.Wait()
		want(t, "the retry", errors.Join(put(s, "ann", "data"), w.Close()), nil)
		want(t, "the stalled upload", <-first, model.ErrInvalid)
		wantFiles(t, s, 1, 4)
	})
}

func TestStore_AFullVolumeEvictsFromTheOwnerWhoHasTheMost(t *testing.T) {
	t.Parallel()
	start := time.Unix(0, 0)
	s := &Store{files: map[fileID]file{}, swept: start.Add(2 * minIdle)}
	ids := []fileID{{"ann", "1"}, {"bob", "2"}, {"bob", "3"}, {"bob", "4"}}
	for i, id := range ids {
		s.files[id] = file{size: 10, used: start.Add(time.Duration(i))}
	}
	for bytes, want := range map[int64][]fileID{20: ids[1:3], 30: {ids[1], ids[2], ids[0]}} {
		if got, _, lacking := s.victimsLocked("cy", 0, bytes); !slices.Equal(got, want) || lacking > 0 {
			t.Errorf("for %d bytes: got %v and %d bytes too few, want %v", bytes, got, lacking, want)
		}
	}
}
