//go:build linux

package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// A volume counts as full below these amounts, or below a twentieth of its capacity if that is less.
const (
	minFreeBytes  = 64 << 20
	minFreeInodes = 256
	minFreeShare  = 20
)

// probeFile exists only during CheckWrite.
const probeFile = ".hearth-probe"

// IsFull reports whether err is caused by a lack of space, inodes or quota.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// CheckSpace returns an error if dir's volume is read-only or nearly full, or would be after another
// extra bytes. It costs one statfs call.
func CheckSpace(dir string, extra int64) error { return checkSpace(dir, extra, 1) }

// CheckHeadroom is like CheckSpace but requires twice the free space.
func CheckHeadroom(dir string, extra int64) error { return checkSpace(dir, extra, 2) }

// CheckRecovered is for a directory that has failed a check or a write. It calls CheckHeadroom, so
// that the result does not flap, and CheckWrite.
func CheckRecovered(dir string, extra int64) error {
	if err := CheckHeadroom(dir, extra); err != nil {
		return err
	}
	return CheckWrite(dir)
}

// CheckWrite writes and removes a small file. It detects what statfs does not, such as an exhausted
// quota or a missing permission. Calls for one directory must not be concurrent.
func CheckWrite(dir string) error {
	path := filepath.Join(dir, probeFile)
	err := os.WriteFile(path, make([]byte, 4096), FileMode)
	_ = os.Remove(path) // the next probe overwrites a leftover
	return err
}

// Space is the capacity of a volume, and the part of it that is free for any user. Both are 0 if the
// file system does not report them.
type Space struct{ Bytes, FreeBytes, Inodes, FreeInodes int64 }

// MinFreeBytes is what uploads and archived logs leave free for Raft: 4 GiB, or a quarter if that is less.
func (s Space) MinFreeBytes() int64 { return min(4<<30, s.Bytes/4) }

// MinFreeInodes is like MinFreeBytes.
func (s Space) MinFreeInodes() int64 { return min(4096, s.Inodes/4) }

// SpaceOf returns the space of dir's volume.
func SpaceOf(dir string) (Space, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return Space{}, fmt.Errorf("%s: %w", dir, err)
	}
	block := uint64(st.Frsize)
	return Space{int64(st.Blocks * block), int64(st.Bavail * block), int64(st.Files), int64(st.Ffree)}, nil
}

func checkSpace(dir string, extra int64, margin uint64) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if os.Geteuid() == 0 {
		st.Bavail = st.Bfree // root may use the reserved blocks
	}
	if err := checkVolume(&st, uint64(extra), margin); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	return nil
}

// checkVolume ignores limits that the file system does not report. Its messages omit the current
// usage, so that they stay the same while a fault lasts.
func checkVolume(st *unix.Statfs_t, extra, margin uint64) error {
	block := uint64(st.Frsize)
	bytes, inodes := min(minFreeBytes, st.Blocks*block/minFreeShare), min(minFreeInodes, st.Files/minFreeShare)
	switch {
	case st.Flags&unix.ST_RDONLY != 0:
		return unix.EROFS
	case st.Blocks > 0 && st.Bavail*block < margin*bytes+extra:
		return fmt.Errorf("%w (%d MiB must be free)", unix.ENOSPC, (2*bytes+extra+1<<20-1)>>20)
	case st.Ffree < margin*inodes:
		return fmt.Errorf("%w (%d inodes must be free)", unix.ENOSPC, 2*inodes)
	}
	return nil
}
