package endpoint

import (
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/exporter"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
)

// quorumFresh is how long Quorum reuses its result. Thousands of calls can fail together, and
// each would otherwise query Raft and gossip.
const quorumFresh = 100 * time.Millisecond

// Quorum counts the voters that this master can reach while there is no leader.
func (vs *Views) Quorum() api.Quorum {
	vs.quorumMu.Lock()
	defer vs.quorumMu.Unlock()
	if time.Since(vs.quorumAt) >= quorumFresh {
		if masters, err := vs.masterViews(vs.View()); err == nil { // it fails only during shutdown
			vs.quorum = api.ClusterView{Masters: masters}.Quorum()
			vs.quorumAt = time.Now()
		}
	}
	return vs.quorum
}

// lagGrace is how long a live master may lag before it is shown as unhealthy. Autopilot finds every master unhealthy
// for a moment after it has joined, and after an election.
const lagGrace = 10 * time.Second

// masterViews combines the Raft configuration, the master records and gossip.
func (vs *Views) masterViews(v *fsm.View) ([]api.MasterView, error) {
	servers, _, err := vs.Node.Servers()
	if err != nil {
		return nil, err
	}
	alive := make(map[string]bool)
	for _, mb := range vs.Gossip.Masters() {
		alive[mb.ID] = mb.Status == gossip.StatusAlive
	}
	health := make(map[model.MasterID]raftnode.ServerHealth)
	for _, h := range vs.Node.Health() {
		health[h.ID] = h
	}
	leader, _ := vs.Node.Leader()
	out := make([]api.MasterView, 0, len(servers))
	for _, s := range servers {
		mv := api.MasterView{
			ID: s.ID, Role: model.MasterStandby, Voter: s.Voter, RaftAddr: s.Addr,
			Alive: alive[string(s.ID)] || s.ID == vs.ID,
		}
		if s.ID == leader {
			mv.Role = model.MasterLeader
		}
		if rec, ok := v.Master(s.ID); ok {
			mv.GRPCAddr = rec.GRPCAddr
			mv.SerfAddr = rec.SerfAddr
			mv.HTTPAddr = rec.HTTPAddr
			mv.Version = rec.Version
			mv.SparkAddr = rec.SparkAddr
			mv.Name = rec.Name
		}
		if h, ok := health[s.ID]; ok {
			catchingUp := mv.Alive && time.Since(h.Since) < lagGrace
			mv.Healthy, mv.LastIndex = h.Healthy || catchingUp, h.LastIndex
		} else {
			mv.Healthy = mv.Alive
		}
		if leader == "" && s.Voter {
			mv.Healthy = mv.Alive
			if mv.Alive && s.ID != vs.ID {
				mv.Healthy = vs.Connected(s.ID)
			}
		}
		if s.ID == vs.ID {
			mv.LastIndex = vs.Node.LastIndex()
		}
		out = append(out, mv)
	}
	return out, nil
}

// NodeStats returns the metrics of this master process.
func (vs *Views) NodeStats() exporter.Node {
	s := vs.Node.Stats()
	n := exporter.Node{
		Ready: vs.Unready() == "", Term: s.Term, LastIndex: s.LastIndex, CommitIndex: s.CommitIndex,
		AppliedIndex: s.AppliedIndex, SnapshotIndex: s.SnapshotIndex, LastContact: s.LastContact.Seconds(),
		Gossip: make(map[exporter.GossipKey]int),
	}
	switch s.State {
	case "Leader":
		n.RaftState, n.LastContact = "leader", 0
	case "Candidate":
		n.RaftState = "candidate"
	case "Follower":
		n.RaftState = "follower"
	default:
		n.RaftState = "shutdown"
	}
	if vs.Leader.Leading() {
		n.Leading = true
		n.QueuedCommands, n.QueuedBytes = vs.Node.Queued()
		n.WorkerSessions, n.DriverSessions = vs.Leader.Sessions()
	}
	for _, mb := range vs.Gossip.Members() {
		n.Gossip[exporter.GossipKey{Role: string(mb.Role), Status: string(mb.Status)}]++
	}
	return n
}
