package archive

import (
	"context"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/teststate"
	"github.com/hearthd/hearth/wire"
)

// work is what the masters have read from their stores, and sent to each other.
type work struct{ scans, listings, reportedShards int }

type countingStore struct {
	store
	*work
}

func (s countingStore) ListObjects(ctx context.Context, shard string) ([]string, error) {
	s.listings++
	return s.store.ListObjects(ctx, shard)
}

func (s countingStore) scan(ctx context.Context, visit func(string, []string)) error {
	s.scans++
	return s.store.scan(ctx, visit)
}

type countingPeer struct {
	rpc.ObjectStore
	*work
}

func (p countingPeer) ListChanges(ctx context.Context, since rpc.ArchiveCursor) (rpc.ArchiveChanges, error) {
	changes, err := p.ObjectStore.ListChanges(ctx, since)
	p.reportedShards += len(changes.Shards)
	return changes, err
}

// wantWork checks the work of one sweep of the leader, including what it causes on the other masters.
func (c *cluster) wantWork(when string, want work) {
	c.t.Helper()
	var got work
	for _, s := range c.masters {
		original := s.store
		s.store, c.intercept[s] = countingStore{original, &got}, countingPeer{s, &got}
		defer func() { s.store = original }()
	}
	defer clear(c.intercept)
	c.sweep(c.masters[0])
	if got != want {
		c.t.Errorf("%s: got %+v, want %+v", when, got, want)
	}
}

// plantShards gives all masters 20 shards: ten applications, and one with thousands of executors. The log
// of application 0 expires in an hour.
func (c *cluster) plantShards() {
	for _, s := range c.masters {
		for i := range 10 {
			c.plant(s, logOf(i, 0, (7*day-time.Hour)/time.Duration(i+1)))
			c.plant(s, logOf(10, i*processesPerShard, time.Hour))
		}
	}
	c.settle()
}

// Each sweep also lists one shard to see that the store is still there.
func TestSweep_WorkFollowsChanges(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *config.Archive) { cfg.UserQuotaMiB = 21 })
		c.plantShards()
		c.wantWork("idle", work{listings: 1})

		for _, s := range c.masters {
			c.put(s, logOf(10, 1, 0))
		}
		// Its own summary, and both sides of two comparisons.
		c.wantWork("one write", work{listings: 1 + 1 + 2*2, reportedShards: 2})
		c.wantWork("idle again", work{listings: 1})

		time.Sleep(time.Hour)
		c.wantWork("one log has expired", work{listings: 1 + 1})

		c.settle()
		c.restart(0)
		c.wantWork("after a restart", work{scans: 1, reportedShards: 2 * 19})

		c.put(c.masters[0], logOf(10, 2, 0), logOf(10, 3, 0))
		// The written shard, and the oldest one before and after the deletion.
		c.wantWork("one log exceeds the quota", work{listings: 1 + 1 + 2})
	})
}

func TestSweep_LeaderFollowsOtherWritersOfASharedStore(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *config.Archive) { cfg.Store = t.TempDir() })
		c.plantShards()
		c.wantWork("idle", work{listings: 1})

		c.put(c.masters[1], logOf(11, 0, 0))
		c.wantWork("a standby has written", work{listings: 1 + 1, reportedShards: 1})

		c.put(c.masters[2], logOf(12, 0, 0))
		c.restart(2)
		c.wantWork("a standby has restarted", work{scans: 1})
		if got := c.masters[0].Bytes() >> 20; got != 22 {
			t.Errorf("the leader counts %d MiB, want 22", got)
		}
	})
}

func TestSweep_DeletesAsIfItHadListedEverything(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *config.Archive) { cfg.UserQuotaMiB = 70 })
		s, random := c.masters[0], rand.New(rand.NewPCG(1, 2))
		var objects []object
		for i := range 40 {
			age := time.Duration(10+random.IntN(100)) * time.Hour
			for n := range 3 {
				age -= time.Duration(random.IntN(3)) * time.Hour
				objects = append(objects, output(processOf(i%7, i*30), api.LogStdout, n, age))
				c.plant(s, objects[len(objects)-1])
			}
		}
		want, _ := applyPolicy(s.currentPolicy(t.Context()), math.MaxInt64, objects)
		c.sweep(s)
		for _, o := range objects {
			c.wantStored(s, want[o], "a chunk", o)
		}
	})
}

func TestSweep_RetriesAFailedDeletion(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s, stuck, other := c.masters[0], logOf(1, 0, 8*day), logOf(2, 0, 8*day)
		obstacle := filepath.Join(dirOf(s), stuck.String(), "obstacle")
		os.MkdirAll(obstacle, 0o700)
		c.plant(s, other)
		for range 2 {
			if err := s.sweep(t.Context()); err == nil {
				t.Error("the sweep reports no failure")
			}
		}
		c.wantStored(s, false, "another expired log", other)
		os.Remove(obstacle)
		c.sweep(s)
		c.wantStored(s, false, "the expired log", stuck)
	})
}

func TestArchiveLogs_PacksEachShardByItself(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s, app := c.masters[0], c.state.Submit(teststate.DriverSpec())
		batch := wire.LogBatch{Worker: teststate.Worker}
		for _, id := range []model.ExecutorID{processesPerShard - 1, processesPerShard} {
			ref := model.ExecutorRef{Job: app, Executor: id}
			batch.Pieces = append(batch.Pieces, wire.LogPiece{
				Ref: ref, Stream: string(api.LogStdout), Data: []byte(ref.String()), Final: true,
				Ticket: wire.LogTicket(c.state.View().TicketKey(), teststate.Worker, ref),
			})
		}
		if _, err := s.ArchiveLogs(t.Context(), batch); err != nil {
			t.Fatal(err)
		}
		c.sweep(s)
		for _, p := range batch.Pieces {
			var got string
			err := s.Read(t.Context(), api.LogRequest{Ref: p.Ref, Stream: api.LogStdout}, "", func(c api.LogChunk) error {
				got += string(c.Data)
				return nil
			})
			if err != nil || got != string(p.Data) {
				t.Errorf("got %q, %v; want %q", got, err, p.Data)
			}
		}
	})
}
