//go:build linux

package leftfiles

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	maxReaders = 32
	maxFiles   = 100_000
)

var errGone = fmt.Errorf("%w: the worker no longer has the files of this process: it removes them when they are old "+
	"or its disk is full; run the job again, and keep lasting results on shared storage", model.ErrNotFound)

var errChanged = fmt.Errorf("%w: the file has changed during the download; try again when the job has written it",
	model.ErrInvalid)

// Reader serves the streams for which api.LogStream.IsFiles is true. It is safe for concurrent use.
type Reader struct {
	work     jobfile.Tree
	timeLeft TimeLeftFunc
	slots    *limit.Pool
}

// TimeLeftFunc reports whether an application has left more than the worker keeps, and when it will be removed at the
// earliest. See workdir.Dir.TimeLeft.
type TimeLeftFunc func(ctx context.Context, app model.JobID) (left time.Duration, tooLarge bool)

// NewReader returns a Reader for the processes in a work directory.
func NewReader(work jobfile.Tree, timeLeft TimeLeftFunc, limited limit.Observer) *Reader {
	return &Reader{work: work, timeLeft: timeLeft, slots: limit.NewPool("file downloads", maxReaders, limited)}
}

// Read sends one stream, which counts against the share of limit.UserFrom(ctx). It does not authorize.
func (r *Reader) Read(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	rel, err := workdir.RefPath(req.Ref)
	if err != nil {
		return err
	}
	release, err := r.slots.Take(limit.UserFrom(ctx), 1)
	if err != nil {
		return err
	}
	defer release()
	if req.Stream == api.LogFile {
		return r.sendFiles(rel, req, send)
	}
	files, unfinished, complete, err := r.list(ctx, rel, req.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return errGone
	} else if err != nil {
		return err
	}
	if req.Stream == api.LogFileSummary {
		summary := api.FileSummary{Text: summarize(files, complete)}
		if summary.Text != "" {
			summary.TimeLeft, summary.TooLarge = r.timeLeft(ctx, req.Ref.Job)
		}
		return send(api.LogChunk{Data: summary.Encode()})
	}
	var list []byte
	for _, f := range append(files, unfinishedMarkers(files, unfinished)...) {
		list = f.AppendTo(list)
	}
	return send(api.LogChunk{Data: list, Truncated: !complete})
}

// unfinishedMarkers returns an entry for each of the unfinished directories that holds one of the files.
func unfinishedMarkers(files []api.JobFile, unfinished []string) (markers []api.JobFile) {
	unmarked := map[string]bool{}
	for _, dir := range unfinished {
		unmarked[dir] = path.Base(dir) != api.ExecutorProjectDir // the top of a project is no dataset
	}
	for _, f := range files {
		for dir := path.Dir(f.Path); dir != "."; dir = path.Dir(dir) {
			if unmarked[dir] {
				delete(unmarked, dir)
				marker := api.JobFile{Path: dir + api.UnfinishedSuffix}
				if strings.HasPrefix(marker.Name(), f.Dataset+"/") {
					marker.Dataset = f.Dataset
				}
				markers = append(markers, marker)
			}
		}
	}
	return markers
}

func (r *Reader) list(
	ctx context.Context, rel, only string,
) (files []api.JobFile, unfinished []string, complete bool, err error) {
	dir, err := r.work.Root().OpenDir(rel)
	if err != nil {
		return nil, nil, false, err
	}
	defer dir.Close()
	in, err := readInputs(ctx, dir)
	if err != nil {
		return nil, nil, false, err
	}
	listBytes := 0
	w := walker{only: only, visit: func(_ *os.File, name string, st *unix.Stat_t) bool {
		if in.has(name, st) && !isLeftOutList(name) {
			return true
		}
		f := api.JobFile{Path: name, Size: st.Size, Version: versionOf(st)}
		f.Dataset = in.datasets.nameFor(f)
		listBytes += len(f.AppendTo(nil))
		if listBytes > api.MaxFileList || len(files) == maxFiles {
			return false
		}
		files = append(files, f)
		return true
	}}
	complete = w.walk(ctx, dir)
	return files, w.unfinished, complete, nil
}

// versionOf includes the size, because the ctime comes from a coarse clock.
func versionOf(st *unix.Stat_t) int64 { return st.Ctim.Nano() ^ st.Size }

// sendFiles serves api.LogFile.
func (r *Reader) sendFiles(rel string, req api.LogRequest, send func(api.LogChunk) error) error {
	next, err := api.ParseFileList([]byte(req.NextFiles))
	if err != nil {
		return fmt.Errorf("%w: the list of next files is malformed", model.ErrInvalid)
	}
	offset := max(0, req.Offset)
	err = r.readFile(rel, req.Path, req.Version, offset, func(data []byte) error {
		chunk := api.LogChunk{Offset: offset, Data: data}
		offset += int64(len(data))
		return send(chunk)
	})
	if err != nil || req.Offset != 0 { // a resumed read may have stopped within the next files
		return err
	}
	var pending []byte
	var sendErr error
	flush := func() {
		if len(pending) > 0 && sendErr == nil {
			sendErr = send(api.LogChunk{Offset: offset, Data: pending})
			offset, pending = offset+int64(len(pending)), nil
		}
	}
	for _, f := range next {
		err := r.readFile(rel, f.Path, f.Version, 0, func(data []byte) error {
			if len(pending)+len(data) >= api.MaxLogChunk {
				flush()
			}
			pending = append(pending, data...)
			return sendErr
		})
		if err != nil { // the client gets the error when it asks for this file first
			break
		}
		pending = append(pending, api.EndOfNextFile)
	}
	flush()
	return sendErr
}

// readFile passes a file from offset on to emit, in pieces of at most api.MaxLogChunk bytes. It fails unless the job's
// owner may read the file, and the file has the given version throughout.
func (r *Reader) readFile(rel, name string, version, offset int64, emit func([]byte) error) error {
	if err := api.CheckFilePath(name); err != nil {
		return err
	}
	if isPrivate(name) && !isLeftOutList(name) {
		return fmt.Errorf("%w: Hearth's own files cannot be downloaded", model.ErrRejected)
	}
	dir, err := r.work.Root().OpenDir(path.Join(rel, path.Dir(name)))
	if err != nil {
		return openError(err)
	}
	defer dir.Close()
	f, err := openOwn(dir, path.Base(name))
	if err != nil {
		return openError(err)
	}
	defer f.Close()
	for {
		var st unix.Stat_t
		if unix.Fstat(int(f.Fd()), &st) != nil || versionOf(&st) != version {
			return errChanged
		}
		if offset >= st.Size {
			return nil
		}
		data := make([]byte, min(st.Size-offset, api.MaxLogChunk))
		if _, err := f.ReadAt(data, offset); err != nil {
			return err
		}
		if err := emit(data); err != nil {
			return err
		}
		offset += int64(len(data))
	}
}

func openError(err error) error {
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("%w: the worker cannot open the file: %w", model.ErrNotFound, cause.Err)
	}
	return err
}

// openOwn opens a regular file that has the owner of dir and no other name. It checks a descriptor that cannot read
// and then reopens that, so it never opens a FIFO or a device, whatever the job swaps in.
func openOwn(dir *os.File, base string) (*os.File, error) {
	handle, err := jobfile.OpenNoFollow(dir, base, unix.O_PATH)
	if err != nil {
		return nil, err
	}
	defer handle.Close()
	var parent, st, named unix.Stat_t
	err = errors.Join(unix.Fstat(int(dir.Fd()), &parent), unix.Fstat(int(handle.Fd()), &st),
		unix.Fstatat(int(dir.Fd()), base, &named, unix.AT_SYMLINK_NOFOLLOW))
	switch {
	case err != nil || named.Ino != st.Ino: // otherwise the job could hide a hard link by removing it now
		return nil, errChanged
	case st.Mode&unix.S_IFMT != unix.S_IFREG || st.Nlink != 1 || named.Nlink != 1:
		return nil, fmt.Errorf("%w: links and special files cannot be downloaded; have the job copy the file",
			model.ErrRejected)
	case st.Uid != parent.Uid:
		return nil, fmt.Errorf("%w: the file belongs to another user; have the job copy it", model.ErrRejected)
	}
	return os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", handle.Fd()), jobfile.ReadFlags, 0)
}
