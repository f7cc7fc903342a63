package tasksched

import (
	"sync"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// Updates passes the leader's notifications to the loop without blocking the session. It keeps only
// the latest update per executor, which bounds its size. It implements client.DriverHandler and is
// safe for concurrent use.
type Updates struct {
	mu        sync.Mutex
	latest    map[model.ExecutorID]wire.DriverExecutor
	order     []model.ExecutorID // by first update
	ended     *wire.DriverEnded
	connected time.Time // start of the current session; zero without one
	wake      chan struct{}
}

func newUpdates() *Updates {
	return &Updates{latest: make(map[model.ExecutorID]wire.DriverExecutor), wake: make(chan struct{}, 1)}
}

// ExecutorChanged records the current state of an executor.
func (b *Updates) ExecutorChanged(e wire.DriverExecutor) {
	b.mu.Lock()
	if _, ok := b.latest[e.ID]; !ok {
		b.order = append(b.order, e.ID)
	}
	b.latest[e.ID] = e
	b.mu.Unlock()
	notify(b.wake)
}

// Ended records that the application has terminated.
func (b *Updates) Ended(e wire.DriverEnded) {
	b.mu.Lock()
	b.ended = &e
	b.mu.Unlock()
	notify(b.wake)
}

// SetConnected records whether a session with the leader is established.
func (b *Updates) SetConnected(up bool) {
	b.mu.Lock()
	b.connected = time.Time{}
	if up {
		b.connected = time.Now()
	}
	b.mu.Unlock()
	notify(b.wake)
}

// ConnectedSince returns the start of the current session, or the zero time without one.
func (b *Updates) ConnectedSince() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.connected
}

func (b *Updates) drain() ([]wire.DriverExecutor, *wire.DriverEnded) {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make([]wire.DriverExecutor, 0, len(b.order))
	for _, id := range b.order {
		out = append(out, b.latest[id])
	}
	b.order = nil
	clear(b.latest)
	return out, b.ended
}
