package archive

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hearthd/hearth/rpc"
)

// writeMemory is how long a master remembers a write. A master that asks less often compares all shards.
const writeMemory = time.Hour

// summary is all that a master remembers of a shard. It tells a sweep whether to list the shard.
type summary struct {
	owner    string
	digest   uint64 // of the names
	bytes    int64
	activeMs int64 // the earliest entry.activeMs
	classes  [classCount]classSummary
}

type classSummary struct {
	charge int64
	rankMs int64 // the earliest entry.rankMs
}

// summarize returns the zero value for an empty shard.
func summarize(entries []entry) summary {
	if len(entries) == 0 {
		return summary{}
	}
	sum := summary{owner: strings.Clone(entries[0].owner), activeMs: math.MaxInt64} // the original is part of a name
	for _, e := range entries {
		hash := sha256.Sum256([]byte(e.String()))
		sum.digest += binary.BigEndian.Uint64(hash[:])
		sum.bytes += e.size
		sum.activeMs = min(sum.activeMs, e.activeMs)
		c := &sum.classes[e.class]
		if c.charge == 0 || e.rankMs < c.rankMs {
			c.rankMs = e.rankMs
		}
		c.charge += e.charge()
	}
	return sum
}

// inventory has the summaries of a store, and their totals.
type inventory struct {
	shards map[string]summary
	used   map[account]int64
	bytes  int64
}

func newInventory() *inventory {
	return &inventory{shards: map[string]summary{}, used: map[account]int64{}}
}

func (v *inventory) set(shard string, sum summary) {
	v.count(v.shards[shard], -1)
	v.count(sum, 1)
	if sum == (summary{}) {
		delete(v.shards, shard)
	} else {
		v.shards[strings.Clone(shard)] = sum
	}
}

// count adds a summary to the totals if sign is 1, and subtracts it if sign is -1.
func (v *inventory) count(sum summary, sign int64) {
	v.bytes += sign * sum.bytes
	for c, part := range sum.classes {
		a := account{sum.owner, class(c)}
		v.used[a] += sign * part.charge
		if v.used[a] == 0 {
			delete(v.used, a)
		}
	}
}

type rankedShard struct {
	shard  string
	rankMs int64
}

// oldestFirst returns the shards with entries of an account, ordered by their earliest entry.
func (v *inventory) oldestFirst(a account) []rankedShard {
	var shards []rankedShard
	for shard, sum := range v.shards {
		if sum.owner == a.owner && sum.classes[a.class].charge > 0 {
			shards = append(shards, rankedShard{shard, sum.classes[a.class].rankMs})
		}
	}
	slices.SortFunc(shards, func(x, y rankedShard) int { return cmp.Compare(x.rankMs, y.rankMs) })
	return shards
}

// index is the inventory of a store, and the recent writes to it. It is safe for concurrent use. Only
// a pass changes the inventory, so a pass may read it without the lock.
type index struct {
	mu        sync.Mutex
	inventory *inventory // nil before the first scan
	cursor    rpc.ArchiveCursor
	writes    map[string]write // the last one to each shard
	settled   uint64           // the inventory includes the writes up to this sequence number
	forgotten uint64           // writes lacks some up to this one
}

type write struct {
	sequence uint64
	at       time.Time
}

func newIndex() *index {
	return &index{cursor: rpc.ArchiveCursor{Epoch: rand.Text()}, writes: map[string]write{}}
}

// recordWrite must be called after the write, so that a listing that it causes includes it.
func (x *index) recordWrite(shard string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.cursor.Sequence++
	x.writes[strings.Clone(shard)] = write{x.cursor.Sequence, time.Now()}
}

// unsettled returns the shards whose summaries lack a write, and the sequence number of the last write.
func (x *index) unsettled() (shards map[string]bool, sequence uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	shards = map[string]bool{}
	for shard, w := range x.writes {
		if w.sequence > x.settled {
			shards[shard] = true
		}
	}
	return shards, x.cursor.Sequence
}

func (x *index) set(shard string, sum summary) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.inventory.set(shard, sum)
}

// settle installs an inventory that includes the writes up to sequence, and forgets the old ones among them.
func (x *index) settle(v *inventory, sequence uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.inventory, x.settled = v, sequence
	maps.DeleteFunc(x.writes, func(_ string, w write) bool {
		old := w.sequence <= sequence && time.Since(w.at) > writeMemory
		if old {
			x.forgotten = max(x.forgotten, w.sequence)
		}
		return old
	})
}

// changes returns the shards that were written to after since. If it does not remember since, it returns
// all shards that it knows. scanned is false if there is no inventory.
func (x *index) changes(since rpc.ArchiveCursor) (c rpc.ArchiveChanges, scanned bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	c = rpc.ArchiveChanges{Next: x.cursor, Shards: map[string]uint64{}}
	c.Restarted = since.Epoch != x.cursor.Epoch || since.Sequence < x.forgotten
	var summaries map[string]summary
	if x.inventory != nil {
		summaries = x.inventory.shards
	}
	if c.Restarted {
		since.Sequence = 0
		for shard, sum := range summaries {
			c.Shards[shard] = sum.digest
		}
	}
	for shard, w := range x.writes {
		switch {
		case w.sequence <= since.Sequence:
		case w.sequence <= x.settled:
			c.Shards[shard] = summaries[shard].digest
		default:
			c.Shards[shard] = 0
		}
	}
	return c, x.inventory != nil
}
