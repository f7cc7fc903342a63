package store

import "testing"

func TestSizes_FollowTruncationAtBothEnds(t *testing.T) {
	var z Sizes
	want := func(step string, sinceSnapshot int64, within300 uint64) {
		t.Helper()
		if got, n := z.SinceSnapshot(1000), z.NewestWithin(300); got != sinceSnapshot || n != within300 {
			t.Errorf("%s: got %d bytes and %d entries, want %d and %d", step, got, n, sinceSnapshot, within300)
		}
	}
	want("empty", 0, 0)
	for index := range uint64(10) {
		z.add(index+1, 100)
	}
	want("append", 1000, 3)
	z.addSnapshot(6, 50)
	z.remove(1, 4)
	want("compaction", 400, 3)
	z.remove(9, 10)
	z.add(9, 250)
	want("conflict", 450, 1)
	z.addSnapshot(500, 50)
	want("installed snapshot", 0, 1)
	z.remove(5, 9)
	z.add(501, 10)
	want("append after it", 10, 1)
}
