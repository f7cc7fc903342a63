//go:build linux

package workerd

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/state"
)

// Without a session, the leader could not kill the job that has filled the volume.
func TestAgent_SavesNewEpochOnFullVolume(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=2m,mode=0700"); err != nil {
		t.Skipf("mounting a small volume needs root: %v", err)
	}
	defer func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }()
	a, _ := batchAgent(t)
	a.disks.dataDir, a.fence = dir, testFence(t, filepath.Join(dir, state.FenceFile))
	a.publishIdentity, a.addSeeds = func(model.ClusterIdentity, uint64) {}, func([]string) {}
	a.masters = &state.MasterList{}
	var err error
	if a.id, err = state.OpenIdentity(dir, time.Now()); err != nil {
		t.Fatal(err)
	}
	defer a.id.Close()
	createBallast(a.log, dir)

	fence := wire.Fence{Cluster: clusterA1, Term: 1, Incarnation: 7}
	welcome := func() error { return a.Welcome(t.Context(), "m1", &wire.WorkerWelcome{Fence: fence}, nil) }
	inNewEpoch := func(call func() error) error {
		if err := os.WriteFile(filepath.Join(dir, "filler"), make([]byte, 2<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
			t.Fatalf("fill the volume: got %v, want ENOSPC", err)
		}
		fence.Cluster.Epoch++
		result := make(chan error)
		go func() { result <- call() }()
		a.batch(<-a.calls)
		return <-result
	}
	if err := inNewEpoch(welcome); err != nil {
		t.Errorf("Welcome: %v", err)
	}
	if err := inNewEpoch(func() error { return a.Reregister(t.Context(), &wire.Reregister{Fence: fence}) }); err != nil {
		t.Errorf("Reregister: %v", err)
	}

	if err := os.Remove(filepath.Join(dir, ballastFile)); err != nil {
		t.Fatal(err)
	}
	if err := inNewEpoch(welcome); err == nil || a.offer.Fault == "" {
		t.Errorf("without the ballast file: got %v and disk fault %q, want both", err, a.offer.Fault)
	}
}
