package dirtree

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// ForeignDir is the subdirectory of a Root into which a removal moves the foreign directories that it finds.
const ForeignDir = ".foreign"

// ForeignPrefix starts the name of everything that a removal moves into ForeignDir. Such an entry can be a symlink,
// because a job can replace the directory just before the move.
const ForeignPrefix = "uid"

// Root is a directory below which jobs have directories of their own.
//
// A job can move a colleague's directory into its own, with files that it can neither read nor remove. Below
// a job's directory, root therefore enters only those with the same owner. The job could chmod each of
// them, so it has all rights there too. Any other directory is foreign. This rule needs no list of the job's
// groups, so it also works for an account that no longer exists.
type Root struct {
	*os.Root
	// SameUser means that jobs run as the caller's user. They have its rights, so no directory is foreign.
	SameUser bool
}

// foreign reports whether child, a directory in parent, must not be entered.
func (r Root) foreign(parent, child *unix.Stat_t) bool {
	switch {
	case r.SameUser || os.Geteuid() != 0:
		return false
	case parent.Uid == 0:
		return parent.Mode&0o022 != 0 // otherwise root has put it there; an ACL shows in the group's bits
	}
	return child.Uid != parent.Uid
}

// OpenDir opens a directory by its clean, relative name. It fails if a component is a symlink. A foreign directory
// counts as missing.
func (r Root) OpenDir(name string) (*os.File, error) {
	dir, err := r.Open(".")
	if err != nil || name == "." {
		return dir, err
	}
	for base := range strings.SplitSeq(name, "/") {
		child, err := r.openChild(dir, base)
		_ = dir.Close()
		if err != nil {
			return nil, &fs.PathError{Op: "open", Path: name, Err: err}
		}
		dir = child
	}
	return dir, nil
}

func (r Root) openChild(dir *os.File, name string) (*os.File, error) {
	if name == ".." {
		return nil, fs.ErrInvalid
	}
	fd, err := unix.Openat(int(dir.Fd()), name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	var parent, child unix.Stat_t
	err = errors.Join(unix.Fstat(int(dir.Fd()), &parent), unix.Fstat(fd, &child))
	if err == nil && r.foreign(&parent, &child) {
		err = fmt.Errorf("%s belongs to another user: %w", name, fs.ErrNotExist)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// setAside takes a foreign directory out of a tree, so that the removal of that tree can finish.
func (r Root) setAside(dir int, name string, st *unix.Stat_t) error {
	if unix.Unlinkat(dir, name, unix.AT_REMOVEDIR) == nil { // it was empty
		return nil
	}
	if err := r.Mkdir(ForeignDir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	aside, err := r.OpenDir(ForeignDir)
	if err != nil {
		return err
	}
	defer aside.Close()
	return unix.Renameat(dir, name, int(aside.Fd()), fmt.Sprintf("%s%d-%s", ForeignPrefix, st.Uid, rand.Text()[:8]))
}

// Unlink removes a file, but not a directory.
func (r Root) Unlink(name string) error {
	dir, err := r.OpenDir(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	return unix.Unlinkat(int(dir.Fd()), filepath.Base(name), 0)
}
