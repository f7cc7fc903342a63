package logs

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
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/silence"
	"github.com/hearthd/hearth/model"
)

const (
	// maxLineBytes is how much of an unfinished line is held back.
	maxLineBytes = 64 << 10
	// maxDriverLineBytes replaces it for a driver, because only one is followed at a time.
	maxDriverLineBytes = 16 << 20
	// workerRetry is the pause before a followed log is requested again from an unreachable worker.
	workerRetry = time.Second
)

// errLocalWrite marks a failure to write to the local stdout or stderr.
var errLocalWrite = errors.New("write output")

// errTailRead ends a read that has got what it wanted. The log may be longer, or grow while it is read.
var errTailRead = errors.New("the requested tail has been read")

// errNearHeader ends a read that may have started within the worker's header, which is to be omitted.
var errNearHeader = errors.New("the read starts near the header")

// errLogIdle marks a read that has delivered nothing for too long, although a master responds.
var errLogIdle = errors.New("no response from the worker or the archive")

// errNoMaster marks a read that has delivered nothing for too long, because no master responds.
var errNoMaster = errors.New("cannot read the output")

// fatal reports whether a read error would also occur for every other executor.
func fatal(err error) bool {
	return errors.Is(err, errLocalWrite) ||
		errors.Is(err, errNoMaster) ||
		errors.Is(err, model.ErrRejected) ||
		errors.Is(err, model.ErrUnauthenticated)
}

// logPrinter copies the logs of executors to the local streams, which must be serialized. It is safe
// for concurrent use.
type logPrinter struct {
	c              cmdutil.LogReader
	stdout, stderr io.Writer // nil if not selected
	notices        io.Writer
	tail           logTail
	endLines       bool           // end a last line that has no newline
	bare           bool           // omit the worker's header from stderr
	quiet          bool           // omit Spark's routine lines from a driver's stderr
	merged         bool           // the streams have one destination, so write only whole lines
	pattern        *regexp.Regexp // if set, print only the lines that match, with their process and stream

	incomplete atomic.Bool // a log was missing or truncated
	cut        atomic.Bool // a searched log was longer than tail.bytes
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
	l.noticef("warning: output of %s is missing or incomplete: %v", jobwatch.RefOf(e), err)
}

// logCopy is the progress of copying one stream of one executor.
type logCopy struct {
	l     *logPrinter
	w     io.Writer
	req   api.LogRequest
	lines bool         // write only whole lines
	bare  bool         // the header is still to be removed
	held  []byte       // not written yet
	quiet *quietFilter // nil if all lines are shown
	tail  logTail
	end   int64 // where the lines of tail end; valid after seekTail

	headerEnd int64 // output before this offset is dropped; set only if the read does not start at 0

	// Only for a search.
	matcher  *lineMatcher // it is also w
	received int64
}

// copies returns a logCopy for each selected stream of e.
func (l *logPrinter) copies(e api.ExecutorView, tail logTail) []*logCopy {
	var out []*logCopy
	if l.stdout != nil {
		req := api.LogRequest{Ref: jobwatch.RefOf(e), Stream: api.LogStdout, Offset: -tail.bytes}
		out = append(out, &logCopy{l: l, w: l.stdout, req: req, tail: tail})
	}
	if l.stderr != nil {
		req := api.LogRequest{Ref: jobwatch.RefOf(e), Stream: api.LogStderr, Offset: -tail.bytes}
		c := &logCopy{l: l, w: l.stderr, req: req, tail: tail, bare: l.bare}
		if l.quiet && model.IsDriver(e.Job) {
			c.quiet = &quietFilter{}
		}
		out = append(out, c)
	}
	if l.pattern != nil {
		for _, c := range out {
			prefix := fmt.Sprintf("%s/%s: ", c.req.Ref, c.req.Stream)
			c.matcher = newLineMatcher(l.pattern, prefix, c.w)
			c.w = c.matcher
		}
	}
	return out
}

// print copies what e has written so far: stdout, then stderr.
func (l *logPrinter) print(ctx context.Context, e api.ExecutorView) error {
	for _, c := range l.copies(e, l.tail) {
		c.lines = l.endLines
		if err := c.seekTail(ctx); err != nil {
			return err
		}
		err := c.read(ctx)
		if errors.Is(err, errTailRead) {
			err = nil
		}
		if err := errors.Join(err, c.flush()); err != nil {
			return err
		}
	}
	return nil
}

// printUnlessSilent is print, but gives up if the cluster delivers nothing for timeout. The time for writing does not
// count, so neither a large log nor a slow pipe fails the read.
func (l *logPrinter) printUnlessSilent(
	ctx context.Context, c searchClient, e api.ExecutorView, timeout time.Duration,
) error {
	readCtx, cancelRead := silence.WithLimit(ctx, timeout)
	defer cancelRead()
	err := l.print(readCtx, e)
	if err == nil || readCtx.Err() == nil || ctx.Err() != nil {
		return err
	}
	probeCtx, cancelProbe := context.WithTimeout(ctx, client.AttemptTimeout)
	defer cancelProbe()
	if _, err := c.Staleness(probeCtx); err != nil {
		return fmt.Errorf("%w of %s: %w", errNoMaster, jobwatch.RefOf(e), err)
	}
	return fmt.Errorf("%w for %s", errLogIdle, model.FormatDuration(timeout))
}

// seekTail moves the request to the start of the lines that --tail selects, if it selects lines.
func (c *logCopy) seekTail(ctx context.Context) (err error) {
	if c.tail.byLines {
		c.req.Offset, c.end, err = findTail(ctx, c.l.c, c.req, c.tail.lines)
	}
	return err
}

// followOnce reads the stream until it ends or fails. Only its first successful start applies --tail.
func (c *logCopy) followOnce(ctx context.Context) error {
	// A process that has not started has no log yet, and all of its output will be new.
	if err := c.seekTail(ctx); err != nil && !errors.Is(err, model.ErrNotFound) {
		return err
	}
	c.tail.byLines = false
	return c.read(ctx)
}

// read copies the stream from the offset of the request. The rest of a header cannot be told from a program's output,
// so a read that may start within the header first looks up where that ends.
func (c *logCopy) read(ctx context.Context) error {
	err := c.l.c.ReadLog(ctx, c.req, c.add)
	if !errors.Is(err, errNearHeader) {
		return err
	}
	chunks, err := readWindow(ctx, c.l.c, c.req, 0, maxLineBytes)
	if err != nil {
		return err
	}
	var start []byte
	for _, chunk := range chunks {
		if chunk.Offset == int64(len(start)) { // nothing before it has been deleted
			start = append(start, chunk.Data...)
		}
	}
	rest, _ := cutHeader(start)
	c.headerEnd, c.bare = int64(len(start)-len(rest)), false
	return c.l.c.ReadLog(ctx, c.req, c.add)
}

// cutHeader removes the worker's header from the start of stderr. partial reports that data has only a part of it.
func cutHeader(data []byte) (rest []byte, partial bool) {
	if !bytes.HasPrefix(data, []byte(api.LogHeaderStart)) {
		return data, false
	}
	_, rest, complete := bytes.Cut(data, []byte("\n"+api.LogHeaderRule+"\n"))
	if !complete {
		return data, true
	}
	return rest, false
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
		err := c.followOnce(ctx)
		if !last && errors.Is(err, model.ErrUnavailable) && retry.Sleep(ctx, workerRetry) == nil {
			continue
		}
		return errors.Join(err, c.flush())
	}
}

// flush ends the line that is held back.
func (c *logCopy) flush() error {
	if c.quiet != nil {
		c.held = append(c.held, c.quiet.flush()...)
	}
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
	mayBeInHeader := chunk.Offset > 0 && chunk.Offset < maxLineBytes && !chunk.Truncated
	if c.bare && len(c.held) == 0 && mayBeInHeader {
		return errNearHeader
	}
	if skip := min(c.headerEnd-chunk.Offset, int64(len(chunk.Data))); skip > 0 {
		chunk.Offset, chunk.Data = chunk.Offset+skip, chunk.Data[skip:]
	}
	hasGrown := c.tail.byLines && cutChunk(&chunk, c.end)
	write := c.write
	if c.matcher != nil {
		write = c.search
	}
	if err := write(chunk); err != nil || !hasGrown {
		return err
	}
	return errTailRead
}

// search is write for a stream that has a matcher.
func (c *logCopy) search(chunk api.LogChunk) error {
	startsLate := c.req.Offset < 0 && chunk.Offset > 0 && !chunk.Truncated
	if startsLate {
		reported := c.l.cut.Swap(true)
		if c.req.Follow && !reported { // it may run for long, so it cannot report at its end
			c.l.noticef("warning: the search starts %s before the end of longer logs, such as %s/%s; "+
				"to search all output, use --tail all", formatBytes(-c.req.Offset), c.req.Ref, c.req.Stream)
		}
	}
	if err := c.write(chunk); err != nil {
		return err
	}
	c.received += int64(len(chunk.Data))
	if !c.req.Follow && c.tail.bytes > 0 && c.received > c.tail.bytes {
		return errTailRead
	}
	return nil
}

func (c *logCopy) write(chunk api.LogChunk) error {
	if chunk.Truncated {
		if err := c.flush(); err != nil { // neither a line nor a match may span the gap
			return err
		}
		c.l.incomplete.Store(true)
		c.l.noticef("warning: %s of %s is truncated: output before byte %d was deleted to stay within the size limits",
			c.req.Stream, c.req.Ref, chunk.Offset)
	}
	if chunk.Unfinished {
		c.l.incomplete.Store(true)
		c.l.noticef("warning: %s of %s may lack its end: "+
			"the worker became unavailable before it had archived everything", c.req.Stream, c.req.Ref)
	}
	c.req.Offset = chunkEnd(chunk)
	if c.quiet != nil {
		chunk.Data = c.quiet.filter(chunk.Data)
	}
	c.held = append(c.held, chunk.Data...)
	if c.bare {
		rest, partial := cutHeader(c.held)
		if partial && len(c.held) < maxLineBytes {
			return nil
		}
		c.held = rest
	}
	c.bare = false
	n := c.writable()
	err := writeLocal(c.w, c.held[:n])
	c.held = append(c.held[:0], c.held[n:]...)
	return err
}

// writable returns how many of the held bytes to write now.
func (c *logCopy) writable() int {
	if !c.lines || len(c.held) == 0 {
		return len(c.held)
	}
	limit := maxLineBytes
	if model.IsDriver(c.req.Ref.Job) {
		limit = maxDriverLineBytes
	}
	// A progress bar ends its lines with a carriage return. One in the last byte may be half of a CRLF.
	end := 1 + max(bytes.LastIndexByte(c.held, '\n'), bytes.LastIndexByte(c.held[:len(c.held)-1], '\r'))
	if len(c.held)-end >= limit {
		return len(c.held)
	}
	return end
}
