// Package dynalloc scales a task application's executors with its backlog. Unlike Spark's
// ExecutorAllocationManager, it requests what the tasks need as soon as they are queued. The allocator
// makes the decisions without I/O, and the [Manager] sends them to the leader.
package dynalloc
