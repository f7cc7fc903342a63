//go:build linux

package fetch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/singleflight"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/model"
)

// ArtifactTimeout bounds the download of an artifact, even if it is making progress.
const ArtifactTimeout = model.MaxFetchMs * time.Millisecond

const (
	// programFetchTimeout bounds the download of a program, which may outlast several launches.
	programFetchTimeout = 10 * time.Minute
	// stallTimeout is how long a download may go without receiving data.
	stallTimeout = 10 * time.Second
	backoffFirst = 20 * time.Millisecond
	backoffMax   = time.Second

	// partSuffix marks incomplete downloads.
	partSuffix = ".part"
)

var errClosed = errors.New("the worker has stopped")

// Cache stores programs and artifacts by SHA-256 digest. A file gets its final name only
// after it is complete and verified. Concurrent requests for a digest share one transfer. Files
// survive restarts, and unused ones are evicted in LRU order. Safe for concurrent use.
type Cache struct {
	dir       string
	budget    int64
	log       hclog.Logger
	read      Source
	http      *http.Client // for artifacts
	openLocal func(path string) (*os.File, error)
	// inUse reports whether any process is executing a file.
	inUse func(fs.FileInfo) (bool, error)
	// verifying lets concurrent launches share one digest check, by digest.
	verifying singleflight.Group

	ctx       context.Context //nolint:containedctx // transfers outlive the launch that starts them
	cancel    context.CancelFunc
	wg        sync.WaitGroup
	mu        sync.Mutex
	transfers map[string]*transfer // by digest
	pins      map[string]int       // pin counts by digest
}

// Open opens a cache of budget bytes in dir, creating it if necessary, and removes
// incomplete downloads. openLocal opens the local paths named in launch requests.
func Open(dir string, budget int64, log hclog.Logger, read Source, openLocal func(path string) (*os.File, error)) (*Cache, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create program cache: %w", err)
	}
	if err := os.Chmod(dir, 0o700); err != nil { //nolint:gosec // a directory needs x
		return nil, fmt.Errorf("program cache: %w", err)
	}
	parts, err := filepath.Glob(filepath.Join(dir, "*"+partSuffix))
	if err != nil {
		return nil, fmt.Errorf("program cache: %w", err)
	}
	for _, p := range parts {
		if err := os.Remove(p); err != nil {
			return nil, fmt.Errorf("program cache: %w", err)
		}
	}
	c := &Cache{
		dir: dir, budget: budget, log: log, read: read, openLocal: openLocal, inUse: isExecuting,
		http:      &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}},
		transfers: make(map[string]*transfer), pins: make(map[string]int),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// closeWait limits how long Close waits. A copy from a hung mount cannot be canceled.
const closeWait = 2 * time.Second

// Close cancels all transfers and waits up to closeWait for them.
func (c *Cache) Close() {
	c.cancel()
	done := make(chan struct{})
	go func() {
		c.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(closeWait):
		c.log.Warn("a copy of a local program or artifact is blocked; check for a hung mount")
	}
}

// content describes a file to fetch.
type content struct {
	name       string // in messages
	sha256     string
	source     string            // identifies the origin; may contain credentials, so never log it
	requester  model.ExecutorRef // executor whose secret authenticates the request, if any
	bytes      int64             // 0 if unknown
	timeout    time.Duration     // 0 means programFetchTimeout
	timeoutErr error             // nil means context.DeadlineExceeded
	// download writes the file, verifies its digest and returns its origin for logging.
	download func(ctx context.Context, part *os.File, f *transfer) (from string, err error)
}

// get implements Program and Artifact.
func (c *Cache) get(ctx context.Context, p content, fetching func()) (path string, release func(), err error) {
	path = filepath.Join(c.dir, p.sha256)
	for missed := false; ; {
		pending, err := c.acquire(p) //nolint:contextcheck // the transfer is shared with other launches
		if err != nil {
			return "", nil, fmt.Errorf("%s: %w", p.name, err)
		}
		if pending == nil {
			if !missed { // otherwise the download has just verified it
				_, err, _ = c.verifying.Do(p.sha256, func() (any, error) { return nil, c.verify(p.sha256) })
			}
			if err == nil {
				return path, sync.OnceFunc(func() { c.unpin(p.sha256) }), nil
			}
			c.unpin(p.sha256)
			if !errors.Is(err, fs.ErrNotExist) {
				return "", nil, fmt.Errorf("%s: verify the cached copy: %w", p.name, err)
			}
			continue
		}
		if !missed {
			missed = true
			fetching()
		}
		if err := c.await(ctx, p, pending); err != nil {
			return "", nil, err
		}
	}
}

// verify checks a cached file against its digest. It deletes a corrupt file and returns
// fs.ErrNotExist, so that the caller downloads it again.
func (c *Cache) verify(digest string) error {
	path := filepath.Join(c.dir, digest)
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return err
	}
	if hex.EncodeToString(h.Sum(nil)) == digest {
		return nil
	}
	c.log.Warn("cached file is corrupt; downloading it again", "file", path)
	if err := os.Remove(path); err != nil {
		return err
	}
	return fs.ErrNotExist
}

// acquire pins the file and returns nil if it is cached. Otherwise it joins or starts a transfer,
// which the caller must pass to await.
func (c *Cache) acquire(p content) (*transfer, error) {
	if err := model.ValidDigest(p.sha256); err != nil { // used as a file name
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.transfers[p.sha256]; f != nil {
		f.countLocked(p, 1)
		return f, nil
	}
	path := filepath.Join(c.dir, p.sha256)
	st, err := os.Lstat(path)
	switch {
	case err == nil && st.Mode().IsRegular() && (p.bytes == 0 || st.Size() == p.bytes):
		now := time.Now()
		if err := os.Chtimes(path, now, now); err != nil {
			return nil, fmt.Errorf("update access time: %w", err)
		}
		c.pins[p.sha256]++
		return nil, nil //nolint:nilnil // documented
	case err == nil:
		return nil, fmt.Errorf("%w: %s has %d bytes, but the application spec declares %d", model.ErrInvalid, path, st.Size(), p.bytes)
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	if c.ctx.Err() != nil {
		return nil, errClosed
	}
	if err := c.evictLocked(p.bytes); err != nil {
		return nil, err
	}
	ctx, end := context.WithCancel(c.ctx)
	f := &transfer{source: p.source, requester: p.requester, cancel: end, done: make(chan struct{}), own: 1, bytes: p.bytes}
	c.transfers[p.sha256] = f
	c.wg.Go(func() {
		defer end()
		ctx, cancel := context.WithTimeoutCause(ctx, cmp.Or(p.timeout, programFetchTimeout), p.timeoutErr)
		defer cancel()
		err := c.fill(ctx, p, f)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.transfers, p.sha256)
		f.err = err
		close(f.done)
	})
	return f, nil
}

func (c *Cache) unpin(digest string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pins[digest]--; c.pins[digest] <= 0 {
		delete(c.pins, digest)
	}
}

// fill downloads p to a temporary file and renames it into the cache.
func (c *Cache) fill(ctx context.Context, p content, f *transfer) (err error) {
	began := time.Now()
	part, err := os.CreateTemp(c.dir, p.sha256+".*"+partSuffix)
	if err != nil {
		return fmt.Errorf("create cache file: %w", err)
	}
	defer func() {
		err = errors.Join(err, part.Close())
		if err != nil {
			_ = os.Remove(part.Name()) // Open removes any leftovers
		}
	}()
	from, err := p.download(ctx, part, f)
	if err != nil {
		return err
	}
	st, err := part.Stat()
	if err != nil {
		return diskError(err)
	}
	if err := errors.Join(part.Chmod(0o700), part.Sync()); err != nil { //nolint:gosec // programs must be executable
		return diskError(err)
	}
	if err := os.Rename(part.Name(), filepath.Join(c.dir, p.sha256)); err != nil {
		return diskError(err)
	}
	if err := syncDir(c.dir); err != nil {
		return diskError(err)
	}
	c.log.Info("program downloaded", "program", p.name, "bytes", st.Size(), "from", from, "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// diskError attributes an error to the worker's disk rather than to the source.
func diskError(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("no space left on the worker's disk: %w", err)
	}
	return fmt.Errorf("write to the worker's disk: %w", err)
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// evictLocked evicts the least recently used files until need more bytes fit in the budget.
func (c *Cache) evictLocked(need int64) error {
	if need > c.budget {
		return fmt.Errorf("%w: %d bytes exceeds the worker's cache size of %d", model.ErrTooLarge, need, c.budget)
	}
	entries, err := os.ReadDir(c.dir)
	if err != nil {
		return fmt.Errorf("list programs: %w", err)
	}
	var files []fs.FileInfo
	used := need
	for _, f := range c.transfers {
		used += f.size()
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || strings.HasSuffix(e.Name(), partSuffix) {
			continue // removed concurrently, or already counted as a transfer
		}
		used += info.Size()
		files = append(files, info)
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	for _, info := range files {
		if used <= c.budget {
			return nil
		}
		if c.pins[info.Name()] > 0 {
			continue
		}
		path := filepath.Join(c.dir, info.Name())
		if busy, err := c.inUse(info); err != nil || busy {
			continue
		}
		if err := os.Remove(path); err != nil {
			return fmt.Errorf("evict cached program: %w", err)
		}
		used -= info.Size()
		c.log.Info("evicted unused program", "sha256", info.Name(), "bytes", info.Size())
	}
	if used > c.budget {
		return fmt.Errorf("%w: programs in use fill the worker's cache of %d bytes", model.ErrTooLarge, c.budget)
	}
	return nil
}

// isExecuting reports whether any process is executing file. Only root can inspect other users'
// processes, but only a root worker runs programs as another user.
func isExecuting(file fs.FileInfo) (bool, error) {
	pids, err := proc.PIDs()
	if err != nil {
		return false, err
	}
	for _, pid := range pids {
		if st, err := proc.Executable(pid); err == nil && os.SameFile(st, file) {
			return true, nil
		}
	}
	return false, nil
}

// reserve raises the space reserved for a transfer to bytes, evicting files if necessary.
func (c *Cache) reserve(f *transfer, bytes int64) error {
	if bytes > model.MaxProgramBytes {
		return fmt.Errorf("%w: %d bytes exceeds the limit of %d", model.ErrTooLarge, bytes, int64(model.MaxProgramBytes))
	}
	if bytes > c.budget {
		return fmt.Errorf("%w: %d bytes exceeds the worker's cache size of %d", model.ErrTooLarge, bytes, c.budget)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f.mu.Lock()
	f.bytes = max(f.bytes, bytes)
	f.mu.Unlock()
	return c.evictLocked(0)
}

// Progress returns the received and expected bytes of a transfer in flight. Unknown values are 0.
func (c *Cache) Progress(sha256 string) (got, size int64) {
	c.mu.Lock()
	f := c.transfers[sha256]
	c.mu.Unlock()
	if f == nil {
		return 0, 0
	}
	return f.progress(), f.size()
}
