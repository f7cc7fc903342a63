// Package teststate builds replicated state and callers for unit tests of a master's services. It uses no
// Raft, network or clock.
package teststate
