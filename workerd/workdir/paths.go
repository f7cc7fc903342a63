//go:build linux

package workdir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

// readFlags open a file for reading without blocking on a FIFO or a device.
const readFlags = unix.O_RDONLY | unix.O_NONBLOCK | unix.O_NOCTTY

func owner(info fs.FileInfo) int {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(st.Uid)
	}
	return -1
}

// openNoFollow opens a clean path below dir, and fails if any component is a symlink. os.Root would follow
// one into another user's directory.
func openNoFollow(dir *os.File, path string, flags int) (*os.File, error) {
	names := strings.Split(strings.TrimPrefix(path, "/"), "/")
	fd := int(dir.Fd())
	for i, name := range names {
		how := unix.O_PATH | unix.O_DIRECTORY
		if i == len(names)-1 {
			how = flags
		}
		next, err := unix.Openat(fd, "./"+name, how|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
		if i > 0 {
			_ = unix.Close(fd)
		}
		if err != nil {
			return nil, &fs.PathError{Op: "open", Path: path, Err: err}
		}
		fd = next
	}
	return os.NewFile(uintptr(fd), path), nil
}

// replaceFile atomically replaces a file in a directory that a job controls. The directory's owner gets it.
func replaceFile(root dirtree.Root, name string, data []byte) error {
	dir, err := root.OpenDir(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	info, err := dir.Stat()
	if err != nil {
		return err
	}
	fd, temp := int(dir.Fd()), "."+rand.Text()
	f, err := openNoFollow(dir, temp, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Chown(owner(info), -1), f.Close()); err == nil {
		err = unix.Renameat(fd, temp, fd, filepath.Base(name))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("replace %s: %w", name, err), unix.Unlinkat(fd, temp, 0))
	}
	return nil
}

// checkTrusted verifies that no job can change what path refers to. The error wraps fs.ErrNotExist if
// that is true only as far as the path exists.
func (a *Accounts) checkTrusted(path string) error {
	abs, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	_, err = shim.ResolvePath(abs, func(at string, info fs.FileInfo) error {
		if a.jobsControl(info) {
			return fmt.Errorf("a job could replace %s: %s must be neither owned nor writable by users; chown it to root and chmod go-w", path, at)
		}
		return nil
	})
	return err
}

// jobsControl reports whether some job may be able to modify a file or replace a directory's entries. An
// ACL that grants write access shows in the group's bits.
func (a *Accounts) jobsControl(info fs.FileInfo) bool {
	if uid := owner(info); uid == a.jobs.UID || uid == a.shuffle.UID || a.conf.PerOwner && !a.isSystem(uid) {
		return true
	}
	sticky := info.IsDir() && info.Mode()&fs.ModeSticky != 0 // users can replace only their own entries
	return info.Mode()&0o022 != 0 && !sticky && info.Mode()&fs.ModeSymlink == 0
}

// MkdirTrusted creates dir and its missing parents with TraverseMode, regardless of the umask. It fails,
// before it creates anything there, if a job could replace one of them.
func (a *Accounts) MkdirTrusted(dir string) error {
	if a == nil {
		return os.MkdirAll(dir, TraverseMode)
	}
	if err := a.checkTrusted(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := a.MkdirTrusted(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, TraverseMode); errors.Is(err, fs.ErrExist) {
		return a.checkTrusted(dir) // in a sticky directory, a job may have been first
	} else if err != nil {
		return err
	}
	return os.Chmod(dir, TraverseMode)
}
