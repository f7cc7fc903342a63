// Package month simulates 30 days of a 15-person team in virtual time, with default settings and
// policy=fair. It checks that every store levels off, and that what the docs promise to keep is kept.
// Run it with make month. docs/internals/store-sizes.md has the results.
//
// The FSM, the scheduler, preemption, outlier detection, schedules, notifications, the log archive, uploads,
// the series of resource use and metrics are real. So are each worker's executor table, work directory, cleaner
// and artifact cache. The test calls them directly, every five simulated minutes, because a month of heartbeats
// would take hours. It therefore does not cover Raft, gossip, sessions or the Spark gateway.
//
// A census finds the stores by reflection, so a new map or slice in those components needs no change here.
// If the test reports one that has a limit which a month does not reach, add it to limits.
package month
