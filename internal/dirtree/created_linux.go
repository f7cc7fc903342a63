package dirtree

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// RemoveCreatedSince removes the files and empty directories below name whose birth time is t or later. It
// removes nothing from a file system that records no birth times, or from a foreign directory.
func RemoveCreatedSince(root Root, name string, t time.Time) error {
	unlink := func(dir int, name string, flags int) error {
		var st unix.Statx_t
		err := unix.Statx(dir, name, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BTIME, &st)
		if err == nil && st.Mask&unix.STATX_BTIME != 0 && !time.Unix(st.Btime.Sec, int64(st.Btime.Nsec)).Before(t) {
			err = unix.Unlinkat(dir, name, flags)
		}
		if errors.Is(err, unix.ENOTEMPTY) {
			return nil
		}
		return err
	}
	err := walker{
		enter: func(dir int, name string, st *unix.Stat_t) error {
			if isDir(st) {
				return nil
			}
			return unlink(dir, name, 0)
		},
		leave: func(dir int, name string, top bool) error {
			if top {
				return nil
			}
			return unlink(dir, name, unix.AT_REMOVEDIR)
		},
	}.walk(root, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove new files in %s: %w", filepath.Join(root.Name(), name), err)
	}
	return nil
}
