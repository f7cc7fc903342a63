package endpoint

import (
	"testing"

	"github.com/hearthd/hearth/scheduler/explain"
)

func TestOrderCache_SortsOnceForAStateAndASecond(t *testing.T) {
	t.Parallel()
	var cache orderCache
	builds := 0
	for i, request := range []struct {
		index uint64
		tick  int64
		want  int
	}{{7, 0, 1}, {7, orderFreshMs - 1, 1}, {7, orderFreshMs, 2}, {8, orderFreshMs, 3}} {
		cache.get(request.index, request.tick, func() explain.Order {
			builds++
			return explain.Order{}
		})
		if builds != request.want {
			t.Errorf("after request %d: got %d sorts, want %d", i, builds, request.want)
		}
	}
}
