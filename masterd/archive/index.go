package archive

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hearthd/hearth/rpc"
)

const (
	// rememberWritesFor is how long a master can tell others which shards it has written to. A master that
	// asks less often must compare all shards.
	rememberWritesFor = time.Hour
	// unknownDigest is reported for a shard that has no current summary. The other master must list it.
	unknownDigest = 0
)

// summary is all that a master remembers of a shard. It tells a sweep whether the shard is worth listing.
type summary struct {
	ownerHash string
	digest    uint64 // of the names; two masters with the same digest have the same objects
	bytes     int64
	// earliestActiveMs is the least keptObject.lastActiveMs. It shows when the first object expires.
	earliestActiveMs int64
	classes          [classCount]classSummary
}

// classSummary describes the objects of one class in a shard.
type classSummary struct {
	chargedBytes int64 // 0 if there are none
	oldestMs     int64 // the least keptObject.ageFromMs
}

// summarize returns the summary of a shard with these objects, or the zero value if there are none.
func summarize(objects []keptObject) summary {
	if len(objects) == 0 {
		return summary{}
	}
	sum := summary{
		ownerHash:        strings.Clone(objects[0].ownerHash), // a substring would keep the whole name in memory
		earliestActiveMs: math.MaxInt64,
	}
	for _, o := range objects {
		hash := sha256.Sum256([]byte(o.String()))
		sum.digest += binary.BigEndian.Uint64(hash[:]) // a sum does not depend on the order of the objects
		sum.bytes += o.size
		sum.earliestActiveMs = min(sum.earliestActiveMs, o.lastActiveMs)

		ofClass := &sum.classes[o.class]
		firstOfClass := ofClass.chargedBytes == 0
		if firstOfClass || o.ageFromMs < ofClass.oldestMs {
			ofClass.oldestMs = o.ageFromMs
		}
		ofClass.chargedBytes += o.chargedBytes()
	}
	return sum
}

// inventory has the summary of each shard in a store, and their totals.
type inventory struct {
	shards       map[string]summary
	chargedBytes map[quotaGroup]int64 // the bytes that count against the quotas
	bytes        int64                // the real size of all objects
}

func newInventory() *inventory {
	return &inventory{shards: map[string]summary{}, chargedBytes: map[quotaGroup]int64{}}
}

// set replaces the summary of a shard, and updates the totals. The zero summary removes the shard.
func (inv *inventory) set(shard string, sum summary) {
	inv.addToTotals(inv.shards[shard], -1)
	inv.addToTotals(sum, +1)
	if sum == (summary{}) {
		delete(inv.shards, shard)
	} else {
		inv.shards[strings.Clone(shard)] = sum // a substring would keep a whole name in memory
	}
}

// addToTotals adds a summary to the totals if sign is +1, and subtracts it if sign is -1.
func (inv *inventory) addToTotals(sum summary, sign int64) {
	inv.bytes += sign * sum.bytes
	for c, ofClass := range sum.classes {
		group := quotaGroup{ownerHash: sum.ownerHash, class: class(c)}
		inv.chargedBytes[group] += sign * ofClass.chargedBytes
		if inv.chargedBytes[group] == 0 {
			delete(inv.chargedBytes, group)
		}
	}
}

// shardAge is a shard, and the keptObject.ageFromMs of the oldest object that some quota group has in it.
type shardAge struct {
	shard    string
	oldestMs int64
}

// shardsOldestFirst returns the shards in which a quota group has objects. The one with its oldest object comes
// first, because the group loses that object first if it exceeds its limit.
func (inv *inventory) shardsOldestFirst(group quotaGroup) []shardAge {
	var shards []shardAge
	for shard, sum := range inv.shards {
		ofClass := sum.classes[group.class]
		if sum.ownerHash == group.ownerHash && ofClass.chargedBytes > 0 {
			shards = append(shards, shardAge{shard: shard, oldestMs: ofClass.oldestMs})
		}
	}
	slices.SortFunc(shards, func(a, b shardAge) int { return cmp.Compare(a.oldestMs, b.oldestMs) })
	return shards
}

// index holds the inventory of a store, and a numbered list of the recent writes to it. The writes tell this
// master which summaries are out of date, and other masters which shards to compare with theirs.
//
// It is safe for concurrent use. Only a pass changes the inventory, so a pass may read it without the lock.
type index struct {
	mu        sync.Mutex
	inventory *inventory // nil before the first scan
	// cursor has the sequence number of the latest write. Its epoch is random, so that other masters notice a
	// restart, after which the numbers begin again.
	cursor         rpc.ArchiveCursor
	lastWrites     map[string]shardWrite // by shard
	summarizedUpTo uint64                // the inventory includes all writes up to this sequence number
	forgottenUpTo  uint64                // lastWrites may lack the writes up to this one
}

// shardWrite is the latest write to a shard.
type shardWrite struct {
	sequence uint64
	at       time.Time
}

func newIndex() *index {
	return &index{cursor: rpc.ArchiveCursor{Epoch: rand.Text()}, lastWrites: map[string]shardWrite{}}
}

// recordWrite notes that a shard has changed, so that the next sweep lists it. Call it after the write. A
// sweep could otherwise list the shard too early, and take its summary for current.
func (x *index) recordWrite(shard string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.cursor.Sequence++
	x.lastWrites[strings.Clone(shard)] = shardWrite{sequence: x.cursor.Sequence, at: time.Now()}
}

// latestSequence returns the sequence number of the latest write.
func (x *index) latestSequence() uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.cursor.Sequence
}

// staleShards returns the shards that were written to since their summaries were made, and the sequence
// number of the latest write. After it has listed those shards, the caller passes that number to setInventory.
func (x *index) staleShards() (shards map[string]bool, sequence uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	shards = map[string]bool{}
	for shard, write := range x.lastWrites {
		if write.sequence > x.summarizedUpTo {
			shards[shard] = true
		}
	}
	return shards, x.cursor.Sequence
}

// setSummary replaces the summary of one shard in the inventory.
func (x *index) setSummary(shard string, sum summary) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.inventory.set(shard, sum)
}

// setInventory installs an inventory that includes all writes up to sequence. This master has no more use
// for those writes, so it forgets the ones that the other masters have had time to ask for.
func (x *index) setInventory(inv *inventory, sequence uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.inventory = inv
	x.summarizedUpTo = sequence
	for shard, write := range x.lastWrites {
		if write.sequence <= sequence && time.Since(write.at) > rememberWritesFor {
			delete(x.lastWrites, shard)
			x.forgottenUpTo = max(x.forgottenUpTo, write.sequence)
		}
	}
}

// changesSince tells another master which shards this one has written to since that master's last call, and
// their digests. If this master has restarted since then, or has forgotten some of those writes, it returns
// all shards that it knows. scanned is false if it has no inventory, and so knows only its recent writes.
func (x *index) changesSince(since rpc.ArchiveCursor) (changes rpc.ArchiveChanges, scanned bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	var summaries map[string]summary
	if x.inventory != nil {
		summaries = x.inventory.shards
	}
	changes = rpc.ArchiveChanges{
		Next:      x.cursor,
		Restarted: since.Epoch != x.cursor.Epoch || since.Sequence < x.forgottenUpTo,
		Shards:    map[string]uint64{},
	}
	if changes.Restarted {
		since.Sequence = 0 // so that the loop below reports every write that is still remembered
		for shard, sum := range summaries {
			changes.Shards[shard] = sum.digest
		}
	}
	for shard, write := range x.lastWrites {
		if write.sequence <= since.Sequence {
			continue // the caller knows of it
		}
		if write.sequence <= x.summarizedUpTo {
			changes.Shards[shard] = summaries[shard].digest
		} else {
			changes.Shards[shard] = unknownDigest
		}
	}
	return changes, x.inventory != nil
}
