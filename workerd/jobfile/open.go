//go:build linux

package jobfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
)

// ReadFlags open a file for reading without blocking on a FIFO or a device.
const ReadFlags = unix.O_RDONLY | unix.O_NONBLOCK | unix.O_NOCTTY

// OpenNoFollow opens a clean path below dir, and fails if any component is a symlink. os.Root would follow
// one into another user's directory.
func OpenNoFollow(dir *os.File, path string, flags int) (*os.File, error) {
	names := strings.Split(strings.TrimPrefix(path, "/"), "/")
	fd := int(dir.Fd())
	for i, name := range names {
		how := unix.O_PATH | unix.O_DIRECTORY
		if i == len(names)-1 {
			how = flags
		}
		next, err := unix.Openat(fd, "./"+name, how|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
		if i > 0 { // the first fd is the caller's
			_ = unix.Close(fd)
		}
		if err != nil {
			return nil, &fs.PathError{Op: "open", Path: path, Err: err}
		}
		fd = next
	}
	return os.NewFile(uintptr(fd), path), nil
}

// OpenRegular opens name only if it is a regular file. In a user's directory it must also be that user's. A job
// could substitute a symlink, a FIFO, or a file that it can move but not read.
func OpenRegular(root dirtree.Root, name string) (*os.File, fs.FileInfo, error) {
	dir, err := root.OpenDir(filepath.Dir(name))
	if err != nil {
		return nil, nil, err
	}
	defer dir.Close()
	return OpenRegularIn(dir, name)
}

// OpenRegularIn is OpenRegular for a caller that has already opened the directory of name with OpenDir.
func OpenRegularIn(dir *os.File, name string) (*os.File, fs.FileInfo, error) {
	f, err := OpenNoFollow(dir, filepath.Base(name), ReadFlags)
	if err != nil {
		return nil, nil, err
	}
	parent, parentErr := dir.Stat()
	info, err := f.Stat()
	switch err = errors.Join(parentErr, err); {
	case err != nil:
	case !info.Mode().IsRegular():
		err = fmt.Errorf("%s is not a regular file: %w", name, model.ErrRejected)
	case UID(parent) != os.Geteuid() && UID(parent) != UID(info):
		// It counts as missing, because a new log is root's until the supervisor hands it over.
		err = fmt.Errorf("%s belongs to another user: %w", name, fs.ErrNotExist)
	}
	if err != nil {
		_ = f.Close()
		return nil, nil, err
	}
	return f, info, nil
}
