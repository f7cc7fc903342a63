package dirtree

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Remove removes name and everything below it, but moves foreign directories to ForeignDir. A missing name is
// not an error. After an error it removes what it can and returns the first error.
func Remove(root Root, name string) error { return remove(root, name, nil) }

// RemoveExcept is like Remove, but leaves the directory name itself, and the files for which keep returns true.
func RemoveExcept(root Root, name string, keep func(base string, st *unix.Stat_t) bool) error {
	return remove(root, name, keep)
}

func remove(root Root, name string, keep func(string, *unix.Stat_t) bool) error {
	err := walker{
		enter: func(dir int, name string, st *unix.Stat_t) error {
			if !isDir(st) {
				if keep != nil && keep(name, st) {
					return nil
				}
				return unix.Unlinkat(dir, name, 0)
			}
			// Fchmodat follows a symlink that was swapped in. That gains nothing for a job that runs
			// as this user, and root does not need the permissions.
			if st.Mode&0o700 != 0o700 && os.Geteuid() != 0 {
				return unix.Fchmodat(dir, name, 0o700, 0)
			}
			return nil
		},
		leave: func(dir int, name string, top bool) error {
			if keep != nil && top {
				return nil
			}
			if err := unix.Unlinkat(dir, name, unix.AT_REMOVEDIR); keep == nil || !errors.Is(err, unix.ENOTEMPTY) {
				return err
			}
			return nil
		},
		foreign: root.setAside,
	}.walk(root, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", filepath.Join(root.Name(), name), err)
	}
	return nil
}

// RemovePath is Remove for a path whose parent directory is trusted, and whose jobs run as the caller's user.
func RemovePath(path string) error {
	root, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(Remove(Root{Root: root, SameUser: true}, filepath.Base(path)), root.Close())
}

// Size returns the bytes on disk of name and everything below it. Each inode counts as at least
// inodeBytes, and a file's hard links share its size. It skips what it cannot read, and returns early
// if ctx is done.
func Size(ctx context.Context, root Root, name string, inodeBytes int64) (bytes int64) {
	_ = Visit(ctx, root, name, func(st *unix.Stat_t) { bytes += Bytes(st, inodeBytes) })
	return bytes
}

// Bytes returns what one directory entry adds to Size.
func Bytes(st *unix.Stat_t, inodeBytes int64) int64 {
	size := max(st.Blocks*512, inodeBytes) // st_blocks is always in 512-byte units
	if !isDir(st) && st.Nlink > 1 {
		size /= int64(st.Nlink)
	}
	return size
}

// Visit calls visit for name and everything below it that it can read, until ctx is done. It returns the first
// error. Missing files are not an error, and neither is the end of ctx.
func Visit(ctx context.Context, root Root, name string, visit func(*unix.Stat_t)) error {
	err := walker{
		enter: func(_ int, _ string, st *unix.Stat_t) error { visit(st); return nil },
		leave: func(int, string, bool) error { return nil },
		stop:  func() bool { return ctx.Err() != nil },
	}.walk(root, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func isDir(st *unix.Stat_t) bool { return st.Mode&unix.S_IFMT == unix.S_IFDIR }

// walker visits a tree depth first with only one directory open. dir is the descriptor of the
// directory that contains name.
type walker struct {
	enter func(dir int, name string, st *unix.Stat_t) error
	leave func(dir int, name string, top bool) error // after a directory's contents
	stop  func() bool                                // ends the walk early; optional
	// foreign follows enter for a directory that the walk skips; optional.
	foreign func(dir int, name string, st *unix.Stat_t) error
}

// level is a directory on the path from the top of the walk.
type level struct {
	name    string
	stat    unix.Stat_t
	pending []string
}

func (w walker) walk(root Root, top string) (first error) {
	dir, err := root.OpenDir(filepath.Dir(top))
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	note := func(name string, err error) {
		if err != nil && first == nil && !errors.Is(err, fs.ErrNotExist) {
			first = fmt.Errorf("%s: %w", name, err)
		}
	}
	path := []level{{pending: []string{filepath.Base(top)}}}
	if err := unix.Fstat(int(dir.Fd()), &path[0].stat); err != nil {
		return err
	}
	for w.stop == nil || !w.stop() {
		at := &path[len(path)-1]
		switch {
		case len(at.pending) > 0:
			next := level{name: at.pending[0]}
			at.pending = at.pending[1:]
			child, err := w.descend(root, dir, at, &next)
			note(next.name, err)
			if child != nil {
				_ = dir.Close()
				dir, path = child, append(path, next)
			}
		case len(path) == 1:
			return first
		default:
			parent, err := open(dir, "..", &path[len(path)-2].stat)
			if err != nil {
				return cmp.Or(first, err)
			}
			_ = dir.Close()
			dir, path = parent, path[:len(path)-1]
			note(at.name, w.leave(int(dir.Fd()), at.name, len(path) == 1))
		}
	}
	return first
}

// descend visits next, an entry of dir. If it is a directory, descend lists it and returns it open.
func (w walker) descend(root Root, dir *os.File, at, next *level) (*os.File, error) {
	fd := int(dir.Fd())
	if err := unix.Fstatat(fd, next.name, &next.stat, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return nil, err
	}
	if isDir(&next.stat) && next.stat.Dev != at.stat.Dev {
		return nil, errors.New("another file system is mounted there")
	}
	if err := w.enter(fd, next.name, &next.stat); err != nil || !isDir(&next.stat) {
		return nil, err
	}
	if root.foreign(&at.stat, &next.stat) {
		if w.foreign == nil {
			return nil, nil //nolint:nilnil // as for a file
		}
		return nil, w.foreign(fd, next.name, &next.stat)
	}
	child, err := open(dir, next.name, &next.stat)
	if err != nil {
		return nil, err
	}
	next.pending, err = child.Readdirnames(-1)
	return child, err
}

// open opens a directory and verifies that it is the one described by want. Otherwise a process
// could lead the walk out of the tree by moving a directory.
func open(dir *os.File, name string, want *unix.Stat_t) (*os.File, error) {
	fd, err := unix.Openat(int(dir.Fd()), name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	var got unix.Stat_t
	// Unlike Fstat, this needs the search permission that the way back through ".." needs too.
	err = unix.Fstatat(fd, ".", &got, 0)
	same := got.Dev == want.Dev && got.Ino == want.Ino && got.Uid == want.Uid // inode numbers are reused
	if err == nil && !same {
		err = errors.New("a directory was moved")
	}
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}
