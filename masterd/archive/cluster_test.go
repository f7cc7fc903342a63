package archive

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/teststate"
	"github.com/hearthd/hearth/wire"
)

const day = 24 * time.Hour

// cluster is the archives of several masters, which call each other directly. The first is the leader.
// Tests start the sweeps.
type cluster struct {
	t       *testing.T
	state   *teststate.State
	config  config.Archive
	servers []raftnode.Server
	masters []*Service
	// intercept, if set, replaces the store that the other masters see.
	intercept map[*Service]rpc.ObjectStore
	stale     bool // no master can catch up
}

func newCluster(t *testing.T, masters int, tune func(*config.Archive)) *cluster {
	c := &cluster{t: t, state: teststate.New(t), config: config.DefaultArchive()}
	c.intercept = map[*Service]rpc.ObjectStore{}
	if tune != nil {
		tune(&c.config)
	}
	for range masters {
		c.add(t.TempDir())
	}
	return c
}

func (c *cluster) add(dataDir string) {
	id := model.MasterID(fmt.Sprint("m", len(c.masters)))
	c.servers = append(c.servers, raftnode.Server{ID: id, Voter: true})
	c.masters = append(c.masters, c.start(id, dataDir))
}

func (c *cluster) restart(i int) { c.masters[i] = c.start(c.masters[i].ID, c.masters[i].DataDir) }

func (c *cluster) start(id model.MasterID, dataDir string) *Service {
	s, err := NewService(Deps{
		Config: c.config, DataDir: dataDir, ID: id, View: c.state.View, Log: hclog.NewNullLogger(), Peer: c.peer,
		Servers: func() ([]raftnode.Server, uint64, error) { return c.servers, uint64(len(c.servers)), nil },
		Leading: func() bool { return id == "m0" },
		CatchUp: func(context.Context) error {
			if c.stale {
				return model.ErrNoLeader
			}
			return nil
		},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	setVolume(s, datadir.Space{}) // unlimited
	return s
}

func setVolume(s *Service, v datadir.Space) {
	s.store.(*dirStore).measureVolume = func(string) (datadir.Space, error) { return v, nil }
}

func (c *cluster) peer(id model.MasterID) (rpc.ObjectStore, error) {
	s := c.masters[slices.IndexFunc(c.masters, func(s *Service) bool { return s.ID == id })]
	if replacement, ok := c.intercept[s]; ok {
		return replacement, nil
	}
	return s, nil
}

func (c *cluster) sweep(masters ...*Service) {
	c.t.Helper()
	for _, s := range masters {
		if err := s.sweep(c.t.Context()); err != nil {
			c.t.Fatalf("sweep of %s: %v", s.ID, err)
		}
	}
}

// settle sweeps twice, because a master reports its changes only after its own first sweep.
func (c *cluster) settle() {
	c.t.Helper()
	c.sweep(slices.Concat(c.masters, c.masters)...)
}

// put stores objects as a batch does. Their content is empty, whatever their names say.
func (c *cluster) put(s *Service, objects ...object) {
	c.t.Helper()
	data := s.encoder.compress(object{}, nil).Data
	var batch []wire.ArchiveObject
	for _, o := range objects {
		batch = append(batch, wire.ArchiveObject{Name: o.String(), Data: data})
	}
	if err := s.PutObjects(c.t.Context(), batch); err != nil {
		c.t.Fatal(err)
	}
}

// plant creates an empty file for an object without telling the master, and without a sync.
func (c *cluster) plant(s *Service, o object) {
	c.t.Helper()
	path := filepath.Join(dirOf(s), o.String())
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func dirOf(s *Service) string {
	if s.sharesStore() {
		return s.Config.Store
	}
	return filepath.Join(s.DataDir, privateDir)
}

func has(s *Service, o object) bool {
	_, err := os.Stat(filepath.Join(dirOf(s), o.String()))
	return err == nil
}

func (c *cluster) wantStored(s *Service, want bool, what string, objects ...object) {
	c.t.Helper()
	for _, o := range objects {
		if got := has(s, o); got != want {
			c.t.Errorf("%s on %s: stored is %t, want %t (%s)", what, s.ID, got, want, o)
			return
		}
	}
}

func (c *cluster) wantMissing(s *Service, want int64, when string) {
	c.t.Helper()
	if got := s.Missing(); got != want {
		c.t.Errorf("%s: Missing is %d, want %d", when, got, want)
	}
}

func processOf(app, executor int) model.ExecutorRef {
	id := fmt.Sprintf("app-20260101000000-%04d", app)
	return model.ExecutorRef{Job: model.JobID(id), Executor: model.ExecutorID(executor)}
}

// output returns the nth MiB of a stream, which was written age ago.
func output(ref model.ExecutorRef, stream api.LogStream, n int, age time.Duration) object {
	return object{
		app: ref.Job, firstID: ref.Executor, lastID: ref.Executor, stream: string(stream),
		from: int64(n) << 20, to: int64(n+1) << 20, size: 1 << 20, writtenMs: time.Now().Add(-age).UnixMilli(),
		ownerHash: nameHash("ann"), workerHash: nameHash("worker"),
	}
}

// logOf returns a stdout of one MiB, which was written age ago.
func logOf(app, executor int, age time.Duration) object {
	return output(processOf(app, executor), api.LogStdout, 0, age)
}
