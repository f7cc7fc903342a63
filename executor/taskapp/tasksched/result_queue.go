package tasksched

import (
	"context"
	"io"
	"sync"
)

// resultQueue buffers results for the consumer. It is safe for concurrent use.
type resultQueue struct {
	mu      sync.Mutex
	results []Result // results[head:] are undelivered
	head    int
	bytes   int
	closed  bool
	ready   chan struct{}   // signals the consumer that results may be available
	wake    chan<- struct{} // signals the loop that the queue is no longer full
}

// add takes ownership of rs and returns an empty, zeroed buffer for the next batch.
func (o *resultQueue) add(rs []Result) (next []Result) {
	o.mu.Lock()
	for i := range rs {
		o.bytes += resultBytes(&rs[i])
	}
	switch {
	case o.head == len(o.results): // empty and already zeroed: swap buffers
		next = o.results[:0]
		o.results, o.head = rs, 0
	default:
		if o.head > 0 && len(o.results)+len(rs) > cap(o.results) {
			n := copy(o.results, o.results[o.head:])
			clear(o.results[n:])
			o.results, o.head = o.results[:n], 0
		}
		o.results = append(o.results, rs...)
		clear(rs)
		next = rs[:0]
	}
	o.mu.Unlock()
	notify(o.ready)
	return next
}

// full reports whether dispatch must wait for the consumer to catch up.
func (o *resultQueue) full() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.fullLocked()
}

func (o *resultQueue) fullLocked() bool {
	return len(o.results)-o.head >= MaxUndelivered || o.bytes >= MaxUndeliveredBytes
}

// take moves results to buf.
func (o *resultQueue) take(buf []Result) (n int, closed bool) {
	o.mu.Lock()
	was := o.fullLocked()
	n = copy(buf, o.results[o.head:])
	clear(o.results[o.head : o.head+n])
	o.head += n
	for i := range buf[:n] {
		o.bytes -= resultBytes(&buf[i])
	}
	if o.head == len(o.results) {
		o.results, o.head = o.results[:0], 0
	} else if n > 0 {
		notify(o.ready) // more results remain
	}
	room := was && !o.fullLocked()
	closed = o.closed
	o.mu.Unlock()
	if room {
		notify(o.wake)
	}
	return n, closed
}

// close discards undelivered results and wakes blocked consumers.
func (o *resultQueue) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range o.results[o.head:] {
		r := &o.results[o.head+i]
		closeFiles([2]io.WriteCloser{r.StdoutFile, r.StderrFile})
	}
	o.results, o.head, o.bytes, o.closed = nil, 0, 0, true
	close(o.ready)
}

// pump feeds the Results channel until ctx is done. It stays idle until Results is first called, so
// that results without a consumer count against MaxUndelivered.
func (s *Scheduler) pump(ctx context.Context) {
	defer close(s.results)
	select {
	case <-s.want:
	case <-ctx.Done():
		return
	}
	buf := make([]Result, pumpBatch)
	for {
		n, err := s.take(ctx, buf)
		if err != nil {
			return
		}
		for i := range buf[:n] {
			select {
			case s.results <- buf[i]:
			case <-ctx.Done():
				for _, r := range buf[i:n] {
					closeFiles([2]io.WriteCloser{r.StdoutFile, r.StderrFile})
				}
				return
			}
			buf[i] = Result{}
		}
	}
}
