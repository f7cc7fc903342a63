//go:build linux

package account

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

// PerOwnerRules returns Accounts that are only good for checking paths. They apply the rules of a worker that runs
// work as its owner. The accounts of users start at minUID.
func PerOwnerRules(minUID int) *Accounts {
	none := &Account{UID: -1}
	return &Accounts{conf: Config{PerOwner: true, MinUID: minUID}, jobs: none, shuffle: none, setup: none}
}

// JobsCannotEnter reports whether the account for unverified work lacks the permission to enter dir.
func (a *Accounts) JobsCannotEnter(dir string) bool { return a != nil && a.jobs.CannotEnter(dir) }

// CheckTrusted verifies that no job can change what path refers to. If path does not exist, but the part of it that
// does is trusted, the error wraps fs.ErrNotExist.
func (a *Accounts) CheckTrusted(path string) error {
	abs, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	_, err = shim.ResolvePath(abs, func(at string, info fs.FileInfo) error {
		if a.jobsControl(info) {
			return fmt.Errorf("a job could replace %s: %s must be neither owned nor writable by users; "+
				"chown it to root and chmod go-w", path, at)
		}
		return nil
	})
	return err
}

// jobsControl reports whether some job may be able to modify a file or replace a directory's entries. An
// ACL that grants write access shows in the group's bits.
func (a *Accounts) jobsControl(info fs.FileInfo) bool {
	uid := jobfile.UID(info)
	ownedByUser := a.conf.PerOwner && !a.isSystem(uid)
	if ownedByUser || uid == a.jobs.UID || uid == a.shuffle.UID {
		return true
	}
	// In a sticky directory, users can replace only their own entries.
	sticky := info.IsDir() && info.Mode()&fs.ModeSticky != 0
	writableByOthers := info.Mode()&0o022 != 0 && info.Mode()&fs.ModeSymlink == 0 // a symlink's mode means nothing
	return writableByOthers && !sticky
}

// MkdirTrusted creates dir and its missing parents with TraverseMode, regardless of the umask. It fails,
// before it creates anything there, if a job could replace one of them.
func (a *Accounts) MkdirTrusted(dir string) error {
	if a == nil {
		return os.MkdirAll(dir, TraverseMode)
	}
	if err := a.CheckTrusted(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := a.MkdirTrusted(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, TraverseMode); errors.Is(err, fs.ErrExist) {
		return a.CheckTrusted(dir) // in a sticky directory, a job may have been first
	} else if err != nil {
		return err
	}
	return os.Chmod(dir, TraverseMode)
}

// CheckTrustedEntries is CheckTrusted for a directory, the list of its entries, and each of them.
func (a *Accounts) CheckTrustedEntries(dir string) error {
	if err := a.CheckTrusted(dir); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if info.Mode()&0o022 != 0 { // CheckTrusted accepts a sticky directory
		return fmt.Errorf("a job could add files to %s: it must not be writable by users; chmod go-w", dir)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := a.CheckTrusted(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}
