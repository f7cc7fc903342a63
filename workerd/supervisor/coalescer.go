//go:build linux

package supervisor

import "sync"

// coalescer merges concurrent calls to an expensive read. Unlike with singleflight, callers that
// arrive during a read share the next one, so a result never predates its request. A hundred
// simultaneous exits cost two scans. mu is not held while reading.
type coalescer[T any] struct {
	read func() (T, error)

	mu       sync.Mutex
	finished sync.Cond
	running  bool
	begun    uint64 // number of the last read that has started
	done     uint64 // number of the read that value and err are from
	value    T
	err      error
}

func newCoalescer[T any](read func() (T, error)) *coalescer[T] {
	s := &coalescer[T]{read: read}
	s.finished.L = &s.mu
	return s
}

// get returns a fresh result. It is shared, so callers must not modify it.
func (s *coalescer[T]) get() (T, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	need := s.begun + 1 // a read in flight may predate this call
	for s.done < need {
		if s.running {
			s.finished.Wait()
			continue
		}
		s.running = true
		s.begun++
		this := s.begun
		s.mu.Unlock()
		value, err := s.read()
		s.mu.Lock()
		s.value, s.err, s.done, s.running = value, err, this, false
		s.finished.Broadcast()
	}
	return s.value, s.err
}
