//go:build linux

package workdir

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/workerd/supervisor"
)

const (
	// generationsDir has a file for each removed user, with the generation to which their files belong.
	generationsDir = "generations"
	// purgedDir holds the files of earlier generations until the Cleaner has deleted them. Only root can enter it.
	purgedDir = "purged"
)

// Purged reports whether a user's files belong to generation, or to a later one. Masters that were restored from a
// backup can name an earlier generation than the worker knows.
func (w *Dir) Purged(user string, generation int64) (bool, error) {
	text, err := w.root().ReadFile(filepath.Join(generationsDir, ownerDigest(user)))
	if errors.Is(err, fs.ErrNotExist) {
		known, ok := w.generations.Load(user)
		if !ok {
			return false, nil
		}
		// The work directory was removed. A second purge would kill the user's new work.
		return known.(int64) >= generation, w.recordGeneration(user, known.(int64))
	}
	if err != nil {
		return false, err
	}
	recorded, _ := strconv.ParseInt(string(text), 10, 64) // if it is corrupt, the user is purged again
	w.generations.Store(user, recorded)
	return recorded >= generation, nil
}

func (w *Dir) recordGeneration(user string, generation int64) error {
	if err := w.root().MkdirAll(generationsDir, 0o700); err != nil {
		return err
	}
	path := filepath.Join(w.path, generationsDir, ownerDigest(user))
	if err := atomicfile.Write(path, strconv.AppendInt(nil, generation, 10), 0o600); err != nil {
		return err
	}
	w.generations.Store(user, generation)
	return nil
}

// Purge kills the processes that have escaped from a removed user's executors, and discards the files that later
// work under that name would use: an allocated home, the /tmp of the sandbox, Python environments and uv's cache. It
// does nothing if the files already belong to generation. The executors themselves must have exited.
func (l *Launcher) Purge(ctx context.Context, user string, generation int64, supervisorPID int) error {
	w := l.Dir
	lock, _ := w.purges.LoadOrStore(user, make(chan struct{}, 1))
	select {
	case lock.(chan struct{}) <- struct{}{}:
		defer func() { <-lock.(chan struct{}) }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if done, err := w.Purged(user, generation); done || err != nil {
		return err
	}
	uids, err := l.Accounts.uidsOf(user)
	if err != nil {
		return err
	}
	var homes []string
	for _, r := range uids {
		if err := supervisor.KillStrays(ctx, supervisorPID, r.UID, r.Allocated); err != nil {
			return err
		}
		if r.Allocated {
			homes = append(homes, filepath.Join(homesDir, strconv.Itoa(r.UID)))
		}
	}
	if err := w.discardFiles(user, homes); err != nil {
		return err
	}
	return w.recordGeneration(user, generation)
}

// discardFiles moves dirs and a user's other directories to purgedDir. A job can make a deletion slow or make it
// fail, but not the renaming of a directory that belongs to the worker.
func (w *Dir) discardFiles(user string, dirs []string) error {
	w.userTemps.Lock()
	defer w.userTemps.Unlock()
	w.python.Lock()
	defer w.python.Unlock()
	for parent, isUsers := range map[string]func(string) bool{
		userTempsDir: func(name string) bool { return strings.HasSuffix(name, "-"+ownerDigest(user)) },
		pythonDir:    func(name string) bool { return strings.HasPrefix(name, pythonPrefix(user)) },
	} {
		entries, err := fs.ReadDir(w.root().FS(), parent)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, e := range entries {
			if isUsers(e.Name()) {
				dirs = append(dirs, filepath.Join(parent, e.Name()))
			}
		}
	}
	if len(dirs) == 0 {
		return nil
	}
	for _, dir := range dirs {
		if err := w.discard(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("discard %s: %w", dir, err)
		}
	}
	select {
	case w.purged <- struct{}{}:
	default:
	}
	err := atomicfile.SyncDir(filepath.Join(w.path, purgedDir)) // before the new generation is recorded
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// discard moves dir to purgedDir. On a full volume it deletes dir instead, which may hold what has filled it.
func (w *Dir) discard(dir string) error {
	err := w.root().MkdirAll(purgedDir, 0o700)
	if err == nil {
		err = w.root().Rename(dir, filepath.Join(purgedDir, rand.Text()))
	}
	if errors.Is(err, syscall.ENOSPC) {
		return dirtree.Remove(w.root(), dir)
	}
	return err
}

// deletePurged deletes what Purge has discarded.
func (c *Cleaner) deletePurged() {
	for _, name := range c.dir.names(purgedDir) {
		if err := dirtree.Remove(c.dir.root(), filepath.Join(purgedDir, name)); err != nil {
			c.log.Warn("failed to delete the files of a removed user", "err", err)
		}
	}
}
