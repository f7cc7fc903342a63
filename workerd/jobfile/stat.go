//go:build linux

package jobfile

import (
	"io/fs"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// CtimeLag is how far a file's ctime can lag behind time.Now, because the kernel takes it from a coarse clock.
const CtimeLag = 20 * time.Millisecond

// UID returns the UID that owns a file, or -1 if it is unknown.
func UID(info fs.FileInfo) int {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(st.Uid)
	}
	return -1
}

// ChangedSince reports whether a file has changed at or after t. It uses the ctime, which a process cannot set.
func ChangedSince(st *unix.Stat_t, t time.Time) bool { return !time.Unix(st.Ctim.Unix()).Before(t) }
