// Package stats keeps what processes really use: the workers' latest samples, their sums, and the series behind
// the charts. Nothing in it enters the Raft log. See docs/internals/adr/0039-resource-use.md.
//
// The leader receives samples on worker sessions, and standbys poll it for them. Every wire.StatsInterval, each
// master matches its samples with its own replica, publishes the result as immutable Sums, and extends its
// series. A master that has missed some time copies the series of its peers. A disposable file keeps them across
// a restart of all masters.
//
// In a large cluster, workers send samples and standbys poll for them less often. See Store.nextInterval.
package stats
