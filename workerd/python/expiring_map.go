//go:build linux

package python

import (
	"maps"
	"sync"
	"time"
)

// expiringMap forgets each value after its own time to live. The zero value is empty, and safe for concurrent use.
type expiringMap[V any] struct {
	mu      sync.Mutex
	entries map[string]expiringValue[V]
}

type expiringValue[V any] struct {
	value   V
	expires time.Time
}

func (m *expiringMap[V]) get(key string) (value V, found bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entries[key]; time.Now().Before(e.expires) {
		return e.value, true
	}
	return value, false
}

// put also removes all expired values, because their keys may never be used again.
func (m *expiringMap[V]) put(key string, value V, ttl time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil {
		m.entries = map[string]expiringValue[V]{}
	}
	now := time.Now()
	maps.DeleteFunc(m.entries, func(_ string, e expiringValue[V]) bool { return !now.Before(e.expires) })
	m.entries[key] = expiringValue[V]{value, now.Add(ttl)}
}
