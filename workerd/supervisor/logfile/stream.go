//go:build linux

package logfile

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const copyBufferBytes = 32 << 10

// Stream copies one output stream of a process to a file. After Open, pass Fd to the process, then
// call either Start or Discard.
type Stream struct {
	log  *logFile
	mask *masker // may be nil
	// child is inherited by the process. The parent's copy is closed after the spawn.
	child *os.File
	// r is the read end of the pipe, or nil if the process writes directly to the file.
	r       *os.File
	buffers *sync.Pool    // of *[copyBufferBytes]byte
	done    chan struct{} // closed when copying has ended
}

// Open opens the file at path for appending and, if it is to be rotated or masked, creates a pipe for
// the process.
// buffers is an initially empty pool that Streams share.
func Open(path string, opts Options, buffers *sync.Pool) (*Stream, error) {
	log, err := openLog(path, opts)
	if err != nil {
		return nil, err
	}
	st := &Stream{log: log, mask: newMasker(opts.Masked), buffers: buffers, done: make(chan struct{})}
	if opts.MaxBytes == 0 && st.mask == nil {
		st.child = log.f
		return st, nil
	}
	var fds [2]int
	if err := unix.Pipe2(fds[:], unix.O_CLOEXEC); err != nil {
		log.close()
		return nil, fmt.Errorf("open output pipe: %w", err)
	}
	st.child = os.NewFile(uintptr(fds[1]), "output pipe")
	// Only the read end is non-blocking, so that it supports deadlines.
	err = unix.SetNonblock(fds[0], true)
	st.r = os.NewFile(uintptr(fds[0]), "output pipe")
	if err == nil && opts.Account != nil {
		err = unix.Fchown(fds[1], opts.Account.UID, opts.Account.GID)
	}
	if err != nil {
		st.Discard()
		return nil, fmt.Errorf("set up output pipe: %w", err)
	}
	return st, nil
}

// Fd returns the descriptor to pass to the process.
func (st *Stream) Fd() uintptr { return st.child.Fd() }

// Print appends whole lines to the file. Call it only before Start.
func (st *Stream) Print(text string) { st.log.write(st.mask.next([]byte(text))) }

// Append adds a line to the file. Call it only after Done is closed.
func (st *Stream) Append(line string) {
	st.log.close() // without a pipe, Start has closed the file
	if !st.log.atLineStart {
		line = "\n" + line
	}
	st.log.write([]byte(line))
	st.log.close()
}

// Done is closed when copying has finished.
func (st *Stream) Done() <-chan struct{} { return st.done }

// Discard releases a Stream whose process failed to start.
func (st *Stream) Discard() {
	_ = st.child.Close()
	if st.r != nil {
		_ = st.r.Close()
		st.log.close()
	}
}

// Start closes the parent's copy of Fd and copies output in the background until EOF or Stop.
func (st *Stream) Start() {
	_ = st.child.Close()
	if st.r == nil {
		close(st.done)
		return
	}
	go st.copy()
}

// copy moves the process's output from its pipe to the log file, until the pipe is closed.
func (st *Stream) copy() {
	defer close(st.done)
	defer st.log.close()
	defer func() { _ = st.r.Close() }()
	raw, err := st.r.SyscallConn()
	for more := true; more && err == nil; {
		err = raw.Read(func(fd uintptr) (ready bool) {
			more, ready = st.copyOnce(int(fd)) //nolint:gosec // a descriptor
			return ready
		})
	}
	st.log.write(st.mask.rest())
}

// copyOnce copies at most one buffer from the pipe fd. more is false at the end of the output, and ready is false if
// the pipe is empty for now. It borrows the buffer only for the read, because there may be thousands of mostly idle
// streams.
func (st *Stream) copyOnce(fd int) (more, ready bool) {
	buf, ok := st.buffers.Get().(*[copyBufferBytes]byte)
	if !ok {
		buf = new([copyBufferBytes]byte)
	}
	defer st.buffers.Put(buf)
	for {
		n, err := unix.Read(fd, buf[:])
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN):
			return true, false
		case err != nil || n <= 0:
			return false, true
		default:
			st.log.write(st.mask.next(buf[:n]))
			return true, true
		}
	}
}

// Stop ends copying without waiting for EOF and blocks until Done is closed. Call it after Start.
func (st *Stream) Stop() {
	if st.r != nil {
		_ = st.r.SetReadDeadline(time.Unix(1, 0))
	}
	<-st.done
}
