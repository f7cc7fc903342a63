package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Permissions of private directories and of the files in them.
const (
	Mode     fs.FileMode = 0o700
	FileMode fs.FileMode = 0o600
)

const (
	groupWrite fs.FileMode = 0o020
	otherWrite fs.FileMode = 0o002
)

// Prepare creates dir and any missing parents with Mode, regardless of the umask, then calls Check.
func Prepare(dir string) error {
	if err := makeAll(filepath.Clean(dir)); err != nil {
		return fmt.Errorf("create directory %s: %w", dir, err)
	}
	return Check(dir)
}

// makeAll is os.MkdirAll without the umask.
func makeAll(dir string) error {
	info, err := os.Stat(dir)
	switch {
	case err == nil && !info.IsDir():
		return &fs.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
	case err == nil:
		return nil
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if parent := filepath.Dir(dir); parent != dir {
		if err := makeAll(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, Mode); err != nil {
		if errors.Is(err, fs.ErrExist) { // created concurrently
			return nil
		}
		return err
	}
	return os.Chmod(dir, Mode)
}

// Check fails if a user other than the current one or root can modify dir, and so could plant state
// or keys in it. The error includes the command that fixes it. Read access is allowed, and so is
// write access for a user private group (GID equal to UID).
func Check(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("check directory: %w", err)
	}
	if !info.IsDir() {
		return fmt.Errorf("%s: must be a directory", dir)
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return fmt.Errorf("%s: cannot determine the owner", dir)
	}
	return check(dir, info.Mode().Perm(), int(stat.Uid), int(stat.Gid), os.Geteuid())
}

func check(dir string, mode fs.FileMode, uid, gid, self int) error {
	switch {
	case uid != self && uid != 0:
		return fmt.Errorf("directory %s: must be owned by the current user (%d), not %d: chown %d %s",
			dir, self, uid, self, dir)
	case mode&otherWrite != 0:
		return fmt.Errorf("directory %s: must not be world-writable (mode %04o): chmod 700 %s", dir, mode, dir)
	case mode&groupWrite != 0 && gid != uid:
		return fmt.Errorf("directory %s: must not be writable by the group %d (mode %04o): chmod 700 %s",
			dir, gid, mode, dir)
	}
	return nil
}

// Claim calls Prepare, then removes group and other permissions from dir and everything in it,
// since some libraries create readable files. It does not follow symlinks.
func Claim(dir string) error {
	if err := Prepare(dir); err != nil {
		return err
	}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // removed concurrently
			return nil
		}
		if err != nil {
			return err
		}
		info, err := d.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || !(info.Mode().IsRegular() || info.IsDir()) {
			return err
		}
		if perm := info.Mode().Perm(); perm&0o077 != 0 {
			return os.Chmod(path, perm&0o700)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("restrict permissions of %s: %w", dir, err)
	}
	return nil
}

// The files that mark a data directory as a master's or a worker's.
const (
	MasterIdentity = "identity.json"
	WorkerIdentity = "worker.json"
)

// CheckDaemon fails if only the other kind of daemon has used dir. daemon is "master" or "worker".
func CheckDaemon(dir, daemon string) error {
	var users []string
	for kind, file := range map[string]string{"master": MasterIdentity, "worker": WorkerIdentity} {
		if _, err := os.Stat(filepath.Join(dir, file)); err == nil {
			users = append(users, kind)
		}
	}
	if len(users) == 1 && users[0] != daemon {
		return fmt.Errorf("data directory %s belongs to a %s: give the %s its own --data-dir", dir, users[0], daemon)
	}
	return nil
}
