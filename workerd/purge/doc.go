// Package purge clears what a removed user has left on a worker, so that a later holder of the name
// meets none of it (ADR 0038). Each removal starts a new generation of the name, and the worker records
// to which generation the files on its disk belong.
package purge
