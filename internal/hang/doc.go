// Package hang limits the wait for file system calls, which cannot be canceled and never return on a
// hung volume.
package hang
