package transport

import (
	"errors"
	"io"
	"strconv"

	"github.com/hashicorp/raft"
)

// A leader lowers a follower's next index after every rejected append, for example while the
// follower's disk is full. It then resends entries or a snapshot that the follower already has.
// This file adds the two rules of the Raft paper (section 7) that hashicorp/raft lacks for that case.

// ErrUncommittedSnapshot means that the leader's log contradicts the local snapshot. Only raft.Restore
// installs a snapshot before it is committed.
var ErrUncommittedSnapshot = errors.New(
	"this master holds a snapshot restore that was interrupted, and the cluster has continued without it; " +
		"repeat the restore and start this master again, or move its data directory aside")

// OnUncommittedSnapshot registers a callback for [ErrUncommittedSnapshot]. It must not block.
func (t *Transport) OnUncommittedSnapshot(fail func(error)) { t.uncommitted.Store(&fail) }

// rejectContradiction fails rpc if it is from a current leader whose entry at index cannot be part of
// the local snapshot, and reports whether it did. Acknowledging that entry would count a copy that
// does not exist.
func (t *Transport) rejectContradiction(r *raft.Raft, rpc raft.RPC, leaderTerm, index, term uint64) bool {
	if r == nil || index == 0 || index > r.LastIndex() || leaderTerm < r.CurrentTerm() {
		return false
	}
	if snapshot := lastSnapshot(r); index > snapshot.index || term <= snapshot.term {
		return false
	}
	rpc.Respond(nil, ErrUncommittedSnapshot)
	if fail := t.uncommitted.Load(); fail != nil {
		(*fail)(ErrUncommittedSnapshot)
	}
	return true
}

// skipCompacted removes the part of an AppendEntries request that the local snapshot covers. Those
// entries are committed, so they match the leader's. hashicorp/raft would look for them in the log
// and reject the request forever.
func skipCompacted(r *raft.Raft, req *raft.AppendEntriesRequest) {
	last := req.PrevLogEntry + uint64(len(req.Entries))
	if r == nil || last == 0 || req.PrevLogEntry >= r.LastIndex() {
		return
	}
	snapshot := lastSnapshot(r).index
	if snapshot == 0 || req.PrevLogEntry > snapshot {
		return
	}
	req.Entries = req.Entries[min(snapshot, last)-req.PrevLogEntry:]
	req.PrevLogEntry, req.PrevLogTerm = 0, 0
	// Local entries after this request have not been compared with the leader's.
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, last)
}

// skipRedundantSnapshot acknowledges a snapshot without installing it if this node already has its
// last entry, and reports whether it did. Installing it would delete later entries that this node
// has acknowledged. Raft itself checks the term and the log, through an empty AppendEntries.
func (t *Transport) skipRedundantSnapshot(rpc raft.RPC, req *raft.InstallSnapshotRequest) bool {
	responses := make(chan raft.RPCResponse, 1)
	probe := raft.RPC{RespChan: responses, Command: &raft.AppendEntriesRequest{
		RPCHeader: req.RPCHeader, Term: req.Term, PrevLogEntry: req.LastLogIndex, PrevLogTerm: req.LastLogTerm,
	}}
	var result raft.RPCResponse
	select {
	case t.consumer <- probe:
	case <-t.done:
		return true
	}
	select {
	case result = <-responses:
	case <-t.done:
		return true
	}
	resp, ok := result.Response.(*raft.AppendEntriesResponse)
	if !ok || resp.Term != req.Term {
		return false // Raft rejects the snapshot for the same reason
	}
	if !resp.Success && lastSnapshot(t.raft.Load()).index < req.LastLogIndex {
		return false
	}
	t.tasks.Go(func() {
		_, err := io.Copy(io.Discard, rpc.Reader)
		rpc.Respond(&raft.InstallSnapshotResponse{RPCHeader: resp.RPCHeader, Term: resp.Term, Success: true}, err)
	})
	return true
}

func lastSnapshot(r *raft.Raft) logPosition {
	stats := r.Stats()
	index, _ := strconv.ParseUint(stats["last_snapshot_index"], 10, 64) // always numeric
	term, _ := strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
	return logPosition{index: index, term: term}
}
