// Package diskspace keeps a worker's volumes from filling up, and frees one that is full
// (docs/runbooks/full-disk.md).
//
// Cleaner runs the routine removals of packages workdir, usertmp, python and purge (cleaner.go). On a
// full volume it removes what terminated executors have left (leftovers.go), decides who has filled
// it (pressure.go), and stops that application (writers.go). LocalRoots keeps new Spark processes off
// volumes that are full or hung (local_roots.go).
package diskspace
