// Package dirtree opens, removes and measures directory trees that untrusted processes have written.
//
// Unlike os.RemoveAll, it removes directories without write or search permission, and trees that are
// deeper than the limit on open files. It never follows a symlink, opens a FIFO or a device, or
// enters another file system. It also lends none of root's rights to a job; see Root.
package dirtree
