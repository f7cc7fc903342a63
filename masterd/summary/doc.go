// Package summary verifies and describes a copy of the replicated state. It needs no master, so the snapshot commands
// can use it on any platform. See ADR 0022.
package summary
