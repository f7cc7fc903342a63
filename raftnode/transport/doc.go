// Package transport carries Raft RPCs between masters. It wraps hashicorp/raft's network transport
// with mutual TLS, an identity handshake and message validation, and lets the local node start an
// election early. docs/internals/adr/0009-hashicorp-raft-workarounds.md lists its workarounds.
//
// Imported by raftnode, and by masterd to build the stream layer.
package transport
