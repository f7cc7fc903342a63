package dirid

import "fmt"

// identity describes a directory. It is zero if the directory is missing or its inode number is not stable.
type identity struct {
	inode uint64
	// createdBy is a Unix time at which the directory already existed: its birth time, or else its ctime.
	createdBy int64
}

// Inode returns the inode number of a directory, or 0 if other hosts may see another number for it.
func Inode(dir string) uint64 { return identify(dir).inode }

// Check fails if dir is demonstrably not the directory for which Inode has returned inode on another host. It blocks
// for as long as the file system does.
//
// seenAt is the Unix time of that call, or 0. A directory that may have been created since then passes, because the
// user may have replaced theirs, for example with a new clone, and a schedule must then go on running there.
func Check(dir string, inode uint64, seenAt int64) error {
	if inode == 0 || !identify(dir).contradicts(inode, seenAt) {
		return nil
	}
	return fmt.Errorf("working directory %s: the worker has another directory of that path, not yours", dir)
}

func (own identity) contradicts(inode uint64, seenAt int64) bool {
	mayReplaceIt := seenAt != 0 && own.createdBy > seenAt
	return own.inode != 0 && own.inode != inode && !mayReplaceIt
}
