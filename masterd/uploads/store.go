package uploads

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

const (
	// syncBytes limits unsynced data. One large fsync would delay those of Raft on the same volume.
	syncBytes = 8 << 20
	// maxFiles keeps one owner from using up the inodes with small files; see Store.charge.
	maxFiles = 16384
	// maxCopies limits the uploads of one file that write concurrently. A retry can overtake a stalled one.
	maxCopies = 2
	// minIdle protects a file from eviction between its upload and the submission that needs it.
	minIdle = time.Hour
)

// fileName matches OWNER-DIGEST, and the suffix of an incomplete file. Other files are not the store's.
var fileName = regexp.MustCompile(`^([0-9a-f]{32})-([0-9a-f]{64})(\.\d+\.part)?$`)

// fileID is a model.Upload with its owner hashed, because a principal may not be a valid file name.
type fileID struct{ owner, digest string }

func idOf(key model.Upload) fileID {
	sum := sha256.Sum256([]byte(key.Owner))
	return fileID{hex.EncodeToString(sum[:16]), key.SHA256}
}

func (id fileID) String() string { return id.owner + "-" + id.digest }

type file struct {
	size int64
	used time.Time // also the modification time
}

// allocation is the disk space set aside for an upload in flight.
type allocation struct {
	size    int64
	written atomic.Int64
	done    chan struct{}
}

// Store holds one master's copies of uploaded files. A file gets its name only once it is verified and
// durable. It is safe for concurrent use.
type Store struct {
	// Shared lowers a quota that exceeds half of the room on the volume. Set it before the first Put.
	Shared bool

	dir   string
	quota int64 // bytes per owner; 0 means no limit
	log   hclog.Logger
	space func(dir string) (datadir.Space, error)
	bytes atomic.Int64 // of files

	mu       sync.Mutex
	files    map[fileID]file
	inFlight map[fileID][]*allocation
	swept    time.Time      // when Sweep last marked all referenced files as used
	missing  []model.Upload // the result of that Sweep
}

// OpenStore loads the files in dir and removes incomplete ones. The first upload creates dir. quota is
// in bytes per owner; 0 means no limit.
func OpenStore(dir string, quota int64, log hclog.Logger) (*Store, error) {
	s := &Store{
		dir: dir, quota: quota, log: log, space: datadir.SpaceOf,
		files: map[fileID]file{}, inFlight: map[fileID][]*allocation{},
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		match := fileName.FindStringSubmatch(e.Name())
		info, err := e.Info()
		switch {
		case match == nil || err != nil:
		case match[3] != "":
			_ = os.Remove(filepath.Join(dir, e.Name())) // the next start tries again
		default:
			s.files[fileID{match[1], match[2]}] = file{info.Size(), info.ModTime()}
			s.bytes.Add(info.Size())
		}
	}
	return s, nil
}

// Bytes returns the total size of the stored files. It never blocks.
func (s *Store) Bytes() int64 { return s.bytes.Load() }

func (s *Store) path(id fileID) string { return filepath.Join(s.dir, id.String()) }

// Has reports whether the store has a file. It does no I/O.
func (s *Store) Has(key model.Upload) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.files[idOf(key)]
	return ok
}

// Touch reports whether the file is stored, and marks it as used.
func (s *Store) Touch(key model.Upload) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := idOf(key)
	now := time.Now()
	f, ok := s.files[id]
	if !ok {
		return false
	}
	if err := os.Chtimes(s.path(id), now, now); errors.Is(err, fs.ErrNotExist) {
		s.removeLocked(id, "missing")
		return false
	}
	s.files[id] = file{f.size, now}
	return true
}

func (s *Store) removeLocked(id fileID, reason string) {
	f, ok := s.files[id]
	if !ok {
		return
	}
	if err := os.Remove(s.path(id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("failed to remove uploaded file", "reason", reason, "err", err)
		return
	}
	s.log.Info("removed uploaded file", "sha256", id.digest, "bytes", f.size, "reason", reason)
	s.bytes.Add(-f.size)
	delete(s.files, id)
}

// Sweep marks the referenced files as used, removes those unused for retention, and returns the
// referenced files that are not stored. No quota applies to those, because the cluster has accepted them.
// Only files that a sweep has passed over can be evicted.
func (s *Store) Sweep(referenced []model.Upload, retention time.Duration) (missing []model.Upload) {
	began := time.Now()
	missing = slices.DeleteFunc(slices.Clone(referenced), s.Touch)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.swept, s.missing = began, missing
	for id, f := range s.files {
		if began.Sub(f.used) > retention {
			s.removeLocked(id, "expired")
		}
	}
	return missing
}

// Put stores size bytes from data, unless the file is already stored. It returns
// model.ErrTooLarge if there is no room, and model.ErrInvalid if the data does not match the size or the digest.
func (s *Store) Put(key model.Upload, size int64, data io.Reader) error {
	if err := model.ValidDigest(key.SHA256); err != nil {
		return err
	}
	if size < 0 || size > model.MaxArtifactBytes {
		return fmt.Errorf("%w: a file of %d bytes: the limit is %d",
			model.ErrInvalid, size, int64(model.MaxArtifactBytes))
	}
	if s.Touch(key) {
		return nil
	}
	if err := datadir.Prepare(s.dir); err != nil {
		return diskError(err)
	}
	a, allocated, err := s.allocate(key, size)
	if err != nil {
		return err
	}
	if !allocated { // a belongs to another upload of the same file: wait for its result
		_, err := io.CopyN(io.Discard, data, size) // the sender would take a wait for a stall
		if err == nil {
			<-a.done
		}
		if s.Touch(key) {
			return nil
		}
		return diskError(cmp.Or(err, errors.New("a concurrent upload of the same file failed: send it again")))
	}
	defer close(a.done)
	id := idOf(key)
	err = s.write(id, a, data)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight[id] = slices.DeleteFunc(s.inFlight[id], func(other *allocation) bool { return other == a })
	if len(s.inFlight[id]) == 0 {
		delete(s.inFlight, id)
	}
	if err == nil {
		s.bytes.Add(size - s.files[id].size) // a concurrent Put may have stored it
		s.files[id] = file{size, time.Now()}
	}
	return err
}

func (s *Store) write(id fileID, a *allocation, data io.Reader) error {
	part, err := os.CreateTemp(s.dir, id.String()+".*.part")
	if err != nil {
		return diskError(err)
	}
	defer func() { // the data is synced or unwanted
		_ = part.Close()
		_ = os.Remove(part.Name())
	}()
	sum := sha256.New()
	data = io.TeeReader(io.LimitReader(data, a.size+1), sum)
	for n := int64(syncBytes); n == syncBytes; {
		n, err = io.Copy(part, io.LimitReader(data, syncBytes))
		if err != nil {
			return diskError(err)
		}
		if err := part.Sync(); err != nil {
			return diskError(err)
		}
		a.written.Add(n)
		// Something else may be filling the volume.
		if v, err := s.space(s.dir); err == nil && v.FreeBytes < v.MinFreeBytes()/2 {
			return errNoSpace(a.size, v)
		}
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != id.digest || a.written.Load() != a.size {
		return fmt.Errorf("%w: received %d bytes with digest %s, want %d bytes with digest %s: "+
			"the file must not change during the upload", model.ErrInvalid, a.written.Load(), got, a.size, id.digest)
	}
	if err := os.Rename(part.Name(), s.path(id)); err != nil {
		return diskError(err)
	}
	return diskError(atomicfile.SyncDir(s.dir))
}

// diskError marks a file system error as this master's, so that the caller tries another one.
func diskError(err error) error {
	if err == nil {
		return nil
	}
	if datadir.IsFull(err) {
		return fmt.Errorf("%w: %w: free space on the master or change its uploads.dir", model.ErrTooLarge, err)
	}
	return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
}

func mib(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

func errNoSpace(size int64, v datadir.Space) error {
	return fmt.Errorf("%w: no room for a file of %d MiB: "+
		"the master's volume has %d MiB free and keeps %d MiB for Raft: "+
		"free space on the master or change its uploads.dir",
		model.ErrTooLarge, mib(size), v.FreeBytes>>20, mib(v.MinFreeBytes()))
}

// charge returns what a file counts against the quota.
func (s *Store) charge(size int64) int64 { return max(size, s.quota/maxFiles) }

// quotaOn returns the bytes that one owner may store on v, or 0 for no limit, and how to raise that.
func (s *Store) quotaOn(v datadir.Space) (quota int64, fix string) {
	if half := (s.Bytes() + v.FreeBytes - v.MinFreeBytes()) / 2; s.Shared && half > 0 && half < s.quota {
		return half, "free space on the masters, where one user may fill half of the room"
	}
	return s.quota, "raise uploads.user_quota on the masters"
}

// allocate sets aside room for a file. It evicts idle files, least recently used first, but only if that
// makes enough room. If the file is in flight and another copy does not fit, it returns the allocation of the
// latest copy and false.
func (s *Store) allocate(key model.Upload, size int64) (a *allocation, allocated bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := idOf(key)
	needed := size
	for _, other := range slices.Concat(slices.Collect(maps.Values(s.inFlight))...) {
		needed += other.size - other.written.Load()
	}
	v, err := s.space(s.dir)
	if err != nil {
		return nil, false, diskError(err)
	}
	if v.FreeInodes < v.MinFreeInodes() {
		return nil, false, fmt.Errorf("%w: the master's volume has only %d free inodes: "+
			"free some or change its uploads.dir", model.ErrTooLarge, v.FreeInodes)
	}
	var overQuota, overDisk int64
	quota, fix := s.quotaOn(v)
	if quota > 0 && !slices.Contains(s.missing, key) {
		overQuota = s.ownedLocked(own, size) - quota
	}
	if v.Bytes > 0 {
		overDisk = needed + v.MinFreeBytes() - v.FreeBytes
	}
	if copies := s.inFlight[own]; len(copies) > 0 {
		lacksRoom := overQuota > 0 || overDisk > 0
		if lacksRoom || len(copies) >= maxCopies {
			return copies[len(copies)-1], false, nil
		}
	}
	evict, overQuota, overDisk := s.victimsLocked(own.owner, overQuota, overDisk)
	switch {
	case overQuota > 0:
		return nil, false, fmt.Errorf("%w: a file of %d MiB exceeds the upload quota of user %q (%d MiB) by %d MiB: "+
			"files count until an hour after their last use; wait, or %s",
			model.ErrTooLarge, mib(size), key.Owner, mib(quota), mib(overQuota), fix)
	case overDisk > 0:
		return nil, false, errNoSpace(size, v)
	}
	for _, id := range evict {
		s.removeLocked(id, "evicted")
	}
	a = &allocation{size: size, done: make(chan struct{})}
	s.inFlight[own] = append(s.inFlight[own], a)
	return a, true, nil
}

// ownedLocked returns the quota that an owner uses with the added file. All copies of a file count as one.
func (s *Store) ownedLocked(added fileID, size int64) (owned int64) {
	sizes := map[fileID]int64{added: size}
	for id, f := range s.files {
		if id.owner == added.owner {
			sizes[id] = max(sizes[id], f.size)
		}
	}
	for id, copies := range s.inFlight {
		if id.owner == added.owner {
			sizes[id] = max(sizes[id], copies[0].size, copies[len(copies)-1].size)
		}
	}
	for _, n := range sizes {
		owned += s.charge(n)
	}
	return owned
}

// victimsLocked selects idle files that free the given bytes of the owner's quota and of the disk. It
// also returns how much is still lacking of each. For the disk, it takes from the owner who has the most.
func (s *Store) victimsLocked(owner string, quota, disk int64) (evict []fileID, quotaLeft, diskLeft int64) {
	if quota <= 0 && disk <= 0 {
		return nil, 0, 0
	}
	idle := slices.DeleteFunc(slices.Collect(maps.Keys(s.files)), func(id fileID) bool {
		return s.swept.Sub(s.files[id].used) < minIdle
	})
	slices.SortFunc(idle, func(a, b fileID) int {
		return cmp.Or(s.files[a].used.Compare(s.files[b].used), cmp.Compare(a.digest, b.digest))
	})
	held := map[string]int64{}
	for id, f := range s.files {
		held[id.owner] += f.size
	}
	var rest []fileID
	heldAtTurn := map[fileID]int64{} // what a file's owner still has when all their older idle files are gone
	for _, id := range idle {
		size := s.files[id].size
		if id.owner == owner && quota > 0 {
			evict = append(evict, id)
			quota, disk = quota-s.charge(size), disk-size
		} else {
			rest = append(rest, id)
			heldAtTurn[id] = held[id.owner]
		}
		held[id.owner] -= size
	}
	slices.SortStableFunc(rest, func(a, b fileID) int { return cmp.Compare(heldAtTurn[b], heldAtTurn[a]) })
	for _, id := range rest {
		if disk <= 0 {
			break
		}
		evict = append(evict, id)
		disk -= s.files[id].size
	}
	return evict, quota, disk
}

// Open opens a file, or returns model.ErrNotFound. If the file is corrupt, its last Read removes it
// and fails with model.ErrUnavailable.
func (s *Store) Open(key model.Upload) (rpc.UploadedFile, error) {
	if !s.Touch(key) {
		return rpc.UploadedFile{}, fmt.Errorf("%w: uploaded file %.64s", model.ErrNotFound, key.SHA256)
	}
	id := idOf(key)
	f, err := os.Open(s.path(id))
	if err != nil {
		return rpc.UploadedFile{}, diskError(err)
	}
	info, err := f.Stat()
	if err != nil {
		return rpc.UploadedFile{}, diskError(errors.Join(err, f.Close()))
	}
	verified := &verifier{ReadCloser: f, store: s, id: id, sum: sha256.New()}
	return rpc.UploadedFile{ReadCloser: verified, Size: info.Size()}, nil
}

// verifier checks a file's digest while it is read.
type verifier struct {
	io.ReadCloser
	store *Store
	id    fileID
	sum   hash.Hash
}

func (v *verifier) Read(p []byte) (int, error) {
	n, err := v.ReadCloser.Read(p)
	_, _ = v.sum.Write(p[:n]) // never fails
	if !errors.Is(err, io.EOF) {
		return n, diskError(err)
	}
	if hex.EncodeToString(v.sum.Sum(nil)) == v.id.digest {
		return n, io.EOF
	}
	v.store.mu.Lock()
	defer v.store.mu.Unlock()
	v.store.removeLocked(v.id, "corrupt")
	return n, fmt.Errorf("%w: this master's copy of %s was corrupt", model.ErrUnavailable, v.id.digest)
}
