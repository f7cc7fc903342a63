// Package diskspace keeps a worker's volumes from filling up, and frees one that is full
// (docs/operators/diagnose.md).
//
// Cleaner runs the routine removals of packages workdir, usertmp, python and purge (cleaner.go). On a
// full volume it removes what terminated executors have left (leftovers.go), decides who has filled
// it (pressure.go), and stops that application (writers.go). LocalRoots keeps new Spark processes off
// volumes that are full or hung (local_roots.go). Meter measures the scratch disk of running
// processes (scratch.go).
//
// A writer is anything that can be blamed: an application, or a user's home, /tmp or Python environment. A gauge
// follows the bytes or the inodes of one volume. Its baseline is what each writer held when free space was last
// ample, and the culprit is the writer that is blamed.
package diskspace
