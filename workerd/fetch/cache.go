//go:build linux

package fetch

import (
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

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// ArtifactTimeout bounds the download of an artifact, even if it is making progress.
const ArtifactTimeout = model.MaxFetchMs * time.Millisecond

const (
	// stallTimeout is how long a download may go without receiving data.
	stallTimeout = 10 * time.Second
	backoffFirst = 20 * time.Millisecond
	backoffMax   = time.Second

	// partSuffix marks incomplete downloads.
	partSuffix = ".part"
	// uploadSuffix marks files that came from the masters.
	uploadSuffix = ".upload"
	// syncBytes limits unsynced data, so that the last fsync does not look like a stall.
	syncBytes = 64 << 20
	// maxUnused is how long an unused file stays. That bounds the number of files, which every download lists: small
	// ones would never fill the budget.
	maxUnused = 7 * 24 * time.Hour
)

var errClosed = errors.New("the worker has stopped")

// Cache stores artifacts by owner and SHA-256 digest. A file gets its final name only
// after it is complete and verified. Concurrent requests for a digest share one transfer. Files
// survive restarts, and unused ones are removed in LRU order, or after maxUnused. Safe for concurrent use.
type Cache struct {
	dir    string
	budget int64
	log    hclog.Logger
	client func(Owner) *http.Client // replaced in tests

	ctx       context.Context //nolint:containedctx // transfers outlive the launch that starts them
	cancel    context.CancelFunc
	wg        sync.WaitGroup
	mu        sync.Mutex
	transfers map[string]*transfer // by key
	pins      map[string]int       // pin counts by key
	checks    map[string]check     // by key
}

// check is the verification of a cached file. It holds for as long as the file keeps its version.
type check struct {
	version version
	result  func() error // hashes the file at most once
}

// version changes with a file's content. A process can restore the mtime, but not the ctime.
type version struct{ mtime, ctime syscall.Timespec }

func versionOf(path string) version {
	var st syscall.Stat_t
	_ = syscall.Lstat(path, &st) // the next use of the file reports the error
	return version{st.Mtim, st.Ctim}
}

// Open opens a cache of budget bytes in dir, creating it if necessary, and removes
// incomplete downloads.
func Open(dir string, budget int64, log hclog.Logger) (*Cache, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create download cache: %w", err)
	}
	if err := os.Chmod(dir, 0o700); err != nil { //nolint:gosec // a directory needs x
		return nil, fmt.Errorf("download cache: %w", err)
	}
	parts, err := filepath.Glob(filepath.Join(dir, "*"+partSuffix))
	if err != nil {
		return nil, fmt.Errorf("download cache: %w", err)
	}
	for _, p := range parts {
		if err := os.Remove(p); err != nil {
			return nil, fmt.Errorf("download cache: %w", err)
		}
	}
	c := &Cache{
		dir: dir, budget: budget, log: log, client: Owner.client,
		transfers: make(map[string]*transfer), pins: make(map[string]int), checks: make(map[string]check),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Close cancels all transfers and waits for them.
func (c *Cache) Close() {
	c.cancel()
	c.wg.Wait()
}

// request is an artifact that a launch needs.
type request struct {
	model.Artifact
	owner   Owner
	key     string  // the file name in the cache
	source  string  // launches with the same source fail together
	masters Masters // set if the artifact is uploaded
}

// Owner is the user for whom an artifact is fetched.
type Owner struct {
	// Name is empty if it is not verified. Owners share no cached files, because knowing a digest does not
	// prove access to the content.
	Name string
	// Open opens a local file with the user's permissions.
	Open func(path string) (*os.File, error)
	// Dial connects to a server or a proxy as the user.
	Dial rpc.DialFunc
	// Env is the environment that the user's jobs inherit. It selects the proxy.
	Env map[string]string
}

// keyOf returns the name of an artifact's file in the cache. It includes the owner, and whether the file was uploaded.
// Otherwise a user who knows only a digest could get someone else's file by naming it with any URL.
func keyOf(a model.Artifact, owner string) string {
	key := a.SHA256
	if owner != "" {
		digest := sha256.Sum256([]byte(owner))
		key += "." + hex.EncodeToString(digest[:16])
	}
	if a.Uploaded() {
		key += uploadSuffix
	}
	return key
}

// Upload is like Artifact for a file that the masters store.
func (c *Cache) Upload(
	ctx context.Context, a model.Artifact, owner Owner, from Masters, fetching func(),
) (path string, release func(), err error) {
	// The credential for the download is valid only while its process exists, so each process counts as a separate
	// source: if its transfer fails, other launches try again with their own.
	r := request{Artifact: a, owner: owner, key: keyOf(a, owner.Name), source: from.Ref.String(), masters: from}
	return c.get(ctx, r, fetching)
}

// Artifact blocks until a, which has a URL, is cached and returns its path.
// The file is pinned until release is called.
// fetching is called once on a cache miss. Canceling ctx stops the wait, and the transfer too
// unless another launch waits for the same URL.
func (c *Cache) Artifact(
	ctx context.Context, a model.Artifact, owner Owner, fetching func(),
) (path string, release func(), err error) {
	return c.get(ctx, request{Artifact: a, owner: owner, key: keyOf(a, owner.Name), source: a.URL}, fetching)
}

// get implements Artifact and Upload. It loops until it has pinned a cached file that passes verification: it waits
// for a transfer if the file is missing, and downloads it again if the cached copy is corrupt.
func (c *Cache) get(ctx context.Context, a request, fetching func()) (path string, release func(), err error) {
	path = filepath.Join(c.dir, a.key)
	for missed := false; ; {
		pending, verify, err := c.acquire(a) //nolint:contextcheck // the transfer is shared with other launches
		if err != nil {
			return "", nil, fmt.Errorf("artifact %s: %w", a.Name, err)
		}
		if pending == nil { // the file is cached
			if err = verify(); err == nil {
				return path, sync.OnceFunc(func() { c.unpin(a.key, passedCheck) }), nil
			}
			c.unpin(a.key, failedCheck)
			if !errors.Is(err, fs.ErrNotExist) {
				return "", nil, fmt.Errorf("artifact %s: verify the cached copy: %w", a.Name, err)
			}
			continue
		}
		if !missed {
			missed = true
			fetching()
		}
		if err := c.await(ctx, a, pending); err != nil {
			return "", nil, err
		}
	}
}

// verify checks a cached file against its digest. It deletes a corrupt file and returns
// fs.ErrNotExist, so that the caller downloads it again.
func (c *Cache) verify(path, digest string) error {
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

// acquire looks a file up in the cache. If it is there, acquire pins it and returns a function that verifies its
// digest, which hashes the file only if it has changed since the last verification. Otherwise acquire joins or starts
// a transfer, which the caller must pass to await.
func (c *Cache) acquire(a request) (_ *transfer, verify func() error, _ error) {
	if err := model.ValidDigest(a.SHA256); err != nil { // used as a file name
		return nil, nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.transfers[a.key]; f != nil {
		f.addWaitersLocked(a, 1)
		return f, nil, nil
	}
	path := filepath.Join(c.dir, a.key)
	st, err := os.Lstat(path)
	switch {
	case err == nil && st.Mode().IsRegular():
		known, ok := c.checks[a.key]
		if !ok || known.version != versionOf(path) {
			known.result = sync.OnceValue(func() error { return c.verify(path, a.SHA256) })
		}
		now := time.Now()
		if err := os.Chtimes(path, now, now); err != nil { // the mtime is the file's last use
			return nil, nil, fmt.Errorf("update access time: %w", err)
		}
		c.pins[a.key]++
		c.checks[a.key] = check{versionOf(path), known.result}
		return nil, known.result, nil
	case err == nil:
		return nil, nil, fmt.Errorf("%w: %s is not a regular file; remove it", model.ErrInvalid, path)
	case !errors.Is(err, fs.ErrNotExist):
		return nil, nil, err
	}
	if c.ctx.Err() != nil {
		return nil, nil, errClosed
	}
	if err := c.makeRoomLocked(); err != nil {
		return nil, nil, err
	}
	ctx, end := context.WithCancel(c.ctx)
	f := &transfer{source: a.source, cancel: end, done: make(chan struct{}), sameSource: 1}
	c.transfers[a.key] = f
	c.wg.Go(func() {
		defer end()
		ctx, cancel := context.WithTimeoutCause(ctx, ArtifactTimeout, ErrArtifactTimeout)
		defer cancel()
		err := c.fill(ctx, a, f)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.transfers, a.key)
		f.err = err
		if err == nil { // the download has verified it
			c.checks[a.key] = check{versionOf(path), func() error { return nil }}
		}
		close(f.done)
	})
	return f, nil, nil
}

// Values for the verified parameter of unpin.
const (
	passedCheck = true
	failedCheck = false
)

// unpin releases one pin of a cached file. Unless verified is set, the next use hashes the file again.
func (c *Cache) unpin(key string, verified bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !verified {
		delete(c.checks, key)
	}
	c.pins[key]--
	if c.pins[key] <= 0 {
		delete(c.pins, key)
	}
}

// fill downloads a to a temporary file and renames it into the cache.
func (c *Cache) fill(ctx context.Context, a request, f *transfer) (err error) {
	began := time.Now()
	part, err := os.CreateTemp(c.dir, a.key+".*"+partSuffix)
	if err != nil {
		return fmt.Errorf("create cache file: %w", err)
	}
	defer func() {
		err = errors.Join(err, part.Close())
		if err != nil {
			_ = os.Remove(part.Name()) // Open removes any leftovers
		}
	}()
	d := &download{cache: c, artifact: a, part: part, transfer: f, hash: sha256.New()}
	from := "the masters"
	if !a.Uploaded() {
		from = model.RedactURL(a.URL)
	}
	if err := d.run(ctx); err != nil {
		return fmt.Errorf("download from %s: %w", from, err)
	}
	st, err := part.Stat()
	if err != nil {
		return diskError(err)
	}
	if err := part.Sync(); err != nil {
		return diskError(err)
	}
	if err := os.Rename(part.Name(), filepath.Join(c.dir, a.key)); err != nil {
		return diskError(err)
	}
	if err := syncDir(c.dir); err != nil {
		return diskError(err)
	}
	c.log.Info("artifact downloaded",
		"artifact", a.Name, "bytes", st.Size(), "from", from, "took", time.Since(began).Round(time.Millisecond))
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

// makeRoomLocked removes the least recently used files until the rest and all transfers fit in the budget. It also
// removes those that have been unused for maxUnused. It never removes a pinned file.
func (c *Cache) makeRoomLocked() error {
	entries, err := os.ReadDir(c.dir)
	if err != nil {
		return fmt.Errorf("list download cache: %w", err)
	}
	var files []fs.FileInfo
	var used int64
	for _, f := range c.transfers {
		used += f.allocated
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
		if used <= c.budget && time.Since(info.ModTime()) <= maxUnused {
			return nil
		}
		if c.pins[info.Name()] > 0 {
			continue
		}
		path := filepath.Join(c.dir, info.Name())
		if err := os.Remove(path); err != nil {
			return fmt.Errorf("evict cached artifact: %w", err)
		}
		delete(c.checks, info.Name())
		used -= info.Size()
		c.log.Info("evicted unused artifact", "sha256", info.Name(), "bytes", info.Size())
	}
	if used > c.budget {
		return fmt.Errorf("%w: artifacts in use fill the worker's cache of %d bytes: raise worker.artifact_cache",
			model.ErrTooLarge, c.budget)
	}
	return nil
}

func (c *Cache) checkSize(bytes int64) error {
	if bytes > model.MaxArtifactBytes {
		return fmt.Errorf("%w: %d bytes exceeds the limit of %d",
			model.ErrTooLarge, bytes, int64(model.MaxArtifactBytes))
	}
	if bytes > c.budget {
		return fmt.Errorf("%w: %d bytes exceeds the worker's cache size of %d: raise worker.artifact_cache",
			model.ErrTooLarge, bytes, c.budget)
	}
	return nil
}

// expect records the size that a source announces. It allocates nothing, because the source may lie.
func (c *Cache) expect(f *transfer, bytes int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expected = bytes
	return c.checkSize(bytes)
}

// allocate sets the space that a transfer may use in the cache to bytes, and removes unused files to make room.
func (c *Cache) allocate(f *transfer, bytes int64) error {
	if err := c.checkSize(bytes); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	before := f.allocated
	f.allocated = bytes
	err := c.makeRoomLocked()
	if err != nil {
		f.allocated = before
	}
	return err
}

// Progress returns the received and expected bytes of a transfer in flight. Unknown values are 0.
func (c *Cache) Progress(a model.Artifact, owner string) (got, size int64, inFlight bool) {
	c.mu.Lock()
	f := c.transfers[keyOf(a, owner)]
	c.mu.Unlock()
	if f == nil {
		return 0, 0, false
	}
	return f.progress(), f.size(), true
}
