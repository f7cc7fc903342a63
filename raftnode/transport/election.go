package transport

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/model"
)

const (
	// deliveryTimeout is how long an idle Raft node may take to accept an RPC.
	deliveryTimeout = 20 * time.Millisecond
	// TransferTimeout is how long a leadership transfer waits for Raft to become idle.
	TransferTimeout = time.Second
)

var (
	// ErrBusy means that Raft did not become idle in time.
	ErrBusy   = errors.New("raft is busy")
	errClosed = errors.New("this master is stopping")
)

type electionRequest struct {
	check   func() error // returns an error if the election must not start
	maxWait time.Duration
	result  chan error // capacity 1
}

// StartElection sends TimeoutNow to the local node, which then starts an election without pre-vote.
// check runs while Raft is idle, and its error cancels the election. It returns ErrBusy if Raft
// does not become idle, after about twice maxWait at most.
func (t *Transport) StartElection(check func() error, maxWait time.Duration) error {
	election := electionRequest{check: check, maxWait: maxWait, result: make(chan error, 1)}
	timer := time.NewTimer(maxWait)
	defer timer.Stop()
	select {
	case t.elections <- election:
	case <-timer.C:
		return ErrBusy
	case <-t.done:
		return errClosed
	}
	select {
	case err := <-election.result:
		return err
	case <-t.done:
		return errClosed
	}
}

// handleTimeoutNow handles a leadership transfer from a peer.
func (t *Transport) handleTimeoutNow(rpc raft.RPC, request *raft.TimeoutNowRequest) {
	sender := raft.ServerID(request.ID)
	check := func() error {
		obeys := t.allowTransfer.Load()
		if obeys == nil {
			return fmt.Errorf("%w: raft has not started", model.ErrRejected)
		}
		return (*obeys)(sender)
	}
	if err := t.deliverTimeoutNow(check, TransferTimeout); err != nil {
		t.log.Warn("leadership transfer rejected", "from", string(sender), "err", err)
		rpc.Respond(nil, err)
		return
	}
	rpc.Respond(&raft.TimeoutNowResponse{}, nil)
}

// deliverTimeoutNow passes TimeoutNow to Raft if check succeeds. Raft's handler validates nothing:
// it would force an election even on a leader or a non-voter. So check runs while Raft is idle and
// no other RPC can arrive.
//
// Heartbeats are held back too. The handler becomes a candidate before it sets its skip-pre-vote
// flag, and a heartbeat in between would leave that flag set for a later election.
func (t *Transport) deliverTimeoutNow(check func() error, maxWait time.Duration) error {
	if err := errors.Join(t.admit(nil), check()); err != nil {
		return err
	}
	if err := t.quiesce(maxWait); err != nil {
		return err
	}
	timer := time.NewTimer(deliveryTimeout)
	defer timer.Stop()
	select {
	case t.heartbeatLock <- struct{}{}:
		defer func() { <-t.heartbeatLock }()
	case <-timer.C:
		return ErrBusy
	case <-t.done:
		return errClosed
	}
	if err := check(); err != nil {
		return err
	}
	result := make(chan raft.RPCResponse, 1)
	select {
	case t.consumer <- raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: t.header()}, RespChan: result}:
	case <-timer.C:
		return ErrBusy
	case <-t.done:
		return errClosed
	}
	select {
	case a := <-result:
		return a.Error
	case <-t.done:
		return errClosed
	}
}

func (t *Transport) header() raft.RPCHeader {
	id := raft.ServerID(t.stream.id)
	return raft.RPCHeader{ProtocolVersion: ProtocolVersion, ID: []byte(id), Addr: t.EncodePeer(id, t.LocalAddr())}
}

// quiesce waits until Raft has processed all earlier RPCs. It sends an AppendEntries with term 0,
// which Raft rejects without side effects.
func (t *Transport) quiesce(maxWait time.Duration) error {
	result := make(chan raft.RPCResponse, 1)
	probe := raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: t.header()}, RespChan: result}
	timer := time.NewTimer(maxWait)
	defer timer.Stop()
	select {
	case t.consumer <- probe:
	case <-timer.C:
		return ErrBusy
	case <-t.done:
		return errClosed
	}
	select {
	case <-result:
		return nil
	case <-timer.C:
		return ErrBusy
	case <-t.done:
		return errClosed
	}
}

// SetHeartbeatHandler implements raft.Transport. Heartbeats bypass Raft's main goroutine and so do
// not wait for log writes. They wait only for deliverTimeoutNow.
func (t *Transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) { t.heartbeat(rpc, handle) })
}

func (t *Transport) heartbeat(rpc raft.RPC, handle func(raft.RPC)) {
	if t.refuse(rpc) {
		return
	}
	select {
	case t.heartbeatLock <- struct{}{}:
		defer func() { <-t.heartbeatLock }()
		handle(rpc)
	case <-t.done:
		rpc.Respond(nil, errClosed)
	}
}

// StopHeartbeats waits for a running heartbeat handler and prevents further ones. Call it once, after
// Close: raft.Shutdown does not wait for these handlers, and they can write to the store.
func (t *Transport) StopHeartbeats() { t.heartbeatLock <- struct{}{} }
