//go:build linux

package workdir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/workerd/jobfile"
)

// MaxForeignAge is how long an operator has to return a directory in dirtree.ForeignDir to its owner.
const MaxForeignAge = 30 * 24 * time.Hour

// ExpireForeign deletes the directories in dirtree.ForeignDir, also on other volumes, in which nothing has changed
// for MaxForeignAge. It returns their paths. This is the one place where root deletes what a job could not, because
// nothing else would free that disk space.
func (w *Dir) ExpireForeign(ctx context.Context, now time.Time) (deleted []string, err error) {
	cutoff := now.Add(-MaxForeignAge)
	for _, name := range jobfile.Names(w.Root(), dirtree.ForeignDir) {
		entry := filepath.Join(dirtree.ForeignDir, name)
		gone, failure := w.expireForeignEntry(ctx, entry, cutoff)
		if gone {
			deleted = append(deleted, filepath.Join(w.Path(), entry))
		}
		err = errors.Join(err, failure)
	}
	return deleted, err
}

// expireForeignEntry expires a directory, or a link from linkForeign together with its target.
func (w *Dir) expireForeignEntry(ctx context.Context, entry string, cutoff time.Time) (gone bool, err error) {
	fromJob := strings.HasPrefix(filepath.Base(entry), dirtree.ForeignPrefix)
	if dir, err := w.Root().Readlink(entry); err == nil && !fromJob {
		targetGone := true // InAppDir skips a directory that an operator has removed
		err = w.InAppDir(dir, func(root dirtree.Root) (err error) {
			targetGone, err = removeIfUnchanged(ctx, root, dirtree.ForeignDir, cutoff)
			if targetGone {
				return os.Remove(dir)
			}
			return err
		})
		if err != nil || !targetGone {
			return false, err
		}
	}
	return removeIfUnchanged(ctx, w.Root(), entry, cutoff)
}

// removeIfUnchanged removes a tree, whoever owns its parts, unless any of it has changed since cutoff. It compares
// ctimes, because moving a directory sets its ctime and a job cannot set that back.
func removeIfUnchanged(ctx context.Context, root dirtree.Root, name string, cutoff time.Time) (gone bool, err error) {
	root.SameUser = true // enter the directories of all users
	walk, stop := context.WithCancel(ctx)
	defer stop()
	err = dirtree.Visit(walk, root, name, func(st *unix.Stat_t) {
		if jobfile.ChangedSince(st, cutoff) {
			stop()
		}
	})
	if err != nil || walk.Err() != nil {
		return false, err
	}
	err = dirtree.Remove(root, name)
	return err == nil, err
}

// linkForeign links dir, which holds foreign directories on another volume, into the work directory's
// dirtree.ForeignDir, so that the operator finds it.
func (w *Dir) linkForeign(dir string) error {
	if err := w.Root().MkdirAll(dirtree.ForeignDir, 0o700); err != nil {
		return err
	}
	err := w.Root().Symlink(dir, filepath.Join(dirtree.ForeignDir, filepath.Base(dir)))
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}
