// Package shim starts a process under a parent of its own. A job that signals its parent then cannot
// harm the supervisor, and with it the worker's other jobs.
//
// The shim is the calling binary, executed again. It starts the process, waits for its exit and then
// exits without reaping it. The caller must be a child subreaper: it inherits the zombie and reaps it
// like a direct child, with the real exit status. Pdeathsig kills the process if the shim dies, and
// the shim if the caller does.
//
// The package is Linux only.
package shim
