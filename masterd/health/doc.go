// Package health reports a master's readiness, raises alarms for disk, DNS and replication faults
// and for workers that do not separate users, and detects replicas whose state has diverged.
// On the leader it writes the checkpoints of the state hash.
package health
