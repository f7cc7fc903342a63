package archive

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/wire"
)

const (
	// maxDirCalls bounds the threads that a hung volume can take.
	maxDirCalls = 64
	// tempPrefix marks a file that is being written. One that is older than tempLifetime is left from a crash.
	tempPrefix   = ".hearth-part-"
	tempLifetime = time.Hour
	// inodesPerObject is the most that an object takes: its file, and the directory of a new shard.
	inodesPerObject = 2
)

var errCorrupt = errors.New("corrupt")

// dirStore keeps objects in a directory. Calls return when their context ends, even if the volume hangs.
type dirStore struct {
	dir string
	// private is set for a master's own directory, which the first write creates. A shared directory is never
	// created: if it is missing, its volume is probably not mounted.
	private       bool
	measureVolume func(dir string) (datadir.Space, error) // tests replace it
	callSlots     chan struct{}                           // a semaphore for maxDirCalls
	// shardDirsMu keeps remove from deleting the empty directory of a shard that a write is about to use.
	shardDirsMu sync.RWMutex
}

func newDirStore(dir string, private bool) *dirStore {
	return &dirStore{
		dir:           dir,
		private:       private,
		measureVolume: datadir.SpaceOf,
		callSlots:     make(chan struct{}, maxDirCalls),
	}
}

// callOrAbandon runs a call to the file system, and returns its result, or an error as soon as ctx ends. A
// system call on a hung volume cannot be interrupted, so the call runs in a goroutine that may be left behind.
// At most maxDirCalls run at a time.
func callOrAbandon[T any](ctx context.Context, d *dirStore, call func() (T, error)) (T, error) {
	var none T
	tooSlow := func() error { return fmt.Errorf("%s is too slow: %w", d.dir, ctx.Err()) }
	select {
	case d.callSlots <- struct{}{}:
	case <-ctx.Done():
		return none, tooSlow()
	}

	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = call()
		<-d.callSlots
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, tooSlow()
	}
}

// runOrAbandon is callOrAbandon for a call that returns only an error.
func (d *dirStore) runOrAbandon(ctx context.Context, call func() error) error {
	_, err := callOrAbandon(ctx, d, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// PutObjects implements store.
func (d *dirStore) PutObjects(ctx context.Context, objects []wire.ArchiveObject) error {
	return d.runOrAbandon(ctx, func() error { return d.writeObjects(ctx, objects) })
}

// writeObjects writes each object to its file, and then syncs the directories, so that all survive a power
// cut. It stops before an object that would take the volume's minimum free space, which Raft may need.
func (d *dirStore) writeObjects(ctx context.Context, objects []wire.ArchiveObject) error {
	d.shardDirsMu.RLock()
	defer d.shardDirsMu.RUnlock()
	dirsToSync := map[string]bool{d.dir: true}
	if d.private {
		created := os.Mkdir(d.dir, 0o700) == nil // it usually exists; any other failure shows below
		if created {
			dirsToSync[filepath.Dir(d.dir)] = true
		}
	}
	volume, err := d.measureVolume(d.dir)
	if err != nil {
		return err
	}
	for _, o := range objects {
		volume.FreeBytes -= int64(len(o.Data))
		volume.FreeInodes -= inodesPerObject
		if belowMinimumFree(volume) {
			return fmt.Errorf("%s is full: the archive leaves %d MiB and %d inodes of the volume free",
				d.dir, volume.MinFreeBytes()>>20, volume.MinFreeInodes())
		}
		path := filepath.Join(d.dir, o.Name)
		writeErr := d.writeFile(path, o.Data)
		if err := errors.Join(writeErr, ctx.Err()); err != nil {
			return err
		}
		dirsToSync[filepath.Dir(path)] = true
	}
	for dir := range dirsToSync {
		err = errors.Join(err, atomicfile.SyncDir(dir))
	}
	return err
}

// belowMinimumFree reports whether a volume has too few free bytes or inodes. A file system that has no limit
// on one of them reports a total of 0.
func belowMinimumFree(volume datadir.Space) bool {
	tooFewBytes := volume.Bytes > 0 && volume.FreeBytes < volume.MinFreeBytes()
	tooFewInodes := volume.Inodes > 0 && volume.FreeInodes < volume.MinFreeInodes()
	return tooFewBytes || tooFewInodes
}

// writeFile writes and syncs a temporary file, and renames it to path, so that no reader sees a part of it.
// Unlike atomicfile.Write it uses a random temporary name, because a repair and a batch may write the same
// object concurrently. The caller syncs the directory.
func (d *dirStore) writeFile(path string, data []byte) error {
	temp := filepath.Join(d.dir, tempPrefix+rand.Text())
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, datadir.FileMode)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Sync(), f.Close())
	err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700))
	if err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		_ = os.Remove(temp)
	}
	return err
}

// GetObject implements store. A private store also verifies the object, and deletes it if it is corrupt, so
// that a repair replaces it with another master's copy. A shared store has no other copy to turn to.
func (d *dirStore) GetObject(ctx context.Context, name string) ([]byte, error) {
	return callOrAbandon(ctx, d, func() ([]byte, error) {
		path := filepath.Join(d.dir, name)
		data, err := os.ReadFile(path)
		if err != nil || !d.private {
			return data, err
		}
		if _, err := decompress(data); err != nil {
			removeErr := os.Remove(path)
			return nil, errors.Join(fmt.Errorf("%s is %w: %w", path, errCorrupt, err), removeErr)
		}
		return data, nil
	})
}

// ListObjects implements store. The name of an object includes its shard, so it prefixes each file with that.
func (d *dirStore) ListObjects(ctx context.Context, shard string) ([]string, error) {
	names, err := d.readDir(ctx, shard)
	for i, name := range names {
		names[i] = shard + "/" + name
	}
	return names, err
}

// scan implements store: it calls visit with the names in each shard. On the way, it deletes the temporary
// files that a crash has left.
func (d *dirStore) scan(ctx context.Context, visit func(shard string, names []string)) error {
	entries, err := d.readDir(ctx, ".")
	if err != nil {
		return err
	}
	for _, entry := range entries {
		switch {
		case strings.HasPrefix(entry, tempPrefix):
			_ = d.runOrAbandon(ctx, func() error { return d.removeIfLeftOver(entry) }) // the next scan retries
		case shardName.MatchString(entry):
			names, err := d.ListObjects(ctx, entry)
			if err != nil {
				return err
			}
			visit(entry, names)
		}
	}
	return nil
}

// removeIfLeftOver deletes a temporary file, unless it is so recent that a write may still be using it.
func (d *dirStore) removeIfLeftOver(temp string) error {
	path := filepath.Join(d.dir, temp)
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if time.Since(info.ModTime()) <= tempLifetime {
		return nil
	}
	return os.Remove(path)
}

// readDir returns the entries of a directory in the store. A missing directory counts as empty, because
// nothing was written to it yet. But if a shared store is missing as a whole, that is an error: its volume is
// probably not mounted, and an empty result would say that the logs do not exist.
func (d *dirStore) readDir(ctx context.Context, dir string) ([]string, error) {
	return callOrAbandon(ctx, d, func() ([]string, error) {
		names, err := readDirNames(filepath.Join(d.dir, dir))
		absent := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
		if !absent {
			return names, err
		}
		if d.private {
			return nil, nil
		}
		_, err = os.Stat(d.dir)
		return nil, err
	})
}

// readDirNames returns the names in a directory. Unlike os.ReadDir, it does not spend time on sorting them.
func readDirNames(path string) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Readdirnames(-1)
}

// remove implements store. It continues after a failure, and returns the last one. It also deletes the
// directory of each shard that it empties.
func (d *dirStore) remove(ctx context.Context, names []string) error {
	return d.runOrAbandon(ctx, func() (lastErr error) {
		for i, name := range names {
			err := os.Remove(filepath.Join(d.dir, name))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				lastErr = err
			}
			shard := filepath.Dir(name)
			lastOfShard := i+1 == len(names) || filepath.Dir(names[i+1]) != shard
			inShard := shard != "." // a file directly in the store has no directory to delete
			if inShard && lastOfShard {
				d.removeShardIfEmpty(shard)
			}
		}
		return lastErr
	})
}

// removeShardIfEmpty deletes the directory of a shard that has no objects. It waits for the writes in flight.
func (d *dirStore) removeShardIfEmpty(shard string) {
	d.shardDirsMu.Lock()
	defer d.shardDirsMu.Unlock()
	_ = os.Remove(filepath.Join(d.dir, shard)) // fails unless it is empty
}

// capacity implements store. The room for the archive is what it uses now, plus what is free above the
// volume's minimum free space. A private store may fill half of that, and leaves the other half to uploads. A
// shared one may fill nine tenths, and leaves the rest for the writes until the next sweep.
//
// The capacity is at least a hundredth of the volume. Otherwise any other program that fills the volume would
// make a sweep delete all logs. If the volume cannot be measured, the capacity is unlimited.
func (d *dirStore) capacity(ctx context.Context, used int64) int64 {
	volume, err := callOrAbandon(ctx, d, func() (datadir.Space, error) { return d.measureVolume(d.dir) })
	if err != nil || volume.Bytes == 0 {
		return math.MaxInt64
	}
	room := used + volume.FreeBytes - volume.MinFreeBytes()
	atLeast := volume.Bytes / 100
	if d.private {
		return max(room/2, atLeast)
	}
	return max(room-room/10, atLeast)
}
