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

// Generation returns the argument of the last successful Purge of a user, or 0.
func (w *Dir) Generation(user string) int64 {
	text, _ := w.root().ReadFile(filepath.Join(generationsDir, ownerDigest(user)))
	generation, _ := strconv.ParseInt(string(text), 10, 64) // after an error, the user is purged again
	return generation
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
	if w.Generation(user) == generation {
		return nil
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
	if err := w.root().MkdirAll(generationsDir, 0o700); err != nil {
		return err
	}
	path := filepath.Join(w.path, generationsDir, ownerDigest(user))
	return atomicfile.Write(path, strconv.AppendInt(nil, generation, 10), 0o600)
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
	if err := w.root().MkdirAll(purgedDir, 0o700); err != nil {
		return err
	}
	for _, dir := range dirs {
		err := w.root().Rename(dir, filepath.Join(purgedDir, rand.Text()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("discard %s: %w", dir, err)
		}
	}
	select {
	case w.purged <- struct{}{}:
	default:
	}
	return atomicfile.SyncDir(filepath.Join(w.path, purgedDir)) // before the new generation is recorded
}

// deletePurged deletes what Purge has discarded.
func (c *Cleaner) deletePurged() {
	for _, name := range c.dir.names(purgedDir) {
		if err := dirtree.Remove(c.dir.root(), filepath.Join(purgedDir, name)); err != nil {
			c.log.Warn("failed to delete the files of a removed user", "err", err)
		}
	}
}
