package transport

import (
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// gateRecheck is how often the gate is consulted again for an RPC that Raft does not accept.
const gateRecheck = time.Second

// Gate disconnects a node from its peers while it returns an error: the node sends no appends or
// vote requests, starts no election, and responds to every RPC with that error. incoming is the
// request from a peer, or nil.
type Gate func(incoming any) error

// SetGate installs the gate. Without one, all RPCs pass.
func (t *Transport) SetGate(g Gate) { t.gate.Store(&g) }

func (t *Transport) admit(incoming any) error {
	if g := t.gate.Load(); g != nil {
		return (*g)(incoming)
	}
	return nil
}

func (t *Transport) send(rpc func() error) error {
	if err := t.admit(nil); err != nil {
		return err
	}
	return retryStale(rpc)
}

// refuse responds to rpc and returns true if the gate is closed.
func (t *Transport) refuse(rpc raft.RPC) bool {
	err := t.admit(rpc.Command)
	switch {
	case err == nil:
		return false
	case rpc.Reader == nil:
		rpc.Respond(nil, err)
	default:
		t.tasks.Go(func() {
			_, _ = io.Copy(io.Discard, rpc.Reader) // unread snapshot data would be decoded as the next RPC
			rpc.Respond(nil, err)
		})
	}
	return true
}
