// Package leftfiles finds and serves the files that a process has created or changed in its directory (ADR 0046).
//
// The worker may be root, and the process controls the directory, also during a read. So this package follows no
// link, opens only regular files of the directory's owner, and bounds everything that it reads into memory.
package leftfiles
