package archive

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

const (
	// minChargedBytes is the least that an object counts, so that a quota also bounds inodes and listings.
	minChargedBytes = 16 << 10
	// essentialTailBytes is the size of the end of stdout or stderr, where the reason for a failure usually is.
	// A quota deletes that part last.
	essentialTailBytes = 64 << 10
	// eventLogTailBytes is the same for an event log. It spans two of the driver's files, because a History Server
	// can start reading only at the beginning of one.
	eventLogTailBytes = 64 << 20
)

// policy decides what the archive keeps. It depends only on the names of objects and on the replicated state,
// so masters agree without talking.
type policy struct {
	tails          wire.ArchiveLimits // how much of the end of each stream is kept
	expiryCutoffMs int64              // the present minus the retention period, in Unix ms
	quota          int64              // bytes for one owner
	// ranUntilMs returns the present for a running process, the time of its exit, or 0 if it has no record.
	ranUntilMs func(model.ExecutorRef) int64
}

// hasExpired reports whether the retention period is over for a process that last ran or wrote at lastActiveMs.
func (p policy) hasExpired(lastActiveMs int64) bool { return lastActiveMs <= p.expiryCutoffMs }

// class is a kind of output. The classes share an owner's quota fairly, so that neither noisy executors
// nor the event log of a streaming job can displace the reason for a failure.
type class int

const (
	classEssential class = iota // drivers' logs, and the essentialTailBytes of executors' logs
	classBulk                   // the rest of executors' logs
	classEvents                 // event logs
	classCount
)

// quotaGroup is one owner's output of one class. Limits are enforced for each group.
type quotaGroup struct {
	ownerHash string
	class     class
}

// keptObject is an object that stays in the archive unless its quota group exceeds its limit.
type keptObject struct {
	object
	class class
	// lastActiveMs is when its process last ran or wrote. The retention period counts from then.
	lastActiveMs int64
	// ageFromMs is the time from which its age counts when a quota group must lose its oldest objects.
	ageFromMs int64
}

func (o keptObject) quotaGroup() quotaGroup {
	return quotaGroup{ownerHash: o.ownerHash, class: o.class}
}

// chargedBytes returns how much an object counts against its owner's quota.
func (o object) chargedBytes() int64 { return max(o.size, minChargedBytes) }

// compareAge sorts the oldest object first, which is the order in which a quota deletes them. The further
// keys only break ties, so that all masters delete the same objects.
func compareAge(a, b keptObject) int {
	return cmp.Or(
		cmp.Compare(a.ageFromMs, b.ageFromMs),
		cmp.Compare(a.app, b.app),
		cmp.Compare(a.writtenMs, b.writtenMs),
		cmp.Compare(a.from, b.from),
		cmp.Compare(a.firstID, b.firstID),
		cmp.Compare(b.stream, a.stream), // reversed, so that stdout is deleted before stderr
	)
}

// worthKeeping takes all objects of a shard, and returns those to keep if there is room. It omits an object
// if its process has expired, if another object has the same output, or if so much output follows it that it
// is outside the tail that is kept of each stream.
func (p policy) worthKeeping(objects []object) (kept []keptObject) {
	lastActive := p.lastActiveByProcess(objects)
	for _, chunks := range groupByStream(objects) {
		chunks = dropCovered(chunks)
		last := chunks[len(chunks)-1]
		lastActiveMs := lastActive[last.process()]
		if last.isPack() {
			lastActiveMs = last.writtenMs // all of its processes had exited by then
		}
		if p.hasExpired(lastActiveMs) {
			continue
		}
		for _, chunk := range chunks {
			bytesAfter := last.to - chunk.to
			if bytesAfter < p.tails.Tail(chunk.app, chunk.stream) {
				kept = append(kept, classify(chunk, bytesAfter, lastActiveMs))
			}
		}
	}
	return kept
}

// classify gives an object its class and its age, which decide how soon a quota deletes it. bytesAfter is how
// much of its stream follows it, and lastActiveMs is when its process last ran or wrote.
//
// The end of a stream is as young as its process, so a silent service keeps its last lines. Earlier output
// ages from when it was written. Otherwise a process that has run for a month would displace the logs of all
// the jobs that have ended in that month.
func classify(o object, bytesAfter, lastActiveMs int64) keptObject {
	isEventLog := o.stream == string(api.LogEvents)
	nearEnd := bytesAfter < essentialTailBytes
	if isEventLog {
		nearEnd = bytesAfter < eventLogTailBytes
	}

	kept := keptObject{object: o, lastActiveMs: lastActiveMs, ageFromMs: o.writtenMs}
	if nearEnd {
		kept.ageFromMs = lastActiveMs
	}
	switch {
	case isEventLog:
		kept.class = classEvents
	case nearEnd || model.IsDriver(o.app):
		kept.class = classEssential
	default:
		kept.class = classBulk
	}
	return kept
}

// lastActiveByProcess returns when each process that has a chunk last ran or wrote, in Unix ms. All streams
// of a process count, so its old stderr does not expire while it still writes to stdout.
func (p policy) lastActiveByProcess(objects []object) map[model.ExecutorRef]int64 {
	lastActive := map[model.ExecutorRef]int64{}
	for _, o := range objects {
		if o.isPack() {
			continue
		}
		activeMs, seen := lastActive[o.process()]
		if !seen {
			activeMs = p.ranUntilMs(o.process())
		}
		lastActive[o.process()] = max(activeMs, o.writtenMs)
	}
	return lastActive
}

// streamKey is equal for the chunks of one stream, and for the copies of a pack that was sent twice.
type streamKey struct {
	app             model.JobID
	firstID, lastID model.ExecutorID
	stream          string
	workerHash      string
	packChecksum    int64 // 0 for chunks
}

// groupByStream groups the objects that can make each other redundant: the chunks of one stream, or the
// copies of one pack.
func groupByStream(objects []object) map[streamKey][]object {
	streams := map[streamKey][]object{}
	for _, o := range objects {
		key := streamKey{app: o.app, firstID: o.firstID, lastID: o.lastID, stream: o.stream, workerHash: o.workerHash}
		if o.isPack() {
			key.packChecksum = o.to
		}
		streams[key] = append(streams[key], o)
	}
	return streams
}

// bytesOverLimit returns how many bytes each quota group must lose, given how many it has now. Room is divided
// in two steps: the store's capacity among the owners, and then each owner's part among that owner's classes.
// volumeTooSmall is set if the capacity, and not the quota, is what limits an owner.
//
// With a quota of 10 and classes of 1, 3 and 20, the first two lose nothing. The third may keep 6, and loses 14.
func (p policy) bytesOverLimit(
	chargedBytes map[quotaGroup]int64, capacity int64,
) (excess map[quotaGroup]int64, volumeTooSmall bool) {
	classSizes := map[string][]int64{} // by owner
	ownerSizes := map[string]int64{}   // by owner: the size of all classes, up to the quota
	for group, bytes := range chargedBytes {
		owner := group.ownerHash
		classSizes[owner] = append(classSizes[owner], bytes)
		ownerSizes[owner] = min(p.quota, ownerSizes[owner]+bytes)
	}
	capacityPerOwner := maxMinFairCap(capacity, slices.Collect(maps.Values(ownerSizes))) // unlimited if all fit
	ownerLimit := min(p.quota, capacityPerOwner)

	excess = map[quotaGroup]int64{}
	for group, bytes := range chargedBytes {
		classLimit := maxMinFairCap(ownerLimit, classSizes[group.ownerHash])
		if bytes > classLimit {
			excess[group] = bytes - classLimit
		}
	}
	return excess, capacityPerOwner < p.quota
}

// takeOldest returns the oldest objects that together count for at least bytes, or all if they count for
// less. It sorts objects in place, oldest first.
func takeOldest(objects []keptObject, bytes int64) []keptObject {
	slices.SortFunc(objects, compareAge)
	var taken int64
	for i, o := range objects {
		taken += o.chargedBytes()
		if taken >= bytes {
			return objects[:i+1]
		}
	}
	return objects
}

// maxMinFairCap returns the size to which the largest of sizes must be cut so that all fit into total, or
// math.MaxInt64 if they already fit. For a total of 10 and the sizes 2, 5 and 9, it returns 4: 2 + 4 + 4 = 10.
// It sorts sizes in place.
func maxMinFairCap(total int64, sizes []int64) int64 {
	slices.Sort(sizes)
	for i, size := range sizes {
		equalShare := total / int64(len(sizes)-i)
		if size > equalShare {
			return equalShare
		}
		total -= size // this one fits, and leaves the rest of its share to the larger ones
	}
	return math.MaxInt64
}
