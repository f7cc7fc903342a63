//go:build linux

package diskspace

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/workdir"
)

const meteredApp = "app-20261130061500-0001"

func newTestMeter(t *testing.T, localDirs string) *Meter {
	t.Helper()
	dir, err := workdir.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dir.Close() })
	return NewMeter(dir, []*launch.Installation{{DefaultLocalDirs: localDirs}})
}

func TestMeter_CountsSharedDirectoriesOnce(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		local := t.TempDir()
		m := newTestMeter(t, local+","+local+"/missing")
		write := func(dir string, mib int) {
			t.Helper()
			// A little less leaves room for the directories.
			if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/f", make([]byte, mib<<20-64<<10), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		a, b := model.ExecutorRef{Job: meteredApp}, model.ExecutorRef{Job: meteredApp, Executor: 1}
		write(filepath.Join(m.dir.Path(), a.String()), 1)
		write(m.dir.TempPath(a.String(), nil), 1)
		write(m.dir.Scratch(meteredApp), 2)
		linked, err := m.dir.LinkLocalDir(meteredApp, local)
		if err != nil {
			t.Fatal(err)
		}
		write(filepath.Join(linked, workdir.ScratchDir), 4)

		for _, want := range []map[model.ExecutorRef]int64{{a: 5, b: 3}, {b: 6}} {
			running := []model.ExecutorRef{b, a}[:len(want)]
			got, err := m.Processes(t.Context(), running)
			if diff := cmp.Diff(want, got); diff != "" || err != nil {
				t.Errorf("error %v; MiB (-want +got):\n%s", err, diff)
			}
		}
		if len(m.sizes) != 2 {
			t.Errorf("it remembers %v, want only the running process and its application", m.sizes)
		}

		var volume unix.Statfs_t
		used, total, err := m.Volumes()
		err = errors.Join(err, unix.Statfs(local, &volume))
		if want := int64(volume.Blocks * uint64(volume.Frsize) >> 20); err != nil || used < 7 || total != want {
			t.Errorf("got %d of %d MiB and the error %v, want one volume of %d MiB", used, total, err, want)
		}
	})
}

func TestMeter_WalksLargeDirectoryRarely(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		m := newTestMeter(t, "")
		large, small := model.ExecutorRef{Job: meteredApp}, model.ExecutorRef{Job: meteredApp, Executor: 1}
		var largeWalks, smallWalks atomic.Int64
		m.visit = func(ctx context.Context, _ dirtree.Root, name string, visit func(*unix.Stat_t)) error {
			switch name {
			case small.String():
				smallWalks.Add(1)
			case large.String(): // a million files on a slow disk take 9 s
				largeWalks.Add(1)
				for range 9 {
					time.Sleep(time.Second)
					visit(&unix.Stat_t{Blocks: 2048})
				}
			}
			return nil
		}
		var got map[model.ExecutorRef]int64
		for end := time.Now().Add(time.Hour); time.Now().Before(end); time.Sleep(wire.StatsInterval) {
			began := time.Now()
			var err error
			got, err = m.Processes(t.Context(), []model.ExecutorRef{large, small})
			if err != nil || time.Since(began) > roundWait {
				t.Fatalf("got the error %v after %v, want a prompt result", err, time.Since(began))
			}
		}
		if got[large] != 9 || largeWalks.Load() != 4 || smallWalks.Load() < 600 {
			t.Errorf("got %v after %d large and %d small walks, want 9 MiB, 4 and at least 600", got, largeWalks.Load(), smallWalks.Load())
		}
	})
}

func TestMeter_ReportsHungVolumeAndRecovers(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		m, thaw := newTestMeter(t, ""), make(chan struct{})
		m.visit = func(_ context.Context, _ dirtree.Root, _ string, visit func(*unix.Stat_t)) error {
			<-thaw
			visit(&unix.Stat_t{})
			return nil
		}
		running := []model.ExecutorRef{{Job: meteredApp}}
		if got, err := m.Processes(t.Context(), running); len(got) > 0 || err != nil {
			t.Errorf("at first: got %v and the error %v, want neither", got, err)
		}
		time.Sleep(time.Hour)
		if got, err := m.Processes(t.Context(), running); len(got) > 0 || !errors.Is(err, errHungVolume) {
			t.Errorf("while it hangs: got %v and the error %v, want only %v", got, err, errHungVolume)
		}
		close(thaw)
		time.Sleep(time.Second)
		if got, err := m.Processes(t.Context(), running); len(got) != 1 || err != nil || m.nextRound.After(time.Now()) {
			t.Errorf("afterwards: got %v, the error %v and a pause until %v, want a result and no pause", got, err, m.nextRound)
		}
	})
}

func TestMeter_HugeDirectorySparesOthers(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		m := newTestMeter(t, "")
		huge, late := model.ExecutorRef{Job: meteredApp}, model.ExecutorRef{Job: meteredApp, Executor: 1}
		var lateWalks atomic.Int64
		m.visit = func(ctx context.Context, _ dirtree.Root, name string, visit func(*unix.Stat_t)) error {
			if name == late.String() {
				lateWalks.Add(1)
			}
			for name == huge.String() && ctx.Err() == nil {
				time.Sleep(time.Second)
				visit(&unix.Stat_t{})
			}
			return nil
		}
		_, _ = m.Processes(t.Context(), []model.ExecutorRef{huge})
		time.Sleep(maxWalk + time.Second)
		for want := range int64(2) {
			got, err := m.Processes(t.Context(), []model.ExecutorRef{huge, late})
			if _, ok := got[late]; !ok || len(got) != 1 || lateWalks.Load() != want+1 {
				t.Errorf("got %v after %d walks of the new process, want only it, after %d", got, lateWalks.Load(), want+1)
			}
			if err == nil || !strings.Contains(err.Error(), "fewer files") {
				t.Errorf("got the error %v, want one about too many files", err)
			}
			time.Sleep(90 * time.Second)
		}
	})
}

func TestMeter_FailedWalkIsNotMeasured(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		m := newTestMeter(t, "")
		running := []model.ExecutorRef{{Job: meteredApp}}
		// Unlike a lack of permission, a file in place of a directory also stops root.
		if err := os.WriteFile(filepath.Join(m.dir.Path(), meteredApp), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := m.Processes(t.Context(), running); len(got) > 0 || !errors.Is(err, unix.ENOTDIR) {
			t.Errorf("got %v and the error %v, want only ENOTDIR", got, err)
		}

		m.visit = func(_ context.Context, _ dirtree.Root, name string, _ func(*unix.Stat_t)) error {
			if name == running[0].String() {
				return &os.PathError{Op: "open", Path: "private", Err: unix.EIO}
			}
			return nil
		}
		got, err := m.Processes(t.Context(), running)
		if len(got) > 0 || !errors.Is(err, unix.EIO) || strings.Contains(err.Error(), "private") {
			t.Errorf("got %v and the error %v, want only EIO, without the file's name", got, err)
		}
	})
}
