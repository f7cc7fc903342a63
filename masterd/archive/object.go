package archive

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
)

const (
	// packStream takes the place of the stream in the name of a pack.
	packStream = "tar"
	// maxOffset is the largest offset in a stream. It keeps offsets within the 18 digits of objectName.
	maxOffset = 1 << 59
	// processesPerShard is how many consecutive processes of an application share a shard. It bounds the
	// listing that a read or a write causes, however many executors the application has had.
	processesPerShard = 256
)

// object describes a chunk or a pack. All of its fields are in the object's name, so a listing is enough to
// decide what to read, copy or delete.
type object struct {
	app model.JobID
	// firstID and lastID are the lowest and the highest process in a pack. In a chunk they are equal.
	firstID, lastID model.ExecutorID
	// from and to are the byte range of a chunk. A pack has no range. Its to is a checksum of the content
	// instead, which shows that a worker has sent the same pack twice.
	from, to   int64
	final      bool   // the stream ends with this chunk
	writtenMs  int64  // when a master received it, in Unix ms
	size       int64  // compressed, in bytes
	ownerHash  string // nameHash of the user whose quota it counts against
	workerHash string // nameHash of the worker that sent it
	stream     string // an api.LogStream, or packStream
}

func (o object) isPack() bool { return o.stream == packStream }

func (o object) shard() string { return shardOf(o.app, o.firstID) }

// process returns the process whose output is in a chunk.
func (o object) process() model.ExecutorRef {
	return model.ExecutorRef{Job: o.app, Executor: o.firstID}
}

// mayContain reports whether the object can have output of a process. For a pack, only the content tells for
// sure, because a process between its first and its last may have run on another worker.
func (o object) mayContain(id model.ExecutorID) bool { return o.firstID <= id && id <= o.lastID }

// shardPattern matches the name of a shard, and captures the ID of its job.
const shardPattern = `((?:app|driver)-\d{14}-\d+)(?:\.\d{1,7})?`

// shardName matches the result of shardOf.
var shardName = regexp.MustCompile(`^` + shardPattern + `$`)

// shardOf returns the shard of a process: APP for the first processesPerShard, then APP.1, and so on.
func shardOf(app model.JobID, id model.ExecutorID) string {
	if id < processesPerShard {
		return string(app)
	}
	return fmt.Sprintf("%s.%d", app, id/processesPerShard)
}

// shardOfName returns the shard that a file of a store is in. ok is false if the file is in none.
func shardOfName(name string) (shard string, ok bool) {
	shard, _, found := strings.Cut(name, "/")
	return shard, found && shardName.MatchString(shard)
}

// objectName matches the result of object.String. Other files in a store are not the archive's.
var objectName = regexp.MustCompile(`^` + shardPattern + // 1: app
	`/(\d{1,9})-(\d{1,9})` + // 2, 3: firstID, lastID
	`\.(\d{1,18})-(\d{1,18})` + // 4, 5: from, to
	`\.(part|end)` + // 6: final
	`\.(\d{1,18})\.(\d{1,9})` + // 7, 8: writtenMs, size
	`\.([0-9a-f]{16})\.([0-9a-f]{16})` + // 9, 10: ownerHash, workerHash
	`\.(stdout|stderr|events|tar)\.gz$`) // 11: stream

// String returns the object's name, which is its path in a store.
func (o object) String() string {
	state := "part"
	if o.final {
		state = "end"
	}
	return fmt.Sprintf("%s/%d-%d.%d-%d.%s.%d.%d.%s.%s.%s.gz",
		o.shard(), o.firstID, o.lastID, o.from, o.to, state, o.writtenMs, o.size, o.ownerHash, o.workerHash, o.stream)
}

// parseName is the inverse of object.String. ok is false for a file that is not an object, and for an object
// in the wrong shard, where no read would find it.
func parseName(name string) (o object, ok bool) {
	groups := objectName.FindStringSubmatch(name)
	if groups == nil {
		return object{}, false
	}
	number := func(group int) int64 {
		n, _ := strconv.ParseInt(groups[group], 10, 64) // the pattern allows only numbers that fit
		return n
	}
	o = object{
		app:        model.JobID(groups[1]),
		firstID:    model.ExecutorID(number(2)),
		lastID:     model.ExecutorID(number(3)),
		from:       number(4),
		to:         number(5),
		final:      groups[6] == "end",
		writtenMs:  number(7),
		size:       number(8),
		ownerHash:  groups[9],
		workerHash: groups[10],
		stream:     groups[11],
	}
	return o, strings.HasPrefix(name, o.shard()+"/")
}

// parseNames returns the objects in a listing, each once, although the listings of several masters repeat
// names. It sorts names in place.
func parseNames(names []string) (objects []object) {
	slices.Sort(names)
	for i, name := range names {
		if i > 0 && name == names[i-1] {
			continue
		}
		if o, ok := parseName(name); ok {
			objects = append(objects, o)
		}
	}
	return objects
}

// nameHash stands for a user or a worker in the name of an object. Their own names may not be valid in a path.
func nameHash(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:8])
}

// compareEnds orders the chunks of one stream by how far they reach. Of two that end at the same offset, a
// final one reaches further, because it also says that nothing follows.
func compareEnds(a, b object) int {
	switch {
	case a.to != b.to:
		return cmp.Compare(a.to, b.to)
	case a.final == b.final:
		return 0
	case a.final:
		return 1
	}
	return -1
}

// dropCovered sorts the chunks of one stream by offset, and removes those whose range another chunk contains.
// Such chunks are common, because a worker sends a short range again together with the output that follows
// it. The result shares the memory of chunks.
func dropCovered(chunks []object) []object {
	slices.SortStableFunc(chunks, func(a, b object) int {
		return cmp.Or(cmp.Compare(a.from, b.from), compareEnds(b, a)) // at one offset, the longest first
	})
	kept := chunks[:0]
	for _, chunk := range chunks {
		if len(kept) == 0 || compareEnds(chunk, kept[len(kept)-1]) > 0 {
			kept = append(kept, chunk)
		}
	}
	return kept
}
