// Package fsm implements the replicated state machine: command handlers, read-only views, invariant
// checks, the state hash and snapshots.
//
// Applying a log entry is deterministic. The package reads no clock, uses no randomness, does not
// log and starts no goroutines. Replication is in raftnode, commands are proposed by masterd, and
// placement decisions come from scheduler.
//
// DESIGN.md lists the files, the tables and the indexes, and says what happens in which order when a process or a
// job ends.
//
// # Overcommitted and overbooked workers
//
// A worker may register again with less capacity than its executors hold. The registration is
// accepted and the worker is flagged Overcommitted, which blocks new placements until its usage
// fits the offer.
//
// An overbooked worker is not flagged. The leader has given its processes more cores than it offers
// on purpose, through a claim with Overbook. The FSM allows that up to Offer.MaxBookedCores, and
// never for memory or named resources.
//
// # Ignorable commands
//
// An unknown command that is marked ignorable only advances the cluster clock. Such a command must
// have no request ID and must not change hashed state, or replicas of different versions would
// diverge.
package fsm
