//go:build linux

package usertmp

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
	"github.com/hearthd/hearth/workerd/workdir"
)

// The two directories in an entry of workdir.UserTempsDir.
const (
	Tmp    = "tmp"
	VarTmp = "var-tmp"
)

const (
	// launchLink, in a launch's entry of workdir.TempsDir, is a symlink that names its entry of workdir.UserTempsDir.
	launchLink = "user-tmp"
	// tempMode is the mode of /tmp.
	tempMode = fs.ModeSticky | 0o777
	// maxTempAge is how long an unused entry of such a /tmp is kept.
	maxTempAge = 7 * 24 * time.Hour
	// maxSweepTime is how long Expire may run. An atime that is further after its start is forged.
	maxSweepTime = time.Hour
)

// Store holds the temporary directories of all owners. It is safe for concurrent use.
type Store struct {
	dir jobfile.Tree
	mu  sync.Mutex // orders the use and the removal of entries
}

// New returns the store in a work directory.
func New(dir jobfile.Tree) *Store { return &Store{dir: dir} }

// Temp is the /tmp or the /var/tmp of one owner.
type Temp struct {
	Dir   string // relative to the work directory
	UID   int
	InUse bool // a launch that is not cleaned up may have mounted it
}

// Use creates the entry of workdir.UserTempsDir for an owner, and returns its path. The entry is in use until the
// launch with the given key is cleaned up. It must follow CreateTemp.
func (s *Store) Use(key, owner string, user *account.Account) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	root, name := s.dir.Root(), fmt.Sprintf("%d-%s", user.UID, workdir.OwnerDigest(owner))
	errs := []error{root.Symlink(name, filepath.Join(workdir.LaunchOf(key).TempDir(), launchLink))}
	for _, base := range []string{Tmp, VarTmp} {
		dir := filepath.Join(workdir.UserTempsDir, name, base)
		if isPrepared(root, dir, user) {
			continue
		}
		errs = append(errs, root.MkdirAll(dir, 0o700), root.Chmod(dir, tempMode))
		errs = append(errs, root.Lchown(dir, user.UID, user.GID)) // tells dirtree whose directories it may enter
	}
	return filepath.Join(s.dir.Path(), workdir.UserTempsDir, name), errors.Join(errs...)
}

// isPrepared reports whether dir is still as an earlier call of Use has left it.
func isPrepared(root dirtree.Root, dir string, user *account.Account) bool {
	info, err := root.Lstat(dir)
	if err != nil || info.Mode() != fs.ModeDir|tempMode {
		return false
	}
	st := info.Sys().(*syscall.Stat_t)
	return int(st.Uid) == user.UID && int(st.Gid) == user.GID
}

// List returns the directories of all owners. A launch may change InUse unless the caller holds s.mu.
func (s *Store) List() (list []Temp) {
	names, used := jobfile.Names(s.dir.Root(), workdir.UserTempsDir), map[string]bool{}
	if len(names) == 0 {
		return nil
	}
	for _, id := range jobfile.Names(s.dir.Root(), workdir.TempsDir) {
		if name, err := s.dir.Root().Readlink(filepath.Join(workdir.TempsDir, id, launchLink)); err == nil {
			used[name] = true
		}
	}
	for _, name := range names {
		number, _, _ := strings.Cut(name, "-")
		uid, err := strconv.Atoi(number)
		if err != nil {
			continue
		}
		for _, base := range []string{Tmp, VarTmp} {
			list = append(list, Temp{Dir: filepath.Join(workdir.UserTempsDir, name, base), UID: uid, InUse: used[name]})
		}
	}
	return list
}

// Expire removes the top-level entries in which nothing was read or changed for maxTempAge. Each goes as a
// whole, because Spark would read what remains of a table without an error.
func (s *Store) Expire(ctx context.Context, now time.Time) error {
	var errs []error
	for _, temp := range s.List() {
		for _, name := range jobfile.Names(s.dir.Root(), temp.Dir) {
			entry := filepath.Join(temp.Dir, name)
			if !s.isMountPoint(entry) && !s.usedRecently(ctx, entry, now, temp.InUse) {
				errs = append(errs, dirtree.Remove(s.dir.Root(), entry))
			}
		}
	}
	return errors.Join(append(errs, s.tidyIdle())...)
}

// usedRecently ignores mtimes and future atimes, which a process can set. It also ignores the atimes of
// directories, which the worker's own walks change. A socket or FIFO counts as used while its owner has a process,
// because traffic changes none of its times. It returns true if ctx is canceled.
func (s *Store) usedRecently(ctx context.Context, entry string, now time.Time, ownerRuns bool) bool {
	ctx, stopWalk := context.WithCancel(ctx) // a canceled ctx is also the result
	defer stopWalk()
	limit := now.Add(-maxTempAge)
	_ = dirtree.Visit(ctx, s.dir.Root(), entry, func(st *unix.Stat_t) {
		readAt, kind := time.Unix(st.Atim.Unix()), st.Mode&unix.S_IFMT
		wasRead := readAt.After(limit) && readAt.Before(now.Add(maxSweepTime)) && kind != unix.S_IFDIR
		isChannel := kind == unix.S_IFSOCK || kind == unix.S_IFIFO
		mayBeOpen := ownerRuns && isChannel
		if wasRead || mayBeOpen || jobfile.ChangedSince(st, limit) {
			stopWalk()
		}
	})
	return ctx.Err() != nil
}

// isMountPoint reports whether entry is an empty placeholder on which a sandbox mounts one of the host's files or
// directories (see package shim). Removing it would unmount that in the running processes.
func (s *Store) isMountPoint(entry string) bool {
	info, err := s.dir.Root().Lstat(entry)
	switch {
	case err != nil || info.Mode().Perm() != shim.MountPointMode:
		return false
	case info.IsDir():
		return len(jobfile.Names(s.dir.Root(), entry)) == 0
	}
	return info.Size() == 0
}

// IsDir reports whether dir is the Dir of a Temp.
func IsDir(dir string) bool { return filepath.Dir(filepath.Dir(dir)) == workdir.UserTempsDir }

// RemoveNew removes what was created in a Temp since the given time, except for mount points.
func (s *Store) RemoveNew(dir string, since time.Time) error {
	var errs []error
	for _, name := range jobfile.Names(s.dir.Root(), dir) {
		if entry := filepath.Join(dir, name); !s.isMountPoint(entry) {
			errs = append(errs, dirtree.RemoveCreatedSince(s.dir.Root(), entry, since))
		}
	}
	return errors.Join(errs...)
}

// Empty removes everything in a Temp, except for mount points.
func (s *Store) Empty(dir string) error {
	isMountPoint := func(name string) bool { return s.isMountPoint(filepath.Join(dir, name)) }
	return jobfile.RemoveBut(s.dir.Root(), dir, isMountPoint)
}

// EmptyIfIdle empties a Temp, unless a launch has started to use it. Launches wait meanwhile.
func (s *Store) EmptyIfIdle(dir string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, temp := range s.List() {
		if temp.Dir == dir && !temp.InUse {
			return s.Empty(dir)
		}
	}
	return nil
}

// tidyIdle removes the mount points of owners without processes, and then their empty directories.
func (s *Store) tidyIdle() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, temp := range s.List() {
		if temp.InUse {
			continue
		}
		for _, name := range jobfile.Names(s.dir.Root(), temp.Dir) {
			if entry := filepath.Join(temp.Dir, name); s.isMountPoint(entry) {
				errs = append(errs, s.dir.Root().Remove(entry))
			}
		}
		// These fail unless the directories are empty.
		_ = s.dir.Root().Remove(temp.Dir)
		_ = s.dir.Root().Remove(filepath.Dir(temp.Dir))
	}
	return errors.Join(errs...)
}

// WithDirsOf calls f with all of an owner's entries, relative to the work directory. Launches wait meanwhile.
func (s *Store) WithDirsOf(owner string, f func(dirs []string) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, err := fs.ReadDir(s.dir.Root().FS(), workdir.UserTempsDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var dirs []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), "-"+workdir.OwnerDigest(owner)) {
			dirs = append(dirs, filepath.Join(workdir.UserTempsDir, e.Name()))
		}
	}
	return f(dirs)
}
