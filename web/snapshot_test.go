package web

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSnapshotCache_LimitsRefreshRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFake()
		takes := 0
		cache := NewSnapshotCache(func() (Snapshot, error) {
			takes++
			time.Sleep(40 * time.Millisecond) // a large cluster
			return s.Snapshot()
		})
		for range 10_000 {
			if _, err := cache.Snapshot(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		if takes < 8 || takes > 20 {
			t.Errorf("%d refreshes in ten seconds, want about one per 0.8s", takes)
		}
	})
}
