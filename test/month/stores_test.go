//go:build month && linux

package month

import (
	"context"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/archive"
	"github.com/hearthd/hearth/masterd/endpoint"
	"github.com/hearthd/hearth/masterd/exporter"
	"github.com/hearthd/hearth/masterd/health"
	"github.com/hearthd/hearth/masterd/stats"
	"github.com/hearthd/hearth/masterd/uploads"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/web"
)

// stores are what a master keeps besides the replicated state.
type stores struct {
	dataDir    string
	uploadsDir string
	archive    *archive.Service
	uploads    *uploads.Service
	stats      *stats.Store
	sweeping   atomic.Bool
	registry   *prometheus.Registry
	activity   *exporter.Activity
	board      *web.SnapshotCache
	node       node
}

func newStores(m *master, dir string) *stores {
	log := hclog.NewNullLogger()
	s := &stores{dataDir: filepath.Join(dir, "master"), node: node{master: m}}
	s.uploadsDir = filepath.Join(s.dataDir, "uploads")
	defaults := config.DefaultMaster()
	files, err := uploads.OpenStore(s.uploadsDir, defaults.Uploads.UserQuotaMiB<<20, log)
	must(m.t, err)
	upToDate := func(context.Context) error { return nil }
	s.uploads = uploads.NewService(uploads.Deps{
		ID: masterID, Store: files, Retention: defaults.Uploads.Retention, View: m.View, Servers: s.node.Servers,
		CatchUp: upToDate, Unready: s.whyNotSweep, Log: log,
	})
	s.archive, err = archive.NewService(archive.Deps{
		ID: masterID, Config: defaults.Archive, DataDir: s.dataDir, View: m.View, Servers: s.node.Servers,
		CatchUp: upToDate, Leading: func() bool { return true }, Log: log,
	})
	must(m.t, err)
	s.stats = stats.NewStore(stats.Deps{
		ID: masterID, DataDir: s.dataDir, View: m.View, Tick: m.tick, Leader: func() model.MasterID { return masterID },
		CatchUp: upToDate, Wall: time.Now, Log: log,
	})

	source := &endpoint.WebSource{View: m.View, Wall: time.Now, Views: &endpoint.Views{
		ID: masterID, View: m.View, Node: s.node, Gossip: s.node, Alarms: health.NewAlarms(log, time.Now),
		GRPCAddr: func(model.MasterID) string { return "master:7070" },
	}}
	s.board = web.NewSnapshotCache(source.Snapshot)
	s.registry = prometheus.NewRegistry()
	s.activity = exporter.NewActivity(s.registry, func() []string { return m.View().Settings().QueueNames() })
	exporter.RegisterCluster(s.registry, s.board, func() exporter.Node { return exporter.Node{RaftState: "leader", Leading: true} }, log)

	m.t.Cleanup(start(m.t, s.uploads.Run))
	return s
}

// whyNotSweep limits the sweeps of the uploads to those of startSweeps.
func (s *stores) whyNotSweep() string {
	if s.sweeping.Load() {
		return ""
	}
	return "no clean-up is due"
}

// startSweeps lets the archive and the uploads sweep until stop is called.
func (s *stores) startSweeps() (stop func()) {
	t := s.node.master.t
	s.sweeping.Store(true)
	stopArchive := start(t, s.archive.Run)
	return func() {
		stopArchive()
		s.sweeping.Store(false)
		must(t, s.archive.Problem())
	}
}

func (s *stores) count(c census) {
	t := s.node.master.t
	families, err := s.registry.Gather()
	must(t, err)
	for _, f := range families {
		c["series of "+f.GetName()] = len(f.GetMetric())
		c["series"] += len(f.GetMetric())
	}
	c.countMemory(s.archive, s.uploads, s.stats, s.activity, s.board)
	c.countFiles(t, "master", s.dataDir)
}

// countFiles adds the files and directories below root, by its top-level entries. Those of all applications
// count together, and so do those of all drivers.
func (c census) countFiles(t *testing.T, name, root string) {
	must(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		below, ok := strings.CutPrefix(path, root+"/")
		if !ok {
			return err
		}
		top, _, _ := strings.Cut(below, "/")
		if _, err := model.JobID(top).Number(); err == nil {
			kind, _, _ := strings.Cut(top, "-")
			top = kind + "-*"
		}
		c["files in "+name+"/"+top]++
		return err
	}))
}

// start runs a component in the background until stop is called.
func start(t *testing.T, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil {
			t.Error(err)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// node stands in for Raft and gossip on the only master.
type node struct {
	simulated
	endpoint.Node // nil; the views do not call its other methods
	master        *master
}

func (n node) ClusterTick() int64             { return n.master.tick() }
func (n node) LastIndex() uint64              { return n.master.View().Index() }
func (node) Term() uint64                     { return 1 }
func (node) Leader() (model.MasterID, string) { return masterID, "master:7071" }
func (node) Health() []raftnode.ServerHealth  { return nil }
func (node) Members() []gossip.Member         { return nil }
func (node) Masters() []gossip.Member         { return nil }

func (node) Servers() ([]raftnode.Server, uint64, error) {
	return []raftnode.Server{{ID: masterID, Voter: true}}, 1, nil
}
