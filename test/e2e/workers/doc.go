// Package workers tests the liveness, restarts and draining of workers, and the processes that
// they run.
package workers
