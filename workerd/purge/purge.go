//go:build linux

package purge

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/python"
	"github.com/hearthd/hearth/workerd/usertmp"
	"github.com/hearthd/hearth/workerd/workdir"
)

// generationsDir has a file for each removed user, with the generation to which their files belong.
const generationsDir = "generations"

// Purger purges the removed users of one worker. It is safe for concurrent use.
type Purger struct {
	dir      jobfile.Tree
	accounts *account.Accounts
	temps    *usertmp.Store
	python   *python.Cache

	userLocks   sync.Map      // for each removed user, a channel of capacity 1 that serializes Purge
	generations sync.Map      // for each removed user, the int64 in generationsDir
	discarded   chan struct{} // capacity 1
}

// New returns a Purger for a work directory and the stores in it.
func New(dir jobfile.Tree, accounts *account.Accounts, temps *usertmp.Store, envs *python.Cache) *Purger {
	return &Purger{dir: dir, accounts: accounts, temps: temps, python: envs, discarded: make(chan struct{}, 1)}
}

// Purged reports whether a user's files belong to generation, or to a later one. Masters that were restored from a
// backup can name an earlier generation than the worker knows.
func (p *Purger) Purged(user string, generation int64) (bool, error) {
	text, err := p.dir.Root().ReadFile(filepath.Join(generationsDir, workdir.OwnerDigest(user)))
	if errors.Is(err, fs.ErrNotExist) {
		known, ok := p.generations.Load(user)
		if !ok {
			return false, nil
		}
		// The file went with the work directory, so restore it from memory. A second purge would kill the user's
		// new work.
		return known.(int64) >= generation, p.recordGeneration(user, known.(int64))
	}
	if err != nil {
		return false, err
	}
	recorded, _ := strconv.ParseInt(string(text), 10, 64) // if it is corrupt, the user is purged again
	p.generations.Store(user, recorded)
	return recorded >= generation, nil
}

func (p *Purger) recordGeneration(user string, generation int64) error {
	if err := p.dir.Root().MkdirAll(generationsDir, 0o700); err != nil {
		return err
	}
	path := filepath.Join(p.dir.Path(), generationsDir, workdir.OwnerDigest(user))
	if err := atomicfile.Write(path, strconv.AppendInt(nil, generation, 10), 0o600); err != nil {
		return err
	}
	p.generations.Store(user, generation)
	return nil
}

// Purge kills the processes that have escaped from a removed user's executors, and discards the files that later
// work under that name would use: an allocated home, the /tmp of the sandbox, Python environments and uv's cache. It
// does nothing if the files already belong to generation. The executors themselves must have exited.
func (p *Purger) Purge(ctx context.Context, user string, generation int64, supervisorPID int) error {
	lock, _ := p.userLocks.LoadOrStore(user, make(chan struct{}, 1))
	select {
	case lock.(chan struct{}) <- struct{}{}:
		defer func() { <-lock.(chan struct{}) }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if done, err := p.Purged(user, generation); done || err != nil {
		return err
	}
	homes, err := p.accounts.KillStrays(ctx, user, supervisorPID)
	if err != nil {
		return err
	}
	if err := p.discardFiles(user, homes); err != nil {
		return err
	}
	return p.recordGeneration(user, generation)
}

// discardFiles discards homes and a user's other directories. It holds the lock of the temporary directories, and
// then that of the Python cache, so that no launch uses them meanwhile.
func (p *Purger) discardFiles(user string, homes []string) error {
	return p.temps.WithDirsOf(user, func(temps []string) error {
		return p.python.WithDirsOf(user, func(envs []string) error {
			return p.discardAll(slices.Concat(homes, temps, envs))
		})
	})
}

// discardAll moves dirs to workdir.PurgedDir. A job can make a deletion slow or make it fail, but not the renaming of a
// directory that belongs to the worker.
func (p *Purger) discardAll(dirs []string) error {
	if len(dirs) == 0 {
		return nil
	}
	for _, dir := range dirs {
		if err := p.discard(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("discard %s: %w", dir, err)
		}
	}
	select {
	case p.discarded <- struct{}{}:
	default:
	}
	err := atomicfile.SyncDir(filepath.Join(p.dir.Path(), workdir.PurgedDir)) // before the new generation is recorded
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// discard moves dir to workdir.PurgedDir. On a full volume it deletes dir instead, which may hold what has filled it.
func (p *Purger) discard(dir string) error {
	err := p.dir.Root().MkdirAll(workdir.PurgedDir, 0o700)
	if err == nil {
		err = p.dir.Root().Rename(dir, filepath.Join(workdir.PurgedDir, rand.Text()))
	}
	if errors.Is(err, syscall.ENOSPC) {
		return dirtree.Remove(p.dir.Root(), dir)
	}
	return err
}

// Discarded receives a value when DeleteDiscarded has work.
func (p *Purger) Discarded() <-chan struct{} { return p.discarded }

// DeleteDiscarded deletes what Purge has discarded, which can take long. It logs its failures.
func (p *Purger) DeleteDiscarded(log hclog.Logger) {
	for _, name := range jobfile.Names(p.dir.Root(), workdir.PurgedDir) {
		if err := dirtree.Remove(p.dir.Root(), filepath.Join(workdir.PurgedDir, name)); err != nil {
			log.Warn("failed to delete the files of a removed user", "err", err)
		}
	}
}
