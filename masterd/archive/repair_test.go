package archive

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/leaktest"
)

// faultyPeer is a master whose listings take delay, and then return listErr. Its reads return getErr.
type faultyPeer struct {
	rpc.ObjectStore
	delay           time.Duration
	listErr, getErr error
}

func (p faultyPeer) ListObjects(ctx context.Context, shard string) ([]string, error) {
	if err := errors.Join(retry.Sleep(ctx, p.delay), p.listErr); err != nil {
		return nil, err
	}
	return p.ObjectStore.ListObjects(ctx, shard)
}

func (p faultyPeer) GetObject(ctx context.Context, name string) ([]byte, error) {
	if p.getErr != nil {
		return nil, p.getErr
	}
	return p.ObjectStore.GetObject(ctx, name)
}

// moving returns a cluster in which only the last master has a log, as when one master moves to new machines.
func moving(t *testing.T, masters int) (c *cluster, leader, old *Service, log object) {
	c = newCluster(t, masters, nil)
	leader, old, log = c.masters[0], c.masters[masters-1], logOf(1, 0, time.Minute)
	c.put(old, log)
	c.sweep(old)
	return c, leader, old, log
}

func TestEvacuate_FailsWithoutTheLeavingMaster(t *testing.T) {
	for name, fault := range map[string]faultyPeer{
		"its listing fails": {listErr: model.ErrUnavailable},
		"its reads fail":    {getErr: model.ErrUnavailable},
	} {
		for _, masters := range []int{2, 3} {
			leaktest.Bubble(t, func(t *testing.T) {
				c, leader, old, log := moving(t, masters)
				fault.ObjectStore = old
				c.intercept[old] = fault
				if err := leader.Evacuate(t.Context(), old.ID); !errors.Is(err, model.ErrUnavailable) {
					t.Errorf("%d masters, %s: got %v, want ErrUnavailable", masters, name, err)
				}
				delete(c.intercept, old)
				if err := leader.Evacuate(t.Context(), old.ID); err != nil {
					t.Errorf("%d masters, after %s: %v", masters, name, err)
				}
				c.wantStored(leader, true, "the only log", log)
			})
		}
	}
}

func TestEvacuate_OutlastsTheAttemptsOfTheClient(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c, leader, old, log := moving(t, 3)
		c.intercept[old] = faultyPeer{ObjectStore: old, delay: 9 * time.Second}
		attempt := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			return leader.Evacuate(ctx, old.ID)
		}
		if err := attempt(); err == nil || !strings.Contains(err.Error(), "still running") {
			t.Errorf("the first attempt: got %v, want a copy that is still running", err)
		}
		time.Sleep(10 * time.Second)
		if err := attempt(); err != nil {
			t.Errorf("the second attempt: %v", err)
		}
		c.wantStored(leader, true, "the only log", log)
	})
}

func TestEvacuate_FailsIfTheLogsDoNotFit(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		_, leader, old, _ := moving(t, 2)
		setVolume(leader, datadir.Space{Bytes: 1 << 20, FreeBytes: 1 << 19})
		for attempt := range 2 {
			if err := leader.Evacuate(t.Context(), old.ID); err == nil || !strings.Contains(err.Error(), "too small") {
				t.Errorf("attempt %d: got %v, want a volume that is too small", attempt, err)
			}
		}
	})
}

func TestMissing_IsZeroOnlyIfAllMastersHaveResponded(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c, leader, old, log := moving(t, 3)
		c.intercept[old] = faultyPeer{ObjectStore: old, listErr: model.ErrUnavailable}
		c.settle()
		c.wantMissing(leader, -1, "a listing fails")

		c.intercept[old] = faultyPeer{ObjectStore: old, getErr: model.ErrUnavailable}
		c.sweep(leader)
		c.wantMissing(leader, 1, "a read fails")

		c.intercept[old] = faultyPeer{ObjectStore: old, delay: 9 * time.Second}
		c.sweep(leader)
		c.wantMissing(leader, 0, "a listing is slow")
		c.wantStored(leader, true, "the only log", log)

		os.RemoveAll(dirOf(leader))
		os.Symlink(dirOf(leader), dirOf(leader))
		if err := leader.sweep(t.Context()); err == nil {
			t.Error("the sweep of an unreadable store succeeded")
		}
		c.wantMissing(leader, -1, "its own store is unreadable")
	})
}

func TestMissing_RemembersAMasterThatAutopilotRemovedDuringTheFirstCopy(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c, leader, old, _ := moving(t, 4)
		c.state.Commit(command.RegisterMaster(model.Master{ID: old.ID, RaftAddr: "old:7071", GRPCAddr: "old:7070"}))
		c.intercept[old] = faultyPeer{ObjectStore: old, listErr: model.ErrUnavailable}
		c.settle()
		c.servers = c.servers[:3]
		c.sweep(leader)
		c.wantMissing(leader, -1, "autopilot has removed it")
		c.state.Commit(command.RemoveMaster(old.ID))
		c.sweep(leader)
		c.wantMissing(leader, 0, "it is removed for good")
	})
}

func TestMissing_IsUnknownSoonAfterAMasterJoins(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		s, joins := c.masters[0], time.Now().Add(time.Minute)
		s.Servers = func() ([]raftnode.Server, uint64, error) {
			if time.Now().Before(joins) {
				return c.servers[:1], 1, nil
			}
			return c.servers, 2, nil
		}
		ctx, cancel := context.WithDeadline(t.Context(), joins.Add(2*checkInterval))
		defer cancel()
		s.Run(ctx)
		c.wantMissing(s, -1, "the new master has not scanned its copy")
	})
}

func TestRepair_ReplacesLostCopies(t *testing.T) {
	for name, lose := range map[string]func(*cluster, *Service, object){
		"erased store": func(_ *cluster, s *Service, _ object) { os.RemoveAll(dirOf(s)) },
		"corrupt object": func(c *cluster, s *Service, o object) {
			c.plant(s, o)
			s.GetObject(c.t.Context(), o.String())
			c.wantMissing(s, -1, "a read has deleted a corrupt object")
		},
		"deleted object": func(_ *cluster, s *Service, o object) {
			os.Remove(filepath.Join(dirOf(s), o.String()))
			time.Sleep(day + time.Minute)
		},
	} {
		leaktest.Bubble(t, func(t *testing.T) {
			c, leader, old, log := moving(t, 2)
			c.put(old, logOf(1, 1, time.Minute))
			c.settle()
			lose(c, leader, log)
			c.sweep(leader)
			c.wantStored(leader, true, name, log)
			c.wantMissing(leader, 0, name)
		})
	}
}

func TestRepair_FindsWritesThatTheOtherMasterHasForgotten(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c, leader, old, _ := moving(t, 2)
		c.settle()
		beforePause, beforeRestart := logOf(2, 0, 0), logOf(3, 0, 0)
		c.put(old, beforePause)
		time.Sleep(2 * time.Hour)
		c.sweep(old, leader)
		c.wantStored(leader, true, "a write two hours ago", beforePause)

		c.put(old, beforeRestart)
		c.restart(1)
		c.sweep(leader)
		c.wantMissing(leader, -1, "the other master has not scanned its copy")
		c.sweep(c.masters[1], leader)
		c.wantStored(leader, true, "a write before a restart", beforeRestart)
	})
}

func TestRepair_DoesNotCopyBackWhatTheQuotaHasDeleted(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := newCluster(t, 2, func(cfg *config.Archive) { cfg.UserQuotaMiB = 1 })
		c.settle()
		leader, other := c.masters[0], c.masters[1]
		for _, s := range c.masters {
			c.put(s, logOf(1, 0, time.Hour), logOf(2, 0, time.Minute))
		}
		c.intercept[other] = faultyPeer{ObjectStore: other, getErr: errors.New("no read is needed")}
		c.sweep(leader)
		c.wantMissing(leader, 0, "the other master has not applied the quota yet")
	})
}
