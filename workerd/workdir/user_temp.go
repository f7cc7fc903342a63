//go:build linux

package workdir

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

const (
	// userTempsDir has an entry for each owner, with the /tmp and the /var/tmp of their sandboxes. Only root can
	// enter it, so the files are reachable only through those mounts. The next holder of a UID cannot read them.
	userTempsDir = "user-tmp"
	userTmp      = "tmp"
	userVarTmp   = "var-tmp"
	// userTempLink, in a launch's entry of tempsDir, is a symlink that names its entry of userTempsDir.
	userTempLink = "user-tmp"
	// maxTempAge is how long an unused entry of such a /tmp is kept.
	maxTempAge = 7 * 24 * time.Hour
	// maxSweepTime is how long after the start of a sweep an atime can be that of a real read.
	maxSweepTime = time.Hour
)

// userTemp is the /tmp or the /var/tmp of one owner.
type userTemp struct {
	dir   string // relative to the work directory
	uid   int
	inUse bool // a launch that is not cleaned up may have mounted it
}

// useUserTemps creates the entry of userTempsDir for an owner, and returns its path. The entry is in use until the
// launch with the given key is cleaned up. It must follow CreateTemp.
func (w *Dir) useUserTemps(key, owner string, user *Account) (string, error) {
	w.userTemps.Lock()
	defer w.userTemps.Unlock()
	root, name := w.root(), fmt.Sprintf("%d-%s", user.UID, ownerDigest(owner))
	errs := []error{root.Symlink(name, filepath.Join(tempsDir, shortName(key), userTempLink))}
	for _, base := range []string{userTmp, userVarTmp} {
		dir := filepath.Join(userTempsDir, name, base)
		errs = append(errs, root.MkdirAll(dir, 0o700), root.Chmod(dir, fs.ModeSticky|0o777))
		errs = append(errs, root.Lchown(dir, user.UID, user.gid)) // tells dirtree whose directories it may enter
	}
	return filepath.Join(w.path, userTempsDir, name), errors.Join(errs...)
}

// ownerDigest is long enough that nobody can find a name with the digest of another.
func ownerDigest(owner string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(owner))) }

// listUserTemps returns the directories of all owners. inUse stays valid only while the caller holds w.userTemps.
func (w *Dir) listUserTemps() (list []userTemp) {
	names, used := w.names(userTempsDir), map[string]bool{}
	if len(names) == 0 {
		return nil
	}
	for _, id := range w.names(tempsDir) {
		if name, err := w.root().Readlink(filepath.Join(tempsDir, id, userTempLink)); err == nil {
			used[name] = true
		}
	}
	for _, name := range names {
		number, _, _ := strings.Cut(name, "-")
		uid, err := strconv.Atoi(number)
		if err != nil {
			continue
		}
		for _, base := range []string{userTmp, userVarTmp} {
			list = append(list, userTemp{dir: filepath.Join(userTempsDir, name, base), uid: uid, inUse: used[name]})
		}
	}
	return list
}

// expireUserTemps removes the top-level entries in which nothing was read or changed for maxTempAge. Each goes as a
// whole, because Spark would read what remains of a table without an error.
func (w *Dir) expireUserTemps(ctx context.Context, now time.Time) error {
	var errs []error
	for _, temp := range w.listUserTemps() {
		for _, name := range w.names(temp.dir) {
			entry := filepath.Join(temp.dir, name)
			if !w.isMountPoint(entry) && !w.usedRecently(ctx, entry, now, temp.inUse) {
				errs = append(errs, dirtree.Remove(w.root(), entry))
			}
		}
	}
	return errors.Join(append(errs, w.tidyIdleUserTemps())...)
}

// usedRecently ignores mtimes and future atimes, which a process can set. It also ignores the atimes of
// directories, which the worker's own walks change. A socket or FIFO counts as used while its owner has a process,
// because traffic changes none of its times. It returns true if ctx is canceled.
func (w *Dir) usedRecently(ctx context.Context, entry string, now time.Time, ownerRuns bool) bool {
	ctx, found := context.WithCancel(ctx)
	defer found()
	limit := now.Add(-maxTempAge)
	dirtree.Visit(ctx, w.root(), entry, func(st *unix.Stat_t) {
		readAt, kind := time.Unix(st.Atim.Unix()), st.Mode&unix.S_IFMT
		wasRead := readAt.After(limit) && readAt.Before(now.Add(maxSweepTime)) && kind != unix.S_IFDIR
		isChannel := kind == unix.S_IFSOCK || kind == unix.S_IFIFO
		mayBeOpen := ownerRuns && isChannel
		if wasRead || mayBeOpen || changedSince(st, limit) {
			found()
		}
	})
	return ctx.Err() != nil
}

// isMountPoint reports whether the shim has created an entry to show one of the host's there. Removing it would
// unmount that in the running processes.
func (w *Dir) isMountPoint(entry string) bool {
	info, err := w.root().Lstat(entry)
	switch {
	case err != nil || info.Mode().Perm() != shim.MountPointMode:
		return false
	case info.IsDir():
		return len(w.names(entry)) == 0
	}
	return info.Size() == 0
}

// isUserTemp reports whether dir is the dir of a userTemp.
func isUserTemp(dir string) bool { return filepath.Dir(filepath.Dir(dir)) == userTempsDir }

// removeNewTemps removes what was created in a userTemp since the given time, except for mount points.
func (w *Dir) removeNewTemps(dir string, since time.Time) error {
	var errs []error
	for _, name := range w.names(dir) {
		if entry := filepath.Join(dir, name); !w.isMountPoint(entry) {
			errs = append(errs, dirtree.RemoveCreatedSince(w.root(), entry, since))
		}
	}
	return errors.Join(errs...)
}

// emptyUserTemp removes everything in a userTemp, except for mount points.
func (w *Dir) emptyUserTemp(dir string) error {
	return w.removeBut(dir, func(name string) bool { return w.isMountPoint(filepath.Join(dir, name)) })
}

// emptyIdleUserTemp empties a userTemp, unless a launch has started to use it. Launches wait meanwhile.
func (w *Dir) emptyIdleUserTemp(dir string) error {
	w.userTemps.Lock()
	defer w.userTemps.Unlock()
	for _, temp := range w.listUserTemps() {
		if temp.dir == dir && !temp.inUse {
			return w.emptyUserTemp(dir)
		}
	}
	return nil
}

// tidyIdleUserTemps removes the mount points of owners without processes, and then their empty directories.
func (w *Dir) tidyIdleUserTemps() error {
	w.userTemps.Lock()
	defer w.userTemps.Unlock()
	var errs []error
	for _, temp := range w.listUserTemps() {
		if temp.inUse {
			continue
		}
		for _, name := range w.names(temp.dir) {
			if entry := filepath.Join(temp.dir, name); w.isMountPoint(entry) {
				errs = append(errs, w.root().Remove(entry))
			}
		}
		// These fail unless the directories are empty.
		_, _ = w.root().Remove(temp.dir), w.root().Remove(filepath.Dir(temp.dir))
	}
	return errors.Join(errs...)
}
