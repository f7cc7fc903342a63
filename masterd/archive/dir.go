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
	// tempPrefix marks a file that is being written. After tempLifetime it is left from a crash.
	tempPrefix   = ".hearth-part-"
	tempLifetime = time.Hour
)

var errCorrupt = errors.New("corrupt")

// dirStore keeps objects in a directory. Calls return when their context ends, even if the volume hangs.
type dirStore struct {
	dir string
	// private is set for a master's own directory, which the first write creates. If a shared one is
	// missing, its volume may not be mounted.
	private bool
	space   func(dir string) (datadir.Space, error)
	calls   chan struct{} // a semaphore
	dirs    sync.RWMutex  // keeps remove from deleting a directory that a write is about to use
}

func newDirStore(dir string, private bool) *dirStore {
	return &dirStore{dir: dir, private: private, space: datadir.SpaceOf, calls: make(chan struct{}, maxDirCalls)}
}

func onVolume[T any](ctx context.Context, d *dirStore, call func() (T, error)) (none T, _ error) {
	var result T
	done := make(chan error, 1)
	select {
	case d.calls <- struct{}{}:
		go func() {
			var err error
			result, err = call()
			<-d.calls
			done <- err
		}()
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, fmt.Errorf("%s is too slow: %w", d.dir, ctx.Err())
	}
}

func (d *dirStore) PutObjects(ctx context.Context, objects []wire.ArchiveObject) error {
	_, err := onVolume(ctx, d, func() (any, error) { return nil, d.put(ctx, objects) })
	return err
}

func (d *dirStore) put(ctx context.Context, objects []wire.ArchiveObject) error {
	d.dirs.RLock()
	defer d.dirs.RUnlock()
	dirty := map[string]bool{d.dir: true}
	if d.private && os.Mkdir(d.dir, 0o700) == nil {
		dirty[filepath.Dir(d.dir)] = true
	}
	v, err := d.space(d.dir)
	if err != nil {
		return err
	}
	for _, o := range objects {
		v.FreeBytes, v.FreeInodes = v.FreeBytes-int64(len(o.Data)), v.FreeInodes-2
		if v.Bytes > 0 && v.FreeBytes < v.MinFreeBytes() || v.Inodes > 0 && v.FreeInodes < v.MinFreeInodes() {
			return fmt.Errorf("%s is full: the archive leaves %d MiB and %d inodes of the volume free", d.dir, v.MinFreeBytes()>>20, v.MinFreeInodes())
		}
		path := filepath.Join(d.dir, o.Name)
		if err := errors.Join(d.write(path, o.Data), ctx.Err()); err != nil {
			return err
		}
		dirty[filepath.Dir(path)] = true
	}
	for dir := range dirty {
		err = errors.Join(err, atomicfile.SyncDir(dir))
	}
	return err
}

// write differs from atomicfile.Write in that several callers may write the same path.
func (d *dirStore) write(path string, data []byte) error {
	temp := filepath.Join(d.dir, tempPrefix+rand.Text())
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, datadir.FileMode)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close(), os.MkdirAll(filepath.Dir(path), 0o700)); err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		_ = os.Remove(temp)
	}
	return err
}

// GetObject deletes a private copy that is corrupt, so that the next sweep replaces it.
func (d *dirStore) GetObject(ctx context.Context, name string) ([]byte, error) {
	return onVolume(ctx, d, func() ([]byte, error) {
		path := filepath.Join(d.dir, name)
		data, err := os.ReadFile(path)
		if err == nil && d.private {
			if _, err := decompress(data); err != nil {
				return nil, errors.Join(fmt.Errorf("%s is %w: %w", path, errCorrupt, err), os.Remove(path))
			}
		}
		return data, err
	})
}

func (d *dirStore) ListObjects(ctx context.Context, shard string) ([]string, error) {
	names, err := d.readDir(ctx, shard)
	for i, name := range names {
		names[i] = shard + "/" + name
	}
	return names, err
}

// scan also deletes the temporary files that a crash has left.
func (d *dirStore) scan(ctx context.Context, visit func(shard string, names []string)) error {
	entries, err := d.readDir(ctx, ".")
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry, tempPrefix) {
			_, _ = onVolume(ctx, d, func() (any, error) { return nil, d.removeIfAbandoned(entry) }) // the next scan retries
		} else if shardName.MatchString(entry) {
			names, err := d.ListObjects(ctx, entry)
			if err != nil {
				return err
			}
			visit(entry, names)
		}
	}
	return nil
}

func (d *dirStore) removeIfAbandoned(temp string) error {
	path := filepath.Join(d.dir, temp)
	info, err := os.Lstat(path)
	if err != nil || time.Since(info.ModTime()) <= tempLifetime {
		return err
	}
	return os.Remove(path)
}

// readDir returns the entries of a directory in the store. A missing one is empty, unless a shared store
// is missing as a whole.
func (d *dirStore) readDir(ctx context.Context, dir string) ([]string, error) {
	return onVolume(ctx, d, func() ([]string, error) {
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

func readDirNames(path string) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Readdirnames(-1)
}

func (d *dirStore) remove(ctx context.Context, names []string) error {
	_, err := onVolume(ctx, d, func() (_ any, failure error) {
		for i, name := range names {
			if err := os.Remove(filepath.Join(d.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				failure = err
			}
			shard := filepath.Dir(name)
			lastOfShard := i+1 == len(names) || filepath.Dir(names[i+1]) != shard
			if shard != "." && lastOfShard {
				d.dirs.Lock()
				_ = os.Remove(filepath.Join(d.dir, shard)) // fails unless it is empty
				d.dirs.Unlock()
			}
		}
		return nil, failure
	})
	return err
}

// budget leaves half of a master's room to uploads. It is at least a hundredth of the volume, or
// whatever fills the volume would erase the archive.
func (d *dirStore) budget(ctx context.Context, used int64) int64 {
	v, err := onVolume(ctx, d, func() (datadir.Space, error) { return d.space(d.dir) })
	if err != nil || v.Bytes == 0 {
		return math.MaxInt64
	}
	room := used + v.FreeBytes - v.MinFreeBytes()
	if d.private {
		return max(room/2, v.Bytes/100)
	}
	return max(room-room/10, v.Bytes/100)
}
