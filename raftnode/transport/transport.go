package transport

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/store"
)

const (
	// PoolSize is the number of idle connections kept per peer.
	PoolSize = 3
	// RPCTimeout bounds one request and its response.
	RPCTimeout = 10 * time.Second
	// ProtocolVersion is the hashicorp/raft protocol version.
	ProtocolVersion = 3
)

// Transport is a raft.Transport that sends each RPC to the member's current address and rejects
// malformed incoming RPCs. It is safe for concurrent use.
type Transport struct {
	*raft.NetworkTransport
	stream  *handshakeStream
	resolve func(model.MasterID) (string, bool)
	log     hclog.Logger

	consumer      chan raft.RPC
	elections     chan electionRequest
	heartbeatLock chan struct{} // a mutex with a timeout; see deliverTimeoutNow
	allowTransfer atomic.Pointer[func(sender raft.ServerID) error]
	gate          atomic.Pointer[Gate]
	uncommitted   atomic.Pointer[func(error)]
	snapshotSend  atomic.Value // see LastSnapshotSend
	transferring  atomic.Bool
	// raft is nil until Attach.
	raft atomic.Pointer[raft.Raft]
	// received is the index of the latest command sent to this node, with the sender's term.
	received atomic.Pointer[logPosition]
	done     chan struct{}
	tasks    sync.WaitGroup
	once     sync.Once
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New starts a transport for the master id and takes ownership of inner. resolve returns a member's
// current address, if known, and must not block.
func New(
	inner StreamLayer, id model.MasterID, identity Identity,
	resolve func(model.MasterID) (string, bool), log hclog.Logger,
) *Transport {
	stream := newHandshakeStream(inner, id, identity, log)
	t := &Transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: stream, MaxPool: PoolSize, Timeout: RPCTimeout, Logger: log,
			// Disables pipelining, which can deadlock (https://github.com/hashicorp/raft/issues/612).
			// Commands are batched into entries, so it would gain little.
			MaxRPCsInFlight: 1,
		}),
		stream: stream, resolve: resolve, log: log,
		consumer:      make(chan raft.RPC),
		elections:     make(chan electionRequest),
		heartbeatLock: make(chan struct{}, 1),
		done:          make(chan struct{}),
	}
	t.tasks.Go(t.dispatch)
	return t
}

// Attach connects the transport to the Raft node that consumes it. allowTransfer returns an error
// if a TimeoutNow from sender must be rejected. Before Attach, all of them are.
func (t *Transport) Attach(r *raft.Raft, allowTransfer func(sender raft.ServerID) error) {
	t.raft.Store(r)
	t.allowTransfer.Store(&allowTransfer)
}

// WatchConns registers a callback for inbound connections that complete the handshake or close.
// It runs under a lock and must not block.
func (t *Transport) WatchConns(changed func(peer model.MasterID, opened bool)) {
	t.stream.watchLinks(changed)
}

// InboundConns returns the number of open connections from peer, and a channel that is closed when
// the number changes for any peer.
func (t *Transport) InboundConns(peer model.MasterID) (open int, changed <-chan struct{}) {
	return t.stream.linked(peer)
}

type logPosition struct{ index, term uint64 }

// Received returns the index of the latest command sent to this node and the sender's term, or zeros.
func (t *Transport) Received() (index, term uint64) {
	if last := t.received.Load(); last != nil {
		return last.index, last.term
	}
	return 0, 0
}

// route prefers the address from gossip to the one in the Raft configuration.
func (t *Transport) route(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	if addr, ok := t.resolve(model.MasterID(id)); ok && addr != "" {
		return Route(model.MasterID(id), addr)
	}
	return configured
}

// AppendEntries implements raft.Transport.
func (t *Transport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	send := func() error {
		return t.send(func() error { return t.NetworkTransport.AppendEntries(id, t.route(id, target), args, resp) })
	}
	if isHeartbeat(args) {
		return send()
	}
	return t.redial(args.Term, send)
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	return t.send(func() error { return t.NetworkTransport.RequestVote(id, t.route(id, target), args, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	return t.send(func() error { return t.NetworkTransport.RequestPreVote(id, t.route(id, target), args, resp) })
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	data = timedReader{data, &t.snapshotSend}
	return t.redial(args.Term, func() error { // a failed dial has read no data
		return t.NetworkTransport.InstallSnapshot(id, t.route(id, target), args, resp, data)
	})
}

// LastSnapshotSend returns when this node last sent a part of a snapshot, or the zero time.
func (t *Transport) LastSnapshotSend() time.Time {
	at, _ := t.snapshotSend.Load().(time.Time)
	return at
}

// timedReader records the time of its latest read.
type timedReader struct {
	io.Reader
	at *atomic.Value
}

// Read implements io.Reader.
func (r timedReader) Read(p []byte) (int, error) {
	r.at.Store(time.Now())
	return r.Reader.Read(p)
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	return t.send(func() error { return t.NetworkTransport.TimeoutNow(id, t.route(id, target), args, resp) })
}

// EncodePeer implements raft.Transport. It includes the id, because Raft records its vote under
// these bytes and another master may later use the same address.
func (t *Transport) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	return []byte(Route(model.MasterID(id), string(addr)))
}

// DecodePeer implements raft.Transport.
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress {
	_, addr := SplitRoute(raft.ServerAddress(b))
	return raft.ServerAddress(addr)
}

// Ping establishes a pooled connection to a member by sending an RPC that has no effect. It blocks
// until the response, RPCTimeout or Close.
func (t *Transport) Ping(id model.MasterID) {
	addr, ok := t.resolve(id)
	if !ok {
		return
	}
	ping := &raft.AppendEntriesRequest{RPCHeader: t.header()}
	err := t.AppendEntries(raft.ServerID(id), Route(id, addr), ping, &raft.AppendEntriesResponse{})
	if err != nil {
		t.log.Debug("failed to ping voter", "voter", string(id), "err", err)
	}
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.consumer }

// Close implements raft.WithClose. It closes all connections, which unblocks RPCs in flight.
func (t *Transport) Close() error {
	var err error
	t.once.Do(func() {
		close(t.done)
		err = t.NetworkTransport.Close()
		t.NetworkTransport.CloseStreams()
		t.tasks.Wait()
	})
	return err
}

// dispatch delivers valid RPCs to Raft. It is the only sender on the consumer channel, so no other
// RPC can interleave with a TimeoutNow.
func (t *Transport) dispatch() {
	recheck := time.NewTicker(gateRecheck)
	defer recheck.Stop()
	for {
		select {
		case election := <-t.elections:
			election.result <- t.deliverTimeoutNow(election.check, election.maxWait)
		case rpc := <-t.NetworkTransport.Consumer():
			if !t.refuse(rpc) && !t.intercept(rpc) {
				t.deliver(rpc, recheck.C)
			}
		case <-t.done:
			return
		}
	}
}

// deliver blocks until Raft accepts rpc or the gate closes.
func (t *Transport) deliver(rpc raft.RPC, recheck <-chan time.Time) {
	for {
		select {
		case t.consumer <- rpc:
			return
		case <-t.done:
			return
		case <-recheck:
			if t.admit(nil) != nil && t.refuse(rpc) { // an open gate must see a request only once
				return
			}
		}
	}
}

// intercept prepares an incoming RPC for Raft. It returns true if it has handled the RPC itself.
func (t *Transport) intercept(rpc raft.RPC) bool {
	if err := validate(rpc.Command); err != nil {
		t.log.Warn("invalid raft message rejected", "err", err)
		rpc.Respond(nil, err)
		return true
	}
	r := t.raft.Load()
	switch req := rpc.Command.(type) {
	case *raft.TimeoutNowRequest:
		t.handleTimeoutNow(rpc, req)
		return true
	case *raft.InstallSnapshotRequest:
		if r == nil {
			rpc.Respond(nil, fmt.Errorf("%w: raft has not started", model.ErrUnavailable))
			return true
		}
		if t.rejectContradiction(r, rpc, req.Term, req.LastLogIndex, req.LastLogTerm) {
			return true
		}
		return t.skipRedundantSnapshot(rpc, req)
	case *raft.AppendEntriesRequest:
		if n := len(req.Entries); n > 0 {
			last := req.Entries[n-1]
			if t.rejectContradiction(r, rpc, req.Term, last.Index, last.Term) {
				return true
			}
		}
		t.recordReceived(req)
		skipCompacted(r, req)
	default:
		ignoreStaleLeader(r, req)
	}
	return false
}

func (t *Transport) recordReceived(m *raft.AppendEntriesRequest) {
	for _, entry := range slices.Backward(m.Entries) {
		if entry.Type == raft.LogCommand {
			t.received.Store(&logPosition{index: entry.Index, term: m.Term})
			return
		}
	}
}

// validate rejects corrupt entries and messages that would make hashicorp/raft panic.
func validate(command any) error {
	switch m := command.(type) {
	case *raft.AppendEntriesRequest:
		return validateEntries(m)
	case *raft.InstallSnapshotRequest:
		if m.SnapshotVersion != 1 || m.Size < 0 {
			return fmt.Errorf("snapshot of version %d with %d bytes: %w", m.SnapshotVersion, m.Size, model.ErrInvalid)
		}
		return validateConfiguration(m.Configuration)
	}
	return nil
}

func validateEntries(m *raft.AppendEntriesRequest) error {
	next := m.PrevLogEntry + 1
	for _, entry := range m.Entries {
		if entry == nil || entry.Index != next || entry.Term > m.Term {
			return fmt.Errorf("entries after %d are not in order: %w", m.PrevLogEntry, model.ErrInvalid)
		}
		if err := store.VerifyEntry(entry); err != nil {
			return fmt.Errorf("entry %d: %w", entry.Index, err)
		}
		next++
		switch entry.Type {
		case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
		case raft.LogConfiguration:
			if err := validateConfiguration(entry.Data); err != nil {
				return err
			}
		default:
			return fmt.Errorf("entry %d has the unknown type %d: %w", entry.Index, entry.Type, model.ErrInvalid)
		}
	}
	return nil
}

func validateConfiguration(data []byte) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("cannot decode configuration of %d bytes (%v): %w", len(data), r, model.ErrInvalid)
		}
	}()
	if len(raft.DecodeConfiguration(data).Servers) == 0 {
		return fmt.Errorf("configuration has no servers: %w", model.ErrInvalid)
	}
	return nil
}
