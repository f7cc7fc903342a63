// Package masterd is the master daemon. It opens the data directory, listeners, Raft and gossip
// (master.go), and wires the components together (components.go). Their rules are in its subpackages.
//
// Every master runs these:
//
//   - endpoint: the gRPC services, and the views behind the CLI and web UI
//   - membership: identity, bootstrap, the Raft configuration and the removal of masters
//   - acl: tokens, Spark secrets and the audit log
//   - health: readiness, alarms and state hash comparison
//   - userserver: when Spark Connect servers and History Servers start, yield and stop
//   - uploads: the files that users upload, replicated outside the Raft log
//   - archive: the log archive, which keeps the output of processes after their workers are gone
//
// These do their work on the leader:
//
//   - leader: term lifecycle, scheduling, deadlines and drains
//   - session: worker and driver sessions, and failure detection
//   - outlier: detection of workers on which work fails
//
// These support the others:
//
//   - command: builds and commits log commands
//   - watch: wakes goroutines when the state changes
//   - peer: connections to other masters and to workers
//   - panics: turns a panic into an error
//
// Two packages work without a running master: summary inspects snapshots, and recovery recovers a lost quorum.
//
// Writes flow in one direction: endpoint proposes a command to Raft, the FSM applies it, and
// package watch wakes the leader loops and sessions, which reread the state. A write returns after
// it is applied. Reads are served from the local replica and report its lag.
package masterd
