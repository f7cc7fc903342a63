package raftnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"

	"github.com/hashicorp/raft"
	"github.com/hearthd/hearth/test/support/testtier"
)

// failWrites makes one kind of write fail with ENOSPC on one member, and keeps its disk full.
func (r *rig) failWrites(on *member, kind string) {
	r.setDisk(func(m *member, what string) error {
		if m == on && (what == kind || what == "probe the disk") {
			return syscall.ENOSPC
		}
		return nil
	})
}

// If a failed append is counted as part of the log, the next leader backs up past it after about
// ten minutes, and the old leader then applies an entry that was never committed, or panics.
func TestSimFullDisk_LeaderStepsDownAndRecovers(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		for i := range 100 {
			r.propose(fmt.Sprint("before-", i))
		}
		old := r.settle()
		applied := old.node.AppliedIndex()
		r.failWrites(old, "append to the log")
		if _, err := old.node.Propose(t.Context(), command("rejected")); err == nil {
			t.Fatal("a leader with a full disk acknowledged a command")
		}
		time.Sleep(20 * time.Minute)

		r.propose("during")
		if got := old.node.AppliedIndex(); got != applied {
			t.Errorf("applied index with a full disk: got %d, want %d", got, applied)
		}
		if err := old.node.failure(); err != nil {
			t.Errorf("the old leader stopped: %v", err)
		}
		r.setDisk(nil)
		r.converge()
	})
}

func TestSimFullDisk_StrongReadCanBeRetried(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		old := r.settle()
		r.failWrites(old, "append to the log")
		if err := old.node.VerifyLeader(t.Context()); !errors.Is(err, model.ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
		r.setDisk(nil)
	})
}

func TestSimFullDisk_FollowerWithConflictingEntriesWaits(t *testing.T) {
	for _, write := range []string{"write the term", "truncate the log", "append to the log"} {
		t.Run(write, func(t *testing.T) {
			simulate(t, func(t *testing.T, seed int64) {
				r := newRig(t, seed, 3, nil)
				defer r.stop()
				for i := range 100 {
					r.propose(fmt.Sprint("before-", i))
				}
				old := r.leader()
				applied := old.node.AppliedIndex()
				r.net.Isolate(old.host)
				time.Sleep(300 * time.Millisecond) // replication is now blocked, so the next entry is never sent
				if _, err := old.node.Propose(t.Context(), command("uncommitted")); err == nil {
					t.Fatal("an isolated leader acknowledged a command")
				}
				r.propose("committed")
				r.failWrites(old, write)
				r.net.Heal()

				time.Sleep(time.Minute)
				if err := old.node.DiskFull(); !errors.Is(err, syscall.ENOSPC) {
					t.Errorf("got %v, want ENOSPC", err)
				}
				if got := old.node.AppliedIndex(); got != applied {
					t.Errorf("applied index: got %d, want %d", got, applied)
				}
				if seed%2 == 1 { // the waiting write must not block a shutdown
					r.close(old)
					r.start(old)
				}
				r.setDisk(nil)
				r.converge()
			})
		})
	}
}

// A leader that can write its term but not its log must not win the next election again.
func TestSimFullDisk_CausesOneElection(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		old := r.settle()
		term := old.node.Term()
		r.failWrites(old, "append to the log")
		_, _ = old.node.Propose(t.Context(), command("rejected"))
		time.Sleep(30 * time.Second)
		if got := old.node.Term(); got != term {
			t.Errorf("term of the master with the full disk: got %d, want %d", got, term)
		}
		r.propose("during")
		leader := r.leader()
		term, index := leader.node.Term(), leader.node.AppliedIndex()

		r.setDisk(nil)
		for began := time.Now(); old.node.DiskFull() != nil; time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > 15*time.Second {
				t.Fatalf("15 s after space was freed: %v", old.node.DiskFull())
			}
		}
		if got := old.node.LastIndex(); got < index {
			t.Errorf("it recovered at index %d, want at least %d", got, index)
		}
		if got := leader.node.Term(); got != term {
			t.Errorf("term after its return: got %d, want %d", got, term)
		}
	})
}

func TestSpaceGuard_RefusesSnapshotThatDoesNotFit(t *testing.T) {
	testtier.Real(t)
	g := &spaceGuard{dir: t.TempDir()}
	if err := g.admit(&raft.InstallSnapshotRequest{Size: 1 << 60}); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v, want ENOSPC", err)
	}
	g.check(Deps{}.withDefaults().Disk)
	if err := g.admit(nil); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("after a check: got %v, want ENOSPC", err)
	}
}

func TestSpaceGuard_IgnoresTheCommitIndexOfARedialedAppend(t *testing.T) {
	t.Parallel()
	g := &spaceGuard{}
	for range 2 {
		g.fallBehind()
		// A heartbeat, the append that was built during the outage, and a fresh one.
		for _, step := range []struct{ commit, want uint64 }{{0, 0}, {9, 0}, {500, 500}} {
			if err := g.admit(&raft.AppendEntriesRequest{LeaderCommitIndex: step.commit}); err != nil || g.leaderCommit != step.want {
				t.Fatalf("after commit index %d: got %v and the target %d, want %d", step.commit, err, g.leaderCommit, step.want)
			}
		}
	}
}

func TestOpen_FullDisk(t *testing.T) {
	n, _, err := openLoopback(t, Config{ID: "m1", DataDir: t.TempDir()}, func(d *Deps) {
		d.Disk = func(string) error { return syscall.ENOSPC }
	})
	if err != nil {
		t.Fatalf("got %v, want a node that waits for space", err)
	}
	_ = n.Close()
}

func TestSnapshot_CountsFailureToCreate(t *testing.T) {
	dir := t.TempDir()
	var failed atomic.Int32
	n, _, err := openLoopback(t, Config{ID: "m1", DataDir: dir}, func(d *Deps) {
		d.Observer.Snapshot = func(_ int64, _ time.Duration, err error) {
			if err != nil {
				failed.Add(1)
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	snapshots := filepath.Join(dir, "raft", "snapshots")
	if err := errors.Join(os.Remove(snapshots), os.WriteFile(snapshots, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := (watchedSnapshots{n.store, n.watchdog, n.observer}).Create(1, 1, 1, raft.Configuration{}, 1, nil); err == nil || failed.Load() != 1 {
		t.Errorf("got error %v and %d failures counted, want an error and 1", err, failed.Load())
	}
}
