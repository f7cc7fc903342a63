//go:build linux

package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// CheckNotSquashed fails if the work directory at path, which need not exist yet, is on an NFS export that treats root
// as nobody. A root worker could not give its subdirectories to the jobs' accounts there. The caller must be root.
func CheckNotSquashed(path string) error {
	dir := filepath.Clean(path)
	var volume unix.Statfs_t
	for errors.Is(unix.Statfs(dir, &volume), fs.ErrNotExist) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	if volume.Type != unix.NFS_SUPER_MAGIC {
		return nil
	}
	probe, err := os.CreateTemp(dir, ".hearth-probe-")
	if err == nil {
		err = errors.Join(probe.Chown(0, 0), probe.Close(), os.Remove(probe.Name()))
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("worker.work_dir %s is on NFS with root_squash, where the worker cannot give directories "+
			"to the jobs' accounts; choose a directory on a local disk", path)
	}
	return nil // the caller is about to meet any other error
}
