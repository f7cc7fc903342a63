//go:build linux

package jobfile

import (
	"errors"
	"path/filepath"

	"github.com/hearthd/hearth/internal/dirtree"
)

// Tree is an open directory that may be removed and opened again, such as the work directory.
type Tree interface {
	// Path returns its absolute path.
	Path() string
	// Root returns the directory that is open now.
	Root() dirtree.Root
}

// Names lists a directory, ignoring errors. It does not block if dir is a FIFO.
func Names(root dirtree.Root, dir string) []string {
	f, err := root.OpenDir(dir)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }()
	names, _ := f.Readdirnames(-1)
	return names
}

// RemoveBut removes all entries of dir except those for which keep returns true.
func RemoveBut(root dirtree.Root, dir string, keep func(name string) bool) error {
	RestoreAccess(root, dir)
	var errs []error
	for _, name := range Names(root, dir) {
		if !keep(name) {
			errs = append(errs, dirtree.Remove(root, filepath.Join(dir, name)))
		}
	}
	return errors.Join(errs...)
}

// RestoreAccess gives the owner back the permissions that a job has removed from a directory.
func RestoreAccess(root dirtree.Root, dir string) {
	if info, err := root.Lstat(dir); err == nil && info.IsDir() && info.Mode()&0o700 != 0o700 {
		_ = root.Chmod(dir, info.Mode()|0o700) // the caller's next step reports the error
	}
}
