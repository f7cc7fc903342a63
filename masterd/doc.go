// Package masterd is the master daemon. It opens the data directory, listeners, Raft and gossip,
// and wires together the components in its subpackages:
//
//   - endpoint: gRPC services and the views behind the CLI and web UI
//   - leader: term lifecycle, scheduling, deadlines and drains
//   - session: worker and driver sessions, and failure detection
//   - membership: identity, bootstrap and the Raft configuration
//   - acl: tokens and the audit log
//   - health: readiness, alarms and state hash comparison
//   - peer: connections to other masters and to workers
//
// Writes flow in one direction: endpoint proposes a command to Raft, the FSM applies it, and
// package watch wakes the leader loops and sessions, which reread the state. A write returns after
// it is applied. Reads are served from the local replica and report its lag.
package masterd
