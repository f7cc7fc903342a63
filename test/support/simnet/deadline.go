package simnet

import (
	"sync"
	"time"
)

// deadline is an I/O deadline that can be changed while calls are blocked on it.
type deadline struct {
	mu         sync.Mutex
	timer      *time.Timer
	generation uint64 // invalidates a timer that fired but was replaced
	expired    chan struct{}
	isExpired  bool
}

func newDeadline() *deadline { return &deadline{expired: make(chan struct{})} }

// set changes the deadline. The zero time disables it, and a past time expires it immediately.
func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.generation++
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
	if d.isExpired {
		d.expired = make(chan struct{})
		d.isExpired = false
	}
	if t.IsZero() {
		return
	}
	left := time.Until(t)
	if left <= 0 {
		d.expireLocked()
		return
	}
	generation := d.generation
	d.timer = time.AfterFunc(left, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.generation == generation {
			d.expireLocked()
		}
	})
}

func (d *deadline) expireLocked() {
	close(d.expired)
	d.isExpired = true
}

// wait returns a channel that is closed on expiry. The channel is replaced only when an expired
// deadline is set again.
func (d *deadline) wait() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.expired
}

func (d *deadline) passed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.isExpired
}
