// Package sampler measures what a worker's processes and its host really use, and produces wire.WorkerStats.
//
// It sets the pace and combines three sources: the supervisor for the CPU time and memory of each process tree,
// package diskspace for scratch disk, and package host. Each source answers within a timeout, and one that fails
// leaves only its own values unmeasured. The Sampler has its own goroutine, so it delays nothing else.
package sampler
