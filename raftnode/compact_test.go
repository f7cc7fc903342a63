package raftnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const testBudget = 128 << 10

func smallBudget(c *Config) { c.SnapshotBytes = testBudget }

// flood commits commands of 32 KiB that the FSM refuses, and that therefore leave the state small.
func (r *rig) flood(lead *member, bytes int) {
	r.t.Helper()
	const size = 32 << 10
	cmd := command("")
	cmd.GetRemoveMaster().Id = strings.Repeat("x", size)
	for range bytes / size {
		if _, err := lead.node.Propose(r.t.Context(), cmd); err != nil {
			r.t.Fatal(err)
		}
	}
}

// grow adds audit lines to the state.
func (r *rig) grow(lead *member, bytes int) {
	r.t.Helper()
	for i := range bytes / (64 * 500) {
		audit := &replogv1.RecordAudit{}
		for range 64 {
			audit.Lines = append(audit.Lines, &replogv1.AuditLine{
				Principal: fmt.Sprint("user", i), Action: "a", Outcome: model.AuditOK, Object: strings.Repeat("x", 500),
			})
		}
		res, err := lead.node.Propose(r.t.Context(), &replogv1.Command{Kind: &replogv1.Command_RecordAudit{RecordAudit: audit}})
		if err := errors.Join(err, res.Err()); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *rig) standbyOf(lead *member) *member {
	if r.members[0] == lead {
		return r.members[1]
	}
	return r.members[0]
}

func TestSimCompaction_LargeEntriesLeaveTheLogBounded(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newRig(t, seed, 3, smallBudget)
		defer r.stop()
		r.flood(r.leader(), 12*testBudget)
		// Less than the budget is written between two restarts, so the sizes must survive those.
		for range 5 {
			r.flood(r.leader(), testBudget*3/4)
			for _, m := range r.members {
				r.crash(m)
				r.start(m)
			}
		}
		r.converge()
		for _, m := range r.members {
			first, _ := m.node.store.FirstIndex()
			if entries := m.node.LastIndex() - first; entries > 24 {
				t.Errorf("%s keeps %d entries, want at most 12 large ones and a few barriers", m.id, entries)
			}
			info, err := os.Stat(filepath.Join(m.dir, Dir, "raft.db"))
			if err != nil {
				t.Fatal(err)
			}
			if info.Size() > 8*testBudget {
				t.Errorf("%s: raft.db has %d bytes, want at most %d", m.id, info.Size(), 8*testBudget)
			}
		}
	})
}

func TestSimCompaction_SmallEntriesStillTrailAfterLargeOnes(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newRig(t, seed, 1, smallBudget)
		defer r.stop()
		lead := r.leader()
		r.flood(lead, 2*testBudget)
		oldest := r.propose("oldest").Index
		for i := range 20 {
			r.propose(fmt.Sprint("r", i))
		}
		if err := lead.node.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		if first, _ := lead.node.store.FirstIndex(); first > oldest {
			t.Errorf("the log starts at %d, want at most %d", first, oldest)
		}
	})
}

func TestSimCompaction_LargeStateIsWrittenLessOften(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		var written atomic.Int64
		r := newRigWith(t, seed, 1, smallBudget, func(_ *rig, _ *member, d *Deps) {
			d.Observer.Snapshot = func(bytes int64, _ time.Duration, _ error) { written.Add(bytes) }
		})
		defer r.stop()
		r.grow(r.leader(), 4*testBudget)
		written.Store(0)
		const logged = 16 * testBudget
		r.flood(r.leader(), logged)
		if got := written.Load(); got == 0 || got > logged*3/2 {
			t.Errorf("got %d bytes of snapshots for %d bytes of entries, want about as many", got, logged)
		}
	})
}

func TestSimCompaction_SlowSnapshotPacesTheLeader(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		release := make(chan struct{})
		r := newRigWith(t, seed, 1, smallBudget, func(_ *rig, _ *member, d *Deps) {
			d.Observer.Snapshot = func(int64, time.Duration, error) { <-release }
		})
		defer r.stop()
		defer close(release)
		began := time.Now()
		r.flood(r.leader(), 4*testBudget+pacedBytesPerSecond/10)
		if took := time.Since(began); took < time.Second/10 {
			t.Errorf("the entries took %s while a snapshot was stuck, want at least 100ms", took)
		}
	})
}

func TestSimCompaction_SlowFollowerInstallsOneSnapshot(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		var installs atomic.Int64
		r := newRigWith(t, seed, 3, smallBudget, func(_ *rig, _ *member, d *Deps) {
			d.OnApplied = func(_ uint64, changes []fsm.Change) {
				if changes == nil {
					installs.Add(1)
					time.Sleep(50 * time.Millisecond) // restoring 512 KiB at 10 MiB a second
				}
			}
		})
		defer r.stop()
		lead := r.leader()
		behind := r.standbyOf(lead)
		r.crash(behind)
		r.grow(lead, 4*testBudget)
		r.flood(lead, 8*testBudget)
		time.Sleep(25 * time.Second) // the leader gives up on the older snapshot that it has opened
		r.start(behind)
		eventually(t, "the follower installs a snapshot", time.Minute, func() bool { return installs.Load() > 0 })
		r.flood(lead, 20*testBudget)
		r.converge()
		if got := installs.Load(); got != 1 {
			t.Errorf("the follower installed %d snapshots, want 1", got)
		}
	})
}
