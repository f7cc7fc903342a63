// Package archive keeps the output of processes after their workers are gone (ADR 0035).
//
// The archive is a set of immutable objects whose names are its only durable index. They are on a majority
// of masters, or in one S3 bucket or directory that the masters share.
//
// Objects are grouped into shards, which have up to 256 processes of one application. A master keeps a
// summary of each shard in memory, and remembers the shards that it has recently written to (index.go).
// A sweep lists only the shards that have changed or have something to delete (sweep.go). It then copies
// what this master lacks from the shards that the others have changed (repair.go).
package archive
