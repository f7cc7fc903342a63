// Package session maintains a worker's gRPC stream to the leader. Manager finds the leader,
// performs the Hello/Welcome handshake, sends heartbeats and reconnects. It passes all other
// messages to a Handler. LeaseTracker turns the leader's acks into the lease under which singletons
// run.
//
// A singleton is an executor that must never run twice. If the acks stop, the worker's supervisor
// kills it before the leader starts a replacement. A standby is a master that is not the leader.
package session
