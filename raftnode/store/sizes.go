package store

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// entryOverhead estimates what the database stores for an entry besides its data.
const entryOverhead = 128

func entryBytes(e *raft.Log) int64 { return int64(len(e.Data)) + entryOverhead }

// Sizes knows the size in bytes of each log entry and of the newest snapshot. It is safe for concurrent
// use, and never waits for the disk.
type Sizes struct {
	mu    sync.Mutex
	first uint64 // index of the entry at offsets[0]
	// offsets holds where each entry would start if all had been written to one file, and end is where
	// the last one would end.
	offsets []int64
	end     int64

	snapshotIndex uint64
	snapshotBytes int64
}

// Sizes returns the store's sizes, which follow its writes.
func (s *Store) Sizes() *Sizes { return &s.sizes }

// Snapshot returns the size of the newest snapshot, or 0.
func (z *Sizes) Snapshot() int64 {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.snapshotBytes
}

// SinceSnapshot returns the size of the entries after the newest snapshot, up to and including last.
func (z *Sizes) SinceSnapshot(last uint64) int64 {
	z.mu.Lock()
	defer z.mu.Unlock()
	return max(0, z.offset(last+1)-z.offset(z.snapshotIndex+1))
}

// NewestWithin returns how many of the newest entries fit in the given size.
func (z *Sizes) NewestWithin(bytes int64) uint64 {
	z.mu.Lock()
	defer z.mu.Unlock()
	older, _ := slices.BinarySearch(z.offsets, z.end-bytes)
	return uint64(len(z.offsets) - older)
}

// position returns how many entries have a lower index.
func (z *Sizes) position(index uint64) int {
	return int(min(max(index, z.first)-z.first, uint64(len(z.offsets))))
}

func (z *Sizes) offset(index uint64) int64 {
	i := z.position(index)
	if i == len(z.offsets) {
		return z.end
	}
	return z.offsets[i]
}

// add records an appended entry. Entries before a gap are forgotten, because a snapshot covers them and
// the next compaction deletes them.
func (z *Sizes) add(index uint64, bytes int64) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if index != z.first+uint64(len(z.offsets)) {
		z.first, z.offsets = index, nil
	}
	z.offsets = append(z.offsets, z.end)
	z.end += bytes
}

// remove forgets a range of entries. Raft deletes only from the start or from the end of the log.
func (z *Sizes) remove(first, last uint64) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if first > z.first {
		z.end = z.offset(first)
		z.offsets = z.offsets[:z.position(first)]
		return
	}
	n := z.position(last + 1)
	z.first += uint64(n)
	z.offsets = z.offsets[n:]
}

func (z *Sizes) addSnapshot(index uint64, bytes int64) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if index >= z.snapshotIndex {
		z.snapshotIndex, z.snapshotBytes = index, bytes
	}
}
