package dirid

import (
	"slices"

	"golang.org/x/sys/unix"
)

func identify(dir string) identity {
	var volume unix.Statfs_t
	var st unix.Stat_t
	if unix.Statfs(dir, &volume) != nil || unix.Stat(dir, &st) != nil {
		return identity{}
	}
	if !slices.Contains([]string{"apfs", "nfs"}, unix.ByteSliceToString(volume.Fstypename[:])) {
		return identity{}
	}
	return identity{inode: st.Ino, createdBy: st.Ctim.Sec}
}
