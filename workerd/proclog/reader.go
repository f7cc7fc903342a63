//go:build linux

package proclog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/supervisor/logfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	maxLogReaders      = 160 // limit.Pool lets one user take 70 of them
	maxRotatedSegments = 100
	maxSegmentBytes    = 1 << 50 // keeps sparse files from overflowing offsets
	eventOffsetBits    = 50      // keeps the forged name of an event log's file from overflowing offsets
	maxMarkBytes       = 64      // two numbers and a colon
	followPoll         = 100 * time.Millisecond
)

// Reader reads the output of executors. Safe for concurrent use.
type Reader struct {
	dir   jobfile.Tree
	alive func(context.Context, model.ExecutorRef) bool // whether the executor may still write
	slots *limit.Pool                                   // one per log being read
}

// NewReader returns a reader for the logs in dir. alive reports whether an executor may still
// write to its logs.
func NewReader(dir jobfile.Tree, alive func(context.Context, model.ExecutorRef) bool, limited limit.Observer) *Reader {
	return &Reader{dir: dir, alive: alive, slots: limit.NewPool("log streams", maxLogReaders, limited)}
}

// Read streams a log to send. Offsets count from the process's first byte, even if rotation has
// deleted it. The stream counts against the share of
// limit.UserFrom(ctx).
func (l *Reader) Read(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	rel, err := workdir.RefPath(req.Ref)
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	if !req.Stream.Readable() {
		return fmt.Errorf("read log of %s: stream %q: %w", req.Ref, req.Stream, model.ErrInvalid)
	}
	release, err := l.slots.Take(limit.UserFrom(ctx), 1)
	if err != nil {
		return err
	}
	defer release()
	if req.Stream.IsLine() {
		line := readLine(l.dir, rel, req.Stream)
		if line == "" && req.Stream != api.LogProgress { // a master may be searching for the process's worker
			return fmt.Errorf("%w: %s of %s", model.ErrNotFound, req.Stream, req.Ref)
		}
		return send(api.LogChunk{Data: []byte(line)})
	}
	alive := func() bool { return l.alive(ctx, req.Ref) }
	t := &tail{root: l.dir.Root(), path: rel + "/" + string(req.Stream), send: send, alive: alive}
	defer t.close()
	// The errors do not name the log, because the client does. An event log cannot be followed.
	return t.run(ctx, req.Offset, req.Follow && req.Stream != api.LogEvents)
}

// Log is an open log, as it was when it was opened.
type Log struct{ t *tail }

// Open opens a stream of a process. It follows no symbolic link and does not block on a FIFO.
func Open(w jobfile.Tree, ref model.ExecutorRef, stream api.LogStream) (Log, error) {
	rel, err := workdir.RefPath(ref)
	if err != nil {
		return Log{}, err
	}
	t := &tail{root: w.Root(), path: rel + "/" + string(stream)}
	return Log{t}, t.openAll()
}

// Range returns the offsets of the oldest retained byte and of the end.
func (l Log) Range() (start, end int64) { return l.t.start, l.t.end }

// ReadRange returns the part of [from, to) that is within Range.
func (l Log) ReadRange(from, to int64) (data []byte, err error) {
	at := l.t.start
	for i, f := range l.t.segments {
		end := at + l.t.infos[i].Size()
		if n := int(min(to, end) - max(from, at)); n > 0 {
			data = append(data, make([]byte, n)...)
			if _, err := f.ReadAt(data[len(data)-n:], max(from, at)-at); err != nil {
				return nil, err
			}
		}
		at = end
	}
	return data, nil
}

// Close closes the files.
func (l Log) Close() { l.t.close() }

// tail reads a rotated log from PATH.N, the oldest segment, through PATH.1 to PATH. The supervisor
// rotates by renaming, so open files remain valid.
type tail struct {
	root  dirtree.Root
	path  string
	send  func(api.LogChunk) error
	alive func() bool

	segments  []*os.File // not yet read to their end, oldest first
	offset    int64      // of the next byte
	buf       []byte
	truncated bool // requested output before offset was deleted

	// The segments and their range, as openAll found them.
	infos      []fs.FileInfo
	firstEvent int64 // the offset of an event log's oldest file, which has no logfile.Mark
	start, end int64
}

func (t *tail) run(ctx context.Context, offset int64, follow bool) error {
	t.buf = make([]byte, api.MaxLogChunk)
	tick := time.NewTicker(followPoll)
	defer tick.Stop()
	// When following, wait for a starting process to create its log.
	for {
		alive := t.alive()
		err := t.openAll()
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if !alive || !follow {
			return fmt.Errorf("%w: the process has not started (see `hearth why JOB`), or its log was deleted",
				model.ErrNotFound)
		}
		if err := wait(ctx, tick.C); err != nil {
			return err
		}
	}
	if err := t.seek(offset); err != nil {
		return err
	}
	for {
		alive := t.alive() // check before reading, so that the final output is not missed
		if err := t.drain(ctx); err != nil {
			return err
		}
		if !follow {
			return nil
		}
		rotated, err := t.followRotation(ctx)
		if err != nil {
			return err
		}
		if rotated {
			continue
		}
		if !alive {
			return nil
		}
		if err := wait(ctx, tick.C); err != nil {
			return err
		}
	}
}

func wait(ctx context.Context, tick <-chan time.Time) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-tick:
		return nil
	}
}

// openAll opens all segments and finds their offsets. After an error, none is open.
func (t *tail) openAll() error {
	dir, err := t.root.OpenDir(filepath.Dir(t.path))
	if err != nil {
		return err
	}
	defer dir.Close()
	open := func() error { return t.openRotated(dir) }
	if filepath.Base(t.path) == string(api.LogEvents) {
		open = t.openEvents
	}
	for range maxRotatedSegments { // repeat while a rotation moves the mark during the attempt
		mark := t.mark(dir)
		err := open()
		for _, f := range t.segments {
			info, statErr := f.Stat()
			t.infos = append(t.infos, info)
			err = errors.Join(err, statErr)
		}
		if err == nil && mark == t.mark(dir) {
			t.start = t.firstEvent + mark.Start(t.infos)
			t.end = t.start
			for _, info := range t.infos {
				t.end += min(info.Size(), maxSegmentBytes)
			}
			return nil
		}
		t.close()
		t.segments, t.infos = nil, nil
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("%s rotates faster than it can be opened: %w", t.path, model.ErrUnavailable)
}

// mark returns the record of the last rotation, from which the offset of the oldest segment follows.
func (t *tail) mark(dir *os.File) logfile.Mark {
	var text [maxMarkBytes]byte
	n, err := unix.Readlinkat(int(dir.Fd()), filepath.Base(t.path)+logfile.MarkSuffix, text[:])
	if err != nil {
		return logfile.Mark{} // there is none before the first rotation
	}
	return logfile.ParseMark(string(text[:n]))
}

// openEvents opens the newest files of an event log, whose names are their offsets.
// See docs/internals/formats/event-log.md.
func (t *tail) openEvents() error {
	path := filepath.Join(filepath.Dir(t.path), model.EventLogDir)
	dir, err := t.root.OpenDir(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(2 * maxRotatedSegments) // the driver keeps half as many, and a few other files
	var offsets []int64
	for _, name := range names {
		if offset, err := strconv.ParseUint(name, 10, eventOffsetBits); err == nil {
			offsets = append(offsets, int64(offset))
		}
	}
	slices.Sort(offsets)
	for _, offset := range offsets[max(0, len(offsets)-maxRotatedSegments):] {
		f, _, err := jobfile.OpenRegularIn(dir, filepath.Join(path, strconv.FormatInt(offset, 10)))
		if errors.Is(err, fs.ErrNotExist) { // the driver has just deleted it, and all older ones
			t.close()
			t.segments = nil
			continue
		}
		if err != nil {
			return err
		}
		if len(t.segments) == 0 {
			t.firstEvent = offset
		}
		t.segments = append(t.segments, f)
	}
	if len(t.segments) == 0 {
		return fs.ErrNotExist
	}
	return nil
}

// openRotated opens the segments of stdout or stderr, which are in dir.
func (t *tail) openRotated(dir *os.File) error {
	missing := 0
	var newest []*os.File // newest first
	for i := range maxRotatedSegments {
		name := t.path
		if i > 0 {
			name += "." + strconv.Itoa(i)
		}
		f, info, err := jobfile.OpenRegularIn(dir, name)
		if errors.Is(err, fs.ErrNotExist) && i > 0 {
			missing++
			if missing > 1 { // a rotation in progress leaves one name unused
				break
			}
			continue
		}
		if err != nil {
			closeAll(newest)
			return err
		}
		missing = 0
		// A concurrent rotation can yield the same segment twice.
		if n := len(newest); n > 0 && sameFile(newest[n-1], info) {
			_ = f.Close()
			continue
		}
		newest = append(newest, f)
	}
	for _, f := range slices.Backward(newest) {
		t.segments = append(t.segments, f)
	}
	return nil
}

func sameFile(f *os.File, info fs.FileInfo) bool {
	other, err := f.Stat()
	return err == nil && os.SameFile(other, info)
}

// seek moves to offset, clamped to the log's size. A negative offset counts from the end.
func (t *tail) seek(offset int64) error {
	if offset < 0 {
		offset = max(0, t.end+offset)
	}
	t.offset = min(max(offset, t.start), t.end)
	t.truncated = offset < t.start
	skip := t.offset - t.start
	for i, info := range t.infos {
		size := info.Size()
		if skip < size || i == len(t.infos)-1 {
			_, err := t.segments[0].Seek(skip, io.SeekStart)
			return err
		}
		skip -= size
		_ = t.segments[0].Close()
		t.segments = t.segments[1:]
	}
	return nil
}

// drain sends all available data and leaves only the last segment open.
func (t *tail) drain(ctx context.Context) error {
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := t.segments[0].Read(t.buf)
		if n > 0 {
			chunk := api.LogChunk{Offset: t.offset, Data: append([]byte(nil), t.buf[:n]...)}
			chunk.Truncated, t.truncated = t.truncated, false
			if err := t.send(chunk); err != nil {
				return err
			}
			t.offset += int64(n)
			continue
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if len(t.segments) == 1 {
			return nil
		}
		_ = t.segments[0].Close()
		t.segments = t.segments[1:]
	}
}

// followRotation reports whether the log was rotated, and if so continues in the newer segments.
func (t *tail) followRotation(ctx context.Context) (bool, error) {
	last := t.segments[0]
	info, err := last.Stat()
	if err != nil {
		return false, err
	}
	now, err := t.root.Lstat(t.path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil // mid-rotation or deleted; try again on the next poll
	}
	if err != nil {
		return false, err
	}
	if os.SameFile(info, now) {
		return false, nil
	}
	if err := t.drain(ctx); err != nil { // it may have grown before the rename
		return false, err
	}
	next := &tail{root: t.root, path: t.path}
	if err := next.openAll(); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	t.close()
	t.segments, t.infos, t.start, t.end = next.segments, next.infos, next.start, next.end
	return true, t.seek(t.offset)
}

func (t *tail) close() { closeAll(t.segments) }

func closeAll(files []*os.File) {
	for _, f := range files {
		_ = f.Close()
	}
}

// Tail returns the last n bytes of a log without the header, or "" on error. They may span a rotation.
func Tail(w jobfile.Tree, name string, n int64) string {
	text, _ := readTail(w, name, n)
	return text
}

// tailLines is Tail without a first line that has lost its start.
func tailLines(w jobfile.Tree, name string, n int64) string {
	text, cut := readTail(w, name, n)
	if cut {
		return diagnose.WholeLines(text)
	}
	return text
}

// readTail is Tail, and also reports whether earlier output is missing.
func readTail(w jobfile.Tree, name string, n int64) (text string, cut bool) {
	log := Log{&tail{root: w.Root(), path: name}}
	if log.t.openAll() != nil {
		return "", false
	}
	defer log.Close()
	_, end := log.Range()
	data, err := log.ReadRange(end-n, end)
	if err != nil {
		return "", false
	}
	text = strings.ToValidUTF8(string(data), "?")
	if i := strings.LastIndex(text, api.LogHeaderRule+"\n"); i >= 0 {
		return text[i+len(api.LogHeaderRule)+1:], false
	}
	return text, end > n
}
