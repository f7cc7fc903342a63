package simnet

import (
	"io"
	"os"
	"sync"
	"syscall"
	"time"
)

// segment is stream data with its arrival time.
type segment struct {
	data []byte
	at   time.Time
}

// signal is a FIN or RST with its earliest arrival time.
type signal struct {
	err error
	at  time.Time
}

// stream is one direction of a connection. Blocked readers and writers wait on notify, which is
// closed and replaced on every change.
type stream struct {
	n        *Network
	from, to string // host names of writer and reader

	mu       sync.Mutex
	notify   chan struct{}
	segments []segment
	lastAt   time.Time // arrival time of the last segment, to preserve order
	unacked  int       // bytes in the send buffer
	owed     int       // bytes read but not yet acknowledged

	writeErr error   // returned to the writer after it closes or crashes
	closed   bool    // fully closed, not just half-closed
	readErr  error   // returned to the reader after it closes or crashes
	toReader *signal // in-flight EOF or reset
	toWriter *signal // in-flight notice that the reader closed
}

func newStream(n *Network, from, to string) *stream {
	return &stream{n: n, from: from, to: to, notify: make(chan struct{})}
}

// wake wakes the reader and the writer.
func (s *stream) wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wakeLocked()
}

func (s *stream) wakeLocked() {
	close(s.notify)
	s.notify = make(chan struct{})
}

// read blocks until there is data, an error, or the deadline passes.
func (s *stream) read(p []byte, dl *deadline) (int, error) {
	for {
		count, wait, notify, err := s.tryRead(p, dl)
		if count > 0 || err != nil || len(p) == 0 {
			return count, err
		}
		block(notify, dl.wait(), wait)
	}
}

// tryRead is a non-blocking read. If nothing is ready, it returns the time until the next arrival
// (0 if unknown) and a channel that signals changes.
func (s *stream) tryRead(p []byte, dl *deadline) (int, time.Duration, <-chan struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readErr != nil {
		return 0, 0, nil, s.readErr
	}
	if dl.passed() {
		return 0, 0, nil, os.ErrDeadlineExceeded
	}
	if !s.n.open(s.from, s.to) {
		return 0, 0, s.notify, nil
	}
	if len(s.segments) > 0 {
		if left := time.Until(s.segments[0].at); left > 0 {
			return 0, left, s.notify, nil
		}
		return s.takeLocked(p), 0, nil, nil
	}
	if s.toReader != nil {
		if left := time.Until(s.toReader.at); left > 0 {
			return 0, left, s.notify, nil
		}
		return 0, 0, nil, s.toReader.err
	}
	return 0, 0, s.notify, nil
}

// takeLocked moves arrived bytes into p and acknowledges them.
func (s *stream) takeLocked(p []byte) int {
	now, total := time.Now(), 0
	for len(s.segments) > 0 && total < len(p) && !s.segments[0].at.After(now) {
		first := &s.segments[0]
		k := copy(p[total:], first.data)
		total += k
		first.data = first.data[k:]
		if len(first.data) == 0 {
			s.segments = s.segments[1:]
		}
	}
	s.owed += total
	s.settleLocked()
	return total
}

// settleLocked delivers acknowledgements if the return path is open.
func (s *stream) settleLocked() {
	if s.owed > 0 && s.n.open(s.to, s.from) {
		s.unacked -= s.owed
		s.owed = 0
		s.wakeLocked()
	}
}

// write queues all of p, blocking while the buffer is full.
func (s *stream) write(p []byte, dl *deadline) (int, error) {
	total := 0
	for {
		count, wait, notify, err := s.tryWrite(p[total:], dl)
		total += count
		if err != nil || total == len(p) {
			return total, err
		}
		if count == 0 {
			block(notify, dl.wait(), wait)
		}
	}
}

// tryWrite buffers as much of p as fits. Its results are like those of tryRead.
func (s *stream) tryWrite(p []byte, dl *deadline) (int, time.Duration, <-chan struct{}, error) {
	delay := s.n.reliableDelay(s.from, s.to, SegmentRetransmit)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writeErr != nil {
		return 0, 0, nil, s.writeErr
	}
	if dl.passed() {
		return 0, 0, nil, os.ErrDeadlineExceeded
	}
	s.settleLocked()
	var wait time.Duration
	if s.toWriter != nil && s.n.open(s.to, s.from) {
		wait = time.Until(s.toWriter.at)
		if wait <= 0 {
			return 0, 0, nil, s.toWriter.err
		}
	}
	k := min(len(p), StreamBufferBytes-s.unacked)
	if k == 0 {
		return 0, wait, s.notify, nil
	}
	if s.readErr == nil { // otherwise discard the data
		s.segments = append(s.segments, segment{data: append([]byte(nil), p[:k]...), at: s.arrivalLocked(delay)})
	}
	s.unacked += k
	s.wakeLocked()
	return k, 0, nil, nil
}

// arrivalLocked returns the arrival time for data sent now, preserving order.
func (s *stream) arrivalLocked(delay time.Duration) time.Time {
	if at := time.Now().Add(delay); at.After(s.lastAt) {
		s.lastAt = at
	}
	return s.lastAt
}

// finish half-closes the stream.
func (s *stream) finish() {
	delay := s.n.delay(s.from, s.to)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writeErr != nil {
		return
	}
	s.writeErr = syscall.EPIPE
	s.toReader = &signal{err: io.EOF, at: s.arrivalLocked(delay)}
	s.wakeLocked()
}

// endWrite closes the write side. The writer gets own, and the reader gets last after any pending
// data. It returns when that is.
func (s *stream) endWrite(own, last error) time.Time {
	delay := s.n.delay(s.from, s.to)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return s.toReader.at
	}
	s.closed, s.writeErr = true, own
	s.toReader = &signal{err: last, at: s.arrivalLocked(delay)}
	s.wakeLocked()
	return s.toReader.at
}

// endRead closes the read side and discards unread data. The reader gets own, and the writer gets
// last from the time at.
//
// at must be the result of endWrite in the other direction, so that the peer's writes and reads fail together, as
// they do in TCP. gRPC retries without a pause between the two, which would stop virtual time for ever.
func (s *stream) endRead(own, last error, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readErr != nil {
		return
	}
	s.readErr = own
	s.segments = nil
	s.toWriter = &signal{err: last, at: at}
	s.wakeLocked()
}

// block waits for a change, the deadline, or wait (if above zero) to pass.
func block(notify, expired <-chan struct{}, wait time.Duration) {
	var arrival <-chan time.Time
	if wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		arrival = timer.C
	}
	select {
	case <-notify:
	case <-expired:
	case <-arrival:
	}
}
