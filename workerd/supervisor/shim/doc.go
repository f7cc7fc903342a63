// Package shim is the parent process of one executor at a time. This isolates the supervisor from the
// executor in two ways:
//
//   - An executor that kills its parent kills only itself, and not the worker's other executors.
//   - Only the shim uses the executor's paths, which may be on a hung mount. The supervisor can kill a
//     blocked shim. It could not cancel a system call of its own, and a blocked exec would stop it
//     entirely: Go forks with vfork, and the garbage collector waits for that to return.
//
// Any binary that imports this package becomes a shim when its argv[0] is Name. The shim reads a Command
// from descriptor 3, starts it in a new process group and writes a Result. It then waits until the
// supervisor has closed the socket and the process has exited, and exits without reaping it. The
// supervisor, which is a child subreaper, inherits the zombie and so gets the real exit status.
// Pdeathsig kills the process if the shim dies.
//
// After a Command with a User, the shim also writes an Exit. The supervisor may then call Release
// instead of closing the socket, and send another Command with a User.
//
// For a User, the shim can also sandbox the process: it replaces /tmp, /var/tmp and /dev/shm with private
// directories. Entries of the host's directories that the process needs, such as its program, are kept visible.
//
// The package is Linux only.
package shim
