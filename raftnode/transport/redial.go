package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/internal/retry"
)

// Bounds of the pause between two dials of a follower that is down.
const (
	redialFirst = 10 * time.Millisecond
	redialMax   = 200 * time.Millisecond
)

// redial calls send again while it cannot connect, for up to RPCTimeout and as long as this node leads term. Raft
// doubles its pause after each failed replication RPC, up to 10 s, and nothing ends that pause when the follower
// returns. Refused connections would reach the maximum in 10 s.
//
// To Raft this looks like a dial to a host that is slow to respond.
func (t *Transport) redial(term uint64, send func() error) error {
	deadline := time.Now().Add(RPCTimeout)
	backoff := retry.New(redialFirst, redialMax)
	for {
		err := send()
		if err == nil || !errors.As(err, new(dialError)) || time.Now().After(deadline) {
			return err
		}
		select {
		case <-time.After(backoff.Next()):
		case <-t.done:
			return err
		}
		if !t.leads(term) || t.transferring.Load() {
			return err
		}
	}
}

// SetTransferring says whether a leadership transfer is in progress. Replication RPCs then stop redialing: a transfer
// to a follower that is down waits for its RPC, and Raft rejects all commands meanwhile.
func (t *Transport) SetTransferring(transferring bool) { t.transferring.Store(transferring) }

func (t *Transport) leads(term uint64) bool {
	r := t.raft.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term
}

// isHeartbeat reports whether a request replicates nothing. Raft retries heartbeats promptly, and must learn of
// their failure.
func isHeartbeat(m *raft.AppendEntriesRequest) bool {
	return m.PrevLogEntry == 0 && m.LeaderCommitIndex == 0 && len(m.Entries) == 0
}
