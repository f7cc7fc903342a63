package store

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/internal/datadir"
)

func wantNoSnapshots(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(filepath.Join(dir, snapshotsDir)); err != nil || len(left) > 0 {
		t.Errorf("snapshot directories: got %v, %v, want none", left, err)
	}
}

func TestOpen_RemovesUnfinishedSnapshots(t *testing.T) {
	dir := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(dir, snapshotsDir, "2-10-1700000000000.tmp"), 0o700))
	must(t, open(t, dir).Close())
	wantNoSnapshots(t, dir)
}

func TestSnapshot_FullVolumeLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("hearth-test", dir, "tmpfs", 0, "size=1m"); err != nil {
		t.Skipf("mounting a tmpfs needs root: %v", err)
	}
	defer syscall.Unmount(dir, syscall.MNT_DETACH)
	s := open(t, dir)
	defer s.Close()
	create := func() (raft.SnapshotSink, error) { return s.Create(1, 10, 2, raft.Configuration{}, 1, nil) }
	tooMuch := make([]byte, 2<<20)

	for _, finish := range []func(raft.SnapshotSink) error{raft.SnapshotSink.Cancel, raft.SnapshotSink.Close} {
		sink, err := create()
		must(t, err)
		_, _ = sink.Write(tooMuch)
		if err := finish(sink); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("got %v, want ENOSPC", err)
		}
		wantNoSnapshots(t, dir)
		must(t, datadir.CheckSpace(dir, 512<<10))
	}

	_ = os.WriteFile(filepath.Join(dir, "ballast"), tooMuch, 0o600)
	if _, err := create(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("create on a full volume: got %v, want ENOSPC", err)
	}
	wantNoSnapshots(t, dir)
}
