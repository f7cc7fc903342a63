package app

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

const (
	// maxLineBytes is how much of an unfinished line is held back.
	maxLineBytes = 64 << 10
	// workerRetry is the pause before a followed log is requested again from an unreachable worker.
	workerRetry = time.Second
)

// errLocalWrite marks a failure to write to the local stdout or stderr.
var errLocalWrite = errors.New("write output")

// errTailRead ends the search of a log that grows while it is read.
var errTailRead = errors.New("the requested tail has been read")

// fatal reports whether a read error would also occur for every other executor.
func fatal(err error) bool {
	return errors.Is(err, errLocalWrite) ||
		errors.Is(err, model.ErrRejected) ||
		errors.Is(err, model.ErrUnauthenticated)
}

// logReader is the part of client.Client that reads logs.
type logReader interface {
	ReadLog(ctx context.Context, req api.LogRequest, w func(api.LogChunk) error) error
}

// logPrinter copies the logs of executors to the local streams, which must be serialized. It is safe
// for concurrent use.
type logPrinter struct {
	c              logReader
	stdout, stderr io.Writer // nil if not selected
	notices        io.Writer
	tail           int64
	bare           bool           // omit the worker's header from stderr
	pattern        *regexp.Regexp // if set, print only the lines that match, with their process and stream

	incomplete atomic.Bool // a log was missing or truncated
	cut        atomic.Bool // a searched log was longer than tail
	slots      followSlots
}

func writeLocal(w io.Writer, data []byte) error {
	if _, err := w.Write(data); err != nil {
		return fmt.Errorf("%w: %w", errLocalWrite, err)
	}
	return nil
}

func (l *logPrinter) noticef(format string, args ...any) {
	_ = writeLocal(l.notices, fmt.Appendf(nil, "hearth: "+format+"\n", args...))
}

// missing reports the error from reading e's logs, unless e never had a process.
func (l *logPrinter) missing(e api.ExecutorView, err error) {
	neverStarted := e.Worker != "" && e.PID == 0 && errors.Is(err, model.ErrNotFound)
	if err == nil || neverStarted {
		return
	}
	l.incomplete.Store(true)
	l.noticef("warning: output of %s is missing or incomplete: %v", refOf(e), err)
}

func refOf(e api.ExecutorView) model.ExecutorRef {
	return model.ExecutorRef{Job: e.App, Executor: e.ID}
}

// logCopy is the progress of copying one stream of one executor.
type logCopy struct {
	l     *logPrinter
	w     io.Writer
	req   api.LogRequest
	lines bool   // write only whole lines
	bare  bool   // the header is still to be removed
	held  []byte // not written yet

	// Only for a search.
	matcher  *lineMatcher // it is also w
	received int64
}

// copies returns a logCopy for each selected stream of e.
func (l *logPrinter) copies(e api.ExecutorView, tail int64) []*logCopy {
	var out []*logCopy
	if l.stdout != nil {
		req := api.LogRequest{Ref: refOf(e), Stream: api.LogStdout, Offset: -tail}
		out = append(out, &logCopy{l: l, w: l.stdout, req: req})
	}
	if l.stderr != nil {
		req := api.LogRequest{Ref: refOf(e), Stream: api.LogStderr, Offset: -tail}
		out = append(out, &logCopy{l: l, w: l.stderr, req: req, bare: l.bare})
	}
	if l.pattern != nil {
		for _, c := range out {
			prefix := fmt.Sprintf("%s/%s: ", c.req.Ref, c.req.Stream)
			c.matcher = &lineMatcher{pattern: l.pattern, prefix: prefix, out: c.w}
			c.w = c.matcher
		}
	}
	return out
}

// print copies what e has written so far: stdout, then stderr.
func (l *logPrinter) print(ctx context.Context, e api.ExecutorView) error {
	for _, c := range l.copies(e, l.tail) {
		err := l.c.ReadLog(ctx, c.req, c.add)
		if errors.Is(err, errTailRead) {
			err = nil
		}
		if err := errors.Join(err, c.flush()); err != nil {
			return err
		}
	}
	return nil
}

// follow copies the stream until its executor exits. It outlasts a restart of the worker, and gives
// up on an unreachable worker once the executor has terminated.
func (c *logCopy) follow(ctx context.Context, exited <-chan struct{}) error {
	c.req.Follow = true
	for {
		last := false
		select {
		case <-exited:
			last = true
		default:
		}
		err := c.l.c.ReadLog(ctx, c.req, c.add)
		if !last && errors.Is(err, model.ErrUnavailable) && retry.Sleep(ctx, workerRetry) == nil {
			continue
		}
		return errors.Join(err, c.flush())
	}
}

// flush ends the line that is held back.
func (c *logCopy) flush() error {
	if len(c.held) > 0 {
		line := append(c.held, '\n')
		c.held = nil
		if err := writeLocal(c.w, line); err != nil {
			return err
		}
	}
	if c.matcher == nil {
		return nil
	}
	if err := c.matcher.flush(); err != nil {
		return fmt.Errorf("%w: %w", errLocalWrite, err)
	}
	return nil
}

// add handles the next chunk of the stream.
func (c *logCopy) add(chunk api.LogChunk) error {
	if c.matcher == nil {
		return c.write(chunk)
	}
	startsLate := c.req.Offset < 0 && chunk.Offset > 0 && !chunk.Truncated
	if startsLate {
		reported := c.l.cut.Swap(true)
		if c.req.Follow && !reported { // it may run for long, so it cannot report at its end
			c.l.noticef("warning: the search starts %s before the end of longer logs, such as %s/%s; "+
				"to search all output, use --tail all", formatTail(-c.req.Offset), c.req.Ref, c.req.Stream)
		}
	}
	if chunk.Truncated { // a match must not span the gap
		if err := c.flush(); err != nil {
			return err
		}
	}
	if err := c.write(chunk); err != nil {
		return err
	}
	c.received += int64(len(chunk.Data))
	if !c.req.Follow && c.l.tail > 0 && c.received > c.l.tail {
		return errTailRead
	}
	return nil
}

func (c *logCopy) write(chunk api.LogChunk) error {
	if chunk.Truncated {
		c.l.incomplete.Store(true)
		c.l.noticef("warning: %s of %s is truncated: output before byte %d was deleted to stay within the size limits",
			c.req.Stream, c.req.Ref, chunk.Offset)
	}
	if chunk.Unfinished {
		c.l.incomplete.Store(true)
		c.l.noticef("warning: %s of %s may lack its end: "+
			"the worker became unavailable before it had archived everything", c.req.Stream, c.req.Ref)
	}
	c.req.Offset = chunk.Offset + int64(len(chunk.Data))
	c.held = append(c.held, chunk.Data...)
	if c.bare && bytes.HasPrefix(c.held, []byte(api.LogHeaderStart)) {
		_, rest, complete := bytes.Cut(c.held, []byte("\n"+api.LogHeaderRule+"\n"))
		if !complete && len(c.held) < maxLineBytes {
			return nil
		}
		if complete {
			c.held = rest
		}
	}
	c.bare = false
	n := len(c.held)
	if end := bytes.LastIndexByte(c.held, '\n') + 1; c.lines && n-end < maxLineBytes {
		n = end
	}
	err := writeLocal(c.w, c.held[:n])
	c.held = append(c.held[:0], c.held[n:]...)
	return err
}
