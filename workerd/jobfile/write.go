//go:build linux

package jobfile

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
)

// Replace atomically replaces a file in a directory that a job controls. The directory's owner gets it.
func Replace(root dirtree.Root, name string, data []byte) error {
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
	f, err := OpenNoFollow(dir, temp, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Chown(UID(info), -1), f.Close()); err == nil {
		err = unix.Renameat(fd, temp, fd, filepath.Base(name))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("replace %s: %w", name, err), unix.Unlinkat(fd, temp, 0))
	}
	return nil
}

// WriteNew creates a file with exactly the given mode. It fails if the file exists.
func WriteNew(root *os.Root, name string, data []byte, mode fs.FileMode) error {
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Chmod(mode) // override the umask
	}
	return errors.Join(err, f.Close())
}

// WriteAll creates the files of a process. It never overwrites a file or writes outside dir.
func WriteAll(dir string, files []model.File) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	for _, f := range files {
		if f.Name == "stdout" || f.Name == "stderr" {
			return fmt.Errorf("file %s: name is taken by the process's output", f.Name)
		}
		if !filepath.IsLocal(f.Name) {
			return fmt.Errorf("file %q: outside the executor's directory", f.Name)
		}
		if err := root.MkdirAll(filepath.Dir(f.Name), 0o700); err != nil {
			return err
		}
		if err := WriteNew(root, f.Name, f.Data, fs.FileMode(f.Mode)&fs.ModePerm); err != nil {
			return err
		}
	}
	return nil
}

// copyChunk is the number of bytes that are copied between two checks for cancellation.
const copyChunk = 32 << 20

// Copy copies the file from to a private file below root, which it overwrites, and creates the parent directories.
// No job may have access to the destination yet. It stops early if ctx is done.
func Copy(ctx context.Context, from string, root *os.Root, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	if err := root.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	out, err := root.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	for n := int64(copyChunk); n == copyChunk && err == nil; {
		if err = context.Cause(ctx); err == nil {
			n, err = io.Copy(out, io.LimitReader(in, copyChunk))
		}
	}
	return errors.Join(err, out.Close())
}
