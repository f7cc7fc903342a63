// Package reconcile tracks a worker's executors. Table compares the leader's requests with the
// supervisor's process events and returns the effects needed to reconcile them. Reports delivers
// the resulting state changes to the leader at least once.
//
// Requests may be duplicated or reordered, and the worker may restart between them. An executor
// still starts at most once, never after a kill request, and its final report never changes.
//
// A finished executor stays in the table until the leader has acknowledged its final report. It then becomes a
// tombstone, which only answers duplicate requests. Its final state says who is at fault: FAILED counts against the
// application, LOST is the worker's fault and costs no retry, and KILLED was requested by the leader.
//
// In a planned restart, executors keep running while a new worker process replaces the old one. Launches that are still
// fetching (downloading secrets, artifacts or a Python environment) are handed over: the new process repeats them. A
// singleton is an executor that must never run twice, and so is killed when the worker's lease expires.
//
// The package starts no goroutines and reads no clock.
package reconcile
