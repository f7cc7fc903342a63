// Package store persists a master's Raft log, term, vote and snapshots, and detects corruption in
// them.
//
// The data lives in raft-boltdb and hashicorp/raft's file snapshot store. This package adds what
// those lack: checksums on log entries, the term and vote, and snapshot metadata, and a watermark
// that detects lost writes. It does not decide what a failure means for a running master; raftnode,
// its only importer, does. See docs/internals/formats/master-directory.md for the file formats.
package store
