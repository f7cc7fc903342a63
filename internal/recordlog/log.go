package recordlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/atomicfile"
)

// SyncDelay is how long appends are batched before the file is synced.
const SyncDelay = 20 * time.Millisecond

// ErrCorrupt means that a file is invalid in a way that a torn write cannot explain.
var ErrCorrupt = errors.New("file is corrupt")

// errBroken is returned until the next Rewrite.
var errBroken = errors.New("an earlier write or sync failed")

// Format describes a log file. Header is its magic prefix and Limit the maximum payload size in
// bytes.
type Format struct {
	Header string
	Limit  int
}

// Log is an open log file. It is safe for concurrent use.
type Log struct {
	path   string
	format Format

	mu      sync.Mutex // guards the fields below; not held during a background sync
	f       *os.File   // nil once closed
	size    int64      // bytes in the header and complete records
	records int
	broken  bool
	dirty   bool        // written since the last sync started
	timer   *time.Timer // schedules the next sync; nil if none is pending

	syncing   sync.Mutex    // serializes syncs; acquired before mu
	syncStart time.Time     // start of the sync in flight, or zero; guarded by mu
	syncDone  chan struct{} // closed when that sync finishes; guarded by mu
	sync      func(*os.File) error
}

var versionedHeader = regexp.MustCompile(`^(.* )(\d+)\n`)

// versions returns the numbers that end the header of the file content b, and f.Header. They are equal unless the two
// headers differ in nothing else.
func (f Format) versions(b []byte) (stored, own string) {
	got, want := versionedHeader.FindSubmatch(b), versionedHeader.FindStringSubmatch(f.Header)
	if got == nil || want == nil || string(got[1]) != want[1] {
		return "", ""
	}
	return string(got[2]), want[2]
}

// Scan calls each for every payload in the file content b, stopping at the first error. It returns
// the length of the valid prefix. The error wraps io.ErrUnexpectedEOF if the last record is torn.
func Scan(b []byte, format Format, each func(payload []byte) error) (valid int, err error) {
	if h := format.Header; len(b) < len(h) && h[:len(b)] == string(b) {
		return 0, fmt.Errorf("header: %w", io.ErrUnexpectedEOF)
	} else if len(b) < len(h) || string(b[:len(h)]) != h {
		return 0, errors.New("unknown file type or version")
	}
	valid = len(format.Header)
	for valid < len(b) {
		payload, n, err := Decode(b[valid:], format.Limit)
		if err == nil {
			err = each(payload)
		}
		if err != nil {
			return valid, err
		}
		valid += n
	}
	return valid, nil
}

// Read passes the payloads in the file at path to each, in order. A missing file
// has none. A torn write at the end is dropped and described in note. Anything
// else that is invalid, including a payload that each rejects, is [ErrCorrupt].
// The caller must then discard what it has read, because later records may
// override it. Read never modifies the file.
func Read(path string, format Format, each func(payload []byte) error) (note string, err error) {
	b, err := os.ReadFile(path) //nolint:gosec // the caller's own file
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read records: %w", err)
	}
	if len(b) == 0 {
		return "", nil
	}
	if stored, own := format.versions(b); stored != own {
		// The header has no checksum, so this could also be a flipped bit.
		return "", fmt.Errorf("%s has format %s, but this version of Hearth reads format %s: "+
			"run the version that wrote it, or, if no other has run here, delete it", path, stored, own)
	}
	valid, err := Scan(b, format, each)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Sprintf("dropped a truncated record at the end of %s (%d bytes)", path, len(b)-valid), nil
	case err != nil:
		return "", fmt.Errorf("read %s: %w at byte %d: %w", path, ErrCorrupt, valid, err)
	}
	return "", nil
}

// Create durably replaces the file at path with the given payloads and opens it for appending.
func Create(path string, format Format, payloads ...[]byte) (*Log, error) {
	l := &Log{path: path, format: format, sync: datasync}
	if err := l.Rewrite(payloads...); err != nil {
		return nil, err
	}
	return l, nil
}

// Append writes all of the records or none, without waiting for a sync. If a failed write cannot be
// rolled back, later appends fail until Rewrite.
func (l *Log) Append(payloads ...[]byte) error {
	var b []byte
	for _, p := range payloads {
		var err error
		b, err = AppendFrame(b, p, l.format.Limit)
		if err != nil {
			return err
		}
	}
	return l.AppendFrames(b, len(payloads))
}

// AppendFrames is like Append for n records already encoded by AppendFrame.
func (l *Log) AppendFrames(b []byte, n int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.broken:
		return fmt.Errorf("append to %s: %w", l.path, errBroken)
	case l.f == nil:
		return fmt.Errorf("append to %s: %w", l.path, fs.ErrClosed)
	case len(b) == 0:
		return nil
	}
	if _, err := l.f.Write(b); err != nil {
		cut := l.f.Truncate(l.size)
		l.broken = cut != nil
		return fmt.Errorf("append to %s: %w", l.path, errors.Join(err, cut))
	}
	l.size += int64(len(b))
	l.records += n
	l.dirty = true
	l.scheduleSync()
	return nil
}

// scheduleSync schedules a sync after SyncDelay. The caller holds mu.
func (l *Log) scheduleSync() {
	if l.timer == nil {
		l.timer = time.AfterFunc(SyncDelay, l.syncNow)
	}
}

// syncNow syncs everything written so far.
func (l *Log) syncNow() {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	l.timer = nil // later writes may miss this sync and must schedule another
	f := l.f
	if f == nil || !l.dirty {
		l.mu.Unlock()
		return
	}
	l.dirty = false
	l.syncStart, l.syncDone = time.Now(), make(chan struct{})
	l.mu.Unlock()

	err := l.sync(f)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.syncStart = time.Time{}
	close(l.syncDone)
	if err != nil && l.f == f { // a Rewrite in the meantime makes the error irrelevant
		// The kernel may have dropped the dirty pages, so retrying the sync is not enough.
		l.broken = true
	}
}

// datasync calls fdatasync(2), which also persists the file size. Control keeps the descriptor
// valid if f is closed concurrently.
func datasync(f *os.File) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var syncErr error
	err = raw.Control(func(fd uintptr) { syncErr = unix.Fdatasync(int(fd)) }) //nolint:gosec // a descriptor
	if err != nil {
		return err
	}
	return syncErr
}

// Stuck detects a hung disk, which Append does not reveal. If a sync has been running for longer
// than timeout, it returns a channel that is closed when the sync finishes. Otherwise it returns
// nil.
func (l *Log) Stuck(timeout time.Duration) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.syncStart.IsZero() || time.Since(l.syncStart) <= timeout {
		return nil
	}
	return l.syncDone
}

// Rewrite atomically and durably replaces the file's records with payloads.
func (l *Log) Rewrite(payloads ...[]byte) error {
	b := []byte(l.format.Header)
	var err error
	for _, p := range payloads {
		b, err = AppendFrame(b, p, l.format.Limit)
		if err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := atomicfile.Write(l.path, b, 0o600); err != nil {
		return err
	}
	f, err := os.OpenFile(l.path, os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("reopen %s: %w", l.path, err)
	}
	if l.f != nil {
		_ = l.f.Close()
	}
	l.f, l.size, l.records, l.broken, l.dirty = f, int64(len(b)), len(payloads), false, false
	return nil
}

// Size returns the file's size and record count, and whether it needs a Rewrite before the next
// Append.
func (l *Log) Size() (bytes int64, records int, broken bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.size, l.records, l.broken
}

// Close syncs and closes the file. It is idempotent.
func (l *Log) Close() error {
	l.mu.Lock()
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
	l.mu.Unlock()
	l.syncNow()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.f == nil {
		return nil
	}
	err := l.f.Close()
	l.f = nil
	if l.broken {
		err = errors.Join(fmt.Errorf("close %s: %w", l.path, errBroken), err)
	}
	return err
}
