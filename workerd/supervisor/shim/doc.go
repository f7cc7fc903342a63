// Package shim is the parent process of one executor. A job that kills its parent then kills only
// itself, and not the supervisor with the worker's other jobs.
//
// Any binary that imports this package becomes a shim when its argv[0] is Name. The shim reads a Command
// from descriptor 3 until EOF and starts it in a new process group. It responds with the PID, or with
// the negated errno of the exec, in decimal. It waits for the process to exit, and then exits without
// reaping it. The supervisor, which is a child subreaper, inherits the zombie and so gets the real exit
// status. Pdeathsig kills the process if the shim dies.
//
// The package is Linux only.
package shim
