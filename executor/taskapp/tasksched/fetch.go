package tasksched

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// pendingFetch is a result whose spilled output must be fetched.
type pendingFetch struct {
	res wire.TaskResult
	tag any
}

// fetchList queues the fetches of one stream, at most slots + MaxFetching. It is safe for concurrent
// use.
type fetchList struct {
	mu    sync.Mutex
	queue []pendingFetch
	wake  chan struct{}
}

func (l *fetchList) push(j pendingFetch) {
	l.mu.Lock()
	l.queue = append(l.queue, j)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *fetchList) pop() (pendingFetch, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		return pendingFetch{}, false
	}
	j := l.queue[0]
	l.queue = l.queue[1:]
	return j, true
}

// fetchLoop fetches spilled output, one result at a time, until the stream closes.
func (s *Scheduler) fetchLoop(ctx context.Context, c *conn) {
	for {
		j, ok := c.fetch.pop()
		if !ok {
			select {
			case <-c.fetch.wake:
				continue
			case <-ctx.Done():
				return
			}
		}
		msg := fetchedMsg{c: c, res: j.res}
		var errs [3]error
		msg.files[0], errs[0] = s.fetchStream(ctx, c, j, false)
		msg.files[1], errs[1] = s.fetchStream(ctx, c, j, true)
		msg.returned, errs[2] = c.fetchReturned(ctx, &j.res)
		msg.err = errors.Join(errs[:]...)
		// If the stream has closed, the executor resends the result or the task is rerun.
		if ctx.Err() != nil || !s.mail.put(ctx, msg) {
			closeFiles(msg.files)
		}
	}
}

func closeFiles(files [2]io.WriteCloser) {
	for _, f := range files {
		if f != nil {
			_ = f.Close() // the contents are discarded
		}
	}
}

// fetchStream copies stdout or stderr to a writer opened by Config.Spill. If the copy fails, it
// returns the partial output along with the error.
func (s *Scheduler) fetchStream(ctx context.Context, c *conn, j pendingFetch, stderr bool) (io.WriteCloser, error) {
	name, head, total := "stdout", j.res.Stdout, j.res.StdoutBytes
	if stderr {
		name, head, total = "stderr", j.res.Stderr, j.res.StderrBytes
	}
	if total <= int64(len(head)) || s.cfg.Spill == nil {
		return nil, nil
	}
	w, err := s.cfg.Spill(Spill{Task: j.res.ID, Attempt: j.res.Attempt, Tag: j.tag, Stderr: stderr, Bytes: total})
	if err != nil {
		return nil, fmt.Errorf("store %s of task %d: %w", name, j.res.ID, err)
	}
	if _, err = w.Write(head); err == nil {
		from := wire.OutputFetch{ID: j.res.ID, Stderr: stderr, Offset: int64(len(head)), Limit: fetchBytes}
		err = c.copyOutput(ctx, w, from, total)
	}
	if err != nil {
		return w, fmt.Errorf("fetch %s of task %d: %w", name, j.res.ID, err)
	}
	return w, nil
}

// fetchReturned fetches and unpacks the tarball of returned files.
func (c *conn) fetchReturned(ctx context.Context, res *wire.TaskResult) (files []model.File, err error) {
	if res.TarballBytes > wire.MaxReturnBytes {
		return nil, fmt.Errorf("returned files: %w: the limit is %d bytes", model.ErrTooLarge, wire.MaxReturnBytes)
	}
	var tarball bytes.Buffer
	from := wire.OutputFetch{ID: res.ID, Tarball: true, Limit: fetchBytes}
	if err := c.copyOutput(ctx, &tarball, from, res.TarballBytes); err != nil {
		return nil, fmt.Errorf("fetch returned files: %w", err)
	}
	for r, room := tar.NewReader(&tarball), res.TarballBytes; ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil || h.Size < 0 || h.Size > room { // a sparse entry can exceed its tarball
			return nil, errors.Join(fmt.Errorf("returned files: %w: corrupt tarball", model.ErrInvalid), err)
		}
		room -= h.Size
		f := model.File{Name: h.Name, Mode: uint32(h.FileInfo().Mode().Perm()), Data: make([]byte, h.Size)}
		if _, err := io.ReadFull(r, f.Data); err != nil {
			return nil, fmt.Errorf("unpack returned file %q: %w", h.Name, err)
		}
		files = append(files, f)
	}
}

// copyOutput requests chunks sequentially, starting at f.Offset.
func (c *conn) copyOutput(ctx context.Context, w io.Writer, f wire.OutputFetch, total int64) error {
	t := time.NewTimer(fetchTimeout)
	defer t.Stop()
	for f.Offset < total {
		ask := f
		c.out.put(func(o *outbox) { o.fetch = &ask })
		t.Reset(fetchTimeout)
		chunk, err := c.chunk(ctx, f, t.C)
		if err != nil {
			return err
		}
		if chunk.Error != "" {
			return fmt.Errorf("%w: executor error: %s", model.ErrUnavailable, chunk.Error)
		}
		if len(chunk.Data) == 0 {
			return fmt.Errorf("%w: the executor kept %d of %d bytes", model.ErrTooLarge, f.Offset, total)
		}
		if _, err := w.Write(chunk.Data); err != nil {
			return err
		}
		f.Offset += int64(len(chunk.Data))
	}
	return nil
}

// chunk waits for the response to f.
func (c *conn) chunk(ctx context.Context, f wire.OutputFetch, timeout <-chan time.Time) (wire.OutputChunk, error) {
	for {
		select {
		case got := <-c.chunks:
			if got.ID == f.ID && got.Stderr == f.Stderr && got.Offset == f.Offset {
				return got, nil
			}
			// Ignore late responses to requests that timed out.
		case <-timeout:
			return wire.OutputChunk{}, fmt.Errorf("%w: no response within %s", model.ErrUnavailable, fetchTimeout)
		case <-ctx.Done():
			return wire.OutputChunk{}, context.Cause(ctx)
		}
	}
}
