package raftnode

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/store"
)

// Dir is the subdirectory of a master's data directory that holds the Raft files.
const Dir = "raft"

// Recover makes the stopped master id the only voter of its cluster, using raft.RecoverCluster. It
// applies the whole log, including uncommitted entries, and stores the result of rewrite as a
// snapshot. It returns the members that it has removed. It can be repeated after a crash.
func Recover(dataDir string, id model.MasterID, rewrite Rewrite) (removed []model.MasterID, err error) {
	log := hclog.NewNullLogger()
	st, err := store.Open(filepath.Join(dataDir, Dir), log)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, st.Close()) }()

	r := &recovery{Store: st, rewrite: rewrite}
	r.adapter = &adapter{
		fsm: fsm.New(), snapshots: st,
		onApplied: func(uint64, []fsm.Change) {}, fail: func(err error) { r.failure = err },
	}
	_, trans := raft.NewInmemTransport("")
	conf := raftConfig(Config{ID: id}.withDefaults(), log)
	conf.NoSnapshotRestoreOnStart = true
	members, err := raft.GetConfiguration(conf, r, st, st, st, trans)
	if err != nil {
		return nil, fmt.Errorf("read the Raft configuration: %w", err)
	}
	i := slices.IndexFunc(members.Servers, func(s raft.Server) bool { return s.ID == conf.LocalID })
	if i < 0 {
		return nil, fmt.Errorf("%w: master %s is not a member of a cluster; "+
			"recover from another master, or restore a snapshot", model.ErrRejected, id)
	}
	self := raft.Server{Suffrage: raft.Voter, ID: conf.LocalID, Address: members.Servers[i].Address}
	alone := raft.Configuration{Servers: []raft.Server{self}}
	if err := raft.RecoverCluster(conf, r, st, st, r, trans, alone); err != nil {
		if r.failure != nil {
			return nil, r.failure // hashicorp/raft does not wrap errors
		}
		return nil, fmt.Errorf("recover Raft: %w", err)
	}
	for _, s := range slices.Delete(members.Servers, i, i+1) {
		removed = append(removed, model.MasterID(s.ID))
	}
	return removed, nil
}

// recovery is the FSM and the snapshot store for raft.RecoverCluster. It stores the rewritten state
// instead of the replayed one.
type recovery struct {
	*adapter
	*store.Store
	rewrite Rewrite

	index   uint64 // of the rewritten state
	failure error
}

// Snapshot implements raft.FSM.
func (r *recovery) Snapshot() (raft.FSMSnapshot, error) {
	if r.failure != nil {
		return nil, r.failure
	}
	next, err := r.rewrite(r.fsm.View().Upgraded())
	if err != nil {
		r.failure = err
		return nil, err
	}
	r.index = next.Index()
	return persister{snapshot: next, fail: r.fail}, nil
}

// Create implements raft.SnapshotStore. The log continues after the rewritten state's index.
func (r *recovery) Create(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64,
	trans raft.Transport,
) (raft.SnapshotSink, error) {
	return r.Store.Create(version, max(index, r.index), term, members, membersIndex, trans)
}
